"""The playbooks' decisions after an operator's slip. scripts/soak.d/49-playbook-slips makes such slips on machines.

usage: playbook_slips_test.py BUILD_FOLDER [TEST...]
"""
import copy
import json
import shutil
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from playbook_cases import Machine, Planned  # it makes the following importable

from quorate import cluster
from quorate.folder_state import FolderState
from quorate.upgrade_snapshot import saved_snapshots

RESTORE = {"snapshot": __file__, "bump_revision": "0", "consent": "main"}
RECORD = ".folder-state.json"


class Machines(Planned):
    def setUp(self):
        super().setUp()
        self.machines = {name: self.deployed(name) for name in self.machines}

    def mistype(self):
        """n3 is dead, and its new address leads to the machine of n2."""
        self.statuses["main"].members[2]["state"] = "unreachable"
        self.setup("--revoke=n3")
        self.setup("n3=127.0.0.9", f"--client-port={self.port}")
        self.machines["n3"] = copy.deepcopy(self.machines["n2"])

    def test_another_members_machine_gets_nothing(self):
        self.mistype()
        for state in ("active", "inactive"):
            self.machines["n2"].state = self.machines["n3"].state = state
            self.machines["n2"].identity = self.machines["n3"].identity = "one"
            self.refuses("n3 gets no key.*127.0.0.9 is the machine of n2", replace="n3", consent="n3,main")
        self.refuses("machine of n2", **RESTORE)
        del self.machines["n2"]
        self.refuses("has the member n2, which this folder has not revoked", replace="n3", consent="n3,main")

    def test_a_wrong_address_holds_back_no_revocation(self):
        self.machines["n2"] = self.installed("n2")
        self.mistype()
        plan = self.accepts()
        self.assertRegex(plan["failures"][0], "n3 gets no key")
        self.assertEqual(self.each("first_files", plan), [[]] * 3)
        self.assertEqual([file["name"] for file in plan["steps"]["n1"]["files"]], ["revoked.crl"])

    def test_a_member_of_another_folder_must_be_stopped_by_hand(self):
        self.mistype()
        self.machines["n3"].effective["ETCD_INITIAL_CLUSTER_TOKEN"] = "another"
        self.refuses("runs the member n2.*systemctl disable", replace="n3", consent="n3")
        self.machines["n3"].state = "inactive"
        self.accepts(replace="n3", consent="n3")

    def test_the_machine_of_a_revoked_member_is_reused_with_consent(self):
        self.setup("--revoke=n3")
        self.setup("n4=127.0.0.3", f"--client-port={self.port}")
        self.statuses["main"].members.pop()
        self.machines["n4"] = self.machines.pop("n3")
        self.refuses("quorate_consent=main")
        self.assertEqual(self.accepts(consent="main")["turns"], ["n4"])

    def test_two_founders_cannot_share_a_machine_but_the_backup_service_can(self):
        self.setup("--backup=alias")
        self.statuses = {}
        self.machines = {name: Machine(version="0.8.0", package_kind="deb")
                         for name in (*self.machines, "quorate-backup")}
        for machine, identity in zip(self.machines.values(), "abca"):
            machine.identity = identity
        self.assertEqual(self.each("action", self.accepts(create="main")), ["start"] * 4)
        self.machines["n3"].identity = "b"
        self.refuses("n3 gets no key.*machine of n2", create="main")

    def test_a_reboot_does_not_end_a_creation(self):
        self.statuses = {}
        for name, machine in self.machines.items():
            machine.state, machine.running_values = "inactive", None
            machine.has_data, machine.is_founding = name == "n1", True
        plan = self.accepts(create="main")
        self.assertEqual(self.each("first_start", plan), [{"ETCD_INITIAL_CLUSTER_STATE": "new"}] * 3)
        self.machines["n1"].is_founding = False  # it has served
        self.assertEqual(self.each("first_start", self.plan(create="main")), [{}] * 3)

    def test_versions_are_compared_as_numbers(self):
        for installed, wanted, refusals in (("0.9.0", "0.10.0", 0), ("0.10.0", "0.9.0", 1)):
            self.variables["package"] = f"quorate_{wanted}_amd64.deb"
            (self.folder / self.variables["package"]).touch()
            for machine in self.machines.values():
                machine.version = installed
            self.assertEqual(str(self.plan()["refusals"]).count("quorate_consent=downgrade"), refusals)


class Folders(Planned):
    def deliver(self, **request):
        """Gives the machines the folder's record, and none of its certificates."""
        for name, steps in self.accepts(**request)["steps"].items():
            if steps.get("folder_record"):
                self.machines[name].public_texts[RECORD] = steps["folder_record"]

    def copy(self):
        return Path(shutil.copytree(self.folder, Path(tempfile.mkdtemp(dir=self.folder.parent)) / "copy"))

    def promote(self):
        self.setup("--standby=dr", "s1=127.0.0.4")
        self.machines["s1"], self.statuses["dr"] = self.installed("s1"), self.healthy("dr", "primary")
        between = self.copy()
        self.setup("--primary=dr")
        self.deliver()
        return between

    def test_a_copy_from_before_a_promotion_is_refused_even_with_consent(self):
        before = self.copy()
        for older in (self.promote(), before):
            self.use(older)
            self.refuses("old copy.*dr as the primary", consent="old-folder")
            self.refuses("old copy", **RESTORE)

    def test_a_drill_goes_back_and_forth(self):
        self.promote()
        for primary in ("main", "dr", "main"):
            older = self.copy()
            self.setup(f"--primary={primary}")
            self.deliver()
        self.use(older)
        self.refuses("old copy.*main as the primary")

    def test_a_choice_of_the_primary_by_0_9_0_counts_too(self):
        between = self.promote()
        (self.folder / "primary-history").unlink()
        older, current = self.copy(), self.folder
        self.accepts()
        self.use(between)
        self.refuses("old copy.*dr as the primary")
        self.use(current)
        self.setup("--primary=main")
        self.deliver()
        self.use(older)
        self.refuses("old copy.*main as the primary")

    def test_only_a_change_by_setup_outdates_a_copy(self):
        self.deliver()
        current = self.folder
        for words in ([], ["--primary=main"]):
            self.setup(*words)
            self.assertFalse(any(steps.get("folder_record") for steps in self.accepts()["steps"].values()))
        for words, lacked in ((["--client=app"], "a certificate of app"), (["--revoke=app"], "revocation of app"),
                              (["--change-ca=trust"], "change of ca"), (["n4=127.0.0.4"], "a certificate of n4")):
            self.use(current)
            older = self.copy()
            self.setup(*words)
            self.deliver()
            self.use(older)
            self.refuses(f"old copy.*{lacked}.*quorate_consent=old-folder")

    def test_a_restored_folder_goes_on_with_consent_but_drops_no_revocation_that_it_can_repeat(self):
        self.setup("--client=app")
        restored = self.copy()
        for words in ("--client=late", "--revoke=app,late"):
            self.setup(words)
        self.machines = {name: self.installed(name) for name in self.machines}
        self.deliver()
        self.use(restored)
        self.refuses("revokes a certificate", consent="old-folder")
        self.setup("--revoke=app")
        self.refuses("revocation of late")
        self.deliver(consent="old-folder")
        self.machines["n1"].public_texts["revoked.crl"] = (restored / "revoked.crl").read_text()
        self.machines = {"n1": self.machines["n1"]}
        self.accepts()

    def test_a_folder_whose_ca_is_kept_elsewhere_works(self):
        self.deliver()
        shutil.rmtree(self.folder / "ca")
        self.assertFalse(any(steps.get("folder_record") for steps in self.accepts()["steps"].values()))

    def test_a_folder_whose_record_is_encrypted_works(self):
        self.deliver()
        for content in (b"$ANSIBLE_VAULT;1.1;AES256\n3630\n", b"\0GITCRYPT\0\xff", b'{"data": "ENC[]", "sops": {}}',
                        b'{"holders": [], "token": "ENC[x]", "sops": {}}'):
            (self.folder / "ca/setup.json").write_bytes(content)
            plan = self.accepts()
            self.assertFalse(any(steps.get("folder_record") for steps in plan["steps"].values()))
            self.assertIn("missing, encrypted or damaged", " ".join(plan["notes"]))

    def unpack_0_9_0(self):
        """It has a promoted standby, a backup service and a revoked client. The fixture lacks only the keys."""
        with tarfile.open(Path(__file__).with_name("testdata") / "setup-0.9.0.tar.gz") as archive:
            archive.extractall(self.folder.parent)
        self.use(self.folder.parent / "quorate-cluster")
        self.machines = {name: self.installed(name) for name in ("n1", "n2", "n3", "s1")}
        self.machines["quorate-backup"] = Machine(version="0.9.0", package_kind="deb")
        self.statuses = {"main": self.healthy("main"), "dr": self.healthy("dr", "primary")}

    def test_a_folder_of_0_9_0_works_unchanged(self):
        self.unpack_0_9_0()
        (self.folder / "playbooks/restore.json").unlink()
        self.deliver()
        plan = self.accepts()
        self.assertEqual((plan["failures"], self.each("action", plan)), ([], ["retire"] * 3 + ["update", "start"]))

    def test_the_records_of_0_10_0_are_read(self):
        """The fixture has a folder without its keys, and the record that its promoted standby's machine had."""
        with tarfile.open(Path(__file__).with_name("testdata") / "setup-0.10.0.tar.gz") as archive:
            archive.extractall(self.folder.parent)
        self.use(self.folder.parent / "quorate-cluster")
        record = (self.folder.parent / "folder-state.json").read_text()
        self.assertEqual(FolderState(self.layout).update(record), "")
        self.assertEqual(FolderState(self.layout).lacks(record), set())
        self.layout.record["holders"] = [one for one in self.layout.record["holders"] if one["name"] != "app"]
        self.assertIn(("revocation", "app", "1"), FolderState(self.layout).lacks(record))
        with mock.patch("os.path.isfile", return_value=True):
            self.assertRegex(saved_snapshots(self.layout)["0.10.0"], r"/dr-before-0\.10\.0-.*\.db$")

    def test_a_restore_of_0_9_0_can_be_given_up(self):
        self.unpack_0_9_0()
        self.refuses("unfinished.*quorate_give_up=dr")
        aside = json.loads((self.folder / "playbooks/restore.json").read_text())["aside"]
        self.machines["s1"].old_data = self.machines["s1"].old_members = [aside]
        self.assertEqual(self.accepts(give_up="dr", consent="dr")["steps"]["s1"]["put_back"], aside)

    def test_a_second_run_is_refused(self):
        self.variables["lock_holder"] = {"id": "lock-1", "who": "ann@desk"}
        self.refuses("Another run.*ann@desk.*quorate_consent=downtime,lock-1", consent="downtime")


class Answers(Planned):
    def test_closed_ports_are_no_lost_quorum(self):
        self.statuses = {}
        self.setup("--renew-all")
        self.variables["settings"] = {"ETCD_MAX_TXN_OPS": 256}
        for request in ({}, {"replace": "n3", "consent": "n3"}):
            plan = self.accepts(**request)
            self.assertRegex(plan["failures"][0], f"no connection.*127.0.0.1:{self.port}: Connection refused")
            self.assertNotRegex(str(plan["failures"]), "quorum|recovery")
            self.assertEqual((plan["turns"], plan["clusters"]), ([], []))
            self.assertTrue(all(self.each("files", plan)))
        self.refuses("no connection to their client ports", **RESTORE)

    def test_a_restore_may_correct_the_setting_that_has_closed_the_ports(self):
        self.statuses = {}
        for machine in self.machines.values():
            machine.running_values["ETCD_LISTEN_CLIENT_URLS"] = "https://127.0.0.9:2379"
        self.accepts(**RESTORE)

    def test_the_error_of_a_revoked_member_names_the_cure(self):
        status = self.statuses["main"]
        status.findings = [{"kind": "no-leader", "message": "n3 has no leader", "member": "n3", "severity": "error"}]
        self.setup("--revoke=n3")
        with mock.patch.object(cluster.Cluster, "status", lambda _: status):
            [failure] = self.report({"errors": {"main": []}})["failures"]
        self.assertIn("stop it, and remove or replace it", failure)

    def test_hung_or_stopped_members_are_restored_but_not_replaced(self):
        self.statuses = {}
        for machine in self.machines.values():
            machine.state = "failed"
        self.accepts(**RESTORE)
        self.refuses("has no quorum", replace="n3", consent="n3")
        for machine in self.machines.values():
            machine.state = "active"
        self.listen(1, 2, 3)
        self.accepts(**RESTORE)
        self.refuses("Cannot confirm that main has a quorum.*no answer", replace="n3", consent="n3")

    def test_a_running_member_behind_a_closed_port_is_not_replaced(self):
        self.statuses["main"].members[2]["state"] = "unreachable"
        self.assertEqual(self.accepts(replace="n3", consent="n3")["turns"], [])
        self.listen(3)
        self.assertEqual(self.accepts(replace="n3", consent="n3")["turns"], ["n3"])

    def test_a_new_error_fails_the_run(self):
        def finding(kind, message, member=None, severity="error"):
            return {"kind": kind, "message": message, "member": member, "severity": severity}
        status = self.statuses["main"]
        status.findings = [finding("read-failed", "old", "n3")]
        old_errors = self.accepts()["errors"]["main"]
        status.findings += [finding("alarm", "The alarm NOSPACE is active"), finding("lag", "slow", "n2", "warning"),
                            finding("alarm", "The alarm CORRUPT is active"), finding("read-failed", "new", "n1")]
        with mock.patch.object(cluster.Cluster, "status", lambda _: status):
            failures = self.report({"errors": {"main": old_errors}})["failures"]
        self.assertEqual([text.partition("began. ")[2] for text in failures], ["The alarm CORRUPT is active", "new"])


class Restores(Planned):
    def begin(self, **request):
        entry = self.accepts(**{**RESTORE, **request})["restore"]
        self.layout.journal.write("restore", entry)
        return entry["aside"]

    def move(self, name, aside):
        machine = self.machines[name]
        machine.old_data = machine.old_members = [*machine.old_data, aside]

    def test_the_plan_names_each_pending_setting(self):
        self.variables["settings"] = {"ETCD_LOG_OUTPUTS": "/srv/log"}
        for words in self.each("words", self.accepts(**RESTORE)):
            self.assertIn("change to ETCD_LOG_OUTPUTS=/srv/log (was not set)", words)
        self.refuses("also change to ETCD_LOG_OUTPUTS", **{**RESTORE, "consent": ""})

    def test_giving_up_before_data_has_moved_stops_nothing(self):
        self.begin()
        self.variables["settings"] = {"ETCD_LOG_OUTPUTS": "/srv/log"}
        self.refuses("unfinished.*quorate_give_up=main")
        plan = self.accepts(give_up="main")
        for field in ("stops_first", "needs_restart", "aside", "writes_settings"):
            self.assertFalse(any(self.each(field, plan)), field)
        del self.machines["n3"]
        self.refuses("needs all machines", give_up="main")

    def test_giving_up_returns_to_the_data_from_before_the_first_attempt(self):
        self.machines["n3"].has_data = False
        first = self.begin()
        self.move("n1", first)
        second = self.begin(bump_revision="5")
        for name in ("n1", "n2"):
            self.move(name, second)
        self.machines["n3"].has_data, self.machines["n3"].old_data = True, [second]
        self.refuses("restored data of n1, n2, n3.*quorate_consent=main", give_up="main")
        plan = self.accepts(give_up="main", consent="main")
        self.assertEqual(self.each("put_back", plan), [first, second, ""])
        self.assertEqual(self.each("action", plan), ["start", "start", ""])

        # That run is interrupted once n1 has its data again.
        self.layout.journal.write("restore", {**plan["given_up"], "sha256": ""})
        self.machines["n1"].old_data = self.machines["n1"].old_members = [f"{first}-restored", second]
        self.assertEqual(self.each("put_back", self.accepts(give_up="main", consent="main")), ["", second, ""])
        self.refuses("half given up", **RESTORE)


class Files(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, text):
        for name in ("data/member/identity", "wal/0.wal", f"wal/{text}.wal"):
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)

    def contents(self):
        return {str(path.relative_to(self.folder)): path.read_text()
                for path in self.folder.rglob("*") if path.is_file()}

    def test_data_returns_whichever_rename_is_interrupted(self):
        from quorate.data import Data
        rename = Path.rename
        for allowed in range(12):
            shutil.rmtree(self.folder)
            self.write("old")
            original, calls = self.contents(), iter(range(allowed))
            data = Data(str(self.folder / "data"), str(self.folder / "wal"))
            with mock.patch("os.sync"):
                with mock.patch.object(Path, "rename", lambda *paths: (next(calls), rename(*paths))):
                    try:
                        data.move_aside("old-1")
                        self.write("new")
                        data.put_back("old-1", "old-2")
                    except StopIteration:
                        pass
                data.put_back("old-1", "old-3")
            self.assertEqual({name: text for name, text in self.contents().items() if "old-" not in name}, original)
        self.assertEqual(list(self.contents().values()).count("new"), 3)

    def test_a_lock_passes_only_by_consent_or_with_the_end_of_its_process(self):
        from quorate.lock import release, take
        from quorate.run import describe_run, has_ended
        path = self.folder / "lock"
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
            first, second = describe_run(process.pid), {"id": "lock-2"}
            self.assertEqual([take(path, first, []), take(path, first, []), take(path, second, ["lock-3"])],
                             [{}, {}, first])
            self.assertFalse(has_ended(first))
        self.assertTrue(has_ended(first))
        self.assertFalse(has_ended({**first, "table": "another machine"}))
        self.assertEqual(take(path, second, [first["id"]]), {})
        release(path, first)
        self.assertEqual(take(path, first, []), second)
        release(path, second)
        self.assertEqual(take(path, first, []), {})


if __name__ == "__main__":
    unittest.main()
