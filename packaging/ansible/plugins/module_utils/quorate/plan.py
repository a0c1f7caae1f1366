"""Decides what a run does on each machine, from the machines' facts and the clusters' status. It changes nothing.

Every run compares anew, so a second run finds nothing to do, and a repeated one completes an interrupted one.
There are two kinds of bad news. A refusal stops the run before it changes anything. A failure holds back only what it
concerns, and fails the run at its end.
"""
from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass
from typing import Any, Iterator, Mapping

from .certificates import read_authorities
from .cluster import Status
from .folder_state import FolderState, describe
from .host import Host
from .layout import Layout, Service
from .machine import FOLDER_RECORD
from .refusal import Refusal
from .settings import STANDBY_NAMES

STATE, MEMBER_LIST = "ETCD_INITIAL_CLUSTER_STATE", "ETCD_INITIAL_CLUSTER"


@dataclass
class Request:
    """What the operator has asked for on the command line."""

    create: str = ""  # a cluster
    replace: str = ""  # a member
    snapshot: str = ""  # to restore
    bump_revision: str = ""
    give_up: str = ""  # the cluster whose restore is unfinished
    remove: str = ""  # a member
    consent: str = ""  # words, separated by commas
    upgrade_snapshots: str = ""  # the variable of that name
    ctl: str = "quoratectl"  # its path on the control machine


class Plan:
    def __init__(self, layout: Layout, inputs: Mapping[str, dict[str, Any]], statuses: dict[str, Status],
                 request: Request) -> None:
        """`inputs` is by host, and has an `error` in place of the facts if the machine could not be inspected."""
        self.layout, self.statuses, self.request = layout, statuses, request
        self.refusals: list[str] = []
        self._asked: list[str] = []  # the words of consent that the refusals ask for
        self.failures: list[str] = []
        self.notes: list[str] = []
        self.words: list[str] = []  # the steps that belong to no machine, for the operator
        self.turns: list[str] = []  # the hosts that join or restart, in order, and then the backup service's
        self.clusters: list[str] = []  # that are expected to serve afterwards
        self.founded: list[str] = []
        self.seeds: list[dict[str, Any]] = []  # the snapshots that new standbys need
        self.restore: dict[str, Any] = {}  # the journal's entry
        self.given_up: dict[str, Any] = {}  # the same
        self.snapshot: dict[str, Any] = {}  # the arguments of the step save_snapshot
        self.removal: dict[str, Any] = {}  # those of the step remove_member
        self.removed = ""  # the member that is gone afterwards, though the inventory may still have it
        # A run that is repeated within a second must not take the first one's folder for its own.
        self.aside = time.strftime("old-%Y%m%dT%H%M%SZ-", time.gmtime()) + f"{time.time_ns() % 10**6:06}"

        self.hosts: dict[Service, Host] = {}
        self.unreachable: dict[Service, str] = {}
        for service in layout.services:
            given = inputs.get(service.host, {"error": "--limit excludes it"})
            if given.get("error"):
                self.unreachable[service] = given["error"]
                continue
            with self.about(service):
                self.hosts[service] = Host(layout, service, given)
        self.retired = {source for cluster in layout.clusters if self._is_promoted(cluster)
                        for source in layout.sources_of(cluster)}
        self._state = FolderState(layout)
        self._refuse_a_second_run([one["lock_holder"] for one in inputs.values() if one.get("lock_holder")])
        self._refuse_an_older_folder()

    def _refuse_a_second_run(self, holders: list[dict[str, Any]]) -> None:
        if runs := {holder["id"]: holder["who"] for holder in holders}:
            words = ",".join(filter(None, [self.request.consent, *runs]))
            raise Refusal(f"Another run holds the machines: that of {' and '.join(runs.values())}. Wait for it, and "
                          "then repeat yours with the folder and the variables that it has used. Only if that run "
                          f"has ended without releasing them, add -e quorate_consent={words}")

    def _refuse_an_older_folder(self) -> None:
        if self.layout.record is None:
            self.notes.append("ca/setup.json is missing, encrypted or damaged, so this run cannot recognize every "
                              "older copy of the folder.")
        lacked = {}
        for service, host in self.hosts.items():
            with self.about(service):
                lacked[service] = self._state.lacks(host.machine.public_texts.get(FOLDER_RECORD, ""))
        if not (facts := {fact for one in lacked.values() for fact in one}):
            return
        cause = (f"{self.layout.folder} is an old copy. It lacks {describe(facts)}, which another copy has brought to "
                 f"{names_of([service for service in lacked if lacked[service]])}. Use the current folder, and "
                 "repeat there each `quoratectl setup` that you have run only in this copy. If the current one is "
                 "lost, see \"An older folder\" in docs/operate/playbooks.md")
        # With the wrong primary, the run would start a source that has been replaced.
        if any(kind == "primary" for kind, _, _ in facts):
            raise Refusal(f"{cause}, and first repeat each `quoratectl setup --primary`.")
        if not self._has_consent("old-folder"):
            words = ",".join(filter(None, [self.request.consent, "old-folder"]))
            raise Refusal(f"{cause}, and only then add -e quorate_consent={words}")

    def finish(self) -> None:
        """Adds the steps that depend on the actions, and are the same for all playbooks."""
        losers = {name: names_of([service for service, one in self.hosts.items() if name in one.losses])
                  for host in self.hosts.values() for name in host.losses if not self._has_consent(name)}
        if losers:
            lost = "; ".join(f"{name} on {services}" for name, services in losers.items())
            self.require_consent(",".join(losers), f"These settings would go, or no longer have their value: {lost}. "
                                 "That is expected after `quoratectl setup` has changed a port. If it is a slip, look "
                                 "at variables.yml, the files beside it, and -e.")
        members = [host.machine for host in self.hosts.values() if host.service.cluster and host.is_installed]
        for host in self.hosts.values():
            steps = host.steps
            if not self.given_up:
                host.plan_checks(members, self.statuses.get(host.service.cluster, Status()).used_bytes)
            text = self._state.update(host.machine.public_texts.get(FOLDER_RECORD, ""))
            if text and steps.first_files:
                steps.first_files.append({"name": FOLDER_RECORD, "content": text})
            elif text and host.is_installed and host.machine.digests:
                steps.folder_record = text
                steps.words.append("record the state of the cluster's folder")

    def why_closed(self, cluster: str) -> str:
        status = self.statuses[cluster]
        other_way = ", or set quorate_ssh_only: true" if status.place == "here" else ""
        return (f"Members of {cluster} run, but no connection to their client ports can be opened from {status.place} "
                f"({'; '.join(status.closed.values())}). So no member is restarted, replaced, removed or restored. "
                f"Open those ports to that machine{other_way}, and repeat the run. If a setting has closed them, "
                "correct it, and first stop the members.")

    @contextlib.contextmanager
    def about(self, service: Service) -> Iterator[None]:
        """Collects a refusal, so that one run reports those of all machines."""
        try:
            yield
        except Refusal as refusal:
            self.refusals.append(f"{service.name}: {refusal}")

    def why_unreachable(self, services: list[Service]) -> str:
        return " ".join(f"{service.name}: {self.unreachable[service]}" for service in services)

    def require_consent_to_downgrade(self) -> None:
        if older := [service for service, host in self.hosts.items() if host.is_downgrade]:
            self.require_consent("downgrade", f"quorate_package is older than what {names_of(older)} runs. Correct it, "
                                 "or read \"Going back\" in docs/operate/upgrading.md.")

    def members_without_roles(self) -> list[str]:
        """Those that may not know the built-in roles. A standby's count too, because it may be promoted."""
        return [member.name for member in self.layout.members if member.cluster not in self.retired
                and not (member in self.hosts and self.hosts[member].knows_roles)]

    def hosts_of(self, cluster: str) -> list[Host]:
        return [host for service, host in self.hosts.items() if service.cluster == cluster]

    def require_consent(self, word: str, consequence: str) -> None:
        """The last refusal names all words that the plan needs."""
        if not self._has_consent(word):
            self._asked.append(word)
            words = ",".join(dict.fromkeys(filter(None, [self.request.consent, *self._asked])))
            self.refusals.append(f"{consequence} To agree, add -e quorate_consent={words}")

    def _has_consent(self, word: str) -> bool:
        return word in self.request.consent.split(",")

    def _has_left_its_source(self, cluster: str) -> bool:
        """A restore empties the standby's variables, since the restored data is no standby's."""
        return cluster == self.layout.primary and any(
            host.is_installed and host.machine.effective.get(STANDBY_NAMES[0]) == "" for host in self.hosts_of(cluster))

    def _is_promoted(self, cluster: str) -> bool:
        if role := self.statuses[cluster].standby_role:
            return role == "primary"
        entry = self.layout.journal.read(f"cluster-{cluster}") or {}
        return self._has_left_its_source(cluster) or bool(entry.get("is_promoted"))

    def may_be_replaced(self, cluster: str) -> bool:
        """Whether the operator has made its standby the primary, and nobody says whether that has been promoted."""
        primary = self.layout.primary
        return (cluster in self.layout.sources_of(primary) and cluster not in self.retired
                and not self.statuses.get(primary, Status()).standby_role)

    def journal_entries(self) -> dict[str, dict[str, Any]]:
        """What must be remembered even if all machines of a cluster are lost."""
        return {f"cluster-{cluster}": {"is_promoted": self._is_promoted(cluster)} for cluster in self.founded}

    def lasting_values(self, host: Host) -> dict[str, str | None]:
        """The variables that the playbooks decide for a member."""
        # A founder keeps its list: it derives the cluster's ID from it, by which the others notice a wiped member.
        values = host.machine.effective if host.is_installed else host.from_setup
        decided: dict[str, str | None] = {STATE: "existing", MEMBER_LIST: values.get(MEMBER_LIST)}
        if self._has_left_its_source(host.service.cluster):
            decided.update(dict.fromkeys(STANDBY_NAMES, ""))
        return decided

    def plan_files(self, hosts: list[Host], absent: list[Service], may_retire: bool = True) -> None:
        """A stage of a CA change needs all machines, so it waits for the `absent` ones."""
        authorities = read_authorities(self.layout.folder)
        # A restored folder cannot repeat the revocation of a certificate that it has never had.
        known_serials = self.layout.serials() if self._has_consent("old-folder") else None
        deliveries = {}
        for host in hosts:
            with self.about(host.service):
                deliveries[host] = host.compare_certificates(authorities, known_serials)
        has_stage = any(host.is_installed and (delivery.reissues or delivery.retire)
                        for host, delivery in deliveries.items())
        needs_consent = not self._has_consent("old-ca") and any(
            delivery.has_skipped_stages for delivery in deliveries.values())
        if has_stage and absent:
            self.failures.append(f"This stage of the CA change waits for {names_of(absent)}. Repeat the run with "
                                 "all machines, and take no further stage before that.")
        elif needs_consent:
            self.failures.append("Stages of the CA change were skipped, so the old CA is still trusted. Give every "
                                 "client its new folder, and then repeat the run with -e quorate_consent=old-ca")
        for host, delivery in deliveries.items():
            with self.about(host.service):
                host.plan_files(delivery, may_reissue=not absent,
                                may_retire=may_retire and not absent and not needs_consent)


def names_of(services: list[Service]) -> str:
    return ", ".join(service.name for service in services)
