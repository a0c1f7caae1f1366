import re
import subprocess
import tempfile
import unittest
from pathlib import Path

import patches

ENTRY = "@ core/a.cc\n- if (a && b)\n+ if (a && b && !QUORATE_MUTANT(1))\n    run();  // why\n"


class Table(unittest.TestCase):
    def test_every_entry_applies(self):
        self.assertIn("QUORATE_MUTANT(100)", patches.patched_files()["libs/x509/chain.cc"])

    def test_the_list_has_exactly_the_mutants_of_the_entries(self):
        page = (patches.ROOT / patches.TABLE / "README.md").read_text()
        listed = [int(number) for number in re.findall(r"^\| (\d+) \|", page, re.MULTILINE)]
        self.assertEqual(listed, list(range(1, len(listed) + 1)))
        self.assertEqual(set(listed), {number for entry in patches.read_entries() for number in entry.numbers()})

    def test_the_product_names_no_mutant(self):
        folders = ("client", "console/embed", "core", "docs", "host", "libs", "plugins", "tools")
        files = [file for folder in folders for file in (patches.ROOT / folder).rglob("*")
                 if file.suffix in (".cc", ".h")]
        self.assertGreater(len(files), 500)
        self.assertEqual([file for file in files if b"mutant" in file.read_bytes().lower()], [])


class Patching(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.root / "core").mkdir()
        (self.root / patches.TABLE).mkdir(parents=True)

    def patch(self, source, table=ENTRY):
        (self.root / "core/a.cc").write_text(source)
        (self.root / patches.TABLE / "a.txt").write_text(table)
        return patches.patched_files(self.root)["core/a.cc"]

    def test_white_space_is_ignored(self):
        for table in (ENTRY, "\ufeff" + ENTRY.replace("\n", "\r\n")):
            self.assertEqual(self.patch("{if (a &&\n    b) run(); // why\n}", table),
                             '#include "../tests/mutants/switch.h"\n'
                             "{ if (a && b && !QUORATE_MUTANT(1))\n   run();  // why\n\n}")

    def test_a_bad_entry_is_named(self):
        source = "if (a && b) run();  // why\n"
        for text, table, message in (("if (a) run();", ENTRY, "a.txt:1: .* 0 times"),
                                     (2 * source, ENTRY, "a.txt:1: .* 2 times"),
                                     (source, 2 * ENTRY, "a.txt:5: overlaps"),
                                     (source, ENTRY + "stop();\n", "a.txt:5: expected"),
                                     (source, ENTRY.replace("a.cc", "b.cc"), "there is no core/b.cc")):
            with self.assertRaisesRegex(patches.PatchError, message):
                self.patch(text, table)

    def test_the_copy_follows_the_source(self):
        patched = self.patch("if (a && b) run();  // why\n")
        subprocess.run(["git", "init", "-q", self.root], check=True)
        (self.root / ".gitignore").write_text("/build/\n")
        (self.root / "core/old.cc").write_text("old")
        copy = self.root / "build/mutants"
        patches.write_copy(copy, self.root)
        written = (copy / "core/a.cc").stat().st_mtime_ns
        (self.root / "core/old.cc").rename(self.root / "core/new.cc")
        patches.write_copy(copy, self.root)
        self.assertEqual({file.name: file.read_text() for file in (copy / "core").iterdir()},
                         {"a.cc": patched, "new.cc": "old"})
        self.assertEqual((copy / "core/a.cc").stat().st_mtime_ns, written)
        self.assertNotIn("MUTANT", (self.root / "core/a.cc").read_text())


if __name__ == "__main__":
    unittest.main()
