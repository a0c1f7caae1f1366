"""Returns the plan of a run; see module_utils/quorate/plan.py. It runs on the control machine."""
from __future__ import annotations

import dataclasses
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.quorate.cluster import Cluster, Status
from ansible.module_utils.quorate.host import Steps
from ansible.module_utils.quorate.layout import Layout
from ansible.module_utils.quorate.plan import Plan, Request
from ansible.module_utils.quorate.planner import complete
from ansible.module_utils.quorate.refusal import Refusal


def make_plan(parameters: dict[str, Any], is_check: bool) -> dict[str, Any]:
    layout = Layout(parameters["folder"], parameters["layout"])
    inputs = {one["host"]: one for one in parameters["inputs"]}

    def survey(cluster: str) -> Status:
        # A machine may run another member than the inventory says.
        facts = {member: inputs.get(member.host, {}).get("facts") or {} for member in layout.members_of(cluster)}
        running = [member for member, found in facts.items() if found.get("state") == "active"
                   and found["effective"].get("ETCD_NAME") == member.name
                   and found["effective"].get("ETCD_INITIAL_CLUSTER_TOKEN") in (None, layout.token_of(cluster))]
        return Cluster(layout, cluster, parameters["program"]).survey(running)
    with ThreadPoolExecutor() as pool:
        statuses = pool.map(survey, layout.clusters)
    request = Request(**{name: str(value) for name, value in parameters["request"].items()})
    plan = Plan(layout, inputs, dict(zip(layout.clusters, statuses)), request)
    complete(plan)
    if not is_check:
        for name, entry in plan.journal_entries().items():
            layout.journal.write(name, entry)

    steps = {service.host: plan.hosts[service].steps if service in plan.hosts else Steps(service.name, service.cluster)
             for service in layout.services}
    return {"refusals": plan.refusals, "failures": plan.failures, "turns": plan.turns, "clusters": plan.clusters,
            "notes": plan.notes, "seeds": plan.seeds, "restore": plan.restore, "given_up": plan.given_up,
            "errors": {name: list(status.errors) for name, status in plan.statuses.items()},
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
