"""Runs the manual's procedures with one slip each, while a client writes.

usage: slips_test.py BUILD_FOLDER [PATTERN...]      such as 'Restore/omit-*'; the default is a sample

A slip is a step that is left out (everywhere, or on one member), done twice or swapped with the next, or a restart of
all machines before a step. Leaving out the step that removes a flag leaves that flag behind. The operator goes on
whatever a step prints, and at the end all machines restart. Then:

- Every acknowledged write is served, if need be after the cure that an error has named.
- Members of one cluster have one history, or `quoratectl status` reports the split.
- The users, their permissions and the policy plugin are in force wherever the data is served.
"""
import concurrent.futures
import contextlib
import fnmatch
import itertools
import re
import sys
import traceback

from deployment import ROOT, Failed, wait_for
from procedures import PROCEDURES

SAMPLE = ["Restore/omit-stop", "LostMajority/omit-remove_flag:n1", "Replace/restart-before-announce:n3",
          "ChangeEngine/omit-edit_plugins:n1", "PeersToTls/swap-update_url:n3", "Import/twice-start:quorate",
          "PromoteStandby/omit-remove_flags:s1"]
# After a slip, a step may never succeed. The checks must hold however early the operator gives up on it.
TIMEOUT_AFTER_SLIP = 8
SLIP, RESTART = "(slip)", "(restart)"


def slips_of(steps):
    yield "none", steps
    for i, step in enumerate(steps):
        before, after, name = [*steps[:i], SLIP], steps[i + 1:], step.removesuffix(":*")
        yield f"omit-{name}", before + after
        yield f"twice-{name}", [*before, step, step, *after]
        if name != step:
            yield f"omit-{name}:n1", [*before, f"{name}:n2,n3", *after]
        if after:
            yield f"swap-{name}", [*before, after[0], step, *after[1:]]
        if i > 0:
            yield f"restart-before-{name}", [*before, RESTART, step, *after]


CASES = {f"{kind.__name__}/{slip}": (kind, slip, steps) for kind in PROCEDURES for slip, steps in slips_of(kind.STEPS)}


class Run:
    def __init__(self, procedure):
        self.procedure = procedure
        self.has_slipped = False
        self.numbers = itertools.count()
        self.printed = {service: "" for service in procedure.services}
        self.failed_steps, self.cures = [], []

    def take(self, step):
        procedure = self.procedure
        if step == SLIP:
            self.has_slipped, procedure.timeout = True, TIMEOUT_AFTER_SLIP
            return
        try:
            if step == RESTART:
                procedure.reboot()
            else:
                method, names = step.split(":")
                for member in procedure.members if names == "*" else map(procedure.named, names.split(",")):
                    getattr(procedure, method)(member)
            procedure.settle()
        except (Failed, TimeoutError) as error:
            if not self.has_slipped:
                raise
            self.failed_steps.append(f"{step}: {error}")
        self.read_logs()
        for member in filter(self.has_data, procedure.members):
            self.write(member)

    def read_logs(self):
        for service in self.printed:
            for line in re.findall(r'.*"level":"(?:warn|error|fatal)".*\n', service.log()):
                if line not in self.printed[service]:
                    self.printed[service] += line

    def write(self, member):
        key = f"/app/{next(self.numbers)}"
        with contextlib.suppress(Failed):
            member.put(key, member.name)
            self.procedure.expected[key] = member.name

    def has_data(self, member):
        with contextlib.suppress(Failed):
            return member.is_healthy() and self.procedure.expected.items() <= member.keys().items()
        return False

    def follow_advice(self):
        """Applies the cures that the logs name, or else those that `status` does. Returns whether there were any."""
        procedure, before = self.procedure, len(self.cures)

        def follow(service, text):
            for pattern, cure in procedure.CURES.items():
                if re.search(pattern, text) and f"{cure}:{service.name}" not in self.cures:
                    getattr(procedure, cure)(service)
                    self.cures.append(f"{cure}:{service.name}")

        self.read_logs()
        for service, text in self.printed.items():
            follow(service, text)
        if not self.cures:
            follow(procedure.members[0], procedure.ctl(procedure.members, "status", seconds=2, check=False))
        return len(self.cures) > before

    def await_data(self, may_cure):
        """Returns the members that serve all data."""
        def progress():
            return list(filter(self.has_data, self.procedure.services)) or (may_cure and self.follow_advice())
        while (members := wait_for(progress, "the data to be served")) is True:
            pass
        return members

    def has_no_hidden_split(self):
        clusters = {}
        for service in filter(lambda one: one.is_healthy(), self.procedure.services):
            with contextlib.suppress(Failed):
                found = service.read(None if service.lacks_users() else "root")
                clusters.setdefault(found["header"]["cluster_id"], {})[service] = str(found.get("kvs"))
        return all(self.procedure.errors([member]) & {"two-leaders", "members-disagree"}
                   for views in clusters.values() if len(set(views.values())) > 1 for member in views)

    def check_access(self, member):
        def is_denied(user, key):
            try:
                member.put(key, user=user)
            except Failed as error:
                return re.search("permission denied|user name is empty", str(error))
            raise AssertionError(f"{member.name} lets {user} write {key}")

        rules = [(None, "/app/config"), ("alice", "/private")]
        for user, key in rules + [("alice", "/app/frozen")] * ("plugins" in member.flags):
            wait_for(lambda: is_denied(user, key), f"{member.name} to decide about {key}")

    def check(self, is_harmless):
        for member in self.await_data(may_cure=not is_harmless):
            self.check_access(member)
            self.write(member)
        wait_for(self.has_no_hidden_split, "one history, or a report of the split")
        if is_harmless:
            members = [member for member in self.procedure.members if member.is_enabled]
            wait_for(lambda: all(map(self.has_data, members)) and not self.procedure.errors(members), "a clean status")

    def describe(self):
        logs = [f"{service.name}: {line}" for service, text in self.printed.items() for line in text.splitlines()[-4:]]
        return "\n".join(self.failed_steps + self.cures + logs)


def run_case(build, name):
    """Returns whether it has passed, and a remark."""
    kind, slip, steps = CASES[name]
    warning = kind.UNSAFE.get(slip)
    with kind(build) as procedure:
        procedure.set_up()
        run = Run(procedure)
        try:
            for step in [*steps, RESTART]:
                run.take(step)
            if warning:
                wait_for(run.has_no_hidden_split, "one history, or a report of the split")
                return warning in " ".join((ROOT / kind.PAGE).read_text().split()), f"unsafe; needs {warning!r}"
            run.check(is_harmless=slip in ["none", *kind.HARMLESS])
        except (AssertionError, Failed, TimeoutError):
            return False, f"\n{traceback.format_exc(limit=-1)}{run.describe()}"
        return True, " ".join(run.cures)


def main(build, *patterns):
    selected = [fnmatch.filter(CASES, pattern) for pattern in patterns or SAMPLE]
    if not all(selected):
        sys.exit("a pattern matches none of these cases:\n" + "\n".join(CASES))
    failures = 0
    # The cases mostly wait. Each process claims its own ports.
    with concurrent.futures.ProcessPoolExecutor(7) as pool:
        names = {pool.submit(run_case, build, name): name for name in dict.fromkeys(itertools.chain(*selected))}
        for future in concurrent.futures.as_completed(names):
            has_passed, remark = (False, repr(future.exception())) if future.exception() else future.result()
            print("ok    " if has_passed else "FAILED", names[future], remark, flush=True)
            failures += not has_passed
    print(f"{len(names)} cases, {failures} failed")
    return failures != 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
