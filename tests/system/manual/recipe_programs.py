"""Runs the Go and Python programs of docs/recipes from their pages, as scripts/soak.d/43-recipes does.

usage: recipe_programs.py QUORATE [Go | Python | TEST]...

Each case has three members, and causes a failure that a recipe must survive. Most also kill the leader.
"""
import base64
import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from cluster import Cluster  # noqa: E402
from member import Member, free_ports, wait_until  # noqa: E402

BINARY = os.path.abspath(sys.argv.pop(1))
PAGES = ROOT / "docs/recipes"


def encode(text):
    return base64.b64encode(text.encode()).decode()


def save_sources(folder, language, suffix):
    """Saves each page's code under the name that the page gives. Returns the names of the programs."""
    for path in PAGES.glob("*.md"):
        page = path.read_text()
        [code] = re.findall(rf"^```{language}\n(.*?)^```$", page, re.M | re.S)
        [name] = re.findall(rf"ave this as `(\w+\.{suffix})`", page)
        if language == "go":  # the pages indent with spaces
            code = re.sub(r"^(?:    )+", lambda blanks: "\t" * (len(blanks[0]) // 4), code, flags=re.M)
        (folder / name).write_text(code)
    return [path.stem for path in folder.glob(f"*.{suffix}") if path.stem != "common"]


def freeze(process):
    process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)  # other threads run on until then


def limited(limit):
    """Gives the members of a case this limit for all clients."""
    def decorate(case):
        case.limits = f'[[limit]]\naddress = "127.0.0.0/8"\n{limit}\n'
        return case
    return decorate


class Network(contextlib.AbstractContextManager):
    """A TCP proxy in front of each member, which stops all traffic at a chosen request."""

    def __init__(self, members, text, skip=0, deliver=False, host="127.0.0.1"):
        """Stops at the request that has `text`, after `skip` others. With `deliver`, that request still arrives."""
        self.patterns, self.skip, self.deliver = (text.encode(), encode(text).encode()), skip, deliver
        self.stopped, self.flowing, self.connections = threading.Event(), threading.Event(), []
        self.flowing.set()
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        self.listeners = [socket.create_server((host.strip("[]"), 0), family=family) for _ in members]
        self.endpoints = [f"{host}:{listener.getsockname()[1]}" for listener in self.listeners]
        for listener, member in zip(self.listeners, members):
            port = int(member.urls["client"].rsplit(":", 1)[1])
            threading.Thread(target=self.accept, args=(listener, port), daemon=True).start()

    def accept(self, listener, port):
        with contextlib.suppress(OSError):
            while True:
                client, _ = listener.accept()
                try:
                    server = socket.create_connection(("127.0.0.1", port))
                except OSError:
                    client.close()
                    continue
                self.connections += [client, server]
                for ends in ((client, server, True), (server, client, False)):
                    threading.Thread(target=self.forward, args=ends, daemon=True).start()

    def forward(self, source, target, is_request):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_request and not self.stopped.is_set() and any(text in data for text in self.patterns):
                    self.skip -= 1
                    if self.skip < 0 and self.stop(data, source, target):
                        continue
                self.flowing.wait()
                target.sendall(data)
        self.close(source, target)

    def stop(self, request, client, server):
        """Returns whether it has passed the request on."""
        self.flowing.clear()
        self.stopped.set()
        if self.deliver:
            server.sendall(request)
        return self.deliver

    def close(self, *ends):
        self.shut(*ends)

    @staticmethod
    def shut(*sockets):
        for one in sockets:
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def cut(self):
        """Loses all that is held back, and lets new connections pass."""
        self.shut(*self.connections)
        self.flowing.set()

    def __exit__(self, *_):
        self.shut(*self.listeners)
        self.cut()
        for one in self.listeners + self.connections:
            one.close()


class Freezer(Network):
    """Freezes a member with the request that has `text` in its socket. It never learns that the client has given up."""

    def __init__(self, members, text):
        self.members, self.frozen, self.kept, self.handled_before = members, None, None, 0
        super().__init__(members, text)

    def handled(self):
        pattern = r'^grpc_server_handled_total{.*grpc_method="Txn".*} (\d+)$'
        return sum(map(int, re.findall(pattern, self.frozen.get("/metrics")[2], re.M)))

    def stop(self, request, client, server):
        [self.frozen] = [one for one in self.members if one.urls["client"].endswith(f":{server.getpeername()[1]}")]
        self.kept, self.handled_before = server, self.handled()
        freeze(self.frozen.process)
        self.stopped.set()
        server.sendall(request)
        client.shutdown(socket.SHUT_RDWR)
        raise ConnectionAbortedError  # nothing more reaches the member on this connection

    def close(self, *ends):
        self.shut(*(one for one in ends if one is not self.kept))

    def resume(self):
        self.frozen.process.send_signal(signal.SIGCONT)
        wait_until(lambda: self.handled() > self.handled_before, "the late request")


class Program(contextlib.AbstractContextManager):
    def __init__(self, command, folder, endpoints, variables):
        self.lines, self.read = [], 0
        self.errors = tempfile.TemporaryFile("a+")
        variables = {"ETCDCTL_ENDPOINTS": ",".join(endpoints), "PYTHONUNBUFFERED": "1", "no_proxy": "*", **variables}
        self.process = subprocess.Popen(command, cwd=folder, env={**os.environ, **variables}, text=True, bufsize=1,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=self.errors)
        self.reader = threading.Thread(target=lambda: [self.lines.append(line.strip()) for line in self.process.stdout])
        self.reader.start()

    def describe(self):
        self.errors.seek(0)
        return f"{self.process.args} printed {self.lines}, status {self.process.poll()}\n{self.errors.read()}"

    def expect(self, pattern):
        """Waits for a matching line after the last one that was expected."""
        def find():
            has_ended = not self.reader.is_alive()
            while self.read < len(self.lines):
                self.read += 1
                if found := re.fullmatch(pattern, self.lines[self.read - 1]):
                    return found
            assert not has_ended, f"ended without {pattern}: {self.describe()}"
        try:
            return wait_until(find, pattern)
        except TimeoutError:
            raise AssertionError(f"timed out without {pattern}: {self.describe()}") from None

    def type(self, line):
        self.process.stdin.write(line + "\n")

    def pause(self):
        freeze(self.process)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def finish(self):
        assert self.process.wait(60) == 0, self.describe()

    def fails(self, text):
        assert self.process.wait(60) != 0 and text in self.describe(), self.describe()

    def __exit__(self, *_):
        self.process.kill()
        self.reader.join()
        self.process.__exit__(None, None, None)
        self.errors.close()


class Recipes:
    """The cases for both languages. A subclass has `command(name)`."""

    def setUp(self):
        limits = self.enterContext(tempfile.NamedTemporaryFile("w"))
        print(getattr(getattr(self, self._testMethodName), "limits", ""), file=limits, flush=True)
        self.cluster = self.enterContext(Cluster(BINARY, 3, [f"--limits-file={limits.name}"]))
        self.members = self.cluster.members
        self.members.sort(key=lambda member: not self.leads(member))  # so that Python talks to the one that is killed

    @staticmethod
    def leads(member):
        status = member.call("maintenance/status", {})
        return status.get("leader") == status["header"]["member_id"]

    def kill_leader(self):
        leader = wait_until(lambda: next(filter(self.leads, self.members), None), "a leader")
        leader.kill()
        self.members = [member for member in self.members if member is not leader]
        wait_until(lambda: any(map(self.leads, self.members)), "a new leader")

    def start(self, name, *arguments, network=None, endpoints=None, **variables):
        urls = [member.urls["client"] for member in self.cluster.members]  # with "http://", as local-cluster prints
        return self.enterContext(Program([*self.command(name), *arguments], self.cluster.folder,
                                         network.endpoints if network else endpoints or urls, variables))

    def call(self, route, **request):
        return self.members[-1].call(route, request)

    def values(self, prefix, **options):
        kvs = self.call("kv/range", key=encode(prefix), range_end=encode(prefix + "~"), **options).get("kvs", [])
        return [base64.b64decode(kv.get("value", "")).decode() for kv in kvs]

    def put(self, key, value):
        return int(self.call("kv/put", key=encode(key), value=encode(value))["header"]["revision"])

    def schedule(self, **options):
        kvs = self.call("kv/range", key=encode("/schedule"), **options).get("kvs", [])
        return base64.b64decode(kvs[0]["value"]).decode() if kvs else ""

    def test_an_instance_that_lost_its_lease_registers_again(self):
        client, first, second = self.start("discovery"), self.start("discovery", "a:1"), self.start("discovery", "b:1")
        client.expect(r"\[a:1 b:1\]")
        self.kill_leader()
        first.pause()
        client.expect(r"\[b:1\]")
        first.resume()
        first.expect("lost the lease")
        client.expect(r"\[a:1 b:1\]")
        second.process.kill()
        client.expect(r"\[a:1\]")

    def test_a_watcher_reloads_after_a_compaction(self):
        self.put("/config/old", "1")
        network = self.enterContext(Network(self.members, "/config/", skip=1))  # passes the read, and holds the watch
        watcher = self.start("config", network=network)
        self.assertEqual(json.loads(watcher.expect("loaded (.*)")[1]), {"/config/old": "1"})
        self.assertTrue(network.stopped.wait(60))
        self.call("kv/deleterange", key=encode("/config/old"))
        revision = self.put("/config/new", "2")
        self.call("kv/compaction", revision=revision)
        for member in self.members:  # a linearizable read waits until the member has applied the compaction
            member.call("kv/range", {"key": encode("any")})
        network.flowing.set()
        self.assertEqual(json.loads(watcher.expect("loaded (.*)")[1]), {"/config/new": "2"})
        self.kill_leader()
        self.put("/config/new", "3")
        watcher.expect(r'\w+ {"/config/new": ?"3"}')
        self.call("kv/deleterange", key=encode("/config/new"))
        watcher.expect(r"changed {}")

    def test_an_update_whose_response_is_lost_counts_once(self):
        network = self.enterContext(Network(self.members, "/markers/", deliver=True))
        writer = self.start("config", "workers", "100", network=network)
        wait_until(lambda: self.values("/config/") == ["100"], "the update")
        others = [self.start("config", "workers", "1") for _ in range(4)]
        self.kill_leader()
        self.assertIsNone(writer.process.poll())
        network.cut()
        for program in (writer, *others):
            program.finish()
        self.assertEqual(self.values("/config/"), ["104"])

    def test_a_paused_holder_is_fenced(self):
        first = self.start("lock")
        old = int(first.expect(r"token (\d+)")[1])
        second = self.start("lock")
        wait_until(lambda: len(self.values("/locks/report/")) == 2, "the second contender")
        self.kill_leader()
        self.assertEqual(second.lines, [])
        first.pause()
        first.type("late")
        new = int(second.expect(r"token (\d+)")[1])
        second.type("in time")
        second.expect("stored")
        first.resume()
        first.expect("refused")
        first.finish()
        second.finish()
        self.assertGreater(new, old)
        self.assertEqual(Path(self.cluster.folder, "report").read_text(), f"{new} in time\n")
        self.assertEqual(self.values("/locks/report/"), [])

    def test_a_waiter_leaves_a_member_that_is_cut_off(self):
        leader, follower, third = self.members
        direct = [leader.urls["client"].removeprefix("http://")]
        holder, first = self.start("lock", endpoints=direct), self.start("election", "a", endpoints=direct)
        holder.expect(r"token \d+")
        first.expect("leading")
        network = self.enterContext(Network([leader], "never sent"))
        network.flowing.clear()  # so that the waiters watch at the follower
        endpoints = [follower.urls["client"].removeprefix("http://"), *network.endpoints]
        waiter, second = self.start("lock", endpoints=endpoints), self.start("election", "b", endpoints=endpoints)
        wait_until(lambda: "\netcd_debugging_mvcc_watcher_total 2\n" in follower.get("/metrics")[2], "two watches")
        network.flowing.set()
        third.kill()
        leader.kill()  # and let it go on alone, where the follower does not find it
        leader.urls["peer"] = f"http://127.0.0.1:{free_ports(1)[0]}"
        leader.start("--force-new-cluster")
        leader.wait_for_log()
        holder.type("done")
        first.process.kill()
        waiter.expect(r"token \d+")
        second.expect("leading")

    def test_a_paused_leader_cannot_write(self):
        first = self.start("election", "a")
        wait_until(lambda: self.schedule().startswith("a "), "a write of the leader")
        second = self.start("election", "b")
        wait_until(lambda: len(self.values("/scheduler/")) == 2, "the second candidate")
        self.kill_leader()
        self.assertEqual(second.lines, [])
        first.pause()
        wait_until(lambda: self.schedule().startswith("b "), "a write of the next leader")
        since = self.put("mark", "")
        first.resume()
        first.expect("deposed")
        for revision in range(since, self.put("mark", "")):
            self.assertRegex(self.schedule(revision=revision), "^b ")
        second.process.kill()
        wait_until(lambda: self.schedule().startswith("a "), "the first leader's second term")

    def test_a_paused_workers_job_gets_one_result(self):
        for job in ("one", "two"):
            self.start("jobs", job).finish()
        first = self.start("jobs")
        first.expect("job one")
        second = self.start("jobs")
        second.expect("job two")
        self.kill_leader()
        second.type("two by second")
        second.expect("finished")
        first.pause()
        first.type("one by first")
        second.expect("job one")
        first.resume()
        first.expect("lost the claim")
        second.type("one by second")
        second.expect("finished")
        self.assertCountEqual(self.values("/results/"), ["one by second", "two by second"])
        self.assertEqual(self.values("/queue/jobs/"), [])

    def test_a_job_whose_response_is_lost_is_added_once(self):
        network = self.enterContext(Network(self.members, "/markers/", deliver=True))
        producer, worker = self.start("jobs", "one", network=network), self.start("jobs")
        worker.expect("job one")
        worker.type("done")
        worker.expect("finished")
        self.kill_leader()
        self.assertIsNone(producer.process.poll())
        network.cut()
        producer.finish()
        self.assertEqual((self.values("/queue/jobs/"), self.values("/results/")), ([], ["done"]))

    def test_a_late_write_at_a_frozen_member_changes_nothing(self):
        network = self.enterContext(Freezer(self.members[1:], "a 1"))
        leader = self.start("election", "a", network=network)
        self.assertTrue(network.stopped.wait(60))
        self.members = self.members[:1]
        wait_until(lambda: self.schedule() not in ("", "a 1"), "the second write")
        leader.pause()
        network.resume()
        history = [self.schedule(revision=revision) for revision in range(1, self.put("mark", "") + 1)]
        counts = [int(value.split()[1]) for value in history if value]
        self.assertEqual(counts, sorted(counts))

    def test_an_update_whose_marker_has_expired_is_reported_as_unknown(self):
        network = self.enterContext(Network(self.members, "/markers/", deliver=True))
        writer = self.start("config", "workers", "100", network=network)
        wait_until(lambda: self.values("/config/") == ["100"], "the update")
        [marker] = self.call("kv/range", key=encode("/markers/"), range_end=encode("/markers0"))["kvs"]
        self.call("lease/revoke", ID=marker["lease"])
        network.cut()
        self.assertEqual((writer.process.wait(60), self.values("/config/")), (1, ["100"]))
        writer.fails("the outcome is unknown")

    @limited("writes = 1")
    def test_too_many_requests_are_retried(self):
        member = self.members[0]
        for program in [self.start("config", "workers", "1", endpoints=[member.urls["client"]]) for _ in range(3)]:
            program.finish()
        self.assertEqual(self.values("/config/"), ["3"])
        self.assertRegex(member.get("/metrics")[2], r'quorate_limited_calls_total{result="refused"} [1-9]')

    def test_a_full_store_is_not_retried(self):
        member = self.call("maintenance/status")["header"]["member_id"]
        self.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=member)
        self.start("config", "workers", "1").fails("database space exceeded")

    @limited("watches = 0")
    def test_a_refused_watch_is_retried_after_a_pause(self):
        watcher = self.start("config")
        watcher.expect("loaded {}")
        start, seen = time.monotonic(), len(watcher.lines)
        wait_until(lambda: len(watcher.lines) > seen + 10, "ten more reloads")
        self.assertGreater(time.monotonic() - start, 1.5)

    def test_a_session_that_is_cut_off_reports_its_loss(self):
        network = self.enterContext(Network(self.members, "never sent"))
        instance = self.start("discovery", "a:1", network=network)
        wait_until(lambda: self.values("/services/"), "the registration")
        network.flowing.clear()
        start = time.monotonic()
        instance.expect("lost the lease")
        self.assertLess(time.monotonic() - start, 13)  # the TTL is 10 s, and Go's client checks it once a second
        wait_until(lambda: not self.values("/services/"), "the lease to expire")
        network.cut()
        wait_until(lambda: self.values("/services/") == ["a:1"], "the next registration")

    def test_an_endpoint_may_have_ipv6_or_tls(self):
        network = self.enterContext(Network(self.members, "never sent", host="[::1]"))
        member = self.enterContext(Member(BINARY, tls=True))
        trust = {"SSL_CERT_FILE": member.ca[0], "REQUESTS_CA_BUNDLE": member.ca[0]}
        for endpoint in (network.endpoints[0], member.url):
            with self.subTest(endpoint):
                watcher = self.start("config", endpoints=[endpoint], **trust)
                watcher.expect("loaded {}")
                self.start("config", "workers", "1", endpoints=[endpoint], **trust).finish()
                watcher.expect(r'changed {"/config/workers": ?"1"}')
        doubter = self.start("config", endpoints=[member.url])
        wait_until(lambda: "certificate" in doubter.describe(), "a message about the unknown CA")

    def test_a_key_without_a_lease_blocks_the_lock_until_it_is_deleted(self):
        self.put("/locks/report/config", "x")
        waiter = self.start("lock")
        wait_until(lambda: any("\netcd_debugging_mvcc_watcher_total 1\n" in member.get("/metrics")[2]
                               for member in self.members), "the waiter's watch")
        self.assertEqual(waiter.lines, [])
        self.call("kv/deleterange", key=encode("/locks/report/config"))
        waiter.expect(r"token \d+")


class Go(Recipes, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        names = save_sources(cls.folder, "go", "go")
        [setup] = re.findall(r"^```sh\n(.*?)^```$", (PAGES / "README.md").read_text(), re.M | re.S)
        builds = [f"go vet common.go {name}.go\ngo build -o {name} common.go {name}.go" for name in names]
        subprocess.run(["bash", "-ec", "\n".join([setup, "gofmt -d . | diff - /dev/null", *builds])], cwd=cls.folder,
                       check=True)

    def command(self, name):
        return [self.folder / name]


class Python(Recipes, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        save_sources(cls.folder, "python", "py")

    def command(self, name):
        return ["/usr/bin/python3", self.folder / f"{name}.py"]

    def test_a_lost_session_within_commit_once_only_ends_its_block(self):
        (self.folder / "lost.py").write_text("""from common import commit_once, put, revoke, session
with session() as (lease, _):
    revoke(lease)
    commit_once([], put("/lost/key", "value", lease))
""")
        self.start("lost").finish()
        self.assertEqual(self.values("/lost/"), [])


if __name__ == "__main__":
    unittest.main()
