"""Checks that Ansible has read all of the operator's variables, and can evaluate them for this host.

Ansible only warns of an inventory that it cannot read, and the settings in it would then count as deleted. This runs
within Ansible, which alone has the vault's password and the variables that are in force. No message has a value.
"""
from __future__ import annotations

import json
import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Iterable, Iterator

import yaml  # type: ignore[import]
from ansible.errors import AnsibleError
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.plugins.action import ActionBase

_MAPS = ("quorate_settings", "quorate_host_settings")
_OF_MEMBERS = ("quorate_settings", "quorate_plugins")
_LASTING = (*_MAPS, "quorate_plugins", "quorate_package", "quorate_timeout", "quorate_ctl", "quorate_ssh_only",
            "quorate_upgrade_snapshots")
_OURS = (*_LASTING, "quorate_create", "quorate_replace", "quorate_consent", "quorate_snapshot",
         "quorate_bump_revision", "quorate_give_up", "quorate_remove")
_PLAYBOOK_OF = {"remove": "remove", "replace": "replace", "snapshot": "restore", "give_up": "restore"}
_BACKUP_HOST = "quorate-backup"
_INDENT = "Check its spelling and its indentation."


class Slip(Exception):
    """Its text names the place and the cure."""


def distance(one: str, other: str) -> int:
    """The characters that were left out, added, replaced, or swapped with their neighbour."""
    rows = [[i + j for j in range(len(other) + 1)] for i in range(len(one) + 1)]
    for i, a in enumerate(one, 1):
        for j, b in enumerate(other, 1):
            rows[i][j] = min(rows[i - 1][j] + 1, rows[i][j - 1] + 1, rows[i - 1][j - 1] + (a != b))
            if i > 1 and j > 1 and a == other[j - 2] and b == one[i - 2]:
                rows[i][j] = min(rows[i][j], rows[i - 2][j - 2] + 1)
    return rows[-1][-1]


def meant_variable(name: str) -> str:
    """The variable of ours that this name narrowly misses, if any."""
    for ours in () if name in _OURS else _OURS:
        limit = 2 if ours in _LASTING and ours != "quorate_ctl" else 1
        if abs(len(name) - len(ours)) <= limit and distance(name.lower().replace("-", "_"), ours) <= limit:
            return ours
    return ""


def _is_null(node: yaml.Node) -> bool:
    return bool(node.tag == "tag:yaml.org,2002:null")


def _walk(root: yaml.Node) -> Iterator[yaml.Node]:
    """Yields a node again for each alias of it, but its children only once."""
    pending, seen = [root], set()
    while pending:
        yield (node := pending.pop())
        if node not in seen and not isinstance(node, yaml.ScalarNode):
            pending += [one for item in node.value for one in (item if isinstance(item, tuple) else [item])]
        seen.add(node)


def _pairs(node: yaml.Node, depth: int = 0) -> Iterator[tuple[yaml.Node, yaml.Node]]:
    """Of a map, with those that `<<` merges into it. The depth ends a map that merges itself."""
    for key, value in node.value if isinstance(node, yaml.MappingNode) and depth < 16 else []:
        if key.tag == "tag:yaml.org,2002:merge":
            for merged in value.value if isinstance(value, yaml.SequenceNode) else [value]:
                yield from _pairs(merged, depth + 1)
        elif isinstance(key, yaml.ScalarNode):
            yield key, value


def _templates(value: Any, depth: int = 0) -> Iterator[str]:
    if isinstance(value, str) and "{" in value:
        yield value
    elif isinstance(value, (dict, list)) and depth < 16:
        for item in value.values() if isinstance(value, dict) else value:
            yield from _templates(item, depth + 1)


def parse(path: Path, content: bytes) -> yaml.Node | None:
    try:
        # Ansible prefers this parser too. The other one differs in where it accepts tabs.
        return yaml.compose(content.decode("utf-8-sig"), getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    except UnicodeDecodeError as error:
        line = content.count(b"\n", 0, error.start) + 1
        raise Slip(f"{path}, line {line}: this is not UTF-8. Save the file in that encoding.") from None
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise Slip(f"{path}, line {line}: {error.problem}. Check that line and the one before it, and indent with "
                   "spaces.") from None
    except yaml.reader.ReaderError as error:
        line = content.count(b"\n", 0, error.position) + 1
        raise Slip(f"{path}, line {line}: {error.reason}. Save the file as plain text in UTF-8.") from None


@dataclass
class Definition:
    key: yaml.Node
    value: yaml.Node
    group: str
    host: str  # empty: it is for the whole group


class VariablesFile:
    """Reads the file as Ansible's inventory plugin does, and refuses what that would skip."""

    def __init__(self, path: Path, content: bytes) -> None:
        self._path = path
        self._definitions: list[Definition] = []
        self._shared: set[yaml.Node] = set()  # the nodes that have an alias
        self._nodes: set[yaml.Node] = set()
        root = parse(path, content)
        if root is None or _is_null(root):
            return
        for node in _walk(root):
            (self._shared if node in self._nodes else self._nodes).add(node)
            self._check_duplicates(node)
        self._require_map(root, root)
        for key, value in _pairs(root):
            self._read_group(key, value, 0)

    def _at(self, node: yaml.Node) -> str:
        return f"{self._path}, line {node.start_mark.line + 1}"

    def _check_duplicates(self, node: yaml.Node) -> None:
        first: dict[str, tuple[yaml.Node, yaml.Node]] = {}
        for key, value in node.value if isinstance(node, yaml.MappingNode) else []:
            if isinstance(key, yaml.ScalarNode) and key.value != "<<":
                earlier, earlier_value = first.setdefault(key.value, (key, value))
                if earlier_value.value != value.value:
                    raise Slip(f"{self._at(key)}: {key.value} hides the one in line {earlier.start_mark.line + 1}. "
                               "Join the two, or delete one.")

    def _require_map(self, key: yaml.Node, value: yaml.Node) -> None:
        if not isinstance(value, yaml.MappingNode) and not _is_null(value) and value not in self._shared:
            raise Slip(f"{self._at(key)}: Ansible expects a map here, as in all:, vars: and NAME: VALUE. {_INDENT}")

    def _read_group(self, name: yaml.Node, group: yaml.Node, depth: int) -> None:
        if group in self._shared and not any(key.value in ("vars", "hosts", "children") for key, _ in _pairs(group)):
            return  # it only holds an anchor
        self._require_map(name, group)
        for key, value in _pairs(group):
            if key.value == "vars":
                self._require_map(key, value)
                self._definitions += [Definition(*pair, name.value, "") for pair in _pairs(value)]
            elif key.value in ("hosts", "children") and isinstance(value, yaml.SequenceNode):
                raise Slip(f"{self._at(value)}: Ansible expects no list under {key.value}. Delete the dashes.")
            elif key.value == "hosts":
                for host, variables in _pairs(value):
                    self._require_map(host, variables)
                    self._definitions += [Definition(*pair, name.value, host.value) for pair in _pairs(variables)]
            elif key.value == "children":
                for child in _pairs(value) if depth < 16 else []:
                    self._read_group(*child, depth + 1)
            elif value not in self._shared:
                raise Slip(f"{self._at(key)}: Ansible skips {key.value}, because the group {name.value} can have only "
                           f"vars, hosts and children. {_INDENT}")

    def check_names(self, variables: Mapping[str, Any]) -> None:
        """`variables` are all that are in force. One that a template or an alias uses is the operator's helper."""
        texts = [node.value for node in self._nodes if isinstance(node, yaml.ScalarNode)]
        texts += [variables[name] for name in variables if name not in ("hostvars", "vars", "groups")]
        helpers = set(re.findall(r"\w+", " ".join(_templates(texts))))
        helpers |= {one.key.value for one in self._definitions if one.value in self._shared}
        keys = {one.key for one in self._definitions}
        for one in self._definitions:
            name = one.key.value
            if name in helpers and name not in _OURS:
                continue
            if meant := meant_variable(name):
                raise Slip(f"{self._at(one.key)}: the playbooks have no variable {name}. Write {meant}.")
            if re.fullmatch(r"(ETCD|ETCDCTL|QUORATE)_[A-Z0-9_]+|BACKUP_FLAGS", name):
                raise Slip(f"{self._at(one.key)}: {name} has no effect here. Indent it under {' or '.join(_MAPS)}.")
            for key, _ in (pair for node in _walk(one.value) for pair in _pairs(node)):
                if key.value in _OURS and key not in keys:
                    raise Slip(f"{self._at(key)}: {key.value} has no effect within {name}. Check the indentation.")
        # A site's other variables may well resemble ours. A run that lacks one of its own arguments says so anyway.
        for name in variables:
            meant = "" if name in helpers else meant_variable(name)
            if meant in _LASTING and meant not in variables and distance(name.lower(), meant) <= 1:
                raise Slip(f"The playbooks have no variable {name}, which -e or another inventory sets. Write {meant}.")

    def check_reach(self, host: str, variables: Mapping[str, Any]) -> None:
        """It asks only that each name is set, because -e or another inventory may override its value."""
        groups = variables["groups"]
        own = [one for one in self._definitions
               if (one.host == host if one.host else host in groups.get(one.group, [host]))]
        shared = {key.value for one in own if not one.host and one.key.value == "quorate_settings"
                  for key, _ in _pairs(one.value)}
        for one in own:
            if one.key.value in _OURS and one.key.value not in variables:
                raise Slip(f"{self._at(one.key)}: Ansible has not read {one.key.value}. Name the whole folder, as in "
                           f"-i {self._path.parent}, and see Ansible's warnings above.")
            if one.host and one.key.value == "quorate_settings" and isinstance(one.value, yaml.MappingNode):
                if host == _BACKUP_HOST:
                    raise Slip(f"{self._at(one.key)}: the backup service does not read {_MAPS[0]}. Write {_MAPS[1]}.")
                if hidden := shared - {key.value for key, _ in _pairs(one.value)}:
                    raise Slip(f"{self._at(one.key)}: under a host, {_MAPS[0]} hides the shared "
                               f"{', '.join(sorted(hidden))}. Write {_MAPS[1]}, which adds to them.")

    def check_blocks(self, groups: Mapping[str, list[str]], recorded: set[str] | None, consent: str) -> None:
        """`recorded` has all names that `setup` has ever had, also the revoked ones. None: they are unknown."""
        for one in self._definitions:
            name = one.host or one.group
            is_pattern = re.search(r"[\[:]", name)  # as in n[1:3]
            is_known = recorded is None or is_pattern or recorded & {name, name.lstrip("_").replace("%", ":")}
            if one.key.value not in _LASTING or (is_known if one.host else groups.get(name)):
                continue
            cause = f"{self._at(one.key)}: {one.key.value} has no effect, because {name} names none of our machines."
            for meant in () if one.host else ("all", "quorate"):
                if distance(name.lower(), meant) <= 1:
                    raise Slip(f"{cause} Write {meant}.")
            if name not in consent.split(","):
                raise Slip(f"{cause} Correct that name, or delete its block. If it is for a future member, add "
                           f"-e quorate_consent={','.join(filter(None, [consent, name]))} to go on.")


def recorded_names(folder: Path) -> set[str] | None:
    try:
        return {holder["name"] for holder in json.loads((folder / "ca/setup.json").read_bytes())["holders"]}
    except (OSError, ValueError, KeyError, TypeError):
        return None  # the plan reports a damaged record


def find_program(name: str, starts: Iterable[Path]) -> str:
    name = os.path.expanduser(name)
    paths = [start / name for start in starts] if "/" in name else []
    return str(next((path.absolute() for path in paths if path.is_file()), name))


def find_folder(given: str, sources: Iterable[str]) -> Path:
    """The inventory derives `given` from the first source that has named a host, which may be the site's own."""
    candidates = [Path(given), *(folder for source in reversed(list(sources))
                                 for folder in Path(source).resolve().parents[:2])]
    return next((folder for folder in candidates
                 if os.path.isdir(folder / "members") and os.path.isdir(folder / "admin")), Path(given)).absolute()


def check_arguments(values: Mapping[str, str], request: Mapping[str, Any]) -> None:
    """The `request` has those that this playbook reads."""
    for name, playbook in _PLAYBOOK_OF.items():
        if values.get(f"quorate_{name}", "") not in ("", "None", "False") and request.get(name, "") == "":
            raise Slip(f"This playbook would ignore quorate_{name}, which is for {playbook}.yml.")


def read_options(values: Mapping[str, str]) -> dict[str, Any]:
    try:
        is_ssh_only = boolean(values.get("quorate_ssh_only", "false"))
    except TypeError:
        raise Slip("quorate_ssh_only must be true or false.") from None
    if not re.fullmatch(r"\d+(\.0*)?", seconds := values.get("quorate_timeout", "600").strip()):
        raise Slip("quorate_timeout must be a whole number of seconds.")
    return {"is_ssh_only": is_ssh_only, "seconds": int(float(seconds))}


class ActionModule(ActionBase):
    def run(self, tmp: Any = None, task_vars: Any = None) -> dict[str, Any]:
        # JSON removes Ansible's own types of text, which pathlib refuses.
        folder = find_folder(*json.loads(json.dumps([self._task.args["folder"],
                                                     list(task_vars["ansible_inventory_sources"])])))
        path = folder / "inventory/variables.yml"
        is_backup = task_vars["inventory_hostname"] == self._task.args["backup_host"]
        try:
            file = VariablesFile(path, self._read(path) if path.exists() else b"")
            for other in sorted({*path.parent.glob("[!.]*.yml"), *path.parent.glob("[!.]*.yaml")} - {path}):
                parse(other, self._read(other))
            file.check_names(task_vars)
            file.check_reach(task_vars["inventory_hostname"], task_vars)
            values = {name: self._evaluate(path, name, task_vars[name]) for name in _OURS
                      if name in task_vars and not (is_backup and name in _OF_MEMBERS)}
            file.check_blocks(task_vars["groups"], recorded_names(folder), values.get("quorate_consent", ""))
            check_arguments(values, self._templar.template(task_vars["quorate_request"]))
            options = read_options(values)
        except Slip as slip:
            return {"failed": True, "msg": f"{slip} Nothing was changed."}
        starts = [Path(task_vars["playbook_dir"]), folder, Path.cwd()]
        return {"changed": False, "folder": str(folder), **options,
                "program": find_program(values.get("quorate_ctl", "quoratectl"), starts)}

    def _read(self, path: Path) -> bytes:
        try:
            content = path.read_bytes()
            if not content.startswith(b"$ANSIBLE_VAULT"):
                return content
            decrypted = self._loader.get_real_file(str(path))
            try:
                return Path(decrypted).read_bytes()
            finally:
                self._loader.cleanup_tmp_file(decrypted)
        except OSError as error:
            raise Slip(f"Cannot read {path}: {error.strerror}. Correct that.") from None
        except AnsibleError:
            raise Slip(f"Cannot decrypt {path}. Give its password, as with --ask-vault-pass.") from None

    def _evaluate(self, path: Path, name: str, value: Any) -> str:
        """The filter `default` would take a map with one undefined value for an undefined map."""
        if isinstance(value, dict):
            return "".join(self._evaluate(path, f"{key} in {name}", item) for key, item in value.items())
        try:
            return str(self._templar.template(value, fail_on_undefined=True))
        except AnsibleError as error:
            # Ansible's own text may quote the neighbouring values.
            causes = re.findall(r"'\w+' is undefined|has no attribute '\w+'|no vault secrets|Decryption failed",
                                str(error), re.I)
            raise Slip(f"Cannot evaluate {name}, from {path} or what overrides it: "
                       f"{causes[-1] if causes else 'its template is invalid, or a lookup has failed'}. Correct it, or "
                       "give the run the file or the vault password that it needs.") from None
