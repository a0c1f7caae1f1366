"""The snapshot that a run saves before the members of the primary cluster change their version.

The journal names the snapshots of an unfinished change, by the new version. So a repeated run keeps the one from
before the first member changed.
"""
from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

from .cluster import Cluster
from .layout import Layout
from .plan import Plan
from .refusal import Refusal

_JOURNAL = "upgrade"
_VARIABLE = "quorate_upgrade_snapshots"


def saved_snapshots(layout: Layout) -> dict[str, str]:
    return {version: path for version, path in (layout.journal.read(_JOURNAL) or {}).items() if os.path.isfile(path)}


def _describe(version: str, path: object) -> str:
    return f"The snapshot from before the change to {version} is {path}. Delete it when you no longer need it."


def describe_snapshots(layout: Layout) -> list[str]:
    return [_describe(*saved) for saved in saved_snapshots(layout).items()]


def forget_snapshots(layout: Layout) -> None:
    layout.journal.remove(_JOURNAL)


def plan_snapshot(plan: Plan) -> None:
    """Call it once the actions are planned."""
    layout, choice = plan.layout, plan.request.upgrade_snapshots
    version = next((host.new_version for host in plan.hosts_of(layout.primary)
                    if host.new_version and host.has_own_data and host.steps.action in ("start", "restart")), "")
    if not version or layout.primary not in plan.founded or choice.lower() in ("false", "no", "off"):
        return
    is_chosen = choice.lower() not in ("", "none", "true", "yes", "on")
    own = layout.folder.resolve()
    folder = (own / os.path.expanduser(choice)).resolve() if is_chosen else Path(f"{own}-snapshots")
    if folder.is_relative_to(own):
        raise Refusal(f"{_VARIABLE} is {folder}, but the cluster's folder is passed on, and must have no data. Choose "
                      "a place outside of it, as in ../snapshots.")
    if version not in saved_snapshots(layout):
        plan.snapshot = {"folder": str(folder), "version": version, "is_required": is_chosen}
        plan.words.append(f"save a snapshot in {folder}")


def save_snapshot(layout: Layout, cluster: Cluster, seconds: int, folder: str, version: str,
                  is_required: bool) -> dict[str, Any]:
    path = Path(folder, f"{layout.primary}-before-{version}-{time.strftime('%Y%m%dT%H%M%SZ', time.gmtime())}.db")
    try:
        if not path.parent.is_dir():
            path.parent.mkdir(mode=0o700, parents=True)
            (path.parent / ".gitignore").write_text("*\n")
        # What a killed run has left.
        for partial in path.parent.glob(f"{layout.primary}-before-{version}-*.db.part"):
            partial.unlink()
        # The file can be twice as large as the data, and the disk may be a member's too.
        cluster.save_snapshot(path, space=3 * cluster.status().used_bytes + (1 << 30), seconds=seconds)
    except (Refusal, OSError) as error:
        cause = f"No snapshot was saved before the change to {version}. {str(error).rstrip('.')}."
        if is_required:
            raise Refusal(f"{cause} No member has changed its version. Correct that, or go on without a snapshot by "
                          f"-e {_VARIABLE}=false") from error
        return {"changed": False, "warnings": [f"{cause} The run goes on. {_VARIABLE} chooses another place."]}
    layout.journal.write(_JOURNAL, {**saved_snapshots(layout), version: str(path)})
    return {"lines": [_describe(version, path)]}
