"""Keeps a member's keys and settings away from a machine that belongs to another member.

An address proves nothing, since a machine has many names. So this goes by what is installed there.
"""
from __future__ import annotations

from typing import Any, Mapping

from .host import Host
from .layout import Layout
from .plan import Plan

_NAME, _TOKEN, _PEER_URL = "ETCD_NAME", "ETCD_INITIAL_CLUSTER_TOKEN", "ETCD_INITIAL_ADVERTISE_PEER_URLS"


def cluster_on(layout: Layout, host: str, facts: Mapping[str, Any]) -> str:
    """The cluster of the host's member, if that very member is installed there. A machine may have another."""
    values = facts.get("effective", {})
    return next((member.cluster for member in layout.members if member.host == host and values.get(_NAME) == member.name
                 and values.get(_TOKEN) in (None, layout.token_of(member.cluster))), "")


def check_machines(plan: Plan) -> None:
    """Call it once the actions are planned. A member without an action gets nothing, so it stops no other work."""
    for service, host in plan.hosts.items():
        if service.cluster and service.cluster not in plan.retired and (conflict := find_conflict(plan, host)):
            # Its other refusals would advise to edit that member's files.
            plan.refusals = [text for text in plan.refusals if not text.startswith(f"{service.name}: ")]
            cure = (f"If the address is wrong, run `quoratectl setup --revoke={service.name}` and `quoratectl setup "
                    f"{service.name}=HOST`." if host.address == service.address
                    else f"Correct its ansible_host: `quoratectl setup` has given it the address {service.address}.")
            (plan.refusals if host.steps.action else plan.failures).insert(
                0, f"{service.name} gets no key or setting, because {host.address} {conflict} {cure}")


def find_conflict(plan: Plan, host: Host) -> str:
    machine, layout = host.machine, plan.layout
    if host.is_installed:
        return ""
    for other, neighbour in plan.hosts.items():
        is_same = neighbour is not host and machine.identity and machine.identity == neighbour.machine.identity
        if is_same and other.cluster and (neighbour.is_installed or neighbour.steps.action):
            return f"is the machine of {other.name}."

    name, token, url = (machine.effective.get(key) for key in (_NAME, _TOKEN, _PEER_URL))
    owner = next((member for member in layout.members
                  if member.name == name and token in (None, layout.token_of(member.cluster))), None)
    # The planners require consent before they move its data aside.
    if (name, token, url) in layout.revoked_members() and not (owner and owner.peer_url == url):
        return ""
    # A member that has moved leaves a copy behind.
    if owner and not (owner in plan.hosts and plan.hosts[owner].is_installed):
        return f"has the member {name}, which this folder has not revoked."
    if machine.is_running:
        return (f"runs the member {name or 'default'}, which this folder has not revoked. To use that machine, first "
                "run `systemctl disable --now quorate` there.")
    return ""
