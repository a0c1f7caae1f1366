"""Merges a service's variables: those from `quoratectl setup`, the operator's, and the lines on the machine."""
from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Mapping

from .env_file import INITIAL, NAME
from .machine import Machine
from .refusal import Refusal

# The server ignores it. It records which plugins.toml was delivered, and so shows whether a process has read that one.
PLUGINS_DIGEST = "PLAYBOOK_PLUGINS_SHA256"
RESTORE_NAMES = ("QUORATE_RESTORE_FROM", "QUORATE_BUMP_REVISION", "QUORATE_MARK_COMPACTED")
STANDBY_NAMES = [f"QUORATE_STANDBY_{name}" for name in ("OF", "TRUSTED_CA_FILE", "CERT_FILE", "KEY_FILE")]
_FLAGS, _FORCE = "BACKUP_FLAGS", "ETCD_FORCE_NEW_CLUSTER"
# `setup` writes these for the operator to adapt, so a machine's own line simply wins.
_SUGGESTIONS = ("ETCD_AUTO_COMPACTION_RETENTION", "ETCD_QUOTA_BACKEND_BYTES", _FLAGS)
# `setup` changes these whenever a cluster gains or loses a member, or its source.
_FOLLOW_THE_CLUSTER = ("ETCDCTL_ENDPOINTS", *STANDBY_NAMES)


@dataclass
class Settings:
    block: dict[str, str]
    absorbed: list[str]  # the machine's own lines that the block takes the place of
    environment: dict[str, str]  # all that the service then gets

    def differ_from_file(self, machine: Machine) -> bool:
        return bool(self.absorbed) or self.block != machine.block

    def losses(self, machine: Machine, variables: Mapping[str, str | None], exempt: list[str]) -> list[str]:
        """The delivered settings that go, or return to the value from `setup`, because the `variables` lack them."""
        before = _with_flags({name: value for name, value in machine.effective.items()
                              if name in self.absorbed or name not in machine.own_values})
        after, given = _with_flags(self.block), {*_with_flags(variables), *exempt, *_FOLLOW_THE_CLUSTER}
        return ["quorate_plugins" if name == PLUGINS_DIGEST else name for name in sorted(before)
                if name not in given and not _is_for_one_start(name) and before[name] != after.get(name)]

    def changes(self, machine: Machine, unused: list[str]) -> list[str]:
        """In words, what differs from the running process, or else from the file, apart from the `unused` names."""
        before = in_force(machine, self.environment)
        names = {*self.environment, *before}.difference(unused)
        return [_describe_change(name, before.get(name), self.environment.get(name)) for name in sorted(names)
                if not _is_for_one_start(name) and self.environment.get(name, "") != before.get(name, "")]


def _is_for_one_start(name: str) -> bool:
    return name in (*INITIAL, *RESTORE_NAMES, _FORCE)


def in_force(machine: Machine, wanted: Mapping[str, str]) -> dict[str, str]:
    """The lasting settings of the running process, or else of the file, without what systemd adds."""
    values = {**machine.unit_values, **machine.effective} if machine.running_values is None else machine.running_values
    return {name: value for name, value in values.items()
            if (name in wanted or name.startswith(("ETCD", "QUORATE_", "AWS_"))) and not _is_for_one_start(name)}


def _flags(words: str | None) -> dict[str, str]:
    """The text of each flag with its value, by its name."""
    return {match[1]: match[0] for match in re.finditer(r"""["']?(--[\w-]+).*?(?=\s+["']?--|\s*$)""", words or "")}


def _with_flags(values: Mapping[str, str | None]) -> dict[str, str]:
    """Each of BACKUP_FLAGS counts as a setting, and an empty value as none."""
    return {**{name: value for name, value in values.items() if value and name != _FLAGS}, **_flags(values.get(_FLAGS))}


def _add_flags(given: str | None, from_setup: str, installed: str | None) -> str | None:
    """Adds none that an `installed` service runs without: a new key, for one, would not open its backup."""
    added = [text for name, text in _flags(from_setup).items()
             if name not in _flags(given) and (installed is None or name in _flags(installed))]
    return " ".join(filter(None, [*added, given])) or None


def _shown(name: str, value: str) -> str:
    has_secret_name = re.search("PASSWORD|SECRET|TOKEN|KEY|_USER$", name) and not name.endswith("_FILE")
    return "(hidden)" if has_secret_name or re.search(":[^/]*@", value) else value  # as in a proxy's URL


def describe(name: str, value: str | None) -> str:
    if name == PLUGINS_DIGEST:
        return "plugins.toml"
    return f"{name}={_shown(name, value)}" if value else f"no {name}"


def _describe_change(name: str, old: str | None, new: str | None) -> str:
    if name == PLUGINS_DIGEST:
        return describe(name, new)
    was = "not set" if not old else old if _shown(name, old) == old else "a hidden value"
    return f"{describe(name, new)} (was {was})"


def read_variables(variables: Any) -> dict[str, str | None]:
    """Checks the operator's settings, and turns YAML's values into text. None leaves a variable out."""
    if not isinstance(variables, dict):
        raise Refusal("The settings in variables.yml must be a map, as in ETCD_QUOTA_BACKEND_BYTES: 16GiB.")
    values: dict[str, str | None] = {}
    for name, value in variables.items():
        if not re.fullmatch(NAME, name) or isinstance(value, (dict, list)) or re.search("[\0\n]", str(value)):
            raise Refusal(f"The setting {name!r} in variables.yml must be an environment variable with a value of one "
                          "line, as in ETCD_QUOTA_BACKEND_BYTES: 16GiB.")
        if _is_for_one_start(name) or name == "ETCD_NAME":
            raise Refusal(f"{name} is not a lasting setting of yours. Remove it from variables.yml.")
        values[name] = None if value is None else str(value).lower() if isinstance(value, bool) else str(value)
    return values


def merge(from_setup: dict[str, str], variables: dict[str, str | None], decided: Mapping[str, str | None],
          machine: Machine, is_installed: bool, file: str) -> Settings:
    """`decided` has the variables that the playbooks set themselves."""
    is_takeover = is_installed and not machine.has_block  # it was installed by hand
    wanted: dict[str, str | None] = {**from_setup, **variables, **decided}
    if _FLAGS in variables and _FLAGS in from_setup:
        installed = {**machine.unit_values, **machine.effective}.get(_FLAGS, "") if is_installed else None
        wanted[_FLAGS] = _add_flags(variables[_FLAGS], from_setup[_FLAGS], installed)
    absorbed, conflicts = [], []
    for name, value in machine.own_values.items():
        is_unedited = is_takeover and value == from_setup.get(name)
        if name in decided or name in INITIAL or is_unedited or value == wanted.get(name):
            absorbed.append(name)
        elif name in _SUGGESTIONS and name not in variables:
            wanted.pop(name, None)
        elif name in wanted:
            conflicts.append(f"{file} has {describe(name, value)}, but the inventory has "
                             f"{describe(name, wanted[name])}.")
    # A line that the operator has deleted is an edit too.
    if is_takeover or (machine.has_block and not machine.block):
        conflicts += [f"{file} lacks {describe(name, wanted[name])}." for name in from_setup
                      if wanted.get(name) and name not in {*machine.own_values, *variables, *decided, *INITIAL}]
    if conflicts:
        raise Refusal(" ".join(conflicts) + " Make them agree: edit that file, or set the variable in variables.yml, "
                      "where null leaves it out.")

    block = {name: value for name, value in wanted.items() if value is not None}
    kept = {name: value for name, value in machine.own_values.items() if name not in absorbed}
    environment = {**machine.unit_values, **kept, **block}
    if environment.get(_FORCE, "false").lower() not in ("", "0", "false"):
        raise Refusal(f"{_FORCE} is still set, which can split a small cluster. Remove it from {file}.")
    if environment.get("ETCD_CONFIG_FILE"):
        raise Refusal(f"ETCD_CONFIG_FILE hides all other settings. Move its settings into {file}, and remove it.")
    return Settings(block, absorbed, environment)
