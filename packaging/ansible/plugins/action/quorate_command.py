"""See the module of this name."""
from __future__ import annotations

from pathlib import Path
from typing import Any

from ansible import context
from ansible.plugins.action import ActionBase


class ActionModule(ActionBase):
    def run(self, tmp: Any = None, task_vars: Any = None) -> dict[str, Any]:
        ours = Path(task_vars["playbook_dir"]).resolve().parent
        # A site's own playbook may import ours, and run other plays with other tags or another inventory.
        if not any(name.startswith("local.quorate.") or Path(name).resolve().parent == ours
                   for name in context.CLIARGS.get("args", ())):
            return {"changed": False}
        if "quorate_turns" not in task_vars["groups"]:
            return {"failed": True, "msg": "Ansible has not read the inventory of `quoratectl setup`. Add "
                                           "-i quorate-cluster/inventory, and see Ansible's warnings above."}
        chosen, skipped = set(task_vars["ansible_run_tags"]), set(task_vars["ansible_skip_tags"])
        if {"all", "untagged"} & chosen and "untagged" not in skipped:
            return {"changed": False}
        return {"changed": False, "warnings": ["Quorate's tasks have no tags, so this run does nothing. Leave out "
                                               "--tags and --skip-tags. --check shows the plan without taking it."]}
