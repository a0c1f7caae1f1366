"""Real clients meet each error of docs/operate/client-errors.md, and the page's commands tell the causes apart."""
import os
import signal
import socket
import subprocess
import time
import unittest
from pathlib import Path

from fixture import BUILD, ROOT, SECONDS, free_ports, wait_until
from tls_fixture import TlsTest

from client_errors_page import SECTIONS, errors_in

ETCDCTL = os.environ.get("QUORATE_ETCDCTL", "etcdctl")
NEW_ETCD = os.environ.get("QUORATE_ETCD_NEW")
NEW_ETCDCTL = NEW_ETCD and str(Path(NEW_ETCD).with_name("etcdctl"))
# Only etcdctl 3.7 prints these, so they are met only with QUORATE_ETCD_NEW.
NEW_ERRORS = {"unexpected HTTP status code received from server", "error reading from server: EOF",
              "error reading server preface", "tls: certificate required"}
BRIEF = "--dial-timeout=500ms --command-timeout=500ms"
TESTED = set()


def covers(*titles):
    """The test must meet all errors of these sections."""
    TESTED.update(titles)

    def decorate(test):
        def run(self):
            self.titles, self.met = titles, set()
            test(self)
            missed = {error for title in titles for error in errors_in(title)} - self.met
            self.assertEqual(missed if NEW_ETCDCTL else missed - NEW_ERRORS, set())
        return run
    return decorate


class Errors(TlsTest):
    def repeat_until(self, text, command, stdin=""):
        """A short timeout may end a command before it has met the fault."""
        environment = {name: value for name, value in self.environment.items() if "TIMEOUT" not in name}
        if not any(word.startswith("--endpoints") for word in command):
            environment["ETCDCTL_ENDPOINTS"] = self.cluster.members[0].urls["client"]
        deadline = time.monotonic() + SECONDS
        while text not in (output := subprocess.run(
                command, input=stdin, cwd=self.folder, env=environment, text=True, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, timeout=SECONDS).stdout):
            self.assertLess(time.monotonic(), deadline, f"{command} printed no {text!r}: {output[-2000:]}")
            time.sleep(0.1)

    def meets(self, error, line, stdin="", program=ETCDCTL):
        self.assertIn(error, [one for title in self.titles for one in errors_in(title)])
        self.repeat_until(error, [program, *line.split()], stdin)
        self.met.add(error)

    def new_etcdctl_meets(self, error: str, line: str) -> None:
        self.assertIn(error, [one for title in self.titles for one in errors_in(title)])
        if NEW_ETCDCTL:
            self.meets(error, line, program=NEW_ETCDCTL)

    def curl_meets(self, error, token):
        url = self.cluster.members[0].urls["client"]
        self.meets(error, f'-s --noproxy * -H Authorization:{token} -d {{"key":"YQ=="}} {url}/v3/kv/put',
                   program="curl")

    def tells(self, text, line="status", stdin=""):
        """quoratectl prints a text that the section's table names."""
        self.assertIn(f"`{text}`", "".join(SECTIONS[title] for title in self.titles))
        self.repeat_until(text, [f"{BUILD}/bin/quoratectl", *line.split()], stdin)

    def start_plain(self, size, *flags, limits=""):
        members = self.plan(size)
        (self.folder / "limits.toml").write_text(limits)
        self.cluster.flags = ["--bcrypt-cost=4", f"--limits-file={self.folder}/limits.toml", *flags]
        self.cluster.__enter__()
        return members

    def enable_auth(self):
        for line in ("user add root:x", "user grant-role root root", "user add app:y", "auth enable"):
            self.ctl(line)

    def test_each_section_is_tested_and_complete(self):
        self.assertEqual(set(SECTIONS), TESTED)
        for title, text in SECTIONS.items():
            self.assertRegex(text, r"(?s)```text\n.*Run\s`quoratectl .*\| Cause \| Cure \|.*\*\*Retry:\*\*", title)

    @covers("Context deadline exceeded", "Connection refused, or an unknown method")
    def test_connections(self):
        [member] = self.start_plain(1)
        self.tells("Nothing needs attention")
        closed = f"--endpoints=127.0.0.1:{free_ports(1)[0]} {BRIEF}"
        self.meets("context deadline exceeded", f"get a {closed}")
        self.meets("connect: connection refused", f"get a --debug {closed}")
        self.tells("Connection refused", f"status {closed}")
        peer = f"get a --endpoints={member.urls['peer']}"
        self.meets("unknown method Range for service etcdserverpb.KV", peer)
        self.repeat_until("is a peer URL", [f"{BUILD}/bin/quoratectl", *peer.split()])
        metrics = f"get a --endpoints={member.urls['metrics']}"
        self.repeat_until("as a metrics port does", [f"{BUILD}/bin/quoratectl", *metrics.split()])
        self.new_etcdctl_meets("unexpected HTTP status code received from server", metrics)
        member.process.send_signal(signal.SIGSTOP)
        self.meets("context deadline exceeded", f"get a {BRIEF}")
        self.tells("no response", f"status {BRIEF}")

    @covers("The connection was lost during a call")
    def test_a_member_that_dies(self):
        """The writes wait for a frozen follower."""
        self.start_plain(2, "--election-timeout=5000")
        leader, follower = self.leader_and_followers()
        with socket.create_connection(("127.0.0.1", int(leader.urls["client"].rpartition(":")[2])), SECONDS) as pinger:
            settings, ping = bytes.fromhex("000000040000000000"), bytes.fromhex("000008060000000000") + bytes(8)
            pinger.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + settings + 5 * ping)
            self.assertIn(b"too_many_pings", b"".join(iter(lambda: pinger.recv(4096), b"")))
            self.met.add("too_many_pings")
        follower.process.send_signal(signal.SIGSTOP)
        words = ["put", "a", "b", "--command-timeout=30s", f"--endpoints={leader.urls['client']}"]
        clients = [self.enterContext(subprocess.Popen([program, *words], text=True, stderr=subprocess.PIPE))
                   for program in (ETCDCTL, f"{BUILD}/bin/quoratectl", NEW_ETCDCTL) if program]
        pending = f"\netcd_server_proposals_pending {len(clients)}\n"
        wait_until(lambda: pending in leader.get("/metrics")[2], "all writes")
        leader.kill()
        for error, client in zip(errors_in(self.titles[0]), clients):
            self.assertIn(error, client.communicate(timeout=SECONDS)[1])
            self.met.add(error)
        self.tells("Connection refused", f"status --endpoints={leader.urls['client']}")

    @covers("A certificate is unknown or not valid")
    def test_tls(self):
        [member] = self.start(1)
        self.environment = {name: value for name, value in self.environment.items() if "ETCDCTL" not in name}
        get, status = f"get a --debug {BRIEF}", f"status {BRIEF}"
        self.meets("x509: certificate signed by unknown authority", get)
        self.tells("is signed by an unknown authority", status)
        self.tells("alert certificate required", f"{status} --cacert=old.crt")
        self.new_etcdctl_meets("tls: certificate required", f"get a {BRIEF} --cacert=old.crt")
        without_tls = "--endpoints=" + member.urls["client"].replace("s:", ":")
        self.new_etcdctl_meets("error reading server preface", f"get a {BRIEF} {without_tls}")
        self.tells("does the server require TLS?", f"{status} {without_tls}")
        self.issue("stranger", "new")
        self.act_as("stranger")
        self.tells("alert unknown ca", status)
        self.act_as("root")
        plain = "--endpoints=" + member.urls["metrics"].replace("http:", "https:")
        self.meets("authentication handshake failed: EOF", f"{get} {plain}")
        self.tells("does the server use TLS", f"{status} {plain}")
        self.issue("server", host="127.0.0.2")
        self.meets("x509: certificate is valid for", get)
        self.tells("is not valid for", status)
        self.issue("server", days=(-3, -1))
        self.meets("x509: certificate has expired or is not yet valid", get)
        self.tells("expired", status)

    @covers("No leader")
    def test_a_lost_quorum(self):
        _, m1 = self.start_plain(2, "--heartbeat-interval=50", "--election-timeout=500")
        m1.kill()
        self.meets("etcdserver: no leader", "watch a")
        self.tells("The cluster has no leader", f"status {BRIEF}")
        self.meets("etcdserver: request timed out", "put a b --command-timeout=30s")
        # It needs a race, which tests/core/cluster/repair_test.cc arranges on virtual time.
        self.assertIn('"etcdserver: leader changed"', (ROOT / "core/src/api/errors.cc").read_text())
        self.met.add("etcdserver: leader changed")

    def test_status_says_that_a_new_cluster_waits_for_its_founders(self):
        m0, m1, _ = self.plan(3)
        for member in (m0, m1):
            member.start()
        status = [f"{BUILD}/bin/quoratectl", "status", *BRIEF.split()]
        self.repeat_until("waits for all of its founders", status)
        self.assertNotIn("member remove", self.ctl(f"status {BRIEF}", code=1))

    @covers("Learners and changes of members")
    def test_members(self):
        self.start_plain(1)
        learner = self.cluster.add_learner()
        learner.start("--initial-cluster-state=existing")
        learner.wait_for_log()
        self.meets("etcdserver: rpc not supported for learner", f"put a b --endpoints={learner.urls['client']}")
        self.tells("is a learner")
        self.start_plain(3)[2].kill()
        self.tells("is unreachable", f"status {BRIEF}")
        self.meets("etcdserver: unhealthy cluster", f"member add m3 --peer-urls=http://127.0.0.1:{free_ports(1)[0]}")

    @covers("Compacted and future revisions", "Lease not found", "Too large")
    def test_requests(self):
        self.start_plain(1)
        for line in ("put a 1", "put a 2", "compaction 3"):
            self.ctl(line)
        self.meets("etcdserver: mvcc: required revision has been compacted", "get a --rev=2")
        self.meets("etcdserver: mvcc: required revision has been compacted", "watch a --rev=2")
        self.meets("etcdserver: mvcc: required revision is a future revision", "get a --rev=9")
        self.tells("Revision", "get a -w fields")
        lease = self.ctl("lease grant 600").split()[1]
        self.tells("remaining", f"lease timetolive {lease}")
        self.tells("already expired", f"lease timetolive {int(lease, 16) ^ 1:x}")
        self.assertIn("a wrong ID is also `already expired`", SECTIONS["Lease not found"])
        self.ctl(f"lease revoke {lease}")
        self.meets("etcdserver: requested lease not found", f"put a b --lease={lease}")
        self.tells("already expired", f"lease timetolive {lease}")
        self.meets("etcdserver: request is too large", "put a", "x" * 1_800_000)
        self.assertIn("`quoratectl put size-check < FILE`", SECTIONS["Too large"], "it must overwrite no real key")
        self.tells("request is too large", "put size-check", "x" * 1_800_000)
        self.meets("trying to send message larger than max", "put a", "x" * 3_000_000)
        self.tells("trying to send", "put a", "x" * 3_000_000)
        self.meets("grpc: received message larger than max", "put a --max-request-bytes=9000000", "x" * 3_000_000,
                   f"{BUILD}/bin/quoratectl")
        puts = "".join(f"put k{i} v\n" for i in range(129))
        self.meets("etcdserver: too many operations in txn request", "txn", f"\n{puts}\n\n")

    @covers("No space, or the quota of a prefix is used up")
    def test_quotas(self):
        self.start_plain(1, "--quota-backend-bytes=100000", limits='[[quota]]\nprefix = "/app/"\nkeys = 1\n')
        self.ctl("put /app/a 1")
        self.meets("etcdserver: the quota of the prefix", "put /app/b 1")
        self.tells("refuses new keys")
        self.meets("etcdserver: mvcc: database space exceeded", "put a", "x" * 60_000)
        self.tells("The alarm NOSPACE is active")

    @covers("A fenced or sealed cluster")
    def test_a_replaced_source(self):
        url = self.start_plain(1)[0].urls["client"]

        def activate(member, alarm):
            request = f'{{"action": "ACTIVATE", "memberID": {member}, "alarm": "{alarm}"}}'
            self.repeat_until(alarm, ["curl", "-s", "--noproxy", "*", "-d", request, f"{url}/v3/maintenance/alarm"])

        activate(77, "CORRUPT")
        activate(1, "NOSPACE")
        self.meets("etcdserver: corrupt cluster", "put k v")
        self.repeat_until("add --fence", [f"{BUILD}/bin/quoratectl", "alarm", "disarm"])
        self.assertEqual(self.ctl("alarm list").split(), ["memberID:77", "alarm:CORRUPT"])
        self.tells("A standby has fenced this cluster")
        activate(0x5ea1ed, "CORRUPT")
        self.repeat_until("memberID:77", [ETCDCTL, "alarm", "disarm"])
        self.meets("etcdserver: this cluster is sealed, because its standby has replaced it", f"{BRIEF} get k")
        self.tells("A standby has replaced and sealed this cluster")
        self.repeat_until("Snapshot saved",
                          [f"{BUILD}/bin/quoratectl", f"--endpoints={url},{url}/", "snapshot", "save", "sealed.db"])
        self.ctl("alarm disarm --fence")
        self.ctl("put k v")

    @covers("Too many requests")
    def test_limits(self):
        self.start_plain(1, limits='[[limit]]\naddress = "127.0.0.1"\nwrites = 0\n')
        self.meets("etcdserver: too many requests", "put a b")
        self.tells("over a limit")

    @covers("Logins and tokens", "Permission denied")
    def test_auth(self):
        [member] = self.start_plain(1)
        self.enable_auth()
        self.meets("etcdserver: user name is empty", "put a b")
        self.meets("etcdserver: authentication failed, invalid user ID or password", "put a b --user=app:z")
        self.tells("authentication failed", "--user=app:z user get app")
        for line in ("role add app", "role grant-permission app read /app/ --prefix", "user grant-role app app"):
            self.ctl(f"{line} --user=root:x")
        self.meets("etcdserver: permission denied", "get /app --prefix --user=app:y")
        self.assertIn("/app/", self.ctl("--user=app:y user get app --detail"))

        def log_in():
            return member.call("auth/authenticate", {"name": "root", "password": "x"})["token"]

        token = member.call("auth/authenticate", {"name": "app", "password": "y"})["token"]
        watch = self.enterContext(subprocess.Popen(
            ["curl", "-sN", "--noproxy", "*", "-H", f"Authorization:{token}", f"{member.urls['client']}/v3/watch",
             "-d", '{"create_request":{"key":"L2FwcC9h"}}'], stdout=subprocess.PIPE, text=True))
        self.addCleanup(watch.kill)
        self.assertIn('"created":true', watch.stdout.readline())
        self.repeat_until("updated", [ETCDCTL, *"user passwd app --interactive=false --user=root:x".split()], "z\n")
        changed = "etcdserver: the user's password was changed; log in, and call again"
        self.assertIn(changed, watch.communicate(timeout=SECONDS)[0])
        self.met.add(changed)

        token = log_in()
        member.kill()
        (self.folder / "jwt.key").write_text("k" * 64)
        member.start(f"--auth-token=jwt,sign-method=HS256,priv-key={self.folder}/jwt.key")
        member.wait_for_log()
        self.curl_meets("etcdserver: invalid auth token", token)
        token = log_in()
        self.ctl("role add other --user=root:x")
        self.curl_meets("etcdserver: revision of auth store is old", token)


if __name__ == "__main__":
    unittest.main()
