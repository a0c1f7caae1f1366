"""Takes or releases a machine's lock for this run; see the module of this name.

A run is a process of ansible-playbook. Its lock is taken over without consent only if this control machine can see
that the process has ended, and never because time has passed.
"""
from __future__ import annotations

import getpass
import hashlib
import os
import socket
import time
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleConnectionFailure, AnsibleError
from ansible.plugins.action import ActionBase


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


def has_ended(run: dict[str, Any]) -> bool:
    if run.get("table") != _process_table():
        return False
    try:
        os.kill(run["pid"], 0)
        return bool(_start_of(run["pid"]) != run["start"])
    except OSError as error:
        # /proc may hide the processes of other users.
        return isinstance(error, ProcessLookupError)


class ActionModule(ActionBase):
    def run(self, tmp: Any = None, task_vars: Any = None) -> dict[str, Any]:
        def call(replaces: list[str]) -> dict[str, Any]:
            arguments = {"run": run, "replaces": replaces, "state": self._task.args.get("state", "present")}
            return dict(self._execute_module(module_args=arguments, task_vars=task_vars))
        super().run(tmp, task_vars)
        if self._task.check_mode:
            return {"changed": False, "holder": {}}
        run = describe_run(os.getppid())  # each task runs in a child of ansible-playbook
        try:
            result = call(str(self._task.args.get("consent", "")).split(","))
            if result.get("holder") and has_ended(result["holder"]):
                result = call([result["holder"]["id"]])
            return result
        except AnsibleConnectionFailure:
            raise
        except AnsibleError as error:
            # As when a machine has died behind an open connection. Raised, it would drop the host with a wrong cause.
            return {"failed": True, "msg": str(error)}
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir)
