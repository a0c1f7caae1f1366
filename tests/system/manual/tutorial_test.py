"""Types the commands of docs/start/tutorial.md into shells, and compares what they print with the page.

usage: tutorial_test.py FOLDER_OF_PROGRAMS [TEST...]

Each `console` block begins with `# Terminal N`. A line `$ COMMAND` is typed there, `^C` interrupts the command, and
the other lines are output. Output at the start of a block continues that of a command which still runs. In output,
`...` stands for any text in its line, and alone for any lines. `<name>` stands for one word: its first use notes that
word, and later uses, also in commands, mean the same. Runs of blanks and the rules of tables are not compared.
"""
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from member import free_ports  # noqa: E402

PROGRAMS = os.path.abspath(sys.argv.pop(1))
PAGE = ROOT / "docs/start/tutorial.md"
PORTS = range(12379, 12385)  # as on the page
NAME = r"<([a-z][a-z0-9-]*)>"
TIMEOUT = 90
# It changes nothing, and shows a state that the cluster only reaches after a moment.
REPEATED = "quoratectl status"


def steps_of(page):
    """(terminal, what is typed or None, expected lines) for each step."""
    steps = []
    for block in re.findall(r"^```console\n(.*?)^```$", page, re.M | re.S):
        heading, *lines = block.splitlines()
        terminal = re.fullmatch(r"# Terminal (\d)", heading)[1]
        for number, line in enumerate(lines):
            if line.startswith("$ ") or line == "^C":
                steps.append((terminal, line.removeprefix("$ "), []))
            elif number == 0:
                steps.append((terminal, None, [line]))
            else:
                steps[-1][2].append(line)
    return steps


def significant(lines):
    return [" ".join(line.split()) for line in lines if not re.fullmatch(r"[\s─┌┬┐├┼┤└┴┘]*", line)]


def match(expected, output, names):
    """Whether `output` is all of `expected` and nothing else. If so, adds the new names to `names`."""
    expected = significant(expected)
    if expected and not re.search(r"\w", re.sub(NAME, "", "".join(expected))):
        raise ValueError(f"this output asserts nothing: {expected}")
    new = []

    def part(text):
        if text == "...":
            return ".*"
        if not (name := re.fullmatch(NAME, text)):
            return re.escape(text)
        if name[1] in names:
            return re.escape(names[name[1]])
        if name[1] not in new:
            new.append(name[1])
            return r"(\S+)"
        return rf"(?:\{new.index(name[1]) + 1})"

    pattern = "".join(r"(?:.*\n)*" if line == "..." else
                      "".join(map(part, re.split(r"(\.\.\.|<[a-z][a-z0-9-]*>)", line))) + "\n" for line in expected)
    found = re.fullmatch(pattern, "".join(line + "\n" for line in significant(output.splitlines())))
    if found:
        names.update(zip(new, found.groups()))
    return bool(found)


class Terminal(contextlib.AbstractContextManager):
    """A shell in a process group of its own, which outlives ^C like an interactive one."""

    def __init__(self, folder, name):
        self.log, self.done = Path(folder, f"terminal-{name}.log"), Path(folder, f"terminal-{name}.done")
        self.expected = []  # since the last command
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("ETCD", "QUORATE_"))}
        environment["QUORATE_CPUS"] = os.environ.get("QUORATE_CPUS", "8")
        # A loaded machine may need longer than the default 5 s.
        environment.update(PATH=f"{PROGRAMS}:{os.environ['PATH']}", ETCDCTL_COMMAND_TIMEOUT="60s")
        with open(self.log, "ab") as log:
            self.shell = subprocess.Popen(["env", "--default-signal=INT", "bash"], cwd=folder, env=environment,
                                          stdin=subprocess.PIPE, stdout=log, stderr=log, text=True, bufsize=1,
                                          start_new_session=True)
        self.done.touch()
        self.shell.stdin.write("trap : INT\n")

    def type(self, command):
        self.log.write_bytes(b"")
        self.done.unlink()
        self.expected = []
        self.shell.stdin.write(f"{{ {command}\n}} </dev/null; : >'{self.done}'\n")

    def interrupt(self):
        os.killpg(self.shell.pid, signal.SIGINT)

    def is_idle(self):
        return self.done.exists()

    def output(self):
        text = self.log.read_text(errors="replace")
        return text if self.is_idle() else text[:text.rfind("\n") + 1]

    def __exit__(self, *_):
        if not self.is_idle():
            self.interrupt()  # after a failure; local-cluster then stops its members
        try:
            self.shell.communicate(timeout=30)
        except subprocess.TimeoutExpired:
            os.killpg(self.shell.pid, signal.SIGKILL)
            self.shell.wait()


def consecutive_ports(count):
    while (ports := free_ports(count)) != list(range(ports[0], ports[0] + count)):
        pass
    return ports


class Tutorial(unittest.TestCase):
    def test_every_command_prints_what_the_page_shows(self):
        page = PAGE.read_text()
        ports = dict(zip(map(str, PORTS), map(str, consecutive_ports(len(PORTS)))))
        steps = steps_of(re.sub(r"\b\d{5}\b", lambda number: ports.get(number[0], number[0]), page))
        self.assertEqual(sum(typed not in (None, "^C") for _, typed, _ in steps), page.count("\n$ "))
        self.assertGreater(len(steps), 20)
        self.names = {}
        with contextlib.ExitStack() as stack:
            folder = stack.enter_context(
                tempfile.TemporaryDirectory(dir=os.environ.get("QUORATE_TEST_DIR", "/var/tmp")))
            terminals = {name: stack.enter_context(Terminal(folder, name)) for name in {step[0] for step in steps}}
            for number, (name, typed, lines) in enumerate(steps):
                following = next((step for step in steps[number + 1:] if step[0] == name), None)
                self.take_step(terminals[name], typed, lines, following is not None and following[1] in (None, "^C"))

    def take_step(self, terminal, typed, lines, keeps_running):
        if typed == "^C":
            self.assertFalse(terminal.is_idle(), f"nothing to interrupt after:\n{terminal.output()}")
            terminal.interrupt()
        elif typed:
            terminal.type(re.sub(NAME, lambda name: self.names[name[1]], typed))
        terminal.expected += lines
        deadline = time.monotonic() + TIMEOUT
        while True:
            has_ended, output = terminal.is_idle(), terminal.output()
            if (has_ended or keeps_running) and match(terminal.expected, output, self.names):
                return
            if time.monotonic() > deadline or (has_ended and typed != REPEATED):
                self.fail("\n".join([f"$ {typed}", "The page has:", *terminal.expected, "It printed:", output]))
            if has_ended:
                terminal.type(typed)
                terminal.expected += lines
            time.sleep(0.02)


class Comparison(unittest.TestCase):
    def test_only_the_marked_parts_may_vary(self):
        self.assertTrue(match(["a ... c", "...", "│ d │"], "a b c\nx\ny\n┌───┐\n│   d │\n", {}))
        for output in ("", "a b\nd\n", "a b\nc\nd\n", "x\na b c\nd\n", "a b c\nd\ne\n"):
            self.assertFalse(match(["a ... c", "d"], output, {}), output)
        self.assertFalse(match([], "Error\n", {}))

    def test_a_name_keeps_its_word(self):
        names = {}
        self.assertFalse(match(["process <pid>.", "kill <pid>"], "process 12.\nkill 13\n", names))
        self.assertTrue(match(["process <pid>.", "kill <pid>"], "process 12.\nkill 12\n", names))
        self.assertEqual(names, {"pid": "12"})
        self.assertFalse(match(["kill <pid>"], "kill 13\n", names))

    def test_output_without_any_text_is_refused(self):
        for expected in (["..."], ["<url>", "... ..."]):
            self.assertRaises(ValueError, match, expected, "anything\n", {})


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the shells are ended
    unittest.main()
