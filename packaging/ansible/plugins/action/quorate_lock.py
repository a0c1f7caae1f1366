"""See the module of this name."""
from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

# The installed playbooks are no collection, so a relative import would not find this.
sys.path.append(str(Path(__file__).resolve().parents[1] / "module_utils"))
from quorate.action import Action  # noqa: E402
from quorate.run import describe_this_run  # noqa: E402


class ActionModule(Action):
    def act(self, arguments: dict[str, Any]) -> dict[str, Any]:
        if self._task.check_mode:
            return {"holder": {}}
        if arguments.get("state") == "absent":
            self.call_module("quorate_lock", {"run": describe_this_run(), "state": "absent"})
            return {}
        return {"holder": self.take_lock("")}
