"""One limits file for all members: what `quoratectl setup` makes of it, and what the playbooks deliver.

usage: playbook_limits_test.py BUILD_FOLDER [TEST...]
"""
import subprocess
import tarfile
import unittest
from pathlib import Path

from playbook_cases import BUILD, Machine, Planned, digest
from playbook_runs import CLEAN, Runs

LIMITS = '[[limit]]\nuser = "app"\nwrites = 900\n'
LOWER = LIMITS.replace("900", "700")


class Limits(Planned):
    def setUp(self):
        super().setUp()
        self.shared = self.folder / "limits.toml"

    def call_setup(self, *words):
        ended = subprocess.run([BUILD / "bin/quoratectl", "setup", f"--dir={self.folder}", *words],
                               capture_output=True, text=True)
        self.use(self.folder)
        return ended.stdout + ended.stderr

    def own(self, name):
        return self.folder / "members" / name / "limits.toml"

    def copies(self):
        return [self.own(member.name).read_text() for member in self.layout.members]

    def sources(self, **request):
        return [path.removeprefix(f"{self.folder}/") for path in self.each("limits", self.accepts(**request))]

    def as_in_0_10_0(self, **texts):
        """The folder gets that release's files. The fixture has no keys."""
        for path in (self.shared, *self.folder.glob("members/*/.limits.toml.base")):
            path.unlink()
        with tarfile.open(Path(__file__).with_name("testdata") / "setup-0.10.0.tar.gz") as archive:
            for name in (".gitignore", *(f"members/n{i}/limits.toml" for i in (1, 2, 3))):
                (self.folder / name).write_bytes(archive.extractfile(f"quorate-cluster/{name}").read())
        for name, text in texts.items():
            self.own(name).write_text(text)

    def test_it_reaches_all_members_and_the_plan_shows_the_lines(self):
        self.shared.write_text(LIMITS)
        self.assertIn("install -D -m 640 -g quorate -t /etc/quorate/member limits.toml", self.call_setup())
        self.assertNotIn("limits", self.call_setup("n4=127.0.0.4") + self.call_setup("--standby=dr", "s1=127.0.0.5"))
        self.assertEqual(self.copies(), [LIMITS] * 5)
        for name in ("n1", "n2", "n3"):
            self.machines[name] = self.deployed(name)
            self.machines[name].public_texts[".limits.toml.sha256"] = digest(LIMITS.encode())
        for name in ("n4", "s1"):
            self.machines[name] = Machine(version="0.11.0", package_kind="deb")
        self.assertEqual(self.sources(create="dr"), [""] * 3 + ["limits.toml"] * 2)

        self.shared.write_text("\ufeff" + LOWER.replace("\n", "\r\n"))  # and no call of setup
        self.assertEqual(self.sources(create="dr"), ["limits.toml"] * 5)
        words = self.accepts(create="dr")["steps"]["n1"]["words"]
        self.assertEqual([line for line in words if line[0] in "+-"], ["-writes = 900", "+writes = 700"])

    def test_files_that_agree_are_adopted(self):
        self.as_in_0_10_0(n1=LIMITS, n2="\ufeff" + LIMITS.replace("\n", "\r\n"), n3=LIMITS + "\n")
        self.assertEqual(self.sources(), [f"members/n{i}/limits.toml" for i in (1, 2, 3)])
        self.assertIn("limits agree", self.call_setup("n4=127.0.0.4"))
        self.assertEqual([self.shared.read_text(), *self.copies()], [LIMITS] * 5)
        self.assertNotIn("limits", self.call_setup())
        taken = subprocess.check_output("git init -q; git add .; git ls-files", shell=True, cwd=self.folder, text=True)
        self.assertEqual(taken.split(), [".gitignore", "inventory/variables.yml", "limits.toml"])

    def test_a_folder_without_limits_leaves_the_machines_alone(self):
        self.as_in_0_10_0()
        for name in ("n1", "n2", "n3"):
            self.own(name).unlink()
        self.assertNotIn("limits", self.call_setup())
        self.assertEqual((self.shared.exists(), self.sources()), (False, [""] * 3))

    def test_files_that_disagree_are_named_and_kept(self):
        self.as_in_0_10_0(n1=LIMITS, n2=LOWER)
        before = self.copies()
        self.assertRegex(self.call_setup(), "differ from each other.*n1/limits.toml.*n2/limits.toml.*n3/limits.toml")
        self.assertIn("a new member gets no limits", self.call_setup())
        self.assertEqual((self.shared.exists(), self.copies()), (False, before))
        self.assertEqual(self.sources(), ["members/n1/limits.toml", "members/n2/limits.toml", ""])

        self.shared.write_text(LIMITS)
        self.refuses("n2/limits.toml was edited")
        self.assertRegex(self.call_setup(), r"left alone: \S*n2/limits.toml\. ")
        self.assertEqual(self.copies(), [LIMITS, LOWER, LIMITS])
        self.own("n2").unlink()
        self.assertEqual(self.sources(), ["limits.toml"] * 3)
        self.assertNotIn("Warning", self.call_setup())
        self.assertEqual(self.copies(), [LIMITS] * 3)

    def test_an_edited_copy_is_neither_lost_nor_hides_a_change(self):
        self.own("n2").write_text(LOWER)
        self.assertIn("n2/limits.toml", self.call_setup())
        self.assertEqual(self.sources(), ["", "members/n2/limits.toml", ""])
        self.shared.write_text(LIMITS)
        self.call_setup()
        self.refuses("n2/limits.toml was edited")

        self.shared.unlink()  # the members are meant to differ
        self.call_setup()
        self.assertEqual(self.sources(), [f"members/n{i}/limits.toml" for i in (1, 2, 3)])

    def test_a_lost_file_does_not_bring_older_limits_back(self):
        before = self.copies()
        self.shared.unlink()
        self.assertIn("limits.toml is missing", self.call_setup())
        self.refuses("limits.toml is missing")
        self.shared.symlink_to("nowhere")
        self.assertRegex(self.call_setup(), "cannot read .*limits.toml")
        self.assertEqual(self.copies(), before)


class Shown(Runs):
    def test_the_changed_lines_and_their_warning_stay_text(self):
        (self.folder / "limits.toml").write_text('[[quota]]\nprefix = "/{{ 6 * 7 }}/"\nkeys = 1\n')
        output = self.stops(r'new warnings.*"/\{\{ 6 \* 7 \}\}/\\" is taken literally', CLEAN)
        self.assertEqual(output.count(r'+prefix = \"/{{ 6 * 7 }}/\"'), 3, output)


if __name__ == "__main__":
    unittest.main()
