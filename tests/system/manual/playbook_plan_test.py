"""The playbooks' decisions, for a real folder from `quoratectl setup` and described machines.

scripts/soak.d/49-playbooks runs the playbooks themselves.

usage: playbook_plan_test.py BUILD_FOLDER [TEST...]
"""
import dataclasses
import subprocess
import unittest

import yaml
from playbook_cases import BUILD, COLLECTION, Case  # it makes the following importable

from quorate.cluster import Status
from quorate.deploy import plan_deployment
from quorate.env_file import EnvFile, format_lines
from quorate.machine import Machine, digest
from quorate.plan import Plan, Request
from quorate.refusal import Refusal
from quorate.restore import plan_restore


class EnvironmentFiles(unittest.TestCase):
    def test_a_file_is_read_as_by_systemd(self):
        text = '# A=0\r\n A = 1 \r\nB="x \\"y\\" \\n"\nC=\'two\nlines\'\nD=a\\\nb\n;E=1\nexport F=1\nA=2'
        self.assertEqual(EnvFile(text).effective, {"A": "2", "B": 'x "y" \\n', "C": "two\nlines", "D": "ab"})

    def test_a_value_stays_text(self):
        values = {"A": "$(id) `id` \"'\\ #", "B": ""}
        self.assertEqual(EnvFile(format_lines(values)).effective, values)
        shell = subprocess.check_output(["sh", "-c", format_lines(values) + 'printf %s "$A"'], text=True)
        self.assertEqual(shell, values["A"])

    def test_the_lines_of_an_edited_block_are_the_operators(self):
        text = EnvFile("# ours\nA=1\nB=1\n").with_block({"B": "2", "ETCD_INITIAL_CLUSTER_STATE": "new"}, ["B"])
        self.assertEqual(EnvFile(text.replace("new", "existing")).own_values, {"A": "1"})
        self.assertEqual(EnvFile(text.replace("B=2", "B=3")).own_values["B"], "3")
        self.assertEqual(EnvFile(text).with_block(EnvFile(text).block, []), text)


class ComposeFile(unittest.TestCase):
    """scripts/soak.d/53-docker runs it."""

    def test_the_peer_ports_listen_only_in_a_network_of_the_members(self):
        compose = yaml.safe_load((COLLECTION.parent / "compose/compose.yaml").read_text())
        for name, service in compose["services"].items():
            self.assertNotIn("0.0.0.0", service["environment"]["ETCD_LISTEN_PEER_URLS"])
            address = service["networks"]["peers"]["ipv4_address"]
            self.assertEqual(service["environment"]["ETCD_LISTEN_PEER_URLS"], f"http://{address}:2380")
            # Existing volumes have this URL.
            self.assertEqual(service["environment"]["ETCD_INITIAL_ADVERTISE_PEER_URLS"], f"http://{name}:2380")
            for other in compose["services"].values():
                self.assertIn(f"{name}:{address}", other["extra_hosts"])
        self.assertTrue(compose["networks"]["peers"]["internal"])


class Plans(Case):
    def plan(self, planner=plan_deployment, **request):
        inputs = {name: {**self.variables, "facts": dataclasses.asdict(machine)}
                  for name, machine in self.machines.items()}
        statuses = {name: self.statuses.get(name, Status()) for name in self.layout.clusters}
        plan = Plan(self.layout, inputs, statuses, Request(**request))
        planner(plan)
        plan.steps = {service.name: host.steps for service, host in plan.hosts.items()}
        plan.actions = [steps.action for steps in plan.steps.values()]
        return plan

    def refuses(self, pattern, **request):
        self.assertRegex(" ".join(self.plan(**request).refusals), pattern)

    def test_setup_keeps_the_operators_variables_and_names_every_host(self):
        (self.folder / "inventory/variables.yml").write_text("all: {}\n")
        self.setup("a:1=h4", "localhost=h5", "--backup=h1")
        self.assertEqual((self.folder / "inventory/variables.yml").read_text(), "all: {}\n")
        self.assertEqual([one.host for one in self.layout.services][3:], ["_a%1", "_localhost", "quorate-backup"])

    def test_setup_leaves_an_inventory_of_the_operator_alone(self):
        (self.folder / "inventory/hosts.yml").write_text("ours")
        command = [BUILD / "bin/quoratectl", "setup", f"--dir={self.folder}", "--renew-all"]
        self.assertIn("not from setup", subprocess.run(command, check=True, capture_output=True, text=True).stderr)
        self.assertEqual((self.folder / "inventory/hosts.yml").read_text(), "ours")

    def test_a_takeover_needs_no_token_and_keeps_other_initial_settings(self):
        for name in self.machines:
            machine = self.machines[name] = self.installed(name, "ETCD_INITIAL_ELECTION_TICK_ADVANCE=false\n")
            del machine.own_values["ETCD_INITIAL_CLUSTER_TOKEN"], machine.effective["ETCD_INITIAL_CLUSTER_TOKEN"]
        plan = self.plan()
        self.assertEqual((plan.refusals, plan.failures, plan.actions), ([], [], ["update"] * 3))
        self.assertNotIn("ETCD_INITIAL_ELECTION_TICK_ADVANCE", plan.steps["n1"].absorbed)

    def test_a_folder_from_before_the_old_ca_was_retired_is_refused(self):
        self.setup("--change-ca=trust")
        self.setup("--change-ca=issue")
        both = (self.folder / "members/n1/ca.crt").read_text()
        self.setup("--change-ca=retire")
        self.machines["n1"] = self.installed("n1")
        (self.folder / "members/n1/ca.crt").write_text(both)
        self.refuses("n1: .*has retired.*old copy")

    def test_an_older_package_needs_consent(self):
        (self.folder / "quorate_0.7.0_amd64.deb").touch()
        self.variables["package"] = "quorate_0.7.0_amd64.deb"
        self.refuses("quorate_consent=downgrade")

    def test_a_directory_elsewhere_is_made_writable(self):
        self.machines["n1"] = self.installed("n1", "ETCD_WAL_DIR=/wal/n1\n")
        self.assertEqual(self.plan().steps["n1"].directories, ["/wal/n1"])
        self.machines["n1"].writable = ["/wal"]
        self.assertEqual(self.plan().steps["n1"].directories, [])

    def test_a_takeover_restarts_nothing_and_keeps_edits(self):
        self.machines["n2"] = self.installed("n2", "ETCD_QUOTA_BACKEND_BYTES=9GiB\nETCD_MAX_TXN_OPS=256\n")
        plan = self.plan()
        self.assertEqual((plan.refusals, plan.failures, plan.actions), ([], [], ["update"] * 3))
        steps = plan.steps["n2"]
        self.assertTrue(steps.ends_founding)
        self.assertFalse({"ETCD_QUOTA_BACKEND_BYTES", "ETCD_MAX_TXN_OPS"} & {*steps.block, *steps.absorbed})

    def test_an_edit_that_disagrees_is_refused_without_its_secret(self):
        self.machines["n2"] = self.installed("n2", "ETCD_CLIENT_CERT_AUTH=false\nETCD_ROOT_PASSWORD=one\n")
        self.variables["settings"] = {"ETCD_ROOT_PASSWORD": "two", "HTTPS_PROXY": "http://u:two@proxy"}
        self.assertNotIn("two", str(self.plan().steps["n1"].words))
        self.refuses(r"AUTH=false, but .*AUTH=true.*PASSWORD=\(hidden\), but .*PASSWORD=\(hidden\)")
        self.machines["n2"] = self.installed("n2")
        del self.machines["n2"].own_values["ETCD_AUTO_COMPACTION_RETENTION"]
        self.refuses("lacks ETCD_AUTO_COMPACTION_RETENTION=1h")

    def test_a_file_that_was_edited_in_both_places_is_refused(self):
        self.machines["n1"].has_limits, self.machines["n1"].digests["limits.toml"] = True, "edited"
        self.assertEqual(self.plan().steps["n1"].limits, "")
        (self.folder / "limits.toml").write_text("[[limit]]\n")
        self.refuses("limits.toml was edited on the machine")
        self.machines["n1"].digests["limits.toml"] = digest(b"[[limit]]\n")
        self.assertEqual(self.plan().steps["n1"].limits_record, digest(b"[[limit]]\n"))

    def test_the_leader_restarts_last_and_nobody_beside_a_missing_machine(self):
        self.variables["settings"] = {"ETCD_MAX_TXN_OPS": 256}
        self.assertEqual(self.plan().turns, ["n2", "n3", "n1"])
        self.statuses["main"].members[2]["state"] = "unreachable"
        self.assertEqual(self.plan().turns, ["n3", "n2", "n1"])
        del self.machines["n3"]
        self.machines["n2"].state = "failed"
        self.setup("--renew-all")
        plan = self.plan()
        self.assertEqual((plan.turns, plan.actions), ([], ["", "start"]))
        self.assertEqual([file["name"] for file in plan.steps["n1"].files], ["peer.crt", "server.crt"])
        self.assertRegex(plan.failures[0], "n1 must restart, which waits for n3")

    def test_two_voters_restart_only_with_consent(self):
        self.statuses["main"].members.pop()
        self.variables["settings"] = {"ETCD_MAX_TXN_OPS": 256}
        self.refuses("quorate_consent=downtime")
        self.assertEqual(self.plan(consent="downtime").refusals, [])

    def test_findings_judge_a_restart(self):
        for kind, member, message, forbids in [("alarm", None, "NOSPACE", False), ("alarm", None, "CORRUPT", True),
                                               ("tls-file", "n1", "", True), ("peer-ca", "n2", "", True),
                                               ("unreachable", "n1", "", False), ("lag", "n2", "", True),
                                               ("no-leader", None, "", True), ("versions", None, "", False)]:
            self.statuses["main"].findings = [{"kind": kind, "member": member, "message": message}]
            self.assertEqual(bool(self.statuses["main"].obstacles_to_restart("n1")), forbids, (kind, message))

    def test_empty_founders_start_only_for_a_cluster_that_has_never_served(self):
        self.statuses = {}
        for name in ("n2", "n3"):
            self.machines[name].has_data = False
        plan = self.plan(create="main")
        self.assertEqual(plan.actions[1:], ["", ""])
        self.assertRegex(plan.failures[0], "recover from n1")
        self.machines["n1"].awaits_first_start = True
        self.assertEqual(self.plan(create="main").steps["n2"].first_start, {"ETCD_INITIAL_CLUSTER_STATE": "new"})
        self.assertEqual(self.plan().actions, [""] * 3)
        for name, entry in plan.journal_entries().items():
            self.layout.journal.write(name, entry)
        self.machines["n1"].has_data = False
        self.assertEqual(self.plan(create="main").actions, [""] * 3)

    def test_no_cluster_is_created_while_a_later_member_is_unreachable(self):
        self.statuses = {}
        self.setup("n4=h4")
        for machine in self.machines.values():
            machine.has_data = False
        self.refuses("needs all of its machines.*n4", create="main")

    def test_a_new_cluster_does_not_get_the_root_password_of_an_old_one(self):
        self.assertEqual(self.plan().steps["n1"].files, [])
        self.statuses = {}
        for machine in self.machines.values():
            machine.has_data, machine.public_texts = False, {}
            machine.effective["ETCD_INITIAL_CLUSTER_TOKEN"] = "old"
        self.assertIn("root-password", [file["name"] for file in self.plan(create="main").steps["n1"].first_files])

    def test_a_standby_loses_the_root_password_without_a_restart(self):
        variable = "ETCD_ROOT_PASSWORD_FILE"
        self.setup("--standby=dr", "s1=i1")
        # As 0.10.0 wrote the folder.
        (self.folder / "members/s1/root-password").write_text("secret\n")
        with open(self.folder / "members/s1/quorate.env", "a") as settings:
            settings.write(f"{variable}=/etc/quorate/member/root-password\n")
        self.machines["s1"] = Machine(version="0.8.0", package_kind="deb")
        steps = self.plan(create="dr").steps["s1"]
        self.assertEqual((steps.action, steps.environment.get(variable)), ("start", None))
        self.assertNotIn("root-password", [file["name"] for file in steps.first_files])

        self.statuses["dr"] = self.healthy("dr", "following")
        for machine in (self.installed("s1"), self.deployed("s1")):
            self.machines["s1"] = machine
            plan = self.plan()
            steps = plan.steps["s1"]
            self.assertEqual((plan.refusals, steps.action, steps.environment.get(variable)), ([], "update", None))
            self.assertEqual([one.removes_root_password for one in plan.steps.values()], [False] * 3 + [True])

        self.machines["s1"] = self.deployed("s1", f"{variable}=/etc/our-password\n")
        self.variables["settings"] = {variable: "/etc/our-password"}
        steps = self.plan().steps["s1"]
        self.assertEqual((steps.removes_root_password, steps.environment[variable]), (False, "/etc/our-password"))

    def test_another_backup_key_is_kept_and_reported(self):
        self.setup("--backup=h1")
        self.machines["quorate-backup"] = Machine(version="0.8.0", package_kind="deb")
        self.assertEqual(self.plan().notes, [])
        self.machines["quorate-backup"].digests["backup.key"] = "another"
        plan = self.plan()
        self.assertRegex(plan.notes[0], "keeps the backup.key")
        self.assertNotIn("backup.key", [file["name"] for file in plan.steps["quorate-backup"].first_files])

    def test_skipped_stages_keep_the_old_ca_until_consent(self):
        for stage in ("trust", "issue", "retire"):
            self.setup(f"--change-ca={stage}")
        steps = self.plan().steps["n1"]
        self.assertEqual([file["content"].count("BEGIN") for file in steps.trust], [2, 2])
        self.assertEqual((len(steps.files), steps.retire), (2, []))
        self.machines = {name: self.installed(name) for name in self.machines}
        self.machines["n1"].public_texts.update({file["name"]: file["content"] for file in steps.trust})
        self.assertEqual(self.plan().steps["n1"].retire, [])
        self.assertEqual(self.plan(consent="old-ca").steps["n1"].retire[0]["content"],
                         (self.folder / "members/n1/ca.crt").read_text())

    def test_a_list_that_drops_a_revocation_is_refused(self):
        old = (self.folder / "members/n1/revoked.crl").read_text()
        self.setup("--client=app")
        self.setup("--revoke=app")
        self.machines["n1"] = self.installed("n1")
        (self.folder / "members/n1/revoked.crl").write_text(old)
        self.refuses("n1: .*revokes a certificate.*old copy")

    def test_a_source_is_retired_by_the_promotion_and_not_by_the_choice_of_a_primary(self):
        self.add_standby_as_primary()
        self.statuses["dr"] = self.healthy("dr", "following")
        self.assertNotIn("retire", self.plan().actions)
        self.assertRaisesRegex(Refusal, "still a standby", self.plan, plan_restore)
        self.statuses["dr"].standby_role = "primary"
        del self.machines["n3"]
        plan = self.plan()
        self.assertEqual((plan.actions[:2], plan.failures), (["retire"] * 2, []))
        self.setup("--primary=main")
        self.assertEqual(self.plan().actions[:2], ["", ""], "the promotion may have been a drill")

    def add_standby_as_primary(self):
        self.setup("--standby=dr", "s1=h4")
        self.setup("--primary=dr")
        self.machines["s1"] = self.installed("s1")

    def test_a_source_is_not_started_or_restored_over_while_its_standby_is_silent(self):
        self.add_standby_as_primary()
        self.machines["n1"].state, self.machines["n1"].is_enabled = "inactive", False
        plan = self.plan()
        self.assertEqual(plan.actions[:3], [""] * 3)
        self.assertRegex(plan.failures[0], "whether it has taken over.*--primary=main")
        self.assertRaisesRegex(Refusal, "may still be a standby", self.plan, plan_restore)

    def test_a_standby_that_follows_again_after_a_drill_retires_nobody(self):
        self.add_standby_as_primary()
        self.layout.journal.write("cluster-dr", {"is_promoted": True})
        self.statuses["dr"] = self.healthy("dr", "following")
        self.assertNotIn("retire", self.plan().actions)

    def test_a_wiped_standby_does_not_lead_to_a_restore_of_the_primary(self):
        self.add_standby_as_primary()
        self.setup("--primary=main")
        self.layout.journal.write("cluster-dr", {})
        self.machines["s1"].has_data = False
        self.assertRegex(self.plan().failures[0], "standby with a new name")

    def test_a_revocation_that_would_cost_the_quorum_needs_consent(self):
        self.statuses["main"].members[1]["state"] = "unreachable"
        self.setup("--revoke=n3")
        self.refuses("quorum of main needs n3.*quorate_consent=n3")
        self.statuses["main"].members[1]["state"] = "up"
        self.assertEqual(self.plan().refusals, [])

    def test_a_restore_raises_the_revision_unless_0_is_given(self):
        for given, bump, mark in (("", "1000000000", "true"), ("0", "0", None), ("7", "7", "true")):
            plan = self.plan(plan_restore, snapshot=__file__, bump_revision=given, consent="main")
            flags = plan.steps["n1"].first_start
            self.assertEqual((flags["QUORATE_BUMP_REVISION"], flags.get("QUORATE_MARK_COMPACTED")), (bump, mark))

    def test_a_repeated_restore_keeps_what_it_has_restored(self):
        request = {"snapshot": __file__, "bump_revision": "0", "consent": "main"}
        entry = self.plan(plan_restore, **request).restore
        self.layout.journal.write("restore", entry)
        self.machines["n1"].old_data = [entry["aside"]]
        steps = self.plan(plan_restore, **request).steps
        self.assertEqual([one.aside for one in steps.values()], ["", entry["aside"], entry["aside"]])
        self.refuses("unfinished")
        other = self.plan(plan_restore, **{**request, "bump_revision": "5"})
        self.assertNotIn(other.steps["n1"].aside, ("", entry["aside"]))


if __name__ == "__main__":
    unittest.main()
