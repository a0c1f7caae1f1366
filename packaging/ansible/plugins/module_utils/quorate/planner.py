"""Chooses the planner for a request, adds the checks that all of them share, and describes the plan to the tasks."""
from __future__ import annotations

import dataclasses
from typing import Any

from .cluster import Status
from .deploy import plan_deployment
from .give_up import plan_giving_up
from .host import Steps
from .identity import check_machines
from .layout import Layout
from .plan import Plan, Request
from .remove import plan_removal
from .restore import plan_restore
from .upgrade_snapshot import describe_snapshots


def _complete(plan: Plan) -> None:
    if plan.request.give_up:
        plan_giving_up(plan)
    elif plan.request.snapshot:
        plan_restore(plan)
    elif plan.request.remove:
        plan_removal(plan)
    else:
        plan_deployment(plan)
    check_machines(plan)
    plan.finish()


def _caller_of(plan: Plan, cluster: str) -> str:
    """The host that calls the cluster under quorate_ssh_only, from the first step on. Empty: none can."""
    hosts = [host for host in plan.hosts_of(cluster)
             if (host.is_installed and host.machine.version) or host.steps.action]
    hosts.sort(key=lambda host: (host.steps.action in ("join", "retire"), not host.is_installed,
                                 host.service.host != plan.statuses[cluster].place,
                                 not plan.statuses[cluster].is_up(host.service.name)))
    return hosts[0].service.host if hosts else ""


def make_plan(layout: Layout, inputs: list[dict[str, Any]], statuses: dict[str, Status], request: Request,
              is_check: bool) -> dict[str, Any]:
    """It raises Refusal or OSError. Unless it `is_check`, it records which clusters have served."""
    plan = Plan(layout, {one["host"]: one for one in inputs}, statuses, request)
    _complete(plan)
    if not is_check:
        for name, entry in plan.journal_entries().items():
            layout.journal.write(name, entry)

    is_ssh_only = any(one.get("is_ssh_only") for one in inputs)
    # Another inventory may have put further hosts into our group. They get no steps.
    steps = {one["host"]: Steps(one["host"], "") for one in inputs}
    steps |= {service.host: plan.hosts[service].steps if service in plan.hosts else Steps(service.name, service.cluster)
              for service in layout.services}
    return {"refusals": plan.refusals, "failures": plan.failures, "turns": plan.turns, "clusters": plan.clusters,
            "notes": plan.notes, "words": plan.words, "seeds": plan.seeds, "restore": plan.restore,
            "given_up": plan.given_up, "snapshot": plan.snapshot, "removal": plan.removal, "removed": plan.removed,
            "errors": {name: list(status.errors) for name, status in plan.statuses.items()},
            "saved": describe_snapshots(layout), "without_roles": plan.members_without_roles(),
            "callers": {name: host for name in layout.clusters if is_ssh_only and (host := _caller_of(plan, name))},
            "steps": {host: dataclasses.asdict(one) for host, one in steps.items()},
            "started": [host for host, one in steps.items() if one.action in ("start", "join", "restart")],
            "delivers": any(one.trust or one.files or one.retire for one in steps.values()),
            "is_idle": not (plan.refusals or plan.words) and all(one.is_idle for one in steps.values())}
