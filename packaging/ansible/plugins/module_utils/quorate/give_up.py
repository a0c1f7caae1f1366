"""Plans a run of restore.yml that gives an unfinished restore up, and returns to the data from before it."""
from __future__ import annotations

from typing import Any

from .host import Host
from .machine import DEFAULT_DATA_DIR
from .plan import Plan, names_of
from .refusal import Refusal


def plan_giving_up(plan: Plan) -> None:
    layout = plan.layout
    entry = layout.journal.read("restore")
    if not entry:
        raise Refusal("No restore is unfinished, so there is none to give up. deploy.yml starts members that are down.")
    cluster = entry["cluster"]
    if plan.request.give_up != cluster:
        raise Refusal(f"The unfinished restore is that of {cluster}. Add -e quorate_give_up={cluster}")
    if absent := [member for member in layout.members_of(cluster) if member in plan.unreachable]:
        raise Refusal(f"Giving up a restore needs all machines of {cluster}, because any may have restored data. "
                      f"{plan.why_unreachable(absent)}")
    plan.given_up = entry
    hosts = [host for host in plan.hosts_of(cluster) if host.is_installed or host.machine.has_snapshot]
    # A standby may have taken over since.
    may_start = cluster not in plan.retired and not plan.may_be_replaced(cluster)
    for host in hosts:
        _plan_host(plan, host, entry, may_start)
    if restored := [host.service for host in hosts if host.steps.stops_first and host.machine.has_data]:
        plan.require_consent(cluster, f"The restored data of {names_of(restored)} would be moved aside, with any "
                             "writes since the restore. To keep it, repeat the restore instead.")

    started = [host.service for host in hosts if host.steps.action == "start"]
    if 2 * len(started) > len(layout.members_of(cluster)) and not plan.statuses[cluster].is_closed:
        plan.clusters.append(cluster)
    else:
        for host in hosts:
            host.steps.awaits_start = False
    if empty := [member for member in layout.members_of(cluster) if member not in started]:
        plan.notes.append(f"The restore is given up, but this run does not start {names_of(empty)}. Run deploy.yml, "
                          "which names the next step.")


def _plan_host(plan: Plan, host: Host, entry: dict[str, Any], may_start: bool) -> None:
    steps, machine = host.steps, host.machine
    steps.has_leftovers = True
    if not host.is_installed:
        return
    steps.environment = {"ETCD_DATA_DIR": DEFAULT_DATA_DIR, **machine.unit_values, **machine.effective}
    # Release 0.9.0 recorded neither the earlier state nor the earlier attempts.
    before = entry.get("before", {}).get(host.service.host, {"has_data": True, "values": {}})
    asides = [*entry.get("earlier", []), entry["aside"]]
    # The first attempt that reached this machine has moved its own data, and the later ones only restored data.
    moved = [name for name in asides if name in machine.old_members]
    is_back = any(f"{name}-restored" in machine.old_data and name not in moved for name in asides)
    has_data = machine.has_data
    if not before["has_data"] and set(asides) & set(machine.old_data):
        steps.stops_first, steps.aside, has_data = True, plan.aside, False
        steps.words.append(f"stop, and move the restored data aside to {plan.aside}; it had no data before")
    elif moved and not is_back:
        steps.stops_first, steps.aside, steps.put_back, has_data = True, plan.aside, moved[0], True
        steps.words.append(f"stop, move any restored data aside to {moved[0]}-restored, and put {moved[0]} back")

    steps.block = {name: value for name, value in {**machine.block, **before["values"]}.items() if value is not None}
    if machine.block and steps.block != machine.block:
        steps.writes_settings = True
        steps.words.append("set " + ", ".join(name for name, value in before["values"].items()
                                              if value != machine.block.get(name)) + " as before the restore")
    if has_data and may_start:
        steps.action = "start"
        steps.words.append("keep running" if machine.state == "active" and not steps.stops_first
                           else "start with the data from before the restore")
