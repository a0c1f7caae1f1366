"""Calls a cluster from the machine that runs this file: the control machine, or a member's.

callers.py sends this file's text to a member, so it imports only the standard library.
"""
from __future__ import annotations

import contextlib
import hashlib
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from concurrent import futures
from pathlib import Path
from typing import Any, Iterator
from urllib.parse import urlsplit

# On a member, from the end of a snapshot until the control machine has fetched it.
SPOOL = Path("/var/cache/quorate-snapshot")


def run(command: list[str], variables: dict[str, str], seconds: float | None) -> dict[str, Any]:
    """Returns the `code`, `stdout` and `stderr`. The code is null if the time has run out."""
    inherited = {key: value for key, value in os.environ.items() if not key.startswith("ETCDCTL_")}
    try:
        ended = subprocess.run(command, env={**inherited, **variables}, stdin=subprocess.DEVNULL, capture_output=True,
                               text=True, errors="replace", timeout=seconds, check=False)
    except subprocess.TimeoutExpired:
        return {"code": None, "stdout": "", "stderr": ""}
    return {"code": ended.returncode, "stdout": ended.stdout, "stderr": ended.stderr}


def connection_error(url: str) -> str:
    """Empty also if the member hangs or would refuse the handshake."""
    address = urlsplit(url)
    try:
        socket.create_connection((address.hostname, address.port or 0), timeout=5).close()
    except OSError as error:
        return f"{url}: {error.strerror or error}"
    return ""


def file_digest(path: str | Path) -> str:
    contents = hashlib.sha256()
    with open(path, "rb") as file:
        while part := file.read(1 << 20):
            contents.update(part)
    return contents.hexdigest()


# ---- Only on a member

@contextlib.contextmanager
def _in_memory(text: str) -> Iterator[str]:
    """Yields the path of a file that has no name in any file system, and so ends with this process."""
    with open(os.memfd_create("quorate-admin"), "w") as file:
        os.fchmod(file.fileno(), 0o400)
        file.write(text)
        file.flush()
        yield f"/proc/{os.getpid()}/fd/{file.fileno()}"


def _run_with_files(words: list[str], variables: dict[str, str], files: dict[str, str],
                    seconds: float | None) -> dict[str, Any]:
    """`files` has the texts of the files that these further variables name."""
    with contextlib.ExitStack() as stack:
        paths = {name: stack.enter_context(_in_memory(text)) for name, text in files.items()}
        state = stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm"))
        program = shutil.which("quoratectl", path="/usr/local/bin:/usr/bin") or "quoratectl"
        ended = run([program, *words], {**variables, **paths, "XDG_STATE_HOME": state}, seconds)
    return ended


def _open_spool() -> int:
    """Returns the free bytes there."""
    _close_spool()
    SPOOL.mkdir(parents=True)
    SPOOL.chmod(0o711)
    return shutil.disk_usage(SPOOL).free


def _hand_over(path: str, user: int) -> str:
    """Ansible fetches a file as its SSH user, without sudo. Returns the file's digest."""
    os.chown(path, user, -1)
    return file_digest(path)


def _close_spool() -> None:
    shutil.rmtree(SPOOL, ignore_errors=True)


def serve(request: dict[str, Any]) -> None:
    """Prints a line of JSON with the `result` or the `error` of one function."""
    functions: dict[str, Any] = {"run": _run_with_files, "connection_error": connection_error,
                                 "open_spool": _open_spool, "hand_over": _hand_over, "close_spool": _close_spool}
    if os.getpgrp() != os.getpid():
        os.setpgid(0, 0)
    with futures.ThreadPoolExecutor() as pool:
        call = pool.submit(functions[request["function"]], **request["arguments"])
        # Without a terminal, no signal tells that the run was killed, and its ssh lives on until a write fails.
        while futures.wait([call], timeout=1).not_done:
            try:
                os.write(sys.stdout.fileno(), b"\n")
            except OSError:
                _close_spool()
                os.killpg(os.getpid(), signal.SIGKILL)
    error = call.exception()
    print("\n" + json.dumps({"error": str(error)} if error else {"result": call.result()}))
