"""Plans a run of remove.yml, which takes one member out of its cluster, and changes nothing else."""
from __future__ import annotations

from typing import Any

from .cluster import Status
from .machine import DEFAULT_DATA_DIR
from .plan import Plan
from .refusal import Refusal


def obstacle_to_removal(status: Status, listed: dict[str, Any]) -> str:
    """The voters that stay must have a quorum among themselves. `listed` is one of the status's members."""
    if listed["role"] == "learner":
        return ""
    staying = [one for one in status.members if one["role"] != "learner" and one["id"] != listed["id"]]
    if not staying:
        return f"{listed['name']} is the only voter. Add another member first."
    sick = [one["name"] or one["id"] for one in staying if not status.is_healthy(one)]
    if 2 * len(sick) >= len(staying):
        return (f"Without {listed['name']}, the cluster would have no quorum while {', '.join(sick)} does not work. "
                "First repair, replace or remove that member.")
    return ""


def plan_removal(plan: Plan) -> None:
    layout, name = plan.layout, plan.request.remove
    if layout.journal.read("restore"):
        raise Refusal("A restore is unfinished. First complete it or give it up with restore.yml.")
    member = next((one for one in layout.members if one.name == name), None)
    # A member that was revoked first is no longer in the inventory.
    cluster = member.cluster if member else next(
        (cluster for cluster, status in plan.statuses.items() if status.named(name)), "")
    if not cluster:
        silent = [f"{cluster} has not answered: {status.complaints}" for cluster, status in plan.statuses.items()
                  if not status.has_quorum and cluster not in plan.retired]
        raise Refusal(" ".join([f"Neither the inventory nor a cluster has a member {name}. Correct quorate_remove.",
                                *silent]))
    status = plan.statuses[cluster]
    if status.is_closed:
        raise Refusal(plan.why_closed(cluster))
    if not status.has_quorum:
        raise Refusal(f"Cannot confirm that {cluster} has a quorum, so no member is removed. {status.complaints} "
                      "Start the members with deploy.yml. If a majority is lost for good, see "
                      "docs/operate/recovery.md.")

    # A member has no name until its first start.
    listed = status.named(name) or (status.at_url_of(member) if member else None)
    if listed and listed["name"] not in (name, None):
        listed = None
    if listed:
        if obstacle := obstacle_to_removal(status, listed):
            raise Refusal(obstacle)
        voters = sum(one["role"] != "learner" and one is not listed for one in status.members)
        plan.removal = {"cluster": cluster, "name": name, "member_id": listed["id"]}
        plan.require_consent(name, f"{name} would be removed from {cluster}, and could return only as an empty member."
                             + (" The cluster would then survive the loss of no member." if voters < 3 else ""))
        plan.words.append(f"remove {name} from {cluster}")
    plan.clusters.append(cluster)
    plan.removed = name

    host = plan.hosts.get(member) if member else None
    if host is None:
        cause = plan.why_unreachable([member]) if member in plan.unreachable else "It is not in the inventory."
        plan.notes.append(f"The service of {name} was not stopped. {cause} If its machine still exists, run "
                          "`systemctl disable --now quorate` there.")
    elif host.is_installed:
        if host.machine.is_enabled or host.machine.is_running:
            host.steps.action = "retire"
            host.steps.words.append("stop and disable the service, and keep the data")
            if not listed:
                plan.require_consent(name, f"{name} is no longer a member. Its service would be stopped and disabled.")
        directory = {**host.machine.unit_values, **host.machine.effective}.get("ETCD_DATA_DIR", DEFAULT_DATA_DIR)
        plan.notes.append(f"The data of {name} stays in {directory} on its machine.")
    if member:
        plan.notes.append(f"Now run `quoratectl setup --revoke={name}` and deploy.yml, so that {name} leaves the "
                          "inventory, and its certificates are refused.")
