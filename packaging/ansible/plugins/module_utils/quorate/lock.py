"""The file by which a run keeps other runs away from a machine. It describes its holder, or is empty."""
from __future__ import annotations

import contextlib
import fcntl
import json
import os
from pathlib import Path
from typing import IO, Any, Iterator

LOCK_FILE = "/run/quorate-playbooks.lock"


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[tuple[IO[str], dict[str, Any]]]:
    """The file is never deleted, because two runs could then have different files open."""
    with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        try:
            holder = json.load(file)
        except ValueError:
            holder = {}  # also if its writer was killed, whose run then never got the lock
        yield file, holder


def take(path: Path, run: dict[str, Any], replaces: list[str]) -> dict[str, Any]:
    """Returns the run that holds it instead, if any."""
    with _opened(path) as (file, holder):
        if holder and holder["id"] not in (run["id"], *replaces):
            return holder
        if holder.get("id") != run["id"]:
            file.truncate(0)
            json.dump(run, file)
    return {}


def release(path: Path, run: dict[str, Any]) -> None:
    with _opened(path) as (file, holder):
        if holder.get("id") == run["id"]:
            file.truncate(0)
