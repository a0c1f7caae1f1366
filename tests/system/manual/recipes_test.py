"""Runs the quoratectl commands of docs/recipes from their pages. recipe_programs.py runs their Go and Python.

usage: recipes_test.py BUILD_FOLDER [TEST...]
"""
import signal
import sys
import unittest
from pathlib import Path

from terminals import run_page

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from member import Member  # noqa: E402

PROGRAMS = Path(sys.argv.pop(1)).resolve() / "bin"


class Recipes(unittest.TestCase):
    def test_every_command_prints_what_its_page_shows(self):
        member = self.enterContext(Member(PROGRAMS / "quorate"))
        pages = sorted(set((ROOT / "docs/recipes").glob("*.md")) - {ROOT / "docs/recipes/README.md"})
        self.assertGreaterEqual(len(pages), 5)
        for path in pages:
            with self.subTest(path.name):
                page = path.read_text()
                self.assertGreater(page.count("\n$ "), 3)
                self.assertEqual(run_page(page, PROGRAMS, ETCDCTL_ENDPOINTS=member.url), page.count("\n$ "))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the shells are ended
    unittest.main()
