"""The users and roles that the playbooks give the backup service and a standby.

usage: playbook_users_test.py BUILD_FOLDER [TEST...]
"""
import json
import re
import shlex
import unittest
from unittest import mock

from deployment import Deployment
from playbook_cases import BUILD, Machine, Operations, Planned


class Versions(Planned):
    def test_the_roles_wait_for_all_members(self):
        (self.folder / "quorate_0.11.0_amd64.deb").touch()
        self.variables["package"] = "quorate_0.11.0_amd64.deb"
        self.setup("--standby=dr", "s1=127.0.0.4")
        self.machines["s1"] = Machine()
        for name, version in (("n1", "0.11.0"), ("n2", "0.10.0"), ("n3", "0.11.0")):
            self.machines[name].version = version
        self.assertEqual(self.accepts(create="dr")["without_roles"], ["n2"])
        self.machines["n2"].version, self.machines["n2"].runs_old_program = "0.11.0", True
        self.assertEqual(self.accepts(create="dr")["without_roles"], ["n2"])
        self.machines["n2"].runs_old_program = False
        self.assertEqual(self.accepts(create="dr")["without_roles"], [])
        del self.machines["n3"]
        self.assertEqual(self.accepts(create="dr")["without_roles"], ["n3"])


class Grants(Planned):
    """A real server takes the calls."""

    def setUp(self):
        super().setUp()
        self.site = self.enterContext(Deployment(BUILD))
        self.members = self.site.form([self.site.add("n1")])
        self.steps = Operations(self.layout, mock.Mock(run=self.call), 60)

    def call(self, words, _endpoints, _seconds):
        return {"code": 0, "stdout": self.ctl(*words), "stderr": ""}

    def ctl(self, *words):
        return self.site.ctl(self.members, *words)

    def roles(self, user):
        return json.loads(self.ctl("user", "get", user, "-w", "json"))["roles"]

    def test_each_service_gets_its_role_once(self):
        self.ctl("user", "add", "standby-b", "--no-password")  # by an interrupted run
        for name, source, role, kind in (("quorate-backup", "", "quorate:backup", None),
                                         ("standby-a", "main", "quorate:standby", 2),
                                         ("standby-b", "main", "quorate:standby", 2)):
            self.assertEqual(self.steps.add_user(name, [], source), {})
            self.assertEqual(self.roles(name), [role])
            [permission] = json.loads(self.ctl("role", "get", role, "-w", "json"))["perm"]
            self.assertEqual((permission.get("permType"), permission["key"], permission["range_end"]),
                             (kind, "AA==", "AA=="))
        before = self.ctl("auth", "status")
        for without_roles in ([], ["n2"]):
            self.assertEqual(self.steps.add_user("quorate-backup", without_roles), {})
        self.assertEqual(self.ctl("auth", "status"), before)

    def test_beside_an_older_member_it_gets_root_and_keeps_that(self):
        self.assertRegex(self.steps.add_user("quorate-backup", ["n2"])["warnings"][0], "role root.* n2 .*upgrading.md")
        self.steps.add_user("quorate-backup", [])
        self.assertEqual(self.roles("quorate-backup"), ["root"])

    def test_a_restore_prints_the_commands_for_a_missing_user(self):
        self.setup("--backup=127.0.0.5")
        lines = Operations(self.layout, mock.Mock(run=self.call), 60)._end_restore(needs_root=False)
        for command in re.findall("`quoratectl (.*?)`", lines[0]):
            self.ctl(*shlex.split(command))
        self.assertEqual(self.roles("quorate-backup"), ["quorate:backup"])


if __name__ == "__main__":
    unittest.main()
