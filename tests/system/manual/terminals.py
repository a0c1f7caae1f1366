"""Types the commands of a page into shells, and compares what they print with the page.

A `console` block may begin with `# Terminal N`. A line `$ COMMAND` is typed there, with the text up to `END` if it ends
in `<<END`. `^C` interrupts the command, and the other lines are output. Output at the start of a block continues that
of a command which still runs. In output, `...` stands for any text in its line, and alone for any lines. Runs of
blanks and the rules of tables are not compared.
"""
import contextlib
import os
import re
import signal
import subprocess
import tempfile
import time
from pathlib import Path

TIMEOUT = 90
# It changes nothing, and shows a state that the cluster only reaches after a moment.
REPEATED = "quoratectl status"


def steps_of(page):
    """(terminal, what is typed or None, expected lines) for each step."""
    steps = []
    for block in re.findall(r"^```console\n(.*?)^```$", page, re.M | re.S):
        heading = re.match(r"(?:# Terminal (\d)\n)?", block)
        terminal = heading[1] or "1"
        for number, line in enumerate(re.findall(r"(\$ .*<<END\n(?:.*\n)*?END|.*)\n", block[heading.end():])):
            if line.startswith("$ ") or line == "^C":
                steps.append((terminal, line.removeprefix("$ "), []))
            elif number == 0:
                steps.append((terminal, None, [line]))
            else:
                steps[-1][2].append(line)
    return steps


def significant(lines):
    return [" ".join(line.split()) for line in lines if not re.fullmatch(r"[\s─┌┬┐├┼┤└┴┘]*", line)]


def match(expected, output):
    """Whether `output` is all of `expected` and nothing else."""
    expected = significant(expected)
    if expected and not re.search(r"\w", "".join(expected)):
        raise ValueError(f"this output asserts nothing: {expected}")
    pattern = "".join(r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + "\n"
                      for line in expected)
    return bool(re.fullmatch(pattern, "".join(line + "\n" for line in significant(output.splitlines()))))


class Terminal(contextlib.AbstractContextManager):
    """A shell in a process group of its own, which outlives ^C like an interactive one."""

    def __init__(self, folder, name, programs, variables):
        self.log, self.done = Path(folder, f"terminal-{name}.log"), Path(folder, f"terminal-{name}.done")
        self.expected = []  # since the last command
        environment = {key: value for key, value in os.environ.items() if not key.startswith(("ETCD", "QUORATE_"))}
        environment["QUORATE_CPUS"] = os.environ.get("QUORATE_CPUS", "8")
        # A loaded machine may need longer than the default 5 s.
        environment.update(PATH=f"{programs}:{os.environ['PATH']}", ETCDCTL_COMMAND_TIMEOUT="60s", **variables)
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


def take_step(terminal, typed, lines, keeps_running):
    if typed == "^C":
        assert not terminal.is_idle(), f"nothing to interrupt after:\n{terminal.output()}"
        terminal.interrupt()
    elif typed:
        terminal.type(typed)
    terminal.expected += lines
    deadline = time.monotonic() + TIMEOUT
    while True:
        has_ended, output = terminal.is_idle(), terminal.output()
        if (has_ended or keeps_running) and match(terminal.expected, output):
            return
        if time.monotonic() > deadline or (has_ended and typed != REPEATED):
            raise AssertionError("\n".join([f"$ {typed}", "The page has:", *terminal.expected, "It printed:", output]))
        if has_ended:
            terminal.type(typed)
            terminal.expected += lines
        time.sleep(0.02)


def run_page(page, programs, **variables):
    """Takes all steps in a new folder, and returns how many commands it typed."""
    steps = steps_of(page)
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("QUORATE_TEST_DIR", "/var/tmp")))
        terminals = {name: stack.enter_context(Terminal(folder, name, programs, variables))
                     for name in {step[0] for step in steps}}
        for number, (name, typed, lines) in enumerate(steps):
            following = next((step for step in steps[number + 1:] if step[0] == name), None)
            take_step(terminals[name], typed, lines, following is not None and following[1] in (None, "^C"))
    return sum(typed not in (None, "^C") for _, typed, _ in steps)
