"""See the module of this name."""
from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

# The installed playbooks are no collection, so a relative import would not find this.
sys.path.append(str(Path(__file__).resolve().parents[1] / "module_utils"))
from quorate.action import Action, plain  # noqa: E402
from quorate.callers import Caller, Direct, Nobody, Relay  # noqa: E402
from quorate.cluster import Status  # noqa: E402
from quorate.layout import Layout  # noqa: E402
from quorate.operations import Operations  # noqa: E402


class ActionModule(Action):
    def act(self, arguments: dict[str, Any]) -> dict[str, Any]:
        layout, inputs, step = self.read_layout(), self.read_inputs(), arguments["step"]
        given = arguments.get("arguments", {})
        if step == "survey":
            # Within a loop, the registered variable has the result of the item before.
            before = plain(self.variables.get("quorate_surveys", {}))
            if before.get("cluster") == given["cluster"] and Status(**before["status"]).has_quorum:
                return {"cluster": before["cluster"], "status": before["status"]}
            given["serving"] = [one["host"] for one in inputs if one["is_serving"]]
        elif step == "report":
            given["plan"] = plain(self.variables["quorate_result"]["plan"])
        operations = Operations(layout, self._choose_caller(layout, inputs, step), self.checked["seconds"])
        return {"changed": True, **getattr(operations, step)(**given)}

    def _choose_caller(self, layout: Layout, inputs: list[dict[str, Any]], step: str) -> Caller:
        if not any(one["is_ssh_only"] for one in inputs):
            return Direct(layout, self.checked["program"])
        host = plain(self._task.delegate_to or self.variables["inventory_hostname"])
        found = next(one for one in inputs if one["host"] == host)
        # Only a machine that is known to be a member's gets the key: by what it has, or by the plan's checks.
        is_planned = (step != "survey" and host in self.variables["quorate_result"]["plan"]["started"]
                      and any(member.host == host for member in layout.members))
        if is_planned or (found["cluster"] and found["facts"]["version"]):
            return Relay(layout, host, found["facts"]["python"], self)
        return Nobody()
