"""Asks and changes one cluster with quoratectl, as its administrator."""
from __future__ import annotations

import json
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Callable, NamedTuple

from .callers import Caller
from .layout import Service
from .refusal import Refusal

# Kinds of finding in `quoratectl status`. Its exit code cannot judge a restart: "tls-file" and "peer-ca" are only
# warnings, but forbid one, and NOSPACE is an error whose cure needs one.
_FORBID_RESTARTS = {"two-leaders", "members-disagree", "no-member-list", "no-quorum", "tls-file", "peer-ca"}
# A restart of the member that has one of these may be its cure.
_FORBID_OTHER_RESTARTS = {"unreachable", "not-checked", "not-started", "no-leader", "old-leader", "lag",
                          "read-failed", "member-error"}


@dataclass
class Status:
    """The output of `quoratectl status -w json`. It is empty if no member has responded."""

    members: list[dict[str, Any]] = field(default_factory=list)
    findings: list[dict[str, Any]] = field(default_factory=list)
    standby_role: str = ""
    error: str = ""
    # Why no connection can be opened to a member whose service runs, by name
    closed: dict[str, str] = field(default_factory=dict)
    is_closed: bool = False  # that holds for all such members, so nothing is known of the cluster
    place: str = "here"  # from which it was asked
    lacks_auth: bool = False  # it has said so

    @property
    def used_bytes(self) -> int:
        return max((listed.get("usedBytes") or 0 for listed in self.members), default=0)

    @property
    def lacks_leader(self) -> bool:
        """A member has said so. Silence proves nothing."""
        return any(finding["kind"] == "no-leader" and not finding["member"] for finding in self.findings)

    @property
    def complaints(self) -> str:
        return " ".join(filter(None, [self.error, *(finding["message"] for finding in self.findings)]))

    @property
    def errors(self) -> dict[str, str]:
        """Their messages, each by a key that outlasts a restore. NOSPACE is left out: the operator disarms it."""
        names = {listed["id"]: listed["name"] for listed in self.members}
        return {f"{finding['kind']} {names.get(finding['member']) or ''}": finding["message"]
                for finding in self.findings if finding["severity"] == "error"
                and not (finding["kind"] == "alarm" and "alarm NOSPACE" in finding["message"])}

    @property
    def has_quorum(self) -> bool:
        """Only then is the list of members current."""
        return bool(self.members) and not any(
            finding["kind"] in ("no-member-list", "no-leader", "no-quorum") and not finding["member"]
            for finding in self.findings)

    def at_url_of(self, member: Service) -> dict[str, Any] | None:
        return next((listed for listed in self.members if member.peer_url in listed["peerURLs"]), None)

    def named(self, name: str) -> dict[str, Any] | None:
        return next((listed for listed in self.members if listed["name"] == name), None)

    def is_up(self, name: str) -> bool:
        return (self.named(name) or {}).get("state") == "up"

    def is_healthy(self, listed: dict[str, Any]) -> bool:
        return listed["state"] == "up" and not any(
            finding["member"] == listed["id"] and finding["kind"] in _FORBID_OTHER_RESTARTS
            for finding in self.findings)

    def obstacles_to_restart(self, name: str) -> list[str]:
        if not self.members:
            return [self.error]
        # The quorum needs neither this member nor a learner.
        spared = {listed["id"] for listed in self.members if listed["name"] == name or listed["role"] == "learner"}

        def forbids(finding: dict[str, Any]) -> bool:
            if finding["kind"] == "alarm":
                return "CORRUPT" in finding["message"]
            if finding["kind"] == "certificate":
                return bool(finding["severity"] == "error")
            return finding["kind"] in _FORBID_RESTARTS or (
                finding["kind"] in _FORBID_OTHER_RESTARTS and finding["member"] not in spared)
        return [finding["message"] for finding in self.findings if forbids(finding)]


def best_status(surveys: list[dict[str, Any]]) -> Status:
    """Of one cluster, which several machines may have asked. A survey that has failed has only a `msg`."""
    statuses = [Status(**survey["status"]) for survey in surveys if "status" in survey]
    if not statuses:
        raise Refusal(surveys[0]["msg"])
    return max(statuses, key=lambda status: (status.has_quorum, sum(one["state"] == "up" for one in status.members)))


def wait_for(obstacles: Callable[[], list[str]], seconds: float) -> list[str]:
    """Returns the obstacles that are left after that time."""
    deadline = time.monotonic() + seconds
    while (left := obstacles()) and time.monotonic() < deadline:
        time.sleep(1)
    return left


class Ended(NamedTuple):
    code: int
    stdout: str
    stderr: str


class Cluster:
    def __init__(self, members: list[Service], caller: Caller) -> None:
        self.endpoints = ",".join(member.client_url for member in members)
        self._caller = caller

    def attempt(self, *words: str, seconds: float | None = None) -> Ended:
        ended = self._caller.run(list(words), self.endpoints, seconds)
        if ended["code"] is None:
            raise Refusal(f"`quoratectl {' '.join(words)}` has not ended within {seconds} s. Check `quoratectl "
                          "status`, and repeat the command.")
        return Ended(**ended)

    def run(self, *words: str, seconds: float | None = None) -> str:
        ended = self.attempt(*words, seconds=seconds)
        if ended.code != 0:
            raise Refusal(f"`quoratectl {' '.join(words)}` has failed: {ended.stderr.strip()}")
        return ended.stdout

    def status(self) -> Status:
        ended = self.attempt("status", "-w", "json")
        if not ended.stdout.startswith("{"):
            return Status(error=ended.stderr.strip())
        output = json.loads(ended.stdout)
        return Status(output["members"], output["findings"], output.get("standby", {}).get("role", ""))

    def survey(self, running: list[Service]) -> Status:
        """The status, and for the `running` members that are not up, whether their ports are closed to us."""
        status = self.status()
        status.place = self._caller.place
        status.closed = {member.name: error for member in running if not status.is_up(member.name)
                         and (error := self._caller.connection_error(member.client_url))}
        status.is_closed = not status.members and 0 < len(running) == len(status.closed)
        auth = self.attempt("auth", "status", "-w", "json").stdout if status.has_quorum else ""
        status.lacks_auth = auth.startswith("{") and not json.loads(auth).get("enabled")
        return status

    def save_snapshot(self, path: Path, space: int = 0, seconds: float | None = None) -> None:
        """`path` is on the control machine. Each disk on the way must have `space` bytes free."""
        self._caller.save(lambda file: self.run("snapshot", "save", file, seconds=seconds), path, space)

    def users(self) -> list[str]:
        return list(json.loads(self.run("user", "list", "-w", "json")).get("users", []))

    def roles(self, *words: str) -> list[str]:
        """Those that `role list` or `user get NAME` prints."""
        return list(json.loads(self.run(*words, "-w", "json")).get("roles", []))
