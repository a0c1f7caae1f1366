"""What the playbooks' tests without machines share: a real folder from `quoratectl setup`, and described machines.

The first argument of such a test is the build folder.
"""
import copy
import json
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from deployment import free_ports

COLLECTION = Path(__file__).resolve().parents[3] / "packaging/ansible"
BUILD = Path(sys.argv.pop(1)).resolve()
sys.path += [str(COLLECTION / "plugins/module_utils"), str(COLLECTION / "plugins")]

from quorate import restore  # noqa: E402
from quorate.callers import Direct  # noqa: E402
from quorate.cluster import Cluster, Status  # noqa: E402
from quorate.env_file import EnvFile  # noqa: E402
from quorate.identity import cluster_on  # noqa: E402
from quorate.layout import Layout  # noqa: E402
from quorate.machine import Machine, digest  # noqa: E402
from quorate.operations import Operations  # noqa: E402
from quorate.plan import Request  # noqa: E402
from quorate.planner import make_plan  # noqa: E402
from quorate.refusal import Refusal  # noqa: E402


class Case(unittest.TestCase):
    """It begins with a cluster of three that was installed by hand, and is led by n1."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())) / "cluster"
        self.setup(*self.founders())
        self.variables = {"package": "", "settings": {}, "host_settings": {}, "plugins": ""}
        self.machines = {name: self.installed(name) for name in ("n1", "n2", "n3")}
        self.statuses = {"main": self.healthy("main")}
        self.of_hosts = {}  # variables that differ from the shared ones
        # What any file is taken for. None: quoratectl reads it.
        self.snapshot = {"revision": 1, "totalKey": 0, "users": ["root"], "authEnabled": True,
                         "members": [{"name": "n1", "peerURLs": [self.layout.members[0].peer_url]}]}
        read = restore.read_snapshot
        self.enterContext(mock.patch.object(restore, "read_snapshot", lambda *given: self.snapshot or read(*given)))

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
                       public_texts={file: content.decode() for file, content in files.items()
                                     if ".cr" in file or file == "limits.toml"})

    def deployed(self, name, more_lines=""):
        """As the playbooks leave it."""
        machine = self.installed(name, more_lines + "ETCD_INITIAL_CLUSTER_STATE=existing\n")
        machine.has_block, machine.block, machine.own_values = True, machine.own_values, {}
        return machine

    def healthy(self, cluster, role=""):
        return Status([{"id": one.name, "name": one.name, "state": "up", "role": "follower" if i else "leader",
                        "peerURLs": [one.peer_url], "clientURLs": [one.client_url]}
                       for i, one in enumerate(self.layout.members_of(cluster))], standby_role=role)


class Planned(Case):
    """Its members are on loopback, and their status is described."""

    def founders(self):
        [self.port] = free_ports(1)
        return "n1=127.0.0.1", "n2=127.0.0.2", "n3=127.0.0.3", f"--client-port={self.port}"

    def plan(self, **request):
        """As the action quorate_plan returns it."""
        def status(asked):
            name = next(one.cluster for one in self.layout.members if one.client_url in asked.endpoints)
            return copy.deepcopy(self.statuses.get(name, Status(error="no answer")))
        inputs = [{"host": name, **self.variables, **self.of_hosts.get(name, {}),
                   "facts": {key: value for key, value in vars(machine).items() if key in Machine.__dataclass_fields__}}
                  for name, machine in self.machines.items()]
        with mock.patch.object(Cluster, "status", status):
            try:
                layout = Layout(str(self.folder), self.described)
                serving = [one["host"] for one in inputs
                           if cluster_on(layout, one["host"], one["facts"]) and one["facts"]["state"] == "active"]
                statuses = {name: Status(**self.operations().survey(name, serving)["status"])
                            for name in layout.clusters}
                return make_plan(layout, inputs, statuses, Request(ctl=str(BUILD / "bin/quoratectl"), **request),
                                 is_check=True)
            except Refusal as refusal:
                return {"refusals": [str(refusal)]}

    def operations(self, program="true", seconds=0):
        return Operations(self.layout, Direct(self.layout, program), seconds)

    def report(self, plan):
        return self.operations().report("main", {"removed": "", "started": [], "restore": {}, "failures": [], **plan})

    def refuses(self, pattern, **request):
        self.assertRegex(" ".join(self.plan(**request)["refusals"]), pattern)

    def accepts(self, **request):
        plan = self.plan(**request)
        self.assertEqual(plan["refusals"], [])
        return plan

    def each(self, field, plan):
        return [steps[field] for steps in plan["steps"].values()]

    def listen(self, *numbers):
        """These members accept connections, and then hang."""
        for number in numbers:
            self.enterContext(socket.create_server((f"127.0.0.{number}", self.port)))
