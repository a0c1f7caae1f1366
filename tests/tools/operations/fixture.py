"""quoratectl against real members. A test's first argument is the build folder."""
import json
import os
import subprocess
import sys
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from cluster import Cluster, Member, free_ports, wait_until  # noqa: E402, F401

BUILD = Path(sys.argv.pop(1)).resolve()
SECONDS = 60


class ClusterTest(unittest.TestCase):
    def plan(self, size, **options):
        """Returns the members, which have not started."""
        self.cluster = Cluster(f"{BUILD}/bin/quorate", size, ["--strict-reconfig-check=false"], **options)
        self.addCleanup(self.cluster.__exit__)
        self.folder = Path(self.cluster.folder)
        self.environment = {**os.environ, "XDG_STATE_HOME": f"{self.folder}/state", "ETCDCTL_COMMAND_TIMEOUT": "30s"}
        return list(self.cluster.members)

    def leader_and_followers(self):
        def find_leader():
            return next((member for member in self.cluster.members
                         if "\netcd_server_is_leader 1\n" in member.get("/metrics")[2]), None)
        leader = wait_until(find_leader, "a leader")
        return [leader, *(member for member in self.cluster.members if member is not leader)]

    def spawn(self, line, at=None):
        endpoints = ",".join(member.urls["client"] for member in at or self.cluster.members[:1])
        process = self.enterContext(subprocess.Popen(
            [f"{BUILD}/bin/quoratectl", *line.split()], cwd=self.folder, text=True, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, env={**self.environment, "ETCDCTL_ENDPOINTS": endpoints}))
        self.addCleanup(process.kill)
        return process

    def ctl(self, line, at=None, code=0):
        process = self.spawn(line, at)
        output = process.communicate(timeout=SECONDS)[0]
        if code is not None:
            self.assertEqual(process.returncode, code, output)
        return output

    def await_findings(self, *kinds, at=None):
        """They must be warnings. Returns their texts."""
        deadline = time.monotonic() + SECONDS
        while True:
            output = self.ctl("status -w json", at, code=None)
            findings = json.loads(output)["findings"] if output.startswith("{") else None
            expected = [(kind, "warning") for kind in kinds]
            if findings is not None and [(one["kind"], one["severity"]) for one in findings] == expected:
                return " ".join(str(value) for one in findings for value in one.values())
            self.assertLess(time.monotonic(), deadline, f"expected {kinds}: {output if findings is None else findings}")
            time.sleep(0.2)
