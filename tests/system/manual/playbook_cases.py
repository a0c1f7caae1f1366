"""What the playbooks' tests without machines share: a real folder from `quoratectl setup`, and described machines.

The first argument of such a test is the build folder. QUORATE_PLAYBOOKS may name other playbooks than this tree's.
"""
import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import ansible.module_utils

PLAYBOOKS = Path(os.environ.get("QUORATE_PLAYBOOKS") or Path(__file__).resolve().parents[3] / "packaging/ansible")
BUILD = Path(sys.argv.pop(1)).resolve()
ansible.module_utils.__path__.append(str(PLAYBOOKS / "module_utils"))
sys.path += [str(PLAYBOOKS / "library"), str(PLAYBOOKS)]

from ansible.module_utils.quorate.cluster import Status  # noqa: E402
from ansible.module_utils.quorate.env_file import EnvFile  # noqa: E402
from ansible.module_utils.quorate.layout import Layout  # noqa: E402
from ansible.module_utils.quorate.machine import Machine, digest  # noqa: E402


class Case(unittest.TestCase):
    """It begins with a cluster of three that was installed by hand, and is led by n1."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "cluster"
        self.setup(*self.founders())
        self.variables = {"package": "", "settings": {}, "host_settings": {}, "plugins": ""}
        self.machines = {name: self.installed(name) for name in ("n1", "n2", "n3")}
        self.statuses = {"main": self.healthy("main")}

    def founders(self):
        return "n1=h1", "n2=h2", "n3=h3"

    def setup(self, *words):
        subprocess.run([BUILD / "bin/quoratectl", "setup", f"--dir={self.folder}", *words], check=True,
                       stdout=subprocess.DEVNULL)
        self.use(self.folder)

    def use(self, folder):
        inventory = json.loads((folder / "inventory/hosts.yml").read_text().split("\n", 1)[1])
        self.folder, self.described = folder, inventory["quorate"]["vars"]["quorate_layout"]
        self.layout = Layout(str(folder), self.described)

    def installed(self, name, more_lines=""):
        files = {path.name: path.read_bytes() for path in (self.folder / "members" / name).iterdir()}
        values = EnvFile(files.pop("quorate.env").decode() + more_lines).effective
        unit = {"ETCD_DATA_DIR": "/var/lib/quorate"}
        return Machine(version="0.8.0", package_kind="deb", has_group=True, state="active", is_enabled=True,
                       unit_values=unit, running_values={**unit, **values}, own_values=values, effective=dict(values),
                       digests={file: digest(content) for file, content in files.items()}, has_data=True,
                       public_texts={file: content.decode() for file, content in files.items() if ".cr" in file})

    def deployed(self, name, more_lines=""):
        """As the playbooks leave it."""
        machine = self.installed(name, more_lines + "ETCD_INITIAL_CLUSTER_STATE=existing\n")
        machine.has_block, machine.block, machine.own_values = True, machine.own_values, {}
        return machine

    def healthy(self, cluster, role=""):
        return Status([{"id": one.name, "name": one.name, "state": "up", "role": "follower" if i else "leader",
                        "peerURLs": [one.peer_url], "clientURLs": [one.client_url]}
                       for i, one in enumerate(self.layout.members_of(cluster))], standby_role=role)
