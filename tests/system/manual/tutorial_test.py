"""Runs the commands of docs/start/tutorial.md from their page.

usage: tutorial_test.py FOLDER_OF_PROGRAMS [TEST...]
"""
import os
import re
import signal
import sys
import unittest
from pathlib import Path

from terminals import match, run_page, steps_of

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from member import free_ports  # noqa: E402

PROGRAMS = os.path.abspath(sys.argv.pop(1))
PAGE = ROOT / "docs/start/tutorial.md"
PORTS = range(12379, 12385)  # as on the page


def consecutive_ports(count):
    while (ports := free_ports(count)) != list(range(ports[0], ports[0] + count)):
        pass
    return ports


class Tutorial(unittest.TestCase):
    def test_every_command_prints_what_the_page_shows(self):
        ports = dict(zip(map(str, PORTS), map(str, consecutive_ports(len(PORTS)))))
        page = re.sub(r"\b\d{5}\b", lambda number: ports.get(number[0], number[0]), PAGE.read_text())
        self.assertGreater(page.count("\n$ "), 20)
        self.assertEqual(run_page(page, PROGRAMS), page.count("\n$ "))


class Comparison(unittest.TestCase):
    def test_only_the_marked_parts_may_vary(self):
        self.assertTrue(match(["a ... c", "...", "│ d │"], "a b c\nx\ny\n┌───┐\n│   d │\n"))
        for output in ("", "a b\nd\n", "a b\nc\nd\n", "x\na b c\nd\n", "a b c\nd\ne\n"):
            self.assertFalse(match(["a ... c", "d"], output), output)
        self.assertFalse(match([], "Error\n"))

    def test_a_here_document_belongs_to_its_command(self):
        self.assertEqual(steps_of("```console\n$ cat <<END\na\n\nEND\na\n$ true\n```\n"),
                         [("1", "cat <<END\na\n\nEND", ["a"]), ("1", "true", [])])

    def test_output_without_any_text_is_refused(self):
        for expected in (["..."], ["... ..."]):
            self.assertRaises(ValueError, match, expected, "anything\n")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the shells are ended
    unittest.main()
