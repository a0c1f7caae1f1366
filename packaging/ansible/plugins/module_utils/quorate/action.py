"""What the action plugins share. They run within ansible-playbook, so no setting for hosts, such as `become` or the
Python interpreter, concerns a step on the control machine."""
from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from ansible.errors import AnsibleError
from ansible.plugins.action import ActionBase

from .layout import Layout
from .refusal import Refusal
from .run import describe_this_run, has_ended


def plain(value: Any) -> Any:
    """A copy without Ansible's own types of text, which pathlib refuses."""
    return json.loads(json.dumps(value, default=str))


class Action(ActionBase):
    """A subclass implements act(). Its Refusal fails the task."""

    def act(self, arguments: dict[str, Any]) -> dict[str, Any]:
        raise NotImplementedError

    def run(self, tmp: Any = None, task_vars: Any = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        self.variables = task_vars
        try:
            return {"changed": False, **self.act(plain(self._task.args))}
        except Refusal as refusal:
            return {"failed": True, "msg": str(refusal)}
        except OSError as error:
            return {"failed": True, "msg": explain(error)}
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir)

    @property
    def checked(self) -> dict[str, Any]:
        """The result of quorate_variables."""
        return dict(plain(self.variables["quorate_variables_checked"]))

    def read_layout(self) -> Layout:
        return Layout(self.checked["folder"], plain(self.variables["quorate_layout"]))

    def read_inputs(self) -> list[dict[str, Any]]:
        """The results of quorate_facts. A host that --limit excludes has none."""
        hosts = [self.variables["hostvars"][host] for host in self.variables["groups"]["quorate"]]
        return [plain(host["quorate_input"]) for host in hosts if "quorate_input" in host]

    def call_module(self, name: str, arguments: dict[str, Any]) -> dict[str, Any]:
        """Runs a neighbouring module on the task's host. Whatever goes wrong is a Refusal with the cause."""
        try:
            result = self._execute_module(name, arguments, task_vars=self.variables)
        except AnsibleError as error:
            raise Refusal(str(error).strip()) from error
        if result.get("failed"):
            # Of a module that has crashed, only the last line of Python's traceback has the cause.
            output = f"{result.get('module_stdout', '')}\n{result.get('module_stderr', '')}"
            lines = [line for line in output.splitlines()
                     if line.strip() and not line.startswith(("{", "Shared connection", "Connection to", "debug"))]
            raise Refusal(lines[-1].strip() if lines else str(result.get("msg")))
        return dict(result)

    def take_lock(self, consent: str) -> dict[str, Any]:
        """Returns the run that holds this host instead, if any."""
        def take(replaces: list[str]) -> dict[str, Any]:
            return dict(plain(self.call_module("quorate_lock", {"run": run, "replaces": replaces})["holder"]))
        run = describe_this_run()
        holder = take(consent.split(","))
        return take([holder["id"]]) if holder and has_ended(holder) else holder

    # ---- The protocol Shell of callers.py

    def execute(self, command: str, data: bytes | None, as_root: bool) -> tuple[str, str]:
        try:
            ended = self._low_level_execute_command(command, sudoable=as_root, in_data=data)
        except AnsibleError as error:
            raise Refusal(f"The member's machine that calls the cluster has failed: {error} Repeat the run.") from error
        return str(ended["stdout"]), str(ended["stderr"])

    def fetch(self, source: str, destination: Path) -> None:
        try:
            self._connection.fetch_file(source, str(destination))
        except AnsibleError as error:
            raise Refusal(f"Cannot fetch {source}: {error}") from error


def explain(error: OSError) -> str:
    return f"{error}. Correct that on the control machine."
