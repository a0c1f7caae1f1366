"""Ansible runs the installed playbooks with --check, but the machines' facts and the cluster's status are described.

QUORATE_PLAYBOOKS may name other playbooks than this build's.
"""
import dataclasses
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

from playbook_cases import BUILD, Case

HEAD = "all:\n  vars:\n    ansible_pipelining: true\n"
CLEAN = HEAD + "    quorate_settings:\n      ETCD_QUOTA_BACKEND_BYTES: 32GiB\n"
# It has a relative import as the real module has, which must work in both layouts.
FACTS = """import json, os
from ansible.module_utils.basic import AnsibleModule
from ..module_utils.quorate.machine import Machine
with open(os.path.expanduser("~/facts.json")) as file:
    machine = Machine(**json.load(file)[os.environ["MACHINE"]])
AnsibleModule({"unit": {}, "folder": {}}, supports_check_mode=True).exit_json(machine=vars(machine))
"""


def describe_machines(playbooks):
    """Makes these playbooks, or this collection, read the described facts, and check with this build's server."""
    [module] = [path for path in playbooks.rglob("quorate_facts.py") if path.parent.name in ("library", "modules")]
    module.write_text(FACTS)
    for path in playbooks.rglob("*check.py"):
        path.write_text(path.read_text().replace("/usr/local/bin:/usr/bin", str(BUILD / "bin")))
    for path in playbooks.rglob("tasks/plan.yml"):
        path.write_text(path.read_text().replace(
            "  quorate_facts:", '  environment: {MACHINE: "{{ inventory_hostname }}"}\n  quorate_facts:'))


class Runs(Case):
    """The machines run with CLEAN. Their checks use this build's server."""

    def setUp(self):
        super().setUp()
        self.home, self.file = self.folder.parent, self.folder / "inventory/variables.yml"
        subprocess.run(["cmake", "--install", BUILD, "--component", "playbooks", "--prefix", self.home], check=True,
                       stdout=subprocess.DEVNULL)
        playbooks = os.environ.get("QUORATE_PLAYBOOKS") or self.home / "share/quorate/ansible"
        describe_machines(Path(shutil.copytree(playbooks, self.home / "playbooks")))
        derived = self.home / "playbooks/vars.yml"
        derived.write_text(derived.read_text().replace("/etc/quorate", str(self.home)))
        (self.home / "member").mkdir()
        for name in self.machines:
            machine = self.machines[name] = self.deployed(name, "ETCD_QUOTA_BACKEND_BYTES=32GiB\n")
            # One each, because a check briefly creates the directory, and the checks run at the same time.
            machine.unit_values["ETCD_DATA_DIR"] = machine.running_values["ETCD_DATA_DIR"] = f"{self.home}/{name}.data"
            machine.plugins_file = str(self.home / "plugins.toml")
        status = json.dumps({"members": self.statuses["main"].members, "findings": []})
        (self.home / "bin").mkdir()
        (self.home / "bin/quoratectl").write_text(f"#!/bin/sh\necho '{status}'\n")
        (self.home / "bin/quoratectl").chmod(0o755)

    def command(self, *words, **more):
        """Returns the exit code and the output. `more` has variables of the environment."""
        (self.home / "facts.json").write_text(json.dumps(
            {name: dataclasses.asdict(machine) for name, machine in self.machines.items()}))
        environment = {"PATH": f"{self.home}/bin:{os.environ['PATH']}", "HOME": str(self.home), "LANG": "C.UTF-8",
                       "PYTHONPATH": os.environ.get("PYTHONPATH", ""), "ANSIBLE_REMOTE_TMP": str(self.home / "tmp"),
                       "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3", "ANSIBLE_PIPELINING": "true",
                       "PYTHONWARNINGS": "ignore", **more}
        ended = subprocess.run(words, cwd=self.home, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True)
        self.assertNotIn("hush-hush", ended.stdout)
        return ended.returncode, ended.stdout

    def play(self, text, *words, inventory="cluster/inventory", playbook="playbooks/deploy.yml", **more):
        if text is not None:
            self.file.write_text(text)
        return self.command("ansible-playbook", *(["-i", inventory] if inventory else []), playbook, "--check",
                            "-c", "local", "-e", "ansible_become=false", *words, **more)

    def stops(self, pattern, text, *words, **options):
        code, output = self.play(text, *words, **options)
        self.assertNotEqual(code, 0, output)
        self.assertRegex(output, re.compile("(FAILED|failed: ).*" + pattern, re.S))
        return output
