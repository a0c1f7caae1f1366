"""Returns the plan of a run; see module_utils/quorate/plan.py. It runs on the control machine."""
from __future__ import annotations

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.cluster import Cluster
from ansible.module_utils.quorate.deploy import plan_deployment
from ansible.module_utils.quorate.host import Steps
from ansible.module_utils.quorate.layout import Layout
from ansible.module_utils.quorate.plan import Plan, Request
from ansible.module_utils.quorate.refusal import Refusal
from ansible.module_utils.quorate.restore import plan_restore


def make_plan(parameters: dict[str, Any], is_check: bool) -> dict[str, Any]:
    layout = Layout(parameters["folder"], parameters["layout"])
    with ThreadPoolExecutor() as pool:
        statuses = pool.map(lambda name: Cluster(layout, name, parameters["program"]).status(), layout.clusters)
    request = Request(**{name: str(value) for name, value in parameters["request"].items()})
    inputs = {one["host"]: one for one in parameters["inputs"]}
    plan = Plan(layout, inputs, dict(zip(layout.clusters, statuses)), request)
    (plan_restore if request.snapshot else plan_deployment)(plan)
    if not is_check:
        for name, entry in plan.journal_entries().items():
            layout.journal.write(name, entry)

    steps = {service.host: plan.hosts[service].steps if service in plan.hosts else Steps(service.name, service.cluster)
             for service in layout.services}
    return {"refusals": plan.refusals, "failures": plan.failures, "turns": plan.turns, "clusters": plan.clusters,
            "notes": plan.notes, "seeds": plan.seeds, "restore": plan.restore,
            "steps": {host: dataclasses.asdict(one) for host, one in steps.items()},
            "started": [host for host, one in steps.items() if one.action in ("start", "join", "restart")],
            "delivers": any(one.trust or one.files or one.retire for one in steps.values())}


def main() -> None:
    module = AnsibleModule({"folder": {"required": True},
                            "layout": {"type": "dict", "required": True},
                            "program": {"required": True},
                            "inputs": {"type": "list", "elements": "dict", "required": True},
                            "request": {"type": "dict", "required": True}}, supports_check_mode=True)
    # The task's output is hidden, because settings may be secret. So errors are results, which another task shows.
    try:
        module.exit_json(plan=make_plan(module.params, module.check_mode))
    except Refusal as refusal:
        module.exit_json(plan={"refusals": [str(refusal)]})
    except OSError as error:
        module.exit_json(plan={"refusals": [f"{error}. Correct that on the control machine."]})


if __name__ == "__main__":
    main()
