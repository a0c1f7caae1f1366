"""What etcd is no reference for: durability, users and roles, limits, and clients that do not read.

usage: member_test.py BINARY [TEST]
"""
import http.client
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import tempfile
import unittest

from rig import Client, Cluster, Member, basic, make_certificate, wait_until

BINARY = sys.argv.pop(1)
V2 = ["--enable-v2", "--unsafe-no-fsync"]
JSON = {"Content-Type": "application/json"}


def etcdctl(member, *arguments):
    cluster = member.cluster
    tls = [f"--cacert={cluster.ca[0]}", f"--cert={cluster.cert}", f"--key={cluster.key}"] if cluster.context else []
    return subprocess.run(["etcdctl", "--endpoints", member.urls["client"], "--command-timeout=60s", *tls, *arguments],
                          env={**os.environ, "ETCDCTL_API": "3"}, check=True, stdout=subprocess.PIPE, text=True).stdout


def metric(member, name):
    return float(re.search(rf"^{name} (\S+)$", member.get("/metrics")[2], re.M)[1])


class Test(unittest.TestCase):
    def start(self, size, flags, **options):
        return self.enterContext(Cluster(BINARY, size, flags, **options)).members

    def assert_aborted(self, watch):
        """Returns what it has delivered before."""
        with watch, self.assertRaises((http.client.IncompleteRead, ConnectionError)) as caught:
            watch.read()
        return getattr(caught.exception, "partial", b"")


class Durability(Test):
    def fill(self, client):
        wait_until(lambda: client.status("PUT", "/dir/file", value="v") < 300, "all members to be reached")
        client.must("PUT", "/dir/_hidden", value="h")
        client.must("PUT", "/empty", dir="true", ttl=5000)
        client.must("POST", "/queue", value="job", ttl=6000)
        client.must("PUT", "/dir/file", value="w", prevExist="true")
        client.must("PUT", "/dir/" + "k" * 4000, value="v" * 1_400_000)
        for _ in range(2):  # an event that takes several chunks of a snapshot
            client.must("PUT", "/escaped", value="<" * 400_000, noValueOnSuccess="true")
        client.must("DELETE", "/escaped")
        client.must("PUT", "/gone/below", value="v")
        client.must("DELETE", "/gone", recursive="true")

    def contents(self, member):
        """All nodes with their indexes and expiration times, and the store's index."""
        client = Client(member)
        wait_until(lambda: client.status("GET", "/", quorum="true") == 200, "a leader")
        nodes = json.dumps([client.must("GET", key, recursive="true") for key in ("/", "/dir/_hidden")])
        return re.sub(r'"ttl": \d+', "", nodes), client.request("GET", "/missing")[1]["index"]

    def history(self, member, index):
        """All events up to that index."""
        with Client(member).watch("/", recursive="true", stream="true", waitIndex=1) as watch:
            self.assertEqual(watch.status, 200)
            return [json.loads(watch.readline()) for _ in range(4, index + 1)]

    def survive(self, members, disturb):
        """`disturb` returns the members that run afterwards."""
        self.fill(Client(members[0]))
        nodes, index = self.contents(members[0])
        events = self.history(members[0], index)
        Client(members[0]).must("PUT", "/brief/key", value="v")
        Client(members[0]).must("PUT", "/brief", dir="true", prevExist="true", ttl=2)
        for member in disturb():
            wait_until(lambda: self.contents(member) == (nodes, index + 3), "the same nodes, and the expiry", 40, 0.1)
            self.assertEqual(self.history(member, index), events)

    def test_leader_kill(self):
        members = self.start(3, ["--enable-v2"])

        def disturb():
            leader, = (m for m in members if Client(m).json("/v2/stats/self")["state"] == "StateLeader")
            others = [m for m in members if m is not leader]
            self.assertEqual(len(Client(leader).json("/v2/stats/leader")["followers"]), 2)
            self.assertEqual(others[0].get("/v2/stats/leader", "client")[::2],
                             (403, '{"message":"not current leader"}'))
            self.assertEqual(Client(others[0]).json("/v2/members/leader")["name"], leader.name)
            leader.kill()
            return others
        self.survive(members, disturb)

    def test_restart_of_all(self):
        members = self.start(3, ["--enable-v2"])

        def disturb():
            watch = Client(members[0]).watch("/quiet")
            members[0].process.terminate()  # this one loads its records; the others replay their logs
            self.assert_aborted(watch)
            self.assertEqual(members[0].process.wait(), 0)
            for member in members:
                member.kill()
            for member in members:
                member.start()
            for member in members:
                member.wait_for_log()
            return members
        self.survive(members, disturb)

    def save_and_restore(self, member):
        etcdctl(member, "snapshot", "save", f"{member.data}.db")
        member.kill()
        shutil.rmtree(member.data)
        member.start(f"--restore-from={member.data}.db")
        member.wait_for_log()
        return [member]

    def test_save_and_restore(self):
        member, = self.start(1, V2)
        self.survive([member], lambda: self.save_and_restore(member))

    def test_snapshot_between_members(self):
        member, = self.start(1, V2)

        def disturb():
            self.save_and_restore(member)  # now no log holds the keys
            joiner = Member(member.cluster, "joiner")
            member.cluster.members.append(joiner)
            body = json.dumps({"peerURLs": [joiner.urls["peer"]]})
            self.assertEqual(member.get("/v2/members", "client", method="POST", body=body, headers=JSON)[0], 201)
            joiner.start("--initial-cluster-state=existing")
            joiner.wait_for_log()
            self.assertGreater(metric(joiner, "quorate_snapshots_installed_total"), 0)
            return [member, joiner]
        self.survive([member], disturb)
        self.assertEqual(len({metric(m, "quorate_quota_used_bytes") for m in member.cluster.members}), 1)

    def test_member_without_the_flag(self):
        members = self.start(3, V2)
        members[2].kill()
        members[2].start("--enable-v2=false")
        members[2].wait_for_log()
        self.assertEqual(members[2].get("/v2/keys/a", "client")[::2],
                         (404, "the v2 API is off; start the member with --enable-v2\n"))
        self.fill(Client(members[0]))
        wait_until(lambda: metric(members[2], "quorate_v2_nodes") == 7, "the member to apply v2 entries")
        self.assertEqual(etcdctl(members[2], "get", "", "--prefix"), "")

    def test_member_changes(self):
        member, = self.start(1, V2)
        client = Client(member)
        learner = member.cluster.add_learner()
        added, = (m["id"] for m in client.json("/v2/members")["members"] if not m["name"])

        def change(method, body=None):
            return member.get(f"/v2/members/{added}", "client", method=method, body=body, headers=JSON)[0]
        self.assertEqual(change("PUT", '{"peerURLs": ["nonsense"]}'), 400)
        self.assertEqual(change("PUT", "{"), 400)
        self.assertEqual(change("PUT", json.dumps({"peerURLs": [member.urls["peer"]]})), 409)
        self.assertEqual(change("PUT", json.dumps({"peerURLs": [learner.urls["client"]]})), 204)
        self.assertIn([learner.urls["client"]], [m["peerURLs"] for m in client.json("/v2/members")["members"]])
        self.assertEqual([change("DELETE"), change("DELETE")], [204, 410])


class Users(Test):
    def secure(self, *flags, **options):
        self.member, = self.start(1, [*V2, "--bcrypt-cost=4", *flags], **options)
        self.root = Client(self.member, basic("root", "secret"))
        for key in ("/app/dir/a", "/app/file", "/other/secret", "/box/letter"):
            self.root.must("PUT", key, value="classified")  # credentials are ignored so far
        self.early_watch = self.root.watch("/other/secret")
        for command in ("user add root:secret", "user grant-role root root", "user add ann:pw", "role add app",
                        "user grant-role ann app", "role grant-permission app --prefix readwrite /app/",
                        "role grant-permission app readwrite /other", "role grant-permission app --prefix write /box/",
                        "auth enable"):
            etcdctl(self.member, *command.split())
        self.ann = Client(self.member, basic("ann", "pw"))

    def as_root(self, command):
        etcdctl(self.member, "--user=root:secret", *command.split())

    def test_password_at_a_learner(self):
        self.secure()
        self.as_root("auth disable")
        learner = self.member.cluster.add_learner()
        self.as_root("auth enable")
        learner.start("--initial-cluster-state=existing")
        learner.wait_for_log()
        self.assertEqual(learner.get("/v2/keys/app/file", "client", headers=basic("ann", "pw"))[0], 200)
        self.assertEqual(learner.get("/v2/keys/app/file", "client", headers=basic("ann", "no"))[0], 401)

    def test_paths(self):
        audit = self.enterContext(tempfile.TemporaryDirectory()) + "/audit"
        self.secure(f"--audit-log={audit}")
        self.assertEqual(self.assert_aborted(self.early_watch), b"")
        for expected, method, key, fields in [
                (200, "GET", "/app/file", {}), (200, "GET", "/app/dir", {"recursive": "true"}),
                (201, "PUT", "/app/new", {"ttl": 100}), (201, "POST", "/app/dir", {}),
                (200, "PUT", "/app/dir", {"prevExist": "true", "ttl": 100}),
                (200, "DELETE", "/app/dir", {"recursive": "true"}),
                (401, "GET", "/", {}), (401, "GET", "/other/secret", {}), (401, "GET", "/app/../other/secret", {}),
                (401, "PUT", "/elsewhere", {}), (401, "GET", "/other/secret", {"wait": "true", "waitIndex": 1}),
                # A directory's own path grants nothing below it.
                (401, "GET", "/other", {}), (401, "GET", "/other", {"quorum": "true"}),
                (401, "GET", "/other", {"wait": "true", "recursive": "true"}), (401, "POST", "/other", {}),
                (401, "DELETE", "/other", {"recursive": "true"}),
                (401, "PUT", "/other", {"prevExist": "true", "ttl": 0}),
                (401, "PUT", "/other", {"prevExist": "true", "ttl": 0, "refresh": "true", "noValueOnSuccess": "true"}),
                # Permission to write reveals no value.
                (401, "PUT", "/box/letter", {}), (401, "DELETE", "/box/letter", {}),
                (401, "PUT", "/box/letter", {"prevValue": "guess", "noValueOnSuccess": "true"}),
                (200, "PUT", "/box/letter", {"noValueOnSuccess": "true"}), (201, "POST", "/box", {})]:
            with self.subTest(method=method, key=key, **fields):
                status, body = self.ann.request(method, key, **fields)
                self.assertEqual(status, expected, body)
                self.assertEqual(body.get("errorCode"), 110 if expected == 401 else None)
                self.assertTrue(key.startswith("/app/") or "classified" not in str(body))
        for method, key, fields, missing in [
                ("GET", "/app/", {}, "read permission on the key /app, which the prefix /app/ does not include"),
                ("GET", "/other", {}, "read permission on the prefix /other/"),
                ("GET", "/other/secret", {"wait": "true"}, "read permission on the key /other/secret"),
                ("PUT", "/elsewhere", {}, "write permission on the key /elsewhere"),
                ("DELETE", "/box/letter", {}, "read permission on the key /box/letter")]:
            self.assertEqual(self.ann.request(method, key, **fields), (401, {
                "errorCode": 110, "message": "The request requires user authentication", "index": 0,
                "cause": f"Insufficient credentials: user ann lacks {missing}"}))
        self.assertEqual(self.root.must("GET", "/other/secret")["node"]["value"], "classified")
        index = self.ann.must("PUT", "/app/brief", ttl=0)["node"]["createdIndex"]
        with self.root.watch("/app/brief", waitIndex=index + 1) as watch:
            self.assertEqual(json.load(watch)["action"], "expire")

        def denials():
            with open(audit) as file:
                records = [json.loads(line) for line in file if line.endswith("\n")]
            return [(r["user"], r["method"], r["keys"][0]["key"]) for r in records if not r["allowed"]]
        wait_until(lambda: ("ann", "/quorate.V2/Write", "/elsewhere") in denials(), "the audit record")

    def test_credentials(self):
        self.secure()
        self.early_watch.close()
        token = self.member.call("auth/authenticate", {"name": "ann", "password": "pw"})["token"]
        for expected, headers in [(200, basic("ann", "pw")), (401, basic("ann", "wrong")), (200, basic("ann", "pw")),
                                  (401, basic("nobody", "pw")), (401, {}), (401, {"Authorization": "Basic ?"}),
                                  (200, {"Authorization": f"Bearer {token}"}), (401, {"Authorization": "Bearer x"})]:
            for path in ("keys/app/file", "members", "machines", "stats/self"):
                status = self.member.get(f"/v2/{path}", "client", headers=headers)[0]
                self.assertEqual(status, expected, (path, headers))
        self.assertEqual(Client(self.member, basic("ann", "wrong")).request("GET", "/app/")[1]["cause"],
                         "Insufficient credentials")
        for expected, user in ((401, basic("ann", "pw")), (404, basic("root", "secret"))):
            self.assertEqual(self.member.get("/v2/members/1234", "client", method="DELETE", headers=user)[0], expected)
        status, _, body = self.member.get("/v2/auth/enable", "client")
        self.assertEqual((status, "users and roles of the v3 API" in body), (501, True))

        applied = metric(self.member, "etcd_server_proposals_applied_total")
        for _ in range(5):
            self.ann.must("GET", "/app/file")
        self.assertEqual(metric(self.member, "etcd_server_proposals_applied_total"), applied, "one login serves all")
        self.as_root("user delete ann")
        self.as_root("user add ann:pw")
        self.as_root("user grant-role ann app")
        self.ann.must("GET", "/app/file")  # its token is revoked, and its password is right

        watch = self.ann.watch("/app/dir", recursive="true", stream="true")
        self.root.must("PUT", "/app/dir/a", value="visible")
        self.assertIn(b"visible", watch.readline())
        self.as_root("role revoke-permission app --prefix /app/")
        self.root.must("PUT", "/app/dir/a", value="invisible")
        self.assertEqual(self.assert_aborted(watch), b"")

        self.as_root("user delete ann")
        self.assertEqual(self.ann.status("POST", "/box"), 401)
        wait_until(lambda: "too many failed logins" in self.ann.request("GET", "/app/file")[1]["cause"], "the limit",
                   pause=0)

    def test_certificate(self):
        self.secure(tls=True)
        self.early_watch.close()
        cluster = self.member.cluster
        context = ssl.create_default_context(cafile=cluster.ca[0])
        context.load_cert_chain(*make_certificate(cluster.folder, "ann", "/CN=ann", cluster.ca))
        foreign = {"Origin": "https://other.example"}
        for expected, key, headers in [(200, "/app/file", {}), (401, "/other/secret", {}), (403, "/app/file", foreign),
                                       (401, "/app/file", {**foreign, **basic("ann", "wrong")}),
                                       (200, "/other/secret", {**foreign, **basic("root", "secret")})]:
            self.assertEqual(Client(self.member, headers, context).status("GET", key), expected, (key, headers))
        self.as_root("auth disable")
        for unverified in ({"Authorization": "Bearer x"}, basic("x", "y")):
            self.assertEqual(Client(self.member, {**foreign, **unverified}, context).status("GET", "/app/file"), 403)


class Limits(Test):
    def test_requests(self):
        member, = self.start(1, V2)
        client = Client(member)
        for expected, method, key, fields in [
                (None, "PUT", "/d" * 128, {}), (209, "PUT", "/e" * 129, {}), (209, "POST", "/e" * 128, {}),
                (None, "PUT", "/" + "k" * 4095, {}), (209, "PUT", "/" + "k" * 4096, {}),
                (None, "PUT", "/t", {"ttl": 9 * 10**9}), (202, "PUT", "/t", {"ttl": 9 * 10**9 + 1}),
                (None, "PUT", "/v", {"value": "v" * 1_500_000}), (209, "PUT", "/v", {"value": "v" * 1_600_000})]:
            self.assertEqual(client.request(method, key, **fields)[1].get("errorCode"), expected, key[:20])
        self.assertEqual(client.must("GET", "//x/.././t/")["node"]["key"], "/t")
        client.must("DELETE", "/d", recursive="true")
        grpc = subprocess.run(["curl", "-si", "--http2-prior-knowledge", "-HContent-Type: application/grpc", "-d", "",
                               f"{member.urls['client']}/quorate.V2/Read"], capture_output=True, text=True)
        self.assertIn("grpc-status: 12", grpc.stdout, "the gateway's calls are no RPCs")

    def test_quota(self):
        member, = self.start(1, [*V2, "--quota-backend-bytes=1000000"])
        client = Client(member)
        statuses = [client.status("POST", "/queue", value="v" * 100_000) for _ in range(10)]
        self.assertEqual(statuses, [201] * 9 + [500])
        wait_until(lambda: "NOSPACE" in etcdctl(member, "alarm", "list"), "the alarm")
        self.assertIn("database space exceeded", client.request("PUT", "/small")[1]["cause"])
        client.must("DELETE", "/queue", recursive="true")
        self.assertEqual(metric(member, "quorate_quota_used_bytes"), 0)
        etcdctl(member, "alarm", "disarm")
        client.must("PUT", "/small")

    def test_large_listing(self):
        member, = self.start(1, V2)
        client = Client(member)
        for _ in range(30):  # more than a connection's budget
            client.must("POST", "/queue", value="v" * 1_000_000, noValueOnSuccess="true")
        self.assertEqual([len(node["value"]) for node in client.must("GET", "/queue")["node"]["nodes"]], [10**6] * 30)
        self.assertEqual(member.get("/v2/keys/queue", "client", method="HEAD")[::2], (200, ""))
        http2 = subprocess.run(["curl", "-s", "--http2-prior-knowledge", f"{member.urls['client']}/v2/keys/queue"],
                               capture_output=True, check=True)
        self.assertEqual(len(json.loads(http2.stdout)["node"]["nodes"]), 30)

        clients = [Client(member) for _ in range(9)]
        unread = [reader.send("GET", "/v2/keys/queue") for reader in clients]
        self.assert_aborted(unread[0])
        self.assertEqual(len(json.load(unread[1])["node"]["nodes"]), 30)

    def test_slow_and_vanished_watchers(self):
        member, = self.start(1, V2)
        client = Client(member)

        def watchers():
            return client.json("/v2/stats/store")["watchers"]
        gone = [client.watch("/quiet") for _ in range(20)]
        self.assertEqual(watchers(), 20)
        for watch in gone:
            watch.close()
        wait_until(lambda: watchers() == 0, "the watchers to end")

        late, stalled = (client.watch("/key", stream="true") for _ in range(2))
        indexes = [client.must("PUT", "/key", value="v" * 500_000)["node"]["modifiedIndex"] for _ in range(20)]
        replayed = client.watch("/key", stream="true", waitIndex=indexes[10])
        for watch, expected in ((late, indexes), (replayed, indexes[10:])):
            with watch:
                self.assertEqual([json.loads(watch.readline())["node"]["modifiedIndex"] for _ in expected], expected)
        for _ in range(1001):
            client.must("PUT", "/key")
        wait_until(lambda: watchers() == 0, "the stalled watcher to end")
        self.assert_aborted(stalled)


if __name__ == "__main__":
    unittest.main()
