"""Compares one machine with what the inventory wants there. It knows nothing of the cluster's state."""
from __future__ import annotations

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Mapping

from . import settings
from .certificates import Comparison, Delivery
from .env_file import INITIAL, EnvFile
from .layout import Layout, Service
from .limits import changed_lines, limits_of
from .machine import DEFAULT_DATA_DIR, LIMITS_FILE, LIMITS_RECORD, Machine, digest, has_settings
from .refusal import Refusal

_PACKAGE_NAMES = {"deb": r"quorate_([^_]+)_\w+\.deb", "tarball": r"quorate-(.+)-linux-\w+\.tar\.gz"}
_PACKAGED_PLUGINS = {"deb": "/etc/quorate/plugins.toml", "tarball": "/usr/local/etc/quorate/plugins.toml"}
_FIRST_WITH_ROLES = [0, 11]
# A machine's own copy wins: a backup is lost with its key.
_ROOT_PASSWORD = "root-password"
BACKUP_KEY = "backup.key"
_ADVERTISED, _PEER_URL = "ETCD_ADVERTISE_CLIENT_URLS", "ETCD_INITIAL_ADVERTISE_PEER_URLS"
_PASSWORD_VARIABLE, _PASSWORD_PATH = "ETCD_ROOT_PASSWORD_FILE", f"/etc/quorate/member/{_ROOT_PASSWORD}"


def _numbers_of(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]


@dataclass
class Steps:
    """What the tasks do on one machine. Each empty field is a step that is left out."""

    name: str
    cluster: str
    # "start", "join" or "restart": when the service gets its package and settings, and runs with them.
    # "update" writes settings that need no restart, and "retire" stops and disables the service.
    action: str = ""
    words: list[str] = field(default_factory=list)  # the plan, for the operator; it has no secrets

    # Files for /etc/quorate, each with `name`, and `src` or `content`
    trust: list[dict[str, str]] = field(default_factory=list)
    files: list[dict[str, str]] = field(default_factory=list)
    retire: list[dict[str, str]] = field(default_factory=list)
    first_files: list[dict[str, str]] = field(default_factory=list)  # all of them, for a new installation
    limits: str = ""  # the path of a new limits.toml
    old_limits: str = ""  # the text whose warnings are known
    limits_record: str = ""  # the new text of LIMITS_RECORD
    ends_founding: bool = False  # ETCD_INITIAL_CLUSTER_STATE becomes "existing"
    has_leftovers: bool = False  # of a first start
    folder_record: str = ""  # the new text of FOLDER_RECORD
    early_check: dict[str, Any] = field(default_factory=dict)  # the arguments of check_change(), before any change

    package: str = ""
    package_kind: str = ""
    needs_user: bool = False
    directories: list[str] = field(default_factory=list)  # outside of what the unit may write to
    plugins: str = ""  # the new text
    plugins_file: str = ""
    writes_settings: bool = False
    removes_root_password: bool = False  # after the settings, which may still name that file
    block: dict[str, str] = field(default_factory=dict)
    absorbed: list[str] = field(default_factory=list)
    environment: dict[str, str] = field(default_factory=dict)
    check: dict[str, Any] = field(default_factory=dict)  # the same as `early_check`, for its turn
    way_back: list[str] = field(default_factory=list)  # the files that are put back if the restart goes wrong

    stops_first: bool = False
    aside: str = ""  # the name of the folder for its old data
    put_back: str = ""  # the name of the folder whose data returns
    founds: bool = False  # it gets FOUNDING_FILE
    snapshot: str = ""  # on the control machine
    first_start: dict[str, str] = field(default_factory=dict)
    needs_restart: bool = False
    awaits_start: bool = True  # false: it cannot get a quorum

    @property
    def is_idle(self) -> bool:
        return not (self.action or self.words or self.limits_record or self.has_leftovers)


class Host:
    def __init__(self, layout: Layout, service: Service, inputs: dict[str, Any]) -> None:
        """`inputs` has the machine's `facts`, and the operator's `address`, `package`, `settings` and `plugins`."""
        self.service, self.machine = service, Machine(**inputs["facts"])
        self.steps = Steps(service.name, service.cluster)
        self.reasons_to_restart: list[str] = []
        self.is_downgrade = False
        self.new_version = ""  # empty: the service keeps its version
        self.losses: list[str] = []  # the names of the settings that it would lose
        self.address = str(inputs.get("address") or service.address)  # to which Ansible connects
        self._layout, self._inputs = layout, inputs
        self._folder = layout.read_folder(service)
        # A standby copies its users from its source. Releases up to 0.10.0 gave its members the password anyway.
        self._needs_no_password = service.cluster in layout.sources and service.cluster != layout.primary
        text = self._folder.pop(f"{service.unit}.env", b"").decode("utf-8-sig", errors="replace")
        self.from_setup = EnvFile(text).effective
        if not self.from_setup:
            raise Refusal(f"Its folder lacks {service.unit}.env. Restore that from a copy.")

        # Whether the machine has this very service, and not nothing or a member of another cluster.
        key, token = "ETCD_NAME" if service.cluster else "ETCDCTL_CERT", "ETCD_INITIAL_CLUSTER_TOKEN"
        self.is_installed = (self.machine.effective.get(key) == self.from_setup.get(key)
                             and self.machine.effective.get(token) in (None, self.from_setup.get(token)))
        self.has_own_data = self.machine.has_data and self.is_installed
        self.has_other_data = self.machine.has_data and not self.is_installed

    @property
    def has_other_backup_key(self) -> bool:
        present = self.machine.digests.get(BACKUP_KEY)
        return BACKUP_KEY in self._folder and present not in (None, digest(self._folder[BACKUP_KEY]))

    @property
    def knows_roles(self) -> bool:
        """Whether the built-in roles work there throughout this run. Call it after plan_installation()."""
        versions = [self.new_version or self.machine.version, *([self.machine.version] if self.is_installed else [])]
        return not self.machine.runs_old_program and all(_numbers_of(one) >= _FIRST_WITH_ROLES for one in versions)

    def compare_certificates(self, authorities: set[Any], known_serials: set[int] | None) -> Delivery:
        return Comparison(self._folder, self.machine, self.is_installed, authorities, self._layout.token,
                          known_serials).plan()

    def plan_files(self, delivery: Delivery, may_reissue: bool, may_retire: bool) -> None:
        def bundles(texts: dict[str, str]) -> list[dict[str, str]]:
            return [{"name": name, "content": text} for name, text in texts.items()]
        steps = self.steps
        names = delivery.renewals + (delivery.reissues if may_reissue else [])
        # Secrets are delivered once. But a password that another cluster has left must not found this one.
        kept = set(self.machine.digests) - (set() if self.is_installed else {_ROOT_PASSWORD})
        if self._needs_no_password:
            kept.add(_ROOT_PASSWORD)
        if steps.removes_root_password and steps.action:
            steps.words.append(f"remove {_ROOT_PASSWORD}, which a standby does not need; change that password "
                               "afterwards with `quoratectl user passwd root`")
        names += [name for name in (_ROOT_PASSWORD, BACKUP_KEY) if name in self._folder and name not in kept]
        files = [{"name": name, "src": str(self._layout.folder / self.service.folder / name)} for name in names]
        if self.service.cluster and (limits := limits_of(self._layout, self.service)):
            self._plan_limits(limits)
        if not self.is_installed:
            steps.first_files = bundles(delivery.trust) + files
            return
        steps.trust, steps.files = bundles(delivery.trust), files
        steps.retire = bundles(delivery.retire) if may_retire else []
        for verb, delivered in (("add CAs to", delivery.trust), ("deliver", names),
                                ("remove the old CA from", delivery.retire if may_retire else {})):
            if delivered:
                steps.words.append(f"{verb} {', '.join(delivered)}")

    def _plan_limits(self, path: Path) -> None:
        limits, present = path.read_bytes(), self.machine.digests.get(LIMITS_FILE)
        delivered = self.machine.public_texts.get(LIMITS_RECORD)
        if present and not delivered and not has_settings(limits):
            return  # only the machine's may have been edited
        if self._may_replace(LIMITS_FILE, present, digest(limits), delivered, not self.machine.has_limits, str(path)):
            self.steps.limits = str(path)
            if self.is_installed or has_settings(limits):
                self.steps.words += [f"deliver {path.relative_to(self._layout.folder)}",
                                     *changed_lines(self.machine.public_texts.get(LIMITS_FILE, ""), limits)]
        if (self.steps.limits or present == digest(limits)) and delivered != digest(limits):
            self.steps.limits_record = digest(limits)

    @staticmethod
    def _may_replace(file: str, present: str | None, wanted: str, delivered: str | None, is_pristine: bool,
                     source: str) -> bool:
        """For a file that the operator may edit in both places. The three versions are digests."""
        if present == wanted:
            return False
        if not present or present == delivered or (is_pristine and not delivered):
            return True
        if wanted == delivered:
            return False  # only the machine's has changed
        raise Refusal(f"{file} was edited on the machine, and differs from {source}. Make the two equal.")

    def plan_installation(self, decided: Mapping[str, str | None]) -> None:
        """The package, plugins.toml and the settings. `decided` has the variables that the playbooks set themselves."""
        machine, steps = self.machine, self.steps
        file = f"/etc/default/{self.service.unit}"
        if machine.unsupported:
            raise Refusal(f"Its unit has {machine.unsupported}, which the playbooks cannot follow. Move those "
                          f"settings into {file}, and remove the change with `systemctl edit`.")
        self._plan_package()
        steps.needs_user = not machine.has_group
        variables = {**settings.read_variables(self._inputs["settings"] or {}),
                     **settings.read_variables(self._inputs["host_settings"] or {})}
        plugins = self._inputs["plugins"] if self.service.cluster else ""
        if not isinstance(plugins or "", str):
            raise Refusal("quorate_plugins must be the text of a plugins.toml. Begin it with `|`.")
        decided = {**decided, settings.PLUGINS_DIGEST: digest(plugins.encode()) if plugins else None}
        named = machine.effective.get(_PASSWORD_VARIABLE)
        if _PASSWORD_VARIABLE in (*variables, *machine.unit_values) or named not in (None, "", _PASSWORD_PATH):
            self._needs_no_password = False  # the operator has chosen otherwise
        if self._needs_no_password:
            decided = {**decided, _PASSWORD_VARIABLE: None}
            steps.removes_root_password = _ROOT_PASSWORD in machine.digests
        merged = settings.merge(self.from_setup, variables, decided, machine, self.is_installed, file)
        if self.is_installed:
            self._find_losses(merged, variables, [key for key in decided if key != settings.PLUGINS_DIGEST or plugins])
        steps.block, steps.absorbed, steps.environment = merged.block, merged.absorbed, merged.environment
        steps.writes_settings = merged.differ_from_file(machine) or steps.removes_root_password
        unused = [_PASSWORD_VARIABLE] if self._needs_no_password else []
        self.reasons_to_restart += merged.changes(machine, unused) if self.is_installed else []
        if self.service.cluster:
            self._plan_directories()
            self._plan_plugins(plugins)
        steps.needs_restart = bool(self.reasons_to_restart) or not self.is_installed

    def _find_losses(self, merged: settings.Settings, variables: dict[str, str | None], exempt: list[str]) -> None:
        """What `setup` itself has changed is no loss: the URLs of a member that has moved, and a standby's password."""
        before = self.machine.effective
        if before.get(_PEER_URL) not in (None, self.from_setup.get(_PEER_URL)):
            exempt += [name for name in self.from_setup if name.endswith("_URLS")]
        if _PASSWORD_VARIABLE not in self.from_setup and before.get(_PASSWORD_VARIABLE) == _PASSWORD_PATH:
            exempt.append(_PASSWORD_VARIABLE)
        self.losses = merged.losses(self.machine, variables, exempt)
        was, stays = (self.service.client_url in re.split(r"/?\s*,\s*", values.get(_ADVERTISED, "") + ",")
                      for values in (before, merged.environment))
        if was and not stays and _ADVERTISED not in self.losses:
            self.losses.append(_ADVERTISED)

    def plan_checks(self, members: list[Machine], used_bytes: int) -> None:
        """Call it last. For a new member, what the installed `members` have counts as old, like `setup`'s values."""
        steps, machine = self.steps, self.machine
        steps.old_limits = next((one.public_texts.get(LIMITS_FILE, "")
                                 for one in ([machine] if self.is_installed else members)), "")
        if not self.service.cluster or steps.action not in ("start", "join", "restart"):
            return
        old = settings.in_force(machine, steps.environment) if self.is_installed else dict(self.from_setup)
        old.update((name, value) for name, value in steps.environment.items() if name in (*INITIAL, "ETCD_DATA_DIR")
                   or (not self.is_installed and any(one.effective.get(name) == value for one in members)))
        old_plugins = steps.plugins if not self.is_installed and settings.PLUGINS_DIGEST in old else ""
        steps.check = {"old": {"environment": old, "plugins": old_plugins}, "plugins_file": steps.plugins_file,
                       "new": {"environment": steps.environment, "plugins": steps.plugins},
                       "first_start": steps.first_start, "used_bytes": used_bytes}
        # A new setting may name a file that this run brings.
        has_files = all(file["name"] in machine.digests for file in steps.files)
        if steps.package:
            steps.words.append("check the settings once the package is installed")
        elif self.is_installed and self.reasons_to_restart and has_files and not steps.first_start:
            steps.early_check = {**steps.check, "is_early": True,
                                 "awaits_files": bool(steps.trust or steps.files or steps.limits)}

    def plan_way_back(self) -> None:
        """For a restart. Another version may have changed the data, and the old settings may not suit it."""
        steps = self.steps
        files = {f"/etc/default/{self.service.unit}": steps.writes_settings, steps.plugins_file: steps.plugins,
                 _PASSWORD_PATH: steps.removes_root_password}
        if self.is_installed and not self.new_version:
            steps.way_back = [file for file, changes in files.items() if changes]

    def _plan_package(self) -> None:
        machine, steps = self.machine, self.steps
        steps.package_kind = machine.package_kind
        if machine.runs_old_program:
            self.new_version = machine.version
            self.reasons_to_restart.append(f"the installed version {machine.version}")
        if not self._inputs["package"]:
            if not machine.version:
                raise Refusal("Quorate is not installed. Set quorate_package in variables.yml.")
            return
        path = self._layout.folder / Path(str(self._inputs["package"])).expanduser()
        matches = [(kind, match[1]) for kind, pattern in _PACKAGE_NAMES.items()
                   if (match := re.fullmatch(pattern, path.name))]
        if not matches:
            raise Refusal(f"{path.name} is not the name of our .deb or tarball. Give quorate_package its first name.")
        steps.package_kind, version = matches[0]
        if machine.package_kind not in ("", steps.package_kind):
            raise Refusal(f"It has the {machine.package_kind}, but quorate_package names the {steps.package_kind}. "
                          "Set quorate_package for this host.")
        if version == machine.version:
            return
        if not path.is_file():
            raise Refusal(f"There is no file {path}. Correct quorate_package.")
        steps.package, self.new_version = str(path), version
        self.is_downgrade = _numbers_of(version) < _numbers_of(machine.version)
        was = f" (was {machine.version})" if machine.version else ""
        self.reasons_to_restart.append(f"version {version}{was}")

    def _plan_directories(self) -> None:
        before = {**self.machine.unit_values, **self.machine.effective}
        environment = self.steps.environment
        environment.setdefault("ETCD_DATA_DIR", DEFAULT_DATA_DIR)
        for name in ("ETCD_DATA_DIR", "ETCD_WAL_DIR"):
            directory = environment.get(name, "")
            if self.machine.has_data and directory != before.get(name, ""):
                raise Refusal(f"Its data would stay behind, because {name} changes. Stop the member, move the data, "
                              "and set that variable in /etc/default/quorate as well.")
            if directory and not any(map(Path(directory).is_relative_to, [DEFAULT_DATA_DIR, *self.machine.writable])):
                self.steps.directories.append(directory)

    def _plan_plugins(self, plugins: str) -> None:
        machine, steps = self.machine, self.steps
        steps.plugins_file = (steps.environment.get("QUORATE_PLUGINS") or machine.plugins_file
                              or _PACKAGED_PLUGINS[steps.package_kind])
        if plugins and self._may_replace(steps.plugins_file, machine.plugins_digest, digest(plugins.encode()),
                                         machine.effective.get(settings.PLUGINS_DIGEST), machine.has_packaged_plugins,
                                         "quorate_plugins"):
            steps.plugins = plugins
