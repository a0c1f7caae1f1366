"""The playbooks' removal of a member, their snapshot before an upgrade, and their calls from a member's machine.

usage: playbook_members_test.py BUILD_FOLDER [TEST...]
"""
import os
import shutil
import subprocess
import sys
import unittest
from pathlib import Path
from unittest import mock

from deployment import wait_for
from playbook_cases import Cluster, Machine, Planned, Refusal

from quorate import calls
from quorate.callers import Relay
from quorate.cluster import best_status

REMOVE = {"remove": "n3", "consent": "n3"}


class Removals(Planned):
    def fail_member(self, number):
        self.statuses["main"].members[number - 1].update(state="unreachable", role="unknown")

    def test_it_needs_consent_and_changes_nothing_else(self):
        self.variables["settings"] = {"ETCD_MAX_TXN_OPS": 256}
        self.refuses("would be removed.*loss of no member.*quorate_consent=n3", remove="n3")
        plan = self.accepts(**REMOVE)
        self.assertEqual((plan["removal"]["member_id"], self.each("action", plan)), ("n3", ["", "", "retire"]))
        self.assertEqual(self.each("aside", plan), ["", "", ""])
        self.refuses("Neither the inventory nor a cluster has a member n9", remove="n9", consent="n9")

    def test_it_keeps_the_quorum(self):
        self.fail_member(2)
        self.refuses("no quorum while n2 does not work", **REMOVE)
        self.assertEqual(self.accepts(remove="n2", consent="n2")["removal"]["name"], "n2")
        self.statuses["main"].members[2]["role"] = "learner"
        self.accepts(**REMOVE)
        del self.statuses["main"].members[1]
        self.refuses("only voter", remove="n1", consent="n1")
        self.statuses["main"].findings = [{"kind": "no-leader", "member": None, "message": "", "severity": "error"}]
        self.refuses("Cannot confirm that main has a quorum", **REMOVE)

    def test_a_voter_that_answers_but_lags_does_not_count(self):
        self.statuses["main"].findings = [{"kind": "lag", "member": "n2", "message": "", "severity": "warning"}]
        self.refuses("while n2 does not work", **REMOVE)

    def test_the_quorum_is_checked_again_at_the_removal(self):
        removal = self.accepts(**REMOVE)["removal"]
        self.fail_member(2)
        with mock.patch.object(Cluster, "status", lambda _: self.statuses["main"]):
            self.assertRaisesRegex(Refusal, "no quorum while n2", self.operations().remove_member, **removal)

    def test_a_lost_or_revoked_member_is_removed_without_its_machine(self):
        del self.machines["n3"]
        for _ in ("lost", "revoked"):
            plan = self.accepts(**REMOVE)
            self.assertEqual((plan["removal"]["member_id"], plan["failures"]), ("n3", []))
            self.assertIn("systemctl disable --now quorate", plan["notes"][0])
            if len(self.layout.members) == 3:
                self.setup("--revoke=n3")

    def test_a_repeated_run_only_stops_the_service_and_never_another_members(self):
        del self.statuses["main"].members[2]
        plan = self.accepts(**REMOVE)
        self.assertEqual((plan["removal"], self.each("action", plan)), ({}, ["", "", "retire"]))
        self.machines["n3"] = self.installed("n2")
        self.assertEqual(self.each("action", self.accepts(**REMOVE)), ["", "", ""])


class Snapshots(Planned):
    def setUp(self):
        super().setUp()
        self.variables["package"] = "quorate_0.9.0_amd64.deb"
        (self.folder / self.variables["package"]).touch()
        self.program = self.folder.parent / "quoratectl"
        self.program.write_text('#!/bin/sh\n[ "$1" != snapshot ] || echo data >"$3"\n')
        self.program.chmod(0o755)
        self.enterContext(mock.patch.object(shutil, "disk_usage", lambda _: mock.Mock(free=4 << 30)))

    def save(self, **request):
        return self.operations(str(self.program), 60).save_snapshot(**self.accepts(**request)["snapshot"])

    def test_only_a_change_of_version_has_one_unless_it_is_turned_off(self):
        self.assertEqual(self.accepts()["snapshot"]["folder"], f"{self.folder}-snapshots")
        self.assertEqual(self.accepts(upgrade_snapshots="../x")["snapshot"]["folder"], str(self.folder.parent / "x"))
        self.assertEqual(self.accepts(upgrade_snapshots="False")["snapshot"], {})
        self.refuses("a place outside", upgrade_snapshots="snapshots")
        self.variables.update(package="", settings={"ETCD_MAX_TXN_OPS": 256})
        self.assertEqual(self.accepts()["snapshot"], {})

    def test_a_repeated_run_keeps_and_names_the_first_until_the_change_is_complete(self):
        [line] = self.save()["lines"]
        [first] = Path(f"{self.folder}-snapshots").glob("*.db")
        self.assertIn(str(first), line)
        self.assertEqual(first.parent.stat().st_mode & 0o777, 0o700)
        self.assertEqual((first.parent / ".gitignore").read_text(), "*\n")
        self.machines["n2"].version = "0.9.0"
        plan = self.accepts()
        self.assertEqual((plan["snapshot"], plan["saved"]), ({}, [line]))
        with mock.patch.object(Cluster, "status", lambda _: self.statuses["main"]):
            self.report({**plan, "failures": ["n3 was left out"]})
            self.assertEqual(self.accepts()["saved"], [line])
            self.report(plan)
        self.assertTrue(self.accepts()["snapshot"] and first.exists())

    def test_without_space_it_warns_unless_the_operator_has_chosen_the_place(self):
        self.statuses["main"].members[0]["usedBytes"] = 2 << 30
        with mock.patch.object(Cluster, "status", lambda _: self.statuses["main"]):
            self.assertRegex(self.save()["warnings"][0], "No snapshot.*MiB free.*goes on")
            self.assertRaisesRegex(Refusal, "MiB free.*snapshots=false", self.save, upgrade_snapshots="../x")
        self.assertEqual(list(self.folder.parent.rglob("*.db")), [])


class Relays(Planned):
    """This machine stands in for the member's, with a script as its quoratectl."""

    def setUp(self):
        super().setUp()
        self.home, self.processes = self.folder.parent, []
        source = Path(calls.__file__).read_text().replace("/usr/local/bin:/usr/bin", str(self.home))
        (self.home / "calls.py").write_text(source.replace(str(calls.SPOOL), str(self.home / "spool")))
        self.enterContext(mock.patch.multiple(calls, __file__=str(self.home / "calls.py"), SPOOL=self.home / "spool"))
        self.relay = Relay(self.layout, "n1", sys.executable, self)

    def quoratectl(self, script):
        (self.home / "quoratectl").write_text(f"#!/bin/sh\ncd {self.home}\n{script}\n")
        (self.home / "quoratectl").chmod(0o755)

    def execute(self, command, data, as_root):
        self.assertNotIn("PRIVATE", command)
        ended = subprocess.run(command, shell=True, input=data or b"", capture_output=True, check=False)
        return ended.stdout.decode(), ended.stderr.decode()

    def fetch(self, source, destination):
        shutil.copyfile(source, destination)

    def test_the_key_is_in_no_file(self):
        self.quoratectl('readlink "$ETCDCTL_KEY"; stat -Lc %a "$ETCDCTL_KEY"; cat "$ETCDCTL_KEY"')
        link, mode, key = self.relay.run(["status"], "", None)["stdout"].split("\n", 2)
        self.assertEqual((link, mode, key), ("/memfd:quorate-admin (deleted)", "400",
                                             (self.folder / "admin/client.key").read_text()))

    def test_a_call_ends_with_its_connection(self):
        def execute(command, data, as_root):
            with subprocess.Popen(command, shell=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
                process.stdin.write(data)
                process.stdin.close()
                wait_for((self.home / "key").exists, "the call")
                self.assertTrue(os.path.exists(key := (self.home / "key").read_text().strip()))
                process.stdout.close()
                wait_for(lambda: not os.path.exists(key), "the end of the key")
            return "", ""
        self.quoratectl('echo "$ETCDCTL_KEY" >part; mv part key; exec /bin/sleep 600')
        self.execute = execute
        self.assertRaisesRegex(Refusal, "from n1", self.relay.run, ["member", "promote"], "", None)

    def test_a_snapshot_arrives_whole_and_private_or_not_at_all(self):
        def write(file):
            Path(file).write_text("data")
        path = self.home / "snapshot.db"
        self.relay.save(write, path, 0)
        self.assertEqual((path.read_text(), path.stat().st_mode & 0o777), ("data", 0o600))
        path.unlink()
        self.fetch = lambda source, destination: destination.write_text("da")
        self.assertRaisesRegex(Refusal, "damaged", self.relay.save, write, path, 0)
        self.assertEqual([*self.home.glob("snapshot*"), *self.home.glob("spool")], [])

    def test_the_machine_that_sees_a_quorum_counts(self):
        healthy = {**vars(self.statuses["main"]), "place": "n3"}
        alone = {**healthy, "place": "n1", "findings": [{"kind": "no-leader", "member": None}]}
        self.assertEqual(best_status([{"status": alone}, {"msg": "n2 has failed"}, {"status": healthy}]).place, "n3")
        self.assertRaisesRegex(Refusal, "n2 has failed", best_status, [{"msg": "n2 has failed"}])

    def test_a_member_that_is_up_calls_and_never_an_unknown_machine(self):
        self.assertEqual(self.accepts()["callers"], {})
        self.variables["is_ssh_only"] = True
        self.statuses["main"].members[0]["state"] = "unreachable"
        self.assertEqual(self.accepts()["callers"], {"main": "n2"})
        self.machines = {"n1": Machine(version="0.9.0", package_kind="deb")}
        self.assertEqual(self.plan()["callers"], {})


if __name__ == "__main__":
    unittest.main()
