"""Locks and inspects one machine, and returns its input for the plan; see the module of this name.

Settings may be secret, so the task's output is hidden. An error is therefore a result, which the plan reports.
"""
from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

# The installed playbooks are no collection, so a relative import would not find this.
sys.path.append(str(Path(__file__).resolve().parents[1] / "module_utils"))
from quorate.action import Action, plain  # noqa: E402
from quorate.identity import cluster_on  # noqa: E402
from quorate.refusal import Refusal  # noqa: E402


class ActionModule(Action):
    def act(self, arguments: dict[str, Any]) -> dict[str, Any]:
        host, checked = str(self.variables["inventory_hostname"]), self.checked
        found = {"host": plain(host), "error": "", "has_lock": False, "lock_holder": {}, "facts": {}, "cluster": "",
                 "is_serving": False, "can_call": False, "is_ssh_only": checked["is_ssh_only"], **arguments["wanted"]}
        try:
            layout = self.read_layout()
            if host not in (service.host for service in layout.services):
                return found
            self.connect()
            # The lock comes first, so that no other run can outdate the facts.
            if not self._task.check_mode:
                found["lock_holder"] = self.take_lock(str(arguments["consent"]))
                found["has_lock"] = not found["lock_holder"]
            facts = found["facts"] = plain(self.call_module(
                "quorate_facts", {"unit": arguments["unit"], "folder": arguments["folder"]})["machine"])
            cluster = found["cluster"] = cluster_on(layout, host, facts)
            found["is_serving"] = bool(cluster) and facts["state"] == "active"
            found["can_call"] = bool(cluster and facts["version"] and checked["is_ssh_only"])
        except (Refusal, OSError) as error:
            found["error"] = str(error) or "it cannot be inspected"
        return found
