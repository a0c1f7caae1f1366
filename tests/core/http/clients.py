"""HTTP clients against one member.

usage: clients.py BINARY [TEST_CLASS...]
"""
import base64
import contextlib
import http.client
import json
import os
import socket
import ssl
import subprocess
import sys
import unittest

import etcd3gw
import websocket

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from member import Member, free_ports, make_certificate, wait_until  # noqa: E402

MIB = 1 << 20
BINARY = sys.argv.pop(1)
os.environ["no_proxy"] = "*"


def b64(data):
    return base64.b64encode(data).decode()


def post(port, path, body, headers=None):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("POST", path, json.dumps(body), headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


class MemberTest(unittest.TestCase):
    FLAGS = []

    def setUp(self):
        self.member = self.enterContext(Member(BINARY, self.FLAGS))

    def call(self, route, **body):
        status, _, text = post(self.member.port, "/v3/" + route, body)
        self.assertEqual(status, 200, text)
        return json.loads(text)


class Etcd3gw(MemberTest):
    def setUp(self):
        super().setUp()
        self.client = etcd3gw.Etcd3Client(host="127.0.0.1", port=self.member.port, api_path="/v3/", timeout=60)
        self.addCleanup(self.client.session.close)

    def test_cluster_and_keys(self):
        client = self.client
        self.assertEqual(client.status()["leader"], client.members()[0]["ID"])
        self.assertTrue(client.create("/app/a", "1"))
        self.assertFalse(client.create("/app/a", "2"))
        self.assertTrue(client.put("/app/b", "zwölf".encode()))
        self.assertEqual(client.get("/app/b"), ["zwölf".encode()])
        self.assertFalse(client.replace("/app/a", "0", "3"))
        self.assertTrue(client.replace("/app/a", "1", "3"))
        self.assertEqual(client.get("/app/a", metadata=True)[0][1]["version"], "2")
        self.assertEqual([meta["key"] for _, meta in client.get_prefix("/app/", sort_order="descend")],
                         [b"/app/b", b"/app/a"])
        result = client.transaction({"success": [{"request_range": {"key": b64(b"/app/a")}}]})
        self.assertEqual(result["responses"][0]["response_range"]["kvs"][0]["value"], b64(b"3"))
        self.assertTrue(client.delete("/app/a"))
        self.assertFalse(client.delete("/app/a"))
        self.assertTrue(client.delete_prefix("/app/"))
        self.assertEqual(client.get_prefix("/app/"), [])

    def test_leases_and_locks(self):
        lease = self.client.lease(ttl=600)
        self.client.put("leased", "v", lease=lease)
        self.assertEqual(lease.keys(), [b"leased"])
        self.assertEqual(lease.refresh(), 600)
        self.assertGreater(lease.ttl(), 0)
        self.assertTrue(lease.revoke())
        self.assertEqual(self.client.get("leased"), [])
        with self.client.lock("lock", ttl=600) as lock:
            self.assertTrue(lock.is_acquired())
            self.assertEqual(lock.refresh(), 600)
            self.assertFalse(self.client.lock("lock").acquire())
        self.assertTrue(self.client.lock("lock").acquire())

    def test_watches(self):
        events, cancel = self.client.watch_prefix("/w/")
        self.addCleanup(cancel)
        large = b"x" * MIB  # this client needs each message in one chunk
        self.client.put("/w/a", large)
        self.client.delete("/w/a")
        self.assertEqual(next(events)["kv"]["value"], large)
        self.assertEqual(next(events)["type"], "DELETE")
        self.assertEqual(self.client.watch_once("/w/a", timeout=60, start_revision=1)["kv"]["value"], large)


class WebSocket(MemberTest):
    def test_watch(self):
        # The library validates UTF-8 in Python, byte by byte. recv() decodes it anyway.
        ws = websocket.create_connection(f"ws://127.0.0.1:{self.member.port}/v3/watch", timeout=60,
                                         skip_utf8_validation=True)
        self.addCleanup(ws.close)
        ws.send(json.dumps({"create_request": {"key": b64(b"a"), "range_end": b64(b"b"), "prev_kv": True}}))
        self.assertTrue(json.loads(ws.recv())["result"]["created"])
        values = [b64(os.urandom(size)) for size in (1, 1000, *[MIB] * 6)]
        for i, value in enumerate(values):
            self.call("kv/put", key=b64(b"a%d" % i), value=value)
            self.assertEqual(json.loads(ws.recv())["result"]["events"][0]["kv"]["value"], value)
        self.call("kv/deleterange", key=b64(b"a"), range_end=b64(b"b"))  # one revision that is sent in fragments
        self.assertEqual([event["prev_kv"]["value"] for event in json.loads(ws.recv())["result"]["events"]], values)
        ws.send(json.dumps({"cancel_request": {"watch_id": 0}, "padding": "p" * 70_000}))
        self.assertTrue(json.loads(ws.recv())["result"]["canceled"])


class Identity(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(Member(BINARY, ["--bcrypt-cost=4"], tls=True, client_certificates=True))
        self.tls = ssl.create_default_context(cafile=self.member.ca[0])
        self.tls.load_cert_chain(*make_certificate(self.member.folder, "root", "/CN=root", self.member.ca))
        for route, body in (("user/add", {"name": "root", "password": "r"}), ("role/add", {"name": "root"}),
                            ("user/grant", {"user": "root", "role": "root"}),
                            ("user/add", {"name": "guest", "password": "g"}), ("enable", {})):
            self.assertEqual(self.call("auth/" + route, body)[0], 200)
        self.guest_token = self.call("auth/authenticate", {"name": "guest", "password": "g"})[1]["token"]

    def call(self, route, body, **headers):
        connection = http.client.HTTPSConnection("127.0.0.1", self.member.port, timeout=60, context=self.tls)
        with contextlib.closing(connection):
            connection.request("POST", "/v3/" + route, json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.load(response)

    def test_the_certificate_names_the_user_unless_there_is_a_token_or_a_foreign_origin(self):
        def put(**headers):
            return self.call("kv/put", {"key": b64(b"k")}, **headers)[0]

        self.assertEqual(put(), 200)
        self.assertEqual(put(Authorization=self.guest_token), 403)
        self.assertEqual(put(Origin="https://elsewhere"), 403)
        self.assertEqual(put(Origin="https://elsewhere", Authorization="made up"), 401)

    def test_a_websocket_carries_a_token(self):
        def is_allowed(**options):
            ws = websocket.create_connection(f"wss://127.0.0.1:{self.member.port}/v3/watch", timeout=60,
                                             sslopt={"context": self.tls}, suppress_origin=True, **options)
            with contextlib.closing(ws):
                ws.send(json.dumps({"create_request": {"key": b64(b"k")}}))
                return "canceled" not in json.loads(ws.recv())["result"]

        self.assertTrue(is_allowed())
        self.assertFalse(is_allowed(subprotocols=["Bearer", self.guest_token]))


class Flags(unittest.TestCase):
    def test_without_the_gateway(self):
        with Member(BINARY, ["--enable-grpc-gateway=false"]) as member:
            self.assertEqual(post(member.port, "/v3/maintenance/status", {})[0], 404)

    def test_cors_and_host_whitelist(self):
        with Member(BINARY, ["--cors=https://a, https://b", "--host-whitelist=127.0.0.1,db"]) as member:
            status, headers, _ = post(member.port, "/v3/maintenance/status", {}, {"Origin": "https://b"})
            self.assertEqual((status, headers["Access-Control-Allow-Origin"]), (200, "https://b"))
            self.assertEqual(post(member.port, "/v3/maintenance/status", {}, {"Host": "other"})[0], 421)

    def test_a_port_for_http(self):
        def serves_grpc(port):
            """An empty message to Status; curl prints the trailers."""
            command = ["curl", "-s", "--http2-prior-knowledge", "-D-", "-o/dev/null", "--data-binary", "@-",
                       "-H", "content-type: application/grpc", f"127.0.0.1:{port}/etcdserverpb.Maintenance/Status"]
            return b"grpc-status: 0" in subprocess.run(command, input=bytes(5), capture_output=True).stdout

        port, = free_ports(1)
        with Member(BINARY, [f"--listen-client-http-urls=http://127.0.0.1:{port}"]) as member:
            self.assertEqual(post(port, "/v3/maintenance/status", {})[0], 200)
            status, _, text = post(member.port, "/v3/maintenance/status", {})
            self.assertEqual(status, 404)
            self.assertIn(b"--listen-client-http-urls", text)
            self.assertEqual((serves_grpc(member.port), serves_grpc(port)), (True, False))


class Memory(MemberTest):
    """Each group of clients would hold 200 MiB or more if the server took all it sends or asks for."""
    BOUND = 32 * MIB
    # Each of up to four I/O threads has a budget of at least 2.5 MiB, and reads one whole request beyond it.
    UPLOAD_BOUND = BOUND + 4 * 5 * MIB
    FLAGS = [f"--memory-bytes={1024 * MIB}"]  # the budgets grow with the memory

    def open_clients(self, count, data):
        """Connects `count` clients, which send as much of `data` as the server takes and read nothing."""
        unsent = {}
        for _ in range(count):
            client = self.enterContext(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65536)
            client.connect(("127.0.0.1", self.member.port))
            client.setblocking(False)
            unsent[client] = memoryview(data)
        peak = 0
        for _ in range(60):
            for client, rest in unsent.items():
                with contextlib.suppress(OSError):
                    unsent[client] = rest[client.send(rest):]
            self.call("kv/range", key=b64(b"others are served"))
            peak = max(peak, self.member.resident_bytes())
        return peak

    def assert_bounded(self, name, count, data, bound=BOUND):
        before = self.member.resident_bytes()
        growth = self.open_clients(count, data) - before
        print(f"{name}: {count} clients, {growth / MIB:.1f} MiB")
        self.assertLess(growth, bound)

    @staticmethod
    def request(route, **fields):
        body = json.dumps(fields)
        return f"POST /v3/{route} HTTP/1.1\r\nHost: h\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()

    def fill(self):
        """Stores 40 MiB, which is more than a connection's budget."""
        value = b64(os.urandom(MIB // 2))
        for i in range(80):
            self.call("kv/put", key=b64(b"k%d" % i), value=value)
        return {"key": b64(b"k"), "range_end": b64(b"l")}, value

    def test_bodies_that_never_end(self):
        self.assert_bounded("stalled bodies", 200, self.request("kv/put", value="A" * 2 * MIB)[:-1], self.UPLOAD_BOUND)

    def test_endless_objects_in_a_stream(self):
        head = b"POST /v3/watch HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\nffffffff\r\n"
        self.assert_bounded("endless objects", 200, head + b'{"x": "' + b"x" * 4 * MIB, self.UPLOAD_BOUND)

    def test_unread_pipelined_responses(self):
        self.call("kv/put", key=b64(b"k"), value=b64(bytes(20_000)))
        self.assert_bounded("unread pipelines", 200, self.request("kv/range", key=b64(b"k")) * 10_000)

    def test_unread_ranges_and_watches(self):
        keys, value = self.fill()
        self.assertEqual([kv["value"] for kv in self.call("kv/range", **keys)["kvs"]], [value] * 80)
        self.assert_bounded("unread ranges", 50, self.request("kv/range", **keys))
        self.assert_bounded("unread watches", 10, self.request("watch", create_request={**keys, "start_revision": 1}))

    def test_unread_events_are_shared(self):
        before = self.member.resident_bytes()
        self.open_clients(200, self.request("watch", create_request={"key": b64(b"k")}))
        watcher = http.client.HTTPConnection("127.0.0.1", self.member.port, timeout=60)
        self.addCleanup(watcher.close)
        watcher.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64(b"k")}}))
        events = watcher.getresponse()
        events.readline()
        for _ in range(3):
            value = b64(os.urandom(MIB))
            self.call("kv/put", key=b64(b"k"), value=value)
            self.assertEqual(json.loads(events.readline())["result"]["events"][0]["kv"]["value"], value)
        growth = self.member.resident_bytes() - before
        print(f"unread events: 200 clients, {growth / MIB:.1f} MiB")
        self.assertLess(growth, 2 * self.BOUND)  # the puts count too

    def test_a_client_that_leaves_frees_its_lock_request(self):
        def waiters():
            return self.call("kv/range", key=b64(b"lock/"), range_end=b64(b"lock0")).get("count")

        first, second = (self.call("lease/grant", TTL=600)["ID"] for _ in range(2))
        self.call("lock/lock", name=b64(b"lock"), lease=first)
        with socket.create_connection(("127.0.0.1", self.member.port)) as client:
            client.sendall(self.request("lock/lock", name=b64(b"lock"), lease=second))
            wait_until(lambda: waiters() == "2", "the second client to wait")
        wait_until(lambda: waiters() == "1", "the request to be cancelled")


if __name__ == "__main__":
    unittest.main()
