"""The places from which a run calls a cluster as its administrator. They raise only Refusal and OSError."""
from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
from pathlib import Path
from typing import Any, Callable, Protocol

from . import calls
from .layout import Layout
from .refusal import Refusal

_CREDENTIALS = {"ETCDCTL_CACERT": "ca.crt", "ETCDCTL_CERT": "client.crt", "ETCDCTL_KEY": "client.key"}
_LOADER = 'import json, sys; request = json.load(sys.stdin); exec(request["source"]); serve(request)'


class Caller(Protocol):
    place: str  # as in "from here"

    def run(self, words: list[str], endpoints: str, seconds: float | None) -> dict[str, Any]:
        """Runs quoratectl. The result is that of calls.run()."""

    def connection_error(self, url: str) -> str:
        """Returns why no connection can be opened, or nothing."""

    def save(self, write: Callable[[str], object], path: Path, space: int) -> None:
        """Has `write` create a snapshot at the caller's place, and leaves it whole at `path` on the control machine.
        A disk on the way must have `space` bytes free."""


def require_space(place: object, free: int, needed: int) -> None:
    if free < needed:
        raise Refusal(f"{place} has {free >> 20} MiB free, and the snapshot needs {needed >> 20} MiB with its margin.")


class Direct:
    """The control machine."""

    place = "here"

    def __init__(self, layout: Layout, program: str) -> None:
        self._program = program
        self._variables = {name: str(layout.folder / "admin" / file) for name, file in _CREDENTIALS.items()}
        self._variables["XDG_STATE_HOME"] = str(layout.journal.folder)

    def run(self, words: list[str], endpoints: str, seconds: float | None) -> dict[str, Any]:
        try:
            return calls.run([self._program, *words], {**self._variables, "ETCDCTL_ENDPOINTS": endpoints}, seconds)
        except OSError as error:
            raise Refusal(f"Cannot run {self._program} on the control machine: {error.strerror}. Install it, or set "
                          "quorate_ctl to its path.") from error

    def connection_error(self, url: str) -> str:
        return calls.connection_error(url)

    def save(self, write: Callable[[str], object], path: Path, space: int) -> None:
        require_space(path.parent, shutil.disk_usage(path.parent).free, space)
        try:
            write(str(path))
        finally:
            Path(f"{path}.part").unlink(missing_ok=True)


class Nobody:
    """For a run that may call only from a member's machine, and has reached none. Each call fails."""

    place = "a member's machine"
    _CAUSE = "No member's machine that has quoratectl was reached, and quorate_ssh_only needs one."

    def run(self, words: list[str], endpoints: str, seconds: float | None) -> dict[str, Any]:
        return {"code": 1, "stdout": "", "stderr": self._CAUSE}

    def connection_error(self, url: str) -> str:
        return ""

    def save(self, write: Callable[[str], object], path: Path, space: int) -> None:
        raise Refusal(self._CAUSE)


class Shell(Protocol):
    """Ansible's connection to a machine. Its methods raise Refusal if that fails."""

    def execute(self, command: str, data: bytes | None, as_root: bool) -> tuple[str, str]:
        """Returns the standard output and the standard error."""

    def fetch(self, source: str, destination: Path) -> None:
        """Copies a file to the control machine."""


class Relay:
    """A member's machine. The administrator's key goes there on the standard input of each call, and into no file."""

    def __init__(self, layout: Layout, host: str, python: str, shell: Shell) -> None:
        self.place = host
        self._admin, self._python, self._shell = layout.folder / "admin", python, shell

    def _call(self, function: str, **arguments: Any) -> Any:
        request = {"source": Path(calls.__file__).read_text(), "function": function, "arguments": arguments}
        output, errors = self._shell.execute(shlex.join([self._python, "-I", "-c", _LOADER]),
                                             json.dumps(request).encode(), as_root=True)
        try:
            answer = json.loads(output.strip().rpartition("\n")[2])
        except ValueError:
            answer = {"error": errors.strip().rpartition("\n")[2] or "it has not answered"}
        if "error" in answer:
            raise Refusal(f"Cannot call the cluster from {self.place}: {answer['error']}. Correct that, or stop that "
                          "member, so that the next run calls from another.")
        return answer["result"]

    def run(self, words: list[str], endpoints: str, seconds: float | None) -> dict[str, Any]:
        files = {name: (self._admin / file).read_text(errors="replace") for name, file in _CREDENTIALS.items()}
        return dict(self._call("run", words=words, variables={"ETCDCTL_ENDPOINTS": endpoints}, files=files,
                               seconds=seconds))

    def connection_error(self, url: str) -> str:
        return str(self._call("connection_error", url=url))

    def save(self, write: Callable[[str], object], path: Path, space: int) -> None:
        require_space(path.parent, shutil.disk_usage(path.parent).free, space)
        spooled, partial = str(calls.SPOOL / "snapshot.db"), Path(f"{path}.part")
        try:
            require_space(f"{calls.SPOOL} on {self.place}", self._call("open_spool"), space)
            write(spooled)
            user = int(self._shell.execute("id -u", None, as_root=False)[0].split()[-1])
            digest = self._call("hand_over", path=spooled, user=user)
            partial.touch(mode=0o600)
            self._shell.fetch(spooled, partial)
            partial.chmod(0o600)
            if calls.file_digest(partial) != digest:
                raise Refusal(f"The snapshot was damaged on its way from {self.place}. Repeat the run.")
            _sync(partial)
            partial.rename(path)
            _sync(path.parent)
        finally:
            partial.unlink(missing_ok=True)
            with contextlib.suppress(Refusal):  # the next snapshot removes it too
                self._call("close_spool")


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
