"""Plans a run of deploy.yml or replace.yml: which services are started, added, restarted or retired."""
from __future__ import annotations

from .cluster import Status
from .host import BACKUP_KEY, Host
from .identity import find_conflict
from .layout import Service
from .machine import SNAPSHOT_FILE
from .plan import MEMBER_LIST, STATE, Plan, names_of
from .upgrade_snapshot import plan_snapshot

_RECOVERY = "docs/operate/recovery.md"
_NEW_START = "Revoke that standby's members, and add them as a standby with a new name."


def plan_deployment(plan: Plan) -> None:
    layout, request = plan.layout, plan.request
    if unfinished := layout.journal.read("restore"):
        plan.refusals.append(f"The restore of {unfinished['snapshot']} is unfinished. To complete it, repeat "
                             "restore.yml, which undoes all writes since the snapshot. To return to the old data, "
                             f"run restore.yml with -e quorate_give_up={unfinished['cluster']}")
    if request.create and request.create not in layout.clusters:
        plan.refusals.append(f"quorate_create must name one of the clusters: {', '.join(layout.clusters)}.")
    if request.replace and request.replace not in [one.name for one in layout.members
                                                   if one.cluster not in plan.retired]:
        plan.refusals.append(f"quorate_replace must name a member in use. For a new address, first run `quoratectl "
                             f"setup --revoke={request.replace}` and `quoratectl setup {request.replace}=HOST`.")
    if layout.primary in plan.retired:
        plan.failures.append(f"A standby has taken over from {layout.primary}. Run `quoratectl setup --primary=NAME` "
                             "with that standby's name, or revoke its members if that was a drill.")
    if plan.refusals:
        return

    for cluster in layout.clusters:
        ClusterPlanner(plan, cluster).plan()
    absent = [service for service in plan.unreachable if service.cluster not in plan.retired]
    plan.failures += [f"{service.name} was left out: {plan.unreachable[service]}" for service in absent]
    if layout.backup in plan.hosts:
        _plan_backup(plan, plan.hosts[layout.backup])
    plan.require_consent_to_downgrade()
    plan.plan_files([host for host in plan.hosts.values() if host.service.cluster not in plan.retired
                     and (host.is_installed or host.steps.action)], absent)
    for cluster in layout.clusters:
        _guard_revoked_voters(plan, cluster)
    plan_snapshot(plan)


def _guard_revoked_voters(plan: Plan, cluster: str) -> None:
    """A revocation list cuts a revoked member off, which is as bad as stopping it."""
    if not any(file["name"] == "revoked.crl" for host in plan.hosts_of(cluster) for file in host.steps.files):
        return
    status = plan.statuses[cluster]
    kept = [status.at_url_of(member) for member in plan.layout.members_of(cluster)]
    voters = [listed for listed in status.members if listed["role"] != "learner"]
    revoked = [listed["name"] for listed in voters if listed["state"] == "up" and listed not in kept]
    if revoked and 2 * sum(listed["state"] == "up" and listed in kept for listed in voters) <= len(voters):
        plan.require_consent(revoked[0], f"The quorum of {cluster} needs {revoked[0]}, which the revocation list may "
                             "cut off. First start the other members, or remove it with remove.yml.")


def _start(host: Host) -> None:
    host.steps.action = "start"
    host.steps.words.append(" with ".join(filter(None, ["start", ", ".join(host.reasons_to_restart)])))


def _keep_running(host: Host) -> None:
    """For a service that needs no restart."""
    if host.steps.writes_settings or not host.machine.is_enabled:
        host.steps.action = "update"
        host.steps.words.append("update the settings file, and enable the service, without a restart")


def _plan_backup(plan: Plan, host: Host) -> None:
    with plan.about(host.service):
        host.plan_installation({})
    if host.has_other_backup_key:
        plan.notes.append(f"The backup service keeps the {BACKUP_KEY} of its machine, which differs from the one in "
                          "its folder here. Save a copy of it, because only that key opens the backups.")
    # The package of a member's machine is installed in that member's turn.
    for neighbour in plan.hosts.values():
        if neighbour.service.cluster and neighbour.service.address == host.service.address:
            if neighbour.service.cluster in plan.retired:
                continue
            if host.steps.package and not neighbour.steps.action:
                return
            host.steps.package = ""
    if not host.is_installed and plan.layout.primary not in plan.clusters:
        return
    if host.machine.state == "active" and plan.statuses.get(plan.layout.primary, Status()).is_closed:
        return
    if host.machine.state != "active" or host.steps.needs_restart:
        _start(host)
        host.plan_way_back()
        plan.turns.append(host.service.host)
    else:
        _keep_running(host)


class ClusterPlanner:
    def __init__(self, plan: Plan, name: str) -> None:
        self._plan, self._name = plan, name
        self._layout = plan.layout
        self._members = plan.layout.members_of(name)
        self._hosts = plan.hosts_of(name)
        self._absent = [member for member in self._members if member in plan.unreachable]
        self._status: Status = plan.statuses[name]

    def plan(self) -> None:
        plan = self._plan
        if self._name in plan.retired:
            return self._retire()
        if plan.may_be_replaced(self._name):
            plan.failures.append(f"{self._name} gets only certificates, because {self._layout.primary} does not say "
                                 "whether it has taken over. If it has not, and will not, run `quoratectl setup "
                                 f"--primary={self._name}`. Otherwise repeat the run when it answers.")
            return
        for host in self._hosts:
            with plan.about(host.service):
                host.plan_installation(plan.lasting_values(host))
        if self._is_founded():
            plan.founded.append(self._name)
            self._maintain()
        elif plan.request.create == self._name:
            self._create()
        else:
            plan.failures.append(f"The cluster {self._name} does not exist yet. To create it, add "
                                 f"-e quorate_create={self._name}")

    def _is_founded(self) -> bool:
        """Whether it may ever have served. Its founders must then never start empty again."""
        source = self._layout.sources.get(self._name)
        return (self._layout.journal.read(f"cluster-{self._name}") is not None
                or any(host.has_own_data and not (host.machine.awaits_first_start or host.machine.is_founding)
                       for host in self._hosts)
                or self._name in self._layout.sources_of(self._layout.primary)
                # A new standby's addresses may still belong to another cluster.
                or (source is None and self._status.has_quorum)
                or (source is not None and source not in self._layout.clusters))

    def _retire(self) -> None:
        # The promotion may have been a drill. Clients use this cluster until the operator chooses another primary.
        if self._name == self._layout.primary:
            return
        if self._absent:
            self._plan.notes.append(f"Cannot check that {names_of(self._absent)} of the old source stays down. Repeat "
                                    "the run when its machine is back, before you revoke it.")
        for name in self._layout.clusters:
            role = self._plan.statuses[name].standby_role
            if self._layout.sources.get(name) == self._name and role not in ("", "primary"):
                self._plan.notes.append(f"The standby {name} still follows {self._name}. {_NEW_START}")
        for host in self._hosts:
            if host.is_installed and (host.machine.is_enabled or host.machine.is_running):
                host.steps.action = "retire"
                host.steps.words.append("stop and disable the service, because a standby has taken over")

    def _move_other_data_aside(self, host: Host) -> None:
        if host.has_other_data:
            host.steps.stops_first, host.steps.aside = True, self._plan.aside
            host.steps.words.append("stop, and move the data of another member aside")

    # ---- A new cluster

    def _create(self) -> None:
        plan = self._plan
        # A member that was added later may have data too, which would show that the cluster exists.
        if absent := self._absent:
            plan.refusals.append(f"Creating {self._name} needs all of its machines. {plan.why_unreachable(absent)}")
        founders = [host for host in self._hosts if host.service.is_founder]
        if occupied := [host.service for host in founders if host.has_other_data]:
            self._require_consent_to_reuse(occupied)
        first_start = {STATE: "new"}
        snapshot = ""
        if source := self._layout.sources.get(self._name):
            if source in plan.retired:
                plan.refusals.append(f"The source of {self._name} has been replaced by a standby. {_NEW_START}")
            first_start["QUORATE_RESTORE_FROM"] = SNAPSHOT_FILE
            snapshot = str(self._layout.journal.folder / f"seed-{self._name}.db")
            # All founders must begin with the same snapshot.
            plan.seeds.append({"standby": self._name, "source": source, "path": snapshot,
                               "is_in_use": any(host.has_own_data for host in founders)})
        for host in founders:
            self._move_other_data_aside(host)
            _start(host)
            if not host.has_own_data:
                host.steps.first_start, host.steps.snapshot, host.steps.founds = first_start, snapshot, True
                host.steps.stops_first = host.machine.running_values is not None or host.steps.stops_first
                host.steps.words.append(f"found the cluster {self._name}")
            elif not host.machine.awaits_first_start:
                host.steps.first_start = {STATE: "new"}  # a reboot has interrupted its first start
        plan.clusters.append(self._name)
        if later := [member for member in self._members if not member.is_founder]:
            plan.failures.append(f"Repeat the run to add {names_of(later)}, which did not found the cluster.")

    def _require_consent_to_reuse(self, occupied: list[Service]) -> None:
        self._plan.require_consent(self._name, f"The machines of {names_of(occupied)} have data that does not belong "
                                   f"to {self._name}. It would be stopped and moved aside.")

    # ---- A cluster that has served

    def _maintain(self) -> None:
        plan = self._plan
        running, joining, lost = [], [], []
        for host in self._hosts:
            if host.is_installed and host.machine.effective.get(STATE) != "existing":
                host.steps.ends_founding = True
                host.steps.words.append(f"set {STATE}=existing")
            host.steps.has_leftovers = host.machine.state == "active" and (host.machine.awaits_first_start
                                                                           or host.machine.has_snapshot)
            # The others have founded the cluster without it.
            host.steps.has_leftovers |= host.machine.is_founding and not host.machine.awaits_first_start
            if self._status.is_closed and plan.request.replace == host.service.name:
                continue
            if self._plan_join(host):
                joining.append(host)
            elif not host.has_own_data or host.machine.is_refused:
                lost.append(host.service)
            elif self._status.has_quorum and not self._status.at_url_of(host.service):
                self._explain_stranger(host.service)
            elif host.machine.state != "active":
                _start(host)
            else:
                running.append(host)
        will_serve = 2 * (len(self._hosts) - len(lost) - len(joining)) > len(self._members) or self._status.has_quorum
        for host in self._hosts:
            host.steps.awaits_start = will_serve
        if self._status.is_closed:
            return plan.failures.append(plan.why_closed(self._name))
        # On another member's machine, nothing was lost.
        if lost and not any(find_conflict(plan, plan.hosts[member]) for member in lost):
            self._explain_loss(lost)
        if will_serve:
            plan.clusters.append(self._name)
        plan.turns += [host.service.host for host in joining]
        self._plan_restarts(running, self._absent + lost)

    def _plan_join(self, host: Host) -> bool:
        """Whether the member is added, or started for the first time, or promoted."""
        plan, steps, member = self._plan, host.steps, host.service
        is_replaced = plan.request.replace == member.name
        if not self._status.has_quorum:
            if is_replaced:
                self._explain_no_replacement()
            return False
        begun = self._layout.journal.read(f"join-{member.name}")
        listed, namesake = self._status.at_url_of(member), self._status.named(member.name)
        is_voter = namesake is not None and namesake["role"] != "learner" and bool(namesake["clientURLs"])
        is_up = self._status.is_up(member.name)
        is_new = not is_voter and not (listed and listed["clientURLs"])

        if is_replaced and is_up and not begun:
            obstacles = " ".join(self._status.obstacles_to_restart(member.name))
            plan.refusals.append(f"{member.name} is up, so it is not replaced. " + (
                f"Do not stop it now: {obstacles}" if obstacles else "To replace it anyway, stop it first."))
            return False
        if is_replaced and is_voter and host.has_own_data and member.name in self._status.closed:
            plan.failures.append(f"{member.name} runs, and may be healthy, so it is not replaced. No connection to it "
                                 f"can be opened from {self._status.place} ({self._status.closed[member.name]}). Open "
                                 "that port to that machine, or stop the member.")
            return False
        if is_replaced and not is_up:
            plan.require_consent(member.name, f"{member.name} would be removed from the cluster, and any data on its "
                                 "machine moved aside.")
            # Once the old member is gone, the machine's data may be the new member's.
            steps.aside = begun["aside"] if begun and begun["aside"] and not is_voter else plan.aside
        elif begun and listed and not is_new and host.has_own_data and (is_up or not is_voter):
            pass  # only its promotion is left
        elif not is_new or (host.has_own_data and not (begun and begun["aside"] in ("", *host.machine.old_data))):
            return False
        elif host.has_other_data:
            self._require_consent_to_reuse([member])
            self._move_other_data_aside(host)

        steps.action = "join"
        steps.stops_first = not host.has_own_data or steps.aside not in ("", *host.machine.old_data)
        steps.words.append(f"replace the member {member.name}" if is_replaced else "join the cluster")
        if steps.stops_first:
            steps.first_start = {STATE: "existing"}  # and the member list, once it has been added
            steps.environment[MEMBER_LIST] = steps.block[MEMBER_LIST] = self._layout.initial_cluster(self._name)
            steps.writes_settings = True
        return True

    def _explain_no_replacement(self) -> None:
        down = [host for host in self._hosts if not (host.has_own_data and host.machine.is_running)]
        if self._status.lacks_leader or 2 * len(down) >= len(self._members):
            self._plan.refusals.append(f"{self._name} has no quorum, so no member can be replaced. Start the others "
                                       f"with deploy.yml. If a majority is lost for good, see {_RECOVERY}.")
        else:
            self._plan.refusals.append(f"Cannot confirm that {self._name} has a quorum, so no member is replaced. "
                                       f"{self._status.complaints} Make `quoratectl status` work from here; deploy.yml "
                                       "starts members, and delivers renewed certificates.")

    def _explain_stranger(self, member: Service) -> None:
        if self._status.named(member.name):
            cure = f"If it has moved, run `quoratectl member update {member.name} --peer-urls={member.peer_url}`."
        else:
            cure = (f"If it was removed for good, run `quoratectl setup --revoke={member.name}`. To add it again, run "
                    f"replace.yml with -e quorate_replace={member.name}")
        self._plan.failures.append(f"{member.name} has data, but is not a member at {member.peer_url}. {cure}")

    def _explain_loss(self, lost: list[Service]) -> None:
        if self._status.has_quorum or 2 * len(lost) < len(self._members):
            cure = f"Once the others serve, run replace.yml with -e quorate_replace={lost[0].name}"
        elif self._name != self._layout.primary:
            cure = f"This standby has lost its majority. {_NEW_START}"
        elif survivors := [host.service for host in self._hosts if host.service not in lost] + self._absent:
            cure = (f"The majority is lost. Put their data back, or recover from {names_of(survivors)} as {_RECOVERY} "
                    "describes. Then add each of the others with replace.yml.")
        else:
            cure = ("Put their data back, or restore a snapshot with restore.yml. A new, empty cluster needs a new "
                    "folder from `quoratectl setup --dir`.")
        self._plan.failures.append(f"The data of {names_of(lost)} is missing. Empty members are not started, because "
                                   f"they could form a second cluster. {cure}")

    def _plan_restarts(self, running: list[Host], missing: list[Service]) -> None:
        def role_of(host: Host) -> str:
            return str((self._status.named(host.service.name) or {}).get("role"))
        plan = self._plan
        held = []
        # A sick member comes first, since it would hold up the others' turns, and the leader last.
        for host in sorted(running,
                           key=lambda host: (self._status.is_up(host.service.name), role_of(host) == "leader")):
            if not host.steps.needs_restart:
                _keep_running(host)
            elif missing and role_of(host) != "learner":
                held.append(host.service)
            else:
                host.steps.action = "restart"
                host.plan_way_back()
                host.steps.words.append("restart in its turn, with " + ", ".join(host.reasons_to_restart))
                plan.turns.append(host.service.host)
        if held:
            plan.failures.append(f"{names_of(held)} must restart, which waits for {names_of(missing)}. Repeat the run "
                                 "with all machines, once each member works or has been replaced.")
        voters = {listed["name"] for listed in self._status.members if listed["role"] != "learner"}
        voters |= {host.service.name for host in self._hosts if host.steps.action == "join" or not self._status.members}
        if len(voters) < 3 and any(host.steps.action == "restart" and host.service.name in voters for host in running):
            plan.require_consent("downtime", f"{self._name} has fewer than three voters, so it serves no requests "
                                 "while one restarts.")
