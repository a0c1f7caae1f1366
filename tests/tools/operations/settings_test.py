"""quoratectl against members that are slow, or whose settings are not the defaults."""
import base64
import collections
import contextlib
import functools
import hashlib
import json
import select
import signal
import socket
import socketserver
import threading
import time
import unittest
import zipfile
from collections.abc import Callable

from fixture import BUILD, Cluster, ClusterTest, free_ports, wait_until


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


class Compaction(ClusterTest):
    def start(self, *flags: str) -> None:
        self.plan(2)
        self.cluster.flags += flags
        self.cluster.__enter__()
        self.ctl("put a 1")
        del self.environment["ETCDCTL_COMMAND_TIMEOUT"]

    def test_it_waits_while_the_member_is_alive(self) -> None:
        """A frozen follower stands in for much data."""
        self.start("--election-timeout=10000")
        leader, follower = self.leader_and_followers()
        follower.process.send_signal(signal.SIGSTOP)
        waiting = self.spawn("compaction --physical 2", [leader])
        self.assertIn("deadline exceeded", self.ctl("compaction 1 --command-timeout=5500ms", [leader], code=1))
        follower.process.send_signal(signal.SIGCONT)
        self.assertEqual(waiting.communicate(timeout=60)[0], "compacted revision 2\n")

    def test_it_gives_up_without_a_leader(self) -> None:
        self.start("--heartbeat-interval=50", "--election-timeout=500")
        member, other = self.cluster.members
        other.kill()
        wait_until(lambda: "\netcd_server_has_leader 0\n" in member.get("/metrics")[2], "the loss of the leader")
        self.assertEqual(self.ctl("compaction --physical 2", code=1), "Error: etcdserver: no leader\n")


class Mirror(ClusterTest):
    def test_it_copies_and_follows_within_the_destinations_limits(self) -> None:
        [source] = self.plan(1)
        self.cluster.__enter__()

        def write(prefix: str) -> None:
            puts = [{"request_put": {"key": encode(f"{prefix}{i}"), "value": encode(f"{i:9000}")}} for i in range(100)]
            source.call("kv/txn", {"success": puts})

        def is_copied() -> bool:
            self.assertIsNone(mirror.poll(), mirror.returncode and mirror.stdout.read())
            return self.ctl("get k --prefix", destination.members) == self.ctl("get k --prefix")

        for number, limit in enumerate(["--max-txn-ops=64", "--max-txn-ops=1", "--max-request-bytes=50000"]):
            with self.subTest(limit), Cluster(f"{BUILD}/bin/quorate", 1, [limit]) as destination:
                write(f"k{number}/copied/")
                mirror = self.spawn(f"make-mirror {destination.members[0].urls['client']}")
                wait_until(is_copied, "the copy", pause=0.2)
                write(f"k{number}/followed/")
                wait_until(is_copied, "the change", pause=0.2)
                mirror.kill()


class Status(ClusterTest):
    def serve(self, handle: Callable[[socket.socket], None]) -> int:
        """Calls `handle` with each connection, on a thread of its own. Returns the port."""
        [port] = free_ports(1)
        socketserver.ThreadingTCPServer.allow_reuse_address = True
        server = socketserver.ThreadingTCPServer(("127.0.0.1", port), lambda client, *_: handle(client))
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return port

    def start_with_ldap(self, port: int) -> Callable[[], None]:
        """Returns a function that tries a login, which the directory at that port must not accept."""
        if not list(BUILD.glob("lib/**/libauth-ldap.so")):
            self.skipTest("auth-ldap is not built")
        [member] = self.plan(1)
        (self.folder / "plugins.toml").write_text(
            f'[[auth]]\nplugin = "auth-ldap"\n[auth.options]\nurl = "ldaps://127.0.0.1:{port}"\n'
            'user-dn = "uid={user},dc=test"\nroles.app = "cn=app,dc=test"\n')
        self.cluster.flags += [f"--plugins={self.folder}/plugins.toml", "--bcrypt-cost=4"]
        self.cluster.__enter__()
        for line in ("user add root:x", "user grant-role root root", "auth enable"):
            self.ctl(line)
        self.environment["ETCDCTL_USER"] = "root:x"
        login = json.dumps({"name": "alice", "password": "y"})
        return lambda: self.assertNotEqual(
            member.get("/v3/auth/authenticate", "client", method="POST", body=login)[0], 200)

    def test_it_has_the_metrics_of_a_client_url_without_http(self) -> None:
        self.plan(1)
        (self.folder / "limits.toml").write_text('[[quota]]\nprefix = "/app/"\nkeys = 1\n')
        self.cluster.flags += [f"--listen-client-http-urls=http://127.0.0.1:{free_ports(1)[0]}", "--bcrypt-cost=4",
                               f"--limits-file={self.folder}/limits.toml"]
        self.cluster.__enter__()
        self.ctl("put /app/a 1")
        self.assertIn("/app/", self.await_findings("prefix-quota"))
        self.assertNotIn("cannot be fetched", self.ctl("support-bundle bundle.zip --interval=1s"))
        for line in ("user add root:x", "user grant-role root root", "auth enable"):
            self.ctl(line)
        self.assertIn("log in with --user", self.ctl("status", code=1))
        self.environment["ETCDCTL_USER"] = "root:x"
        self.assertIn("/app/", self.await_findings("prefix-quota"))

    def test_it_names_the_members_whose_limits_differ(self) -> None:
        m0, m1, m2 = self.plan(3)
        first, second = self.folder / "first.toml", self.folder / "second.toml"
        text = '[[quota]]\nprefix = "/app/"\nkeys = 9\n'
        digest = hashlib.sha256(text.encode()).hexdigest()[:12]
        first.write_text("# No limits yet.\n")
        second.write_text("")
        self.cluster.flags += ["--heartbeat-interval=500", "--election-timeout=2500"]  # no link counts as slow
        m0.start(f"--limits-file={first}")
        m1.start(f"--limits-file={second}")
        m2.start()
        self.await_findings()
        first.write_text(text)
        self.assertIn(f"{digest} on m0; none on m1, m2", self.await_findings("limits-differ"))
        self.ctl("support-bundle bundle.zip --interval=1ms")
        with zipfile.ZipFile(self.folder / "bundle.zip") as bundle:
            self.assertIn("digest-1 on m0; none on m1, m2", bundle.read("summary.txt").decode())
        first.write_text("wrong")
        self.assertIn(f"{digest} on m0", self.await_findings("limits-file", "limits-differ"))
        first.write_text(text)
        second.write_text(text)
        m2.kill()
        m2.start(f"--limits-file={second}")
        self.await_findings()

    def test_it_names_a_verifier_whose_calls_all_fail(self) -> None:
        log_in = self.start_with_ldap(free_ports(1)[0])

        def find_warning() -> list[dict[str, str]]:
            log_in()
            return json.loads(self.ctl("status -w json"))["findings"]

        self.assertEqual(find_warning(), [])
        wait_until(find_warning, "a finding", seconds=30, pause=1)
        self.assertIn("Calls to auth-ldap on m0", self.await_findings("plugin-fails"))

    def test_it_names_a_slow_verifier(self) -> None:
        log_in = self.start_with_ldap(self.serve(lambda _: time.sleep(0.6)))
        self.await_findings()
        log_in()
        self.assertIn("Calls to auth-ldap on m0 take", self.await_findings("plugin-slow"))

    def test_it_names_both_ends_of_a_slow_link(self) -> None:
        delay = 0.0

        def relay(port: int, client: socket.socket) -> None:
            late: collections.deque[tuple[float, bytes]] = collections.deque()
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as server:
                while True:
                    for source in select.select([client, server], [], [], 0.01)[0]:
                        if not (data := source.recv(1 << 20)):
                            return
                        if source is server:
                            client.sendall(data)
                        else:
                            late.append((time.monotonic() + delay, data))
                    while late and late[0][0] <= time.monotonic():
                        server.sendall(late.popleft()[1])

        members, ports = self.plan(2), free_ports(2)
        for member, port in zip(members, ports):
            member.urls["peer"] = f"http://127.0.0.1:{self.serve(functools.partial(relay, port))}"
        for member, port in zip(members, ports):
            member.start(f"--listen-peer-urls=http://127.0.0.1:{port}")
        self.await_findings("even-size")
        delay = 0.15
        self.assertRegex(self.await_findings("even-size", "slow-link"),
                         r"between m0 and m1 takes \d{3,} ms, which is more than the heartbeat interval of 100 ms")


if __name__ == "__main__":
    unittest.main()
