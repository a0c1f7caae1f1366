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
        self.stops("lose its setting of ETCD_QUOTA_BACKEND_BYTES.*variables.yml is empty", "")

    def test_a_forgotten_value(self):
        self.stops("lose its setting.*line 5: ETCD_QUOTA_BACKEND_BYTES has no value", CLEAN.replace(" 32GiB", ""))

    def test_a_setting_that_is_misplaced_misspelt_or_evaluates_to_nothing(self):
        output = self.stops("lose its setting", HEAD + """  hosts:
    n1: {settings: {ETCD_QUOTA_BACKEND_BYTES: 32GiB}}
""")
        self.assertIn("line 5: settings is not within", output)
        output = self.stops("lose its setting", HEAD + """  hosts:
    n1: {quorate_host_settings: {ECTD_QUOTA_BACKEND_BYTES: 32GiB}}
    n2: {quorate_host_settings: {ETCD_QUOTA_BACKEND_BYTES: "{{ lookup('env', 'NOT_SET') }}"}}
""")
        self.assertRegex(output, "n1: .*and get ECTD_QUOTA_BACKEND_BYTES.*n2: .*a template whose value is empty")

    def test_settings_that_the_server_would_ignore_or_refuse(self):
        output = self.stops("ETCD_SNAPSHOT_CONT is not a setting", CLEAN + """      ETCD_LOG_LEVEL: error
  hosts:
    n1: {quorate_host_settings: {ETCD_SNAPSHOT_CONT: 5, https_proxy: "http://proxy", QUORATE_OURS: 1}}
    n2: {quorate_host_settings: {MAX_TXN_OPS: 5, LEADER_PRIORITY: 2}}
    n3: {quorate_host_settings: {ETCD_HEARTBEAT_INTERVAL: 100ms}}
""")
        for text in ("but ETCD_MAX_TXN_OPS is", "but QUORATE_LEADER_PRIORITY is", "is not a number of milliseconds"):
            self.assertIn(text, output)
        self.assertNotRegex(output, "(proxy|OURS) is not")

    def test_what_stays_allowed(self):
        """A deleted line, helpers, an override, a revoked member's block, a relative path, and unknown names: one that
        a member has already, and one that may be for the new package."""
        self.setup("n11=h11")
        self.setup("--revoke=n11")
        (self.home / "bin").rename(self.home / "tools")
        (self.folder / "quorate_0.10.0_amd64.deb").touch()
        self.machines["n3"].effective["ETCD_OLD"] = self.machines["n3"].block["ETCD_OLD"] = "1"
        code, output = self.play(HEAD + """    quorate_version: 0.10.0
    quorate_packages: {deb: "quorate_{{ quorate_version }}_amd64.deb"}
    quorate_ctl: tools/quoratectl
    quorate_settings: {ETCD_OVERRIDDEN: 1}
  hosts:
    n1: {quorate_package: "{{ quorate_packages.deb }}", quorate_host_settings: {ETCD_NEWER: 1}}
    n11: {quorate_host_settings: {ETCD_QUOTA_BACKEND_BYTES: 1GiB}}
""", "-e", '{"quorate_settings": {"ETCD_OLD": 2}}')
        self.assertEqual(code, 0, output)
        self.assertEqual(output.count("ETCD_QUOTA_BACKEND_BYTES=8GiB (was 32GiB)"), 3, output)
        self.assertIn("version 0.10.0 (was 0.8.0), ETCD_NEWER=1 (was not set)", output)


class Texts(unittest.TestCase):
    GROUPS = {"all": ["n1", "n2"], "quorate": ["n1", "n2"]}

    def read(self, text):
        from action.quorate_variables import VariablesFile
        file = VariablesFile(Path("variables.yml"), text if isinstance(text, bytes) else text.encode())
        file.check_names({})
        return [doubt for doubt in file.doubts(self.GROUPS, {"n1", "n2"}) if not doubt.get("is_quiet")]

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
                self.assertEqual(self.read(text), [])

    def test_the_block_of_a_future_member_casts_doubt_only_on_its_own_settings(self):
        for host in ("n3", "s1", "n10"):
            [doubt] = self.read(CLEAN + f"  hosts:\n    {host}:\n      quorate_host_settings: {{A: 1}}\n")
            self.assertEqual(doubt["names"], ["A"])

    def test_the_members_map_in_the_backups_block_casts_doubt(self):
        doubts = self.read(CLEAN + "  hosts:\n    quorate-backup:\n      quorate_settings: {A: 1}\n")
        self.assertIn("the backup service does not read", doubts[0]["reason"])

    def test_a_sites_own_variables_may_resemble_ours(self):
        from action.quorate_variables import VariablesFile
        file = VariablesFile(Path("variables.yml"), CLEAN.encode())
        file.check_names(dict.fromkeys(["quorate_snapshots", "quorate_settings_a", "quorate_os_settings",
                                        "quorate_logins", "quorate_created"], ""))
        self.assertRaisesRegex(Exception, "Write quorate_package", file.check_names, {"quorate_pakage": ""})


if __name__ == "__main__":
    unittest.main()
