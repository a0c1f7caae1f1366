"""Plans a run of restore.yml, which replaces the data of the primary cluster.

The journal names the folder to which this restore moves old data. A machine that has that folder has only restored
data left, so a repeated run leaves its data alone.
"""
from __future__ import annotations

import json
import os
import re
import time
from typing import Any

from .callers import Direct
from .calls import file_digest
from .machine import SNAPSHOT_FILE
from .plan import MEMBER_LIST, STATE, Plan
from .refusal import Refusal
from .settings import RESTORE_NAMES, STANDBY_NAMES

DEFAULT_BUMP = "1000000000"


def _identify(plan: Plan) -> dict[str, Any]:
    """Returns the journal's entry for this restore: that of an interrupted run, or a new one."""
    request = plan.request
    bump = request.bump_revision or DEFAULT_BUMP
    if not re.fullmatch(r"\d{1,18}", bump):
        raise Refusal(f"quorate_bump_revision is {bump!r}, which is no whole number. Without it, the restore adds "
                      f"{DEFAULT_BUMP} to the revision; with 0, it uses the revisions after the snapshot again.")
    try:
        sha256 = file_digest(request.snapshot)
    except OSError as error:
        raise Refusal(f"Cannot read {request.snapshot}: {error.strerror}. Correct quorate_snapshot.") from error
    identity = {"cluster": plan.layout.primary, "sha256": sha256, "bump": int(bump),
                "members": plan.layout.initial_cluster(plan.layout.primary)}
    begun = plan.layout.journal.read("restore") or {}
    if begun and not begun["sha256"]:
        raise Refusal("A restore is half given up. First repeat restore.yml with "
                      f"-e quorate_give_up={begun['cluster']}")
    aside = begun["aside"] if identity.items() <= begun.items() else plan.aside
    # Giving up returns to the state before the first of several attempts, and so needs these.
    earlier = [name for name in (*begun.get("earlier", []), begun.get("aside")) if name not in (None, aside)]
    before = {host.service.host: {"has_data": host.has_own_data,
                                  "values": {name: host.machine.effective.get(name)
                                             for name in (MEMBER_LIST, *STANDBY_NAMES) if host.is_installed}}
              for host in plan.hosts_of(plan.layout.primary)}
    return {**identity, "snapshot": os.path.abspath(request.snapshot), "aside": aside, "earlier": earlier,
            "before": begun.get("before", {}) if begun else before}


def read_snapshot(plan: Plan, path: str) -> dict[str, Any]:
    ended = Direct(plan.layout, plan.request.ctl).run(["snapshot", "status", "--details", "-w", "json", path], "", None)
    if ended["code"] != 0:
        raise Refusal(f"`quoratectl snapshot status --details` has failed. Correct quorate_snapshot, or upgrade "
                      f"quoratectl on this machine if it lacks that flag. {ended['stderr'].strip()}")
    return dict(json.loads(ended["stdout"]))


def _judge_snapshot(plan: Plan, path: str) -> None:
    """A snapshot has neither its cluster's ID nor its time."""
    layout, saved, status = plan.layout, read_snapshot(plan, path), plan.statuses[plan.layout.primary]
    members = ", ".join(f"{one['name']}={url}" for one in saved["members"] for url in one["peerURLs"])
    users = ", ".join(saved["users"][:20] + ["and more"] * (len(saved["users"]) > 20))
    plan.words.append(f"{path} is dated {time.strftime('%F %T UTC', time.gmtime(os.path.getmtime(path)))}, and has "
                      f"{saved['totalKey']} keys at revision {saved['revision']}. Members: {members or 'none'}. Users: "
                      f"{users or 'none'}. Authentication is {'on' if saved['authEnabled'] else 'off'}.")
    known = {*(member.peer_url for member in layout.members), *(url for _, _, url in layout.revoked_members())}
    if known.isdisjoint(url for one in saved["members"] for url in one["peerURLs"]):
        plan.require_consent("other-cluster", "The snapshot is probably another cluster's: this folder knows none of "
                             "its members. Its keys, users and passwords would replace yours.")
    if not saved["authEnabled"] and not status.lacks_auth:
        plan.require_consent("no-auth", "The restore would turn authentication off, so that every client with a "
                             "certificate may do anything.")


def plan_restore(plan: Plan) -> None:
    layout, cluster = plan.layout, plan.layout.primary
    if cluster in plan.retired or plan.statuses.get(cluster) is None:
        raise Refusal(f"{cluster} is no longer the primary. Run `quoratectl setup --primary=NAME` with the new one.")
    if plan.statuses[cluster].standby_role not in ("", "primary"):
        raise Refusal(f"{cluster} is still a standby, which is never restored. Promote it, or make its source the "
                      "primary again with `quoratectl setup --primary`.")
    source = layout.sources.get(cluster, "")
    if source in plan.statuses and plan.may_be_replaced(source) and plan.statuses[source].has_quorum:
        raise Refusal(f"{cluster} may still be a standby, and its source {source} runs. If {cluster} was promoted, "
                      f"stop {source}. Otherwise run `quoratectl setup --primary={source}`.")
    if absent := [member for member in layout.members_of(cluster) if member in plan.unreachable]:
        raise Refusal(f"A restore needs all machines of {cluster}. Give a lost member another machine with `quoratectl "
                      f"setup --revoke=NAME` and `quoratectl setup NAME=HOST`. {plan.why_unreachable(absent)}")
    plan.restore = entry = _identify(plan)

    decided: dict[str, str | None] = {STATE: "existing", MEMBER_LIST: entry["members"], **dict.fromkeys(RESTORE_NAMES)}
    if cluster in layout.sources:
        decided.update(dict.fromkeys(STANDBY_NAMES, ""))
    first_start = {STATE: "new", "QUORATE_RESTORE_FROM": SNAPSHOT_FILE, "QUORATE_BUMP_REVISION": str(entry["bump"])}
    if entry["bump"]:
        first_start["QUORATE_MARK_COMPACTED"] = "true"
    hosts = plan.hosts_of(cluster)
    for host in hosts:
        steps = host.steps
        with plan.about(host.service):
            host.plan_installation(decided)
        steps.action = "start"
        if host.reasons_to_restart:
            steps.words.append("change to " + ", ".join(host.reasons_to_restart))
        has_moved = entry["aside"] in host.machine.old_data
        if has_moved and host.machine.has_data and not host.machine.is_refused:
            steps.words.append("keep the restored data, and start")
            continue
        # After a reboot, a start that the others have refused may have left files.
        steps.stops_first, steps.aside = True, plan.aside if has_moved and host.machine.has_data else entry["aside"]
        steps.snapshot, steps.first_start = entry["snapshot"], first_start
        steps.words.append(f"rehearse, stop, move the data aside to {steps.aside}, and restore {steps.snapshot}")
    changes = ", ".join(dict.fromkeys(reason for host in hosts for reason in host.reasons_to_restart))
    # Members may have closed the ports themselves, by a setting that this run corrects.
    if plan.statuses[cluster].is_closed and "ETCD_LISTEN_CLIENT_URLS" not in changes:
        raise Refusal(plan.why_closed(cluster))
    plan.require_consent(cluster, f"All members of {cluster} would stop, and their data would be moved aside. Writes "
                         "that the snapshot lacks are then undone."
                         + (f" The members would also change to {changes}." if changes else ""))
    if entry["aside"] == plan.aside:  # otherwise an earlier run has begun with this very snapshot
        _judge_snapshot(plan, entry["snapshot"])
    plan.require_consent_to_downgrade()
    plan.plan_files(hosts, absent=[], may_retire=False)  # that stage needs the other machines too
    plan.clusters.append(cluster)
