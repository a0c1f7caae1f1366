"""Chooses the planner for a request, and adds the checks that all of them share."""
from __future__ import annotations

from .deploy import plan_deployment
from .give_up import plan_giving_up
from .identity import check_machines
from .plan import Plan
from .restore import plan_restore


def complete(plan: Plan) -> None:
    if plan.request.give_up:
        plan_giving_up(plan)
    elif plan.request.snapshot:
        plan_restore(plan)
    else:
        plan_deployment(plan)
    check_machines(plan)
    plan.finish()
