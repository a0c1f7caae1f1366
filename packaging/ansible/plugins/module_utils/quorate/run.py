"""Identifies a run, which is a process of ansible-playbook, for the locks of lock.py. It is for the control machine."""
from __future__ import annotations

import getpass
import hashlib
import os
import socket
import time
from pathlib import Path
from typing import Any


def _process_table() -> str:
    """Names the table in which a process ID has its meaning. It is another after a reboot, and in a container."""
    boot, namespace = Path("/proc/sys/kernel/random/boot_id").read_text().strip(), os.readlink("/proc/self/ns/pid")
    return f"{boot} {namespace} {socket.gethostname()}"


def _start_of(pid: int) -> str:
    """Tells a process from a later one with its ID. Empty: it has ended, and only awaits its parent."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return "" if fields[0] == "Z" else fields[19]


def describe_run(pid: int) -> dict[str, Any]:
    table, start = _process_table(), _start_of(pid)
    try:
        user = getpass.getuser()
    except (KeyError, OSError):
        user = str(os.getuid())
    return {"id": "lock-" + hashlib.sha256(f"{table} {pid} {start}".encode()).hexdigest()[:8],
            "table": table, "pid": pid, "start": start,
            "who": f"{user}@{socket.gethostname()} (process {pid}, since {time.strftime('%F %T UTC', time.gmtime())})"}


def describe_this_run() -> dict[str, Any]:
    return describe_run(os.getppid())  # each task runs in a child of ansible-playbook


def has_ended(run: dict[str, Any]) -> bool:
    if run.get("table") != _process_table():
        return False
    try:
        os.kill(run["pid"], 0)
        return bool(_start_of(run["pid"]) != run["start"])
    except OSError as error:
        # /proc may hide the processes of other users.
        return isinstance(error, ProcessLookupError)
