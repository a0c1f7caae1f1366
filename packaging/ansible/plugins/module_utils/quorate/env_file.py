"""Reads and edits a file for systemd's EnvironmentFile=, in which the playbooks own one marked block.

The block's last line has a digest of its variables, so that an edit within the block is noticed. The lines of an
edited block count as the operator's own.
"""
from __future__ import annotations

import hashlib
import json
import re
from dataclasses import dataclass

BEGIN = "# BEGIN settings from the inventory. Put your own lines outside of this block."
END = "# END settings from the inventory, "
# These count only at a member's first start. The manual's steps edit them in place.
INITIAL = tuple(f"ETCD_INITIAL_{name}" for name in ("CLUSTER", "CLUSTER_STATE", "CLUSTER_TOKEN", "ADVERTISE_PEER_URLS"))

NAME = r"[A-Za-z_][A-Za-z0-9_]*"
_QUOTED = r"""'[^']*'|"(?:[^"\\]|\\.)*\""""
_ENTRY = re.compile(rf"[ \t]*({NAME})[ \t]*=[ \t]*((?:{_QUOTED})*)((?:[^\\\n]|\\.)*)\n?|[^\n]*\n|[^\n]+", re.S)


@dataclass
class Entry:
    """An assignment, which may span lines, or any other line."""

    text: str
    name: str | None = None
    value: str = ""


def _unquote(match: re.Match[str]) -> str:
    if match[0][0] == "'":
        return match[0][1:-1]
    return re.sub(r'\\(["\\`$])|\\\n', r"\1", match[0][1:-1])


def _parse(text: str) -> list[Entry]:
    entries = []
    for match in _ENTRY.finditer(text):
        if match[1] is None:
            entries.append(Entry(match[0]))
            continue
        rest = re.sub(r"\\\r?\n|\\(.)", r"\1", match[3]).rstrip()
        entries.append(Entry(match[0], match[1], re.sub(_QUOTED, _unquote, match[2], flags=re.S) + rest))
    return entries


def _values(entries: list[Entry]) -> dict[str, str]:
    return {entry.name: entry.value for entry in entries if entry.name}


def _digest(values: dict[str, str]) -> str:
    lasting = {name: value for name, value in values.items() if name not in INITIAL}
    return hashlib.sha256(json.dumps(lasting, sort_keys=True).encode()).hexdigest()[:12]


def format_lines(values: dict[str, str]) -> str:
    """systemd and a shell read the result alike."""
    def quote(value: str) -> str:
        return value if re.fullmatch(r"[\w@%+=:,./-]*", value) else '"' + re.sub(r'(["\\`$])', r"\\\1", value) + '"'
    return "".join(f"{name}={quote(value)}\n" for name, value in values.items())


class EnvFile:
    def __init__(self, text: str) -> None:
        entries = _parse(text)
        lines = [entry.text.strip() for entry in entries]
        begin = lines.index(BEGIN) if BEGIN in lines else len(lines)
        end = next((at for at in range(begin, len(lines)) if lines[at].startswith(END)), len(lines))
        inside = _values(entries[begin:end])
        is_intact = end < len(lines) and lines[end] == END + _digest(inside)

        self.has_block = BEGIN in lines
        self.effective = _values(entries)
        self.block = inside if is_intact else {}
        self._own = [entry for at, entry in enumerate(entries)
                     if lines[at] != BEGIN and not lines[at].startswith(END)
                     and not (is_intact and begin < at < end and entry.name)]
        self.own_values = _values(self._own)

    def with_block(self, block: dict[str, str], absorbed: list[str]) -> str:
        """Returns the text with that block at its end, and without the operator's lines for the `absorbed` names."""
        text = "".join(entry.text for entry in self._own if entry.name not in (*absorbed, *INITIAL)).rstrip("\r\n")
        return (text + "\n\n" if text else "") + f"{BEGIN}\n{format_lines(block)}{END}{_digest(block)}\n"
