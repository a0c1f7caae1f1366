"""See the module of this name.

Settings may be secret, so the task's output is hidden. An error is therefore a result, which another task shows.
"""
from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

# The installed playbooks are no collection, so a relative import would not find this.
sys.path.append(str(Path(__file__).resolve().parents[1] / "module_utils"))
from quorate.action import Action, explain, plain  # noqa: E402
from quorate.cluster import best_status  # noqa: E402
from quorate.plan import Request  # noqa: E402
from quorate.planner import make_plan  # noqa: E402
from quorate.refusal import Refusal  # noqa: E402


class ActionModule(Action):
    def act(self, arguments: dict[str, Any]) -> dict[str, Any]:
        try:
            return {"plan": self._plan(arguments)}
        except (Refusal, OSError) as error:
            cause = explain(error) if isinstance(error, OSError) else str(error)
            return {"plan": {"refusals": [cause], "is_idle": False}}

    def _plan(self, arguments: dict[str, Any]) -> dict[str, Any]:
        layout, surveys = self.read_layout(), plain(self.variables["quorate_surveys"]["results"])
        statuses = {name: best_status([one for one in surveys if one["item"][0] == name]) for name in layout.clusters}
        request = Request(ctl=self.checked["program"], **{key: str(one) for key, one in arguments["request"].items()})
        plan = make_plan(layout, self.read_inputs(), statuses, request, self._task.check_mode)
        return {**plan, "errors": arguments.get("errors") or plan["errors"]}
