"""Slips in variables.yml. Ansible runs the real deploy.yml with --check, but the machines' facts are described.

usage: playbook_variables_test.py BUILD_FOLDER [TEST...]
"""
import json
import re
import unittest
from pathlib import Path

from playbook_runs import CLEAN, HEAD, Runs


class Slips(Runs):
    def test_a_space_too_many(self):
        self.stops("variables.yml, line 4", CLEAN.replace("    quorate_s", "     quorate_s"))

    def test_a_file_that_was_not_read(self):
        self.stops("line 4: Ansible has not read quorate_settings", CLEAN, inventory="cluster/inventory/hosts.yml")

    def test_a_near_miss(self):
        self.stops("line 4: .*no variable quorate_setings", CLEAN.replace("settings", "setings"))

    def test_an_undefined_value(self):
        self.stops("B in quorate_settings.*vault_secret' is undefined",
                   CLEAN + '      A: hush-hush\n      B: "{{ vault_secret }}"\n')

    def test_an_empty_file(self):
        self.stops("ETCD_QUOTA_BACKEND_BYTES on n1, n2, n3", "")

    def test_a_forgotten_value(self):
        self.stops("ETCD_QUOTA_BACKEND_BYTES on n1, n2, n3", CLEAN.replace(" 32GiB", ""))

    def test_a_setting_that_is_misplaced_misspelt_or_evaluates_to_nothing(self):
        self.stops("ETCD_QUOTA_BACKEND_BYTES on n1, n2, n3", HEAD + """  hosts:
    n1: {quorate_host_settings: {ECTD_QUOTA_BACKEND_BYTES: 32GiB}}
    n2: {quorate_host_settings: {ETCD_QUOTA_BACKEND_BYTES: "{{ lookup('env', 'NOT_SET') }}"}}
    n3: {settings: {ETCD_QUOTA_BACKEND_BYTES: 32GiB}}
""")

    def test_settings_that_the_server_would_ignore_or_refuse(self):
        self.stops("is not a number of milliseconds", CLEAN + """      ETCD_LOG_LEVEL: error
  hosts:
    n1: {quorate_host_settings: {ETCD_SNAPSHOT_CONT: 5, https_proxy: "http://proxy", QUORATE_OURS: 1}}
    n2: {quorate_host_settings: {MAX_TXN_OPS: 5, LEADER_PRIORITY: 2}}
    n3: {quorate_host_settings: {ETCD_HEARTBEAT_INTERVAL: 100ms}}
""")
        output = self.stops("new warnings", self.file.read_text().replace("100ms", "100"))
        for text in ("variable=ETCD_SNAPSHOT_CONT", "setting=ETCD_MAX_TXN_OPS", "setting=QUORATE_LEADER_PRIORITY"):
            self.assertIn(text, output)
        self.assertNotRegex(output, "variable=(https_proxy|QUORATE_OURS)")

    def test_what_stays_allowed(self):
        """A deleted line with consent, helpers, an override, a revoked member's block, a relative path, and unknown
        names: one that the members have already, and one that may be for the new package."""
        self.setup("n11=h11")
        self.setup("--revoke=n11")
        (self.home / "bin").rename(self.home / "tools")
        (self.folder / "quorate_0.10.0_amd64.deb").touch()
        for machine in self.machines.values():
            machine.effective["ETCD_OLD"] = machine.block["ETCD_OLD"] = machine.running_values["ETCD_OLD"] = "1"
        code, output = self.play(HEAD + """    quorate_version: 0.10.0
    quorate_packages: {deb: "quorate_{{ quorate_version }}_amd64.deb"}
    quorate_ctl: tools/quoratectl
    quorate_settings: {ETCD_OVERRIDDEN: 1}
  hosts:
    n1: {quorate_package: "{{ quorate_packages.deb }}", quorate_host_settings: {ETCD_NEWER: 1}}
    n11: {quorate_host_settings: {ETCD_QUOTA_BACKEND_BYTES: 1GiB}}
""", "-e", '{"quorate_settings": {"ETCD_OLD": 2}}', "-e", "quorate_consent=ETCD_QUOTA_BACKEND_BYTES")
        self.assertEqual(code, 0, output)
        self.assertEqual(output.count("ETCD_QUOTA_BACKEND_BYTES=8GiB (was 32GiB)"), 3, output)
        self.assertIn("version 0.10.0 (was 0.8.0), ETCD_NEWER=1 (was not set)", output)


class Texts(unittest.TestCase):
    GROUPS = {"all": ["n1", "n2"], "quorate": ["n1", "n2"]}

    def read(self, text):
        from action.quorate_variables import VariablesFile
        file = VariablesFile(Path("variables.yml"), text if isinstance(text, bytes) else text.encode())
        file.check_names({})
        file.check_blocks(self.GROUPS, {"n1", "n2"}, "")
        return file

    def test_each_slip_is_refused_with_its_line(self):
        hosts = "  hosts:\n    %s:\n      quorate_host_settings: {A: 1}\n"
        for line, text in [(5, CLEAN.replace("      ETCD", "\tETCD")),
                           (5, CLEAN.replace("      ETCD", "    ETCD")),
                           (4, CLEAN.replace("    quorate_s", "  quorate_s")),
                           (2, CLEAN.replace("vars", "var")),
                           (4, CLEAN.replace("all", "al")),
                           (6, CLEAN + "    quorate_settings: {A: 1}\n"),
                           (6, CLEAN + "      quorate_package: x\n"),
                           (6, CLEAN + "quorate_package: x\n"),
                           (6, CLEAN + "    Quorate-Pakage: x\n"),
                           (6, CLEAN + "---\n" + CLEAN),
                           (8, CLEAN + re.sub("(?m)^ ", "   ", hosts % "n1")),
                           (7, CLEAN + "  hosts:\n    - n1:\n        quorate_host_settings: {A: 1}\n"),
                           (6, CLEAN.encode() + b"# caf\xe9\n"),
                           (1, CLEAN.encode("utf-16"))]:
            with self.subTest(text):
                self.assertRaisesRegex(Exception, f"^variables.yml, line {line}: ", self.read, text)

    def test_files_that_ansible_reads_whole_pass(self):
        anchors = "common: &common {A: 1}\n" + HEAD + "    quorate_setting: &more {B: 1}\n"
        for text in ("\ufeff" + CLEAN.replace("\n", "\r\n").rstrip(), "all:\n",
                     HEAD + "    quorate_settings:\n  hosts:\n",
                     CLEAN + "    quorate_tls: !vault |\n      00\n", json.dumps({"all": {"vars": {}}}, indent="\t"),
                     anchors + "    quorate_settings: {<<: [*common, *more], A: 2}\n"):
            with self.subTest(text):
                self.read(text)

    def test_a_block_is_judged_only_if_it_has_our_variables_and_setups_names_are_known(self):
        file = self.read(CLEAN + "  hosts:\n    web: {port: 80}\n    n[1:2]: {quorate_host_settings: {A: 1}}\n"
                                 "    n2: {quorate_host_settings: {B: 1}}\n")
        file.check_blocks(self.GROUPS, None, "")
        self.assertRaisesRegex(Exception, "consent=a,n2 ", file.check_blocks, self.GROUPS, {"n1"}, "a")

    def test_the_members_map_under_a_host_must_hide_nothing_and_be_read(self):
        file = self.read(CLEAN + "  hosts:\n    n1: {quorate_settings: {ETCD_QUOTA_BACKEND_BYTES: 1GiB, A: 1}}\n")
        variables = {"groups": self.GROUPS, "quorate_settings": {}}
        file.check_reach("n1", variables)
        file = type(file)(Path("variables.yml"), b"all: {hosts: {quorate-backup: {quorate_settings: {A: 1}}}}")
        self.assertRaisesRegex(Exception, "backup service does not read", file.check_reach, "quorate-backup", variables)

    def test_a_sites_own_variables_may_resemble_ours(self):
        from action.quorate_variables import VariablesFile
        file = VariablesFile(Path("variables.yml"), CLEAN.encode())
        file.check_names(dict.fromkeys(["quorate_snapshots", "quorate_settings_a", "quorate_os_settings",
                                        "quorate_logins", "quorate_created"], ""))
        self.assertRaisesRegex(Exception, "Write quorate_package", file.check_names, {"quorate_pakage": ""})


if __name__ == "__main__":
    unittest.main()
