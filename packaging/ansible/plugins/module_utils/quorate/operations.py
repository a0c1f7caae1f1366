"""The steps that call a cluster or change the journal. They run on the control machine, and may be repeated."""
from __future__ import annotations

import dataclasses
import json
import shlex
import uuid
from pathlib import Path
from typing import Any

from . import upgrade_snapshot
from .callers import Caller
from .cluster import Cluster, wait_for
from .layout import Layout, Service
from .refusal import Refusal
from .remove import obstacle_to_removal

# The built-in role of each service, and what that must be allowed to do with all keys.
_BACKUP_ROLE, _STANDBY_ROLE = ("quorate:backup", "read"), ("quorate:standby", "readwrite")


def _missing_grants(cluster: Cluster, name: str, role: str, access: str, needs_root: bool) -> list[list[str]]:
    """The commands that a service's user still needs. One that has its role or root is left alone, and the role comes
    last, so that a repeated run completes the work."""
    commands = []
    if name not in cluster.users():
        commands.append(["user", "add", name, "--no-password"])
    elif {role, "root"} & {*cluster.roles("user", "get", name)}:
        return []
    if not needs_root:
        commands += [] if role in cluster.roles("role", "list") else [["role", "add", role]]
        commands.append(["role", "grant-permission", role, access, "", "--prefix"])
    return [*commands, ["user", "grant-role", name, "root" if needs_root else role]]


class Operations:
    """Each public method is a `step` of the module quorate_cluster, and returns what that adds to its result."""

    def __init__(self, layout: Layout, caller: Caller, seconds: int) -> None:
        self._layout, self._caller, self._seconds = layout, caller, seconds
        # For a state that should be there already. It outlasts an election, and the 5 s of --strict-reconfig-check.
        self._check_timeout = min(seconds, 60)

    def _cluster(self, name: str, without: str = "") -> Cluster:
        members = self._layout.members_of(name)
        return Cluster([member for member in members if member.name != without] or members, self._caller)

    def _member(self, host: str) -> Service:
        return next(member for member in self._layout.members if member.host == host)

    def survey(self, cluster: str, serving: list[str]) -> dict[str, Any]:
        """Returns the `status` for the plan. The `serving` hosts run their members."""
        running = [member for member in self._layout.members_of(cluster) if member.host in serving]
        status = self._cluster(cluster).survey(running)
        return {"changed": False, "cluster": cluster, "status": dataclasses.asdict(status)}

    def add_user(self, name: str, without_roles: list[str], source: str = "") -> dict[str, Any]:
        """Gives the backup service, or a standby of `source`, its built-in role. It gets root instead if any members
        are `without_roles`."""
        target = self._cluster(source or self._layout.primary)
        role, access = _STANDBY_ROLE if source else _BACKUP_ROLE
        commands = _missing_grants(target, name, role, access, bool(without_roles))
        for words in commands:
            target.run(*words)
        if not (commands and without_roles):
            return {}
        return {"warnings": [f"{name} has got the role root, because the run could not confirm that "
                             f"{', '.join(without_roles)} knows {role}. Once all members are upgraded, see \"Taking "
                             "root from the services\" in docs/operate/upgrading.md."]}

    def save_seed(self, standby: str, source: str, path: str, is_in_use: bool,
                  without_roles: list[str]) -> dict[str, Any]:
        """The snapshot must have the standby's user."""
        result = self.add_user(f"standby-{standby}", without_roles, source)
        if not (is_in_use and Path(path).exists()):
            self._cluster(source).save_snapshot(self._layout.journal.path(Path(path).name))
        return result

    def save_snapshot(self, **planned: Any) -> dict[str, Any]:
        cluster = self._cluster(self._layout.primary)
        return upgrade_snapshot.save_snapshot(self._layout, cluster, self._seconds, **planned)

    def await_turn(self, host: str) -> dict[str, Any]:
        """Returns whether the member `takes_writes`. A learner takes none, and a standby would pass them on."""
        member = self._member(host)
        cluster = self._cluster(member.cluster)
        if obstacles := wait_for(lambda: cluster.status().obstacles_to_restart(member.name), self._check_timeout):
            raise Refusal(f"{member.name} is not restarted. {' '.join(obstacles)} Repair that, and repeat the run.")
        status = cluster.status()
        is_voter = status.is_up(member.name) and (status.named(member.name) or {}).get("role") != "learner"
        # This run may be the cure for a member that takes none, so it is not held up for long.
        return {"changed": False, "takes_writes": is_voter and status.standby_role in ("", "primary")
                and not self.try_write(host, seconds=10)["error"]}

    def try_write(self, host: str, seconds: int = 30) -> dict[str, Any]:
        """Deletes an absent key through this member alone. Unlike a put, that works under NOSPACE, and makes no
        revision. Returns the `error`, if it lasts through an election."""
        member = Cluster([self._member(host)], self._caller)

        def attempt() -> list[str]:
            ended = member.attempt("del", f"/quorate-playbooks/{uuid.uuid4().hex}")
            return [ended.stderr.strip() or "quoratectl has failed"] if ended.code else []
        return {"changed": False, "error": "".join(wait_for(attempt, min(seconds, self._seconds)))}

    def add_member(self, host: str, aside: str) -> dict[str, Any]:
        """Makes it a learner, in place of a voter of its name. Returns the member list for its first start."""
        member = self._member(host)
        cluster = self._cluster(member.cluster)
        self._layout.journal.write(f"join-{member.name}", {"aside": aside})
        entries: list[str] = []

        def attempt() -> list[str]:
            status = cluster.status()
            if not status.has_quorum:
                return [f"Cannot confirm that {member.cluster} has a quorum. {status.complaints}"]
            listed, namesake = status.at_url_of(member), status.named(member.name)
            if listed and not listed["clientURLs"]:
                entries.extend(f"{member.name if one is listed else one['name']}={url}"
                               for one in status.members for url in one["peerURLs"])
                return []
            if not namesake:
                words = ["add", member.name, "--learner", f"--peer-urls={member.peer_url}"]
            elif namesake["role"] == "learner":
                words = ["remove", namesake["id"]]
            else:
                words = ["replace", member.name, "--no-wait", f"--peer-urls={member.peer_url}"]
            return [cluster.attempt("member", *words).stderr.strip() or "The member list has not changed yet."]
        if obstacles := wait_for(attempt, self._check_timeout):
            raise Refusal(f"Cannot add {member.name}. {obstacles[0]}")
        return {"initial_cluster": ",".join(entries)}

    def promote(self, host: str) -> dict[str, Any]:
        member = self._member(host)
        self._cluster(member.cluster).run("member", "promote", member.name, "--wait", seconds=self._seconds)
        self._layout.journal.remove(f"join-{member.name}")
        return {}

    def remove_member(self, cluster: str, name: str, member_id: str) -> dict[str, Any]:
        target = self._cluster(cluster, without=name)

        def attempt() -> list[str]:
            status = target.status()
            if not status.has_quorum:
                return [f"Cannot confirm that {cluster} has a quorum. {status.complaints}"]
            listed = next((one for one in status.members if one["id"] == member_id), None)
            if listed is None:
                return []
            return [obstacle_to_removal(status, listed) or target.attempt("member", "remove", member_id).stderr.strip()
                    or "The member list has not changed yet."]
        if obstacles := wait_for(attempt, self._check_timeout):
            raise Refusal(f"Cannot remove {name}. {obstacles[0]}")
        self._layout.journal.remove(f"join-{name}")
        return {}

    def begin_restore(self, entry: dict[str, Any]) -> dict[str, Any]:
        self._layout.journal.write("restore", entry)
        return {}

    def forget_restore(self) -> dict[str, Any]:
        self._layout.journal.remove("restore")
        return {}

    def _end_restore(self, needs_root: bool) -> list[str]:
        """Returns what the restore has undone."""
        layout = self._layout
        cluster = self._cluster(layout.primary)
        standbys = [name for name in layout.clusters if layout.sources.get(name) == layout.primary]
        services = {f"standby-{name}": _STANDBY_ROLE for name in standbys}
        services.update({layout.backup.name: _BACKUP_ROLE} if layout.backup else {})
        lines = [f"The standby {name} cannot follow the restored cluster, and may have newer data. Save a snapshot of "
                 "it, and then give it a new start, as docs/operate/standby.md describes." for name in standbys]
        users = cluster.users()
        for name in (name for name in services if name not in users):
            commands = _missing_grants(cluster, name, *services[name], needs_root)
            lines.append(f"The snapshot lacks the user {name}. Run "
                         + ", ".join(f"`quoratectl {shlex.join(words)}`" for words in commands) + ".")
        if json.loads(cluster.run("auth", "status", "-w", "json")).get("enabled"):
            lines.append("Users, roles and passwords are those of the snapshot. Repeat any later change of them.")
        else:
            lines.append("Authentication is off, as in the snapshot, so every client with a certificate may do "
                         "anything. Run `quoratectl user add root` and `quoratectl auth enable`.")
        layout.journal.remove("restore")
        return lines

    def report(self, cluster: str, plan: dict[str, Any]) -> dict[str, Any]:
        """Waits for the hosts that this run has started. Returns the `lines` of `quoratectl status`, and the
        `failures`: that it does not serve, or has other errors than at the run's start."""
        target, started, old_errors = self._cluster(cluster, plan["removed"]), plan["started"], plan["errors"][cluster]
        names = [member.name for member in self._layout.members_of(cluster) if member.host in started]

        def obstacles() -> list[str]:
            status = target.status()
            if not status.has_quorum:
                return [status.complaints]
            return [f"{name} does not answer at its client URL." for name in names if not status.is_up(name)]
        if left := wait_for(obstacles, self._check_timeout):
            return {"changed": False, "lines": [],
                    "failures": [f"Cannot confirm that the cluster {cluster} serves. {' '.join(left)}"]}
        if self._layout.journal.read(f"cluster-{cluster}") is None:
            self._layout.journal.write(f"cluster-{cluster}", {})
        (self._layout.journal.folder / f"seed-{cluster}.db").unlink(missing_ok=True)

        def explain(key: str, message: str) -> str:
            name = key.partition(" ")[2]
            if name and name not in (member.name for member in self._layout.members_of(cluster)):
                return (f"{name} has failed, and the folder has revoked it or never had it. If it was revoked, stop "
                        f"it, and remove or replace it. {message}")
            return message

        def new_errors() -> list[str]:
            return [f"The cluster {cluster} has an error that it lacked when the run began. {explain(key, message)}"
                    for key, message in target.status().errors.items() if key not in old_errors]
        failures = wait_for(new_errors, self._check_timeout)
        # Ansible quotes each line, so the table's horizontal rules are only noise.
        lines = [line for line in target.attempt("status").stdout.splitlines() if line and "──" not in line]
        lines += self._end_restore(bool(plan["without_roles"])) if plan["restore"] else []
        if cluster == self._layout.primary and not (failures or plan["failures"] or plan["removed"]):
            upgrade_snapshot.forget_snapshots(self._layout)
        return {"changed": bool(plan["restore"]), "lines": lines, "failures": failures}
