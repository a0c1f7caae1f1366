"""Recognizes a copy of the cluster's folder that is older than one which has reached the machines.

The state is a set of facts that only grows, and only by `quoratectl setup`: each certificate, revocation, stage of a
CA change, cluster and choice of a primary. A machine keeps the latest facts of each kind. A folder that lacks one of
them is older, or has gone another way. No clock is involved, and the folders of all releases have these facts.
"""
from __future__ import annotations

import json
from collections import Counter
from typing import Any

from .layout import Layout
from .refusal import Refusal

Fact = tuple[str, str, str]  # its kind, a name, and a serial number or a count
_WORDS = {"cluster": "the standby {}", "primary": "the choice of {} as the primary",
          "ca": "a stage of the change of {}", "revocation": "the revocation of {}",
          "certificate": "a certificate of {}"}


def describe(facts: set[Fact]) -> str:
    words = list(dict.fromkeys(text.format(name) for kind, text in _WORDS.items()
                               for one, name, _ in sorted(facts) if one == kind))
    return ", ".join(words[:8]) + (f" and {len(words) - 8} more" if words[8:] else "")


class FolderState:
    def __init__(self, layout: Layout) -> None:
        self._token = layout.token
        self._facts: set[Fact] = set()
        self._latest: set[Fact] = set()
        for name in layout.sources:
            self._add("cluster", name, [""])
        path = layout.folder / "primary-history"
        history = [*(path.read_text("utf-8-sig", "replace").split() if path.exists() else []), layout.primary]
        # Release 0.9.0 kept no history. But a standby's source was the primary when that standby was added.
        terms = Counter(layout.sources_of(history[0]) + history)
        for name in {*terms, *layout.sources.values()}:
            self._count("primary", name, max(terms[name], 1))
        # The folder `ca` may be kept elsewhere. Its facts are then unknown, and neither compared nor recorded.
        self._is_whole = layout.record is not None
        self._kinds = set(_WORDS) if self._is_whole else {"cluster", "primary"}
        if layout.record:
            self._read_record(layout.record)

    def _add(self, kind: str, name: str, values: list[str]) -> None:
        self._facts |= {(kind, name, value) for value in values}
        self._latest |= {(kind, name, value) for value in values[-1:]}

    def _count(self, kind: str, name: str, count: int) -> None:
        self._add(kind, name, [str(number + 1) for number in range(count)])

    def _read_record(self, record: dict[str, Any]) -> None:
        for holder in record["holders"]:
            for serials in holder["serials"].values():
                self._add("certificate", holder["name"], serials)
        for name, count in Counter(one["name"] for one in record["holders"] if one["revoked_at"]).items():
            self._count("revocation", name, count)
        for name, generations in record.get("changed_cas", {}).items():
            self._count("ca", name, sum(generations.values()))  # each stage raises one of them

    def _read(self, text: str) -> set[Fact]:
        """A machine may have served another cluster before."""
        try:
            stored = json.loads(text)
            if stored["version"] != 1:
                raise Refusal("A later release has recorded the folder's state there. Use that release's playbooks.")
            facts = {(kind, name, value) for kind, name, value in stored["facts"]}
            return facts if stored["token"] == self._token else set()
        except (ValueError, TypeError, KeyError):
            return set()  # it is missing or damaged, and the other machines have it too

    def lacks(self, text: str) -> set[Fact]:
        """`text` is a machine's record."""
        return {fact for fact in self._read(text) - self._facts if fact[0] in self._kinds}

    def update(self, text: str) -> str:
        """Returns a machine's new record, or nothing if it stays."""
        stored = self._read(text)
        facts = self._latest | {fact for fact in stored if fact[0] not in self._kinds}
        if facts == stored:
            return ""
        return json.dumps({"version": 1, "token": self._token, "facts": sorted(facts)}) + "\n"
