"""A server for a class of tests, which is read and written through its JSON gateway, and quoratectl.

Each script takes: BUILD_FOLDER [TEST...]
"""
import base64
import contextlib
import fcntl
import http.client
import json
import os
import select
import shutil
import socket
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support/python"))
from member import Member, free_ports, listen, wait_until  # noqa: E402

BUILD = Path(sys.argv.pop(1)).resolve()
QUORATE = os.environ.get("QUORATE_BIN") or str(BUILD / "bin/quorate")
ETCD = os.environ.get("QUORATE_ETCD_NEW") or os.environ.get("QUORATE_ETCD") or shutil.which("etcd")
SEED = int(os.environ.get("QUORATE_SEED", 1))
TIMEOUT = 240
# A plan that lists this key does not fit into the pipe of Case.held().
LONG_KEY = "/app/" + "z" * 2 * os.sysconf("SC_PAGE_SIZE")


def as_bytes(text):
    """In the tests' strings, lone surrogates stand for bytes that are not UTF-8."""
    return text if isinstance(text, bytes) else text.encode(errors="surrogateescape")


def b64(text):
    return base64.b64encode(as_bytes(text)).decode()


def from_b64(text):
    return base64.b64decode(text).decode(errors="surrogateescape")


ALL_KEYS = {"key": b64("\0"), "range_end": b64("\0")}


class Case(unittest.TestCase):
    binary = QUORATE
    flags = ["--bcrypt-cost=4"]

    @classmethod
    def setUpClass(cls):
        if not cls.binary:
            raise unittest.SkipTest("needs etcd")
        cls.member = cls.enterClassContext(Member(cls.binary, cls.flags))
        cls.folder = Path(cls.member.folder)

    def setUp(self):
        self.clear()

    def request(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.member.port, TIMEOUT)) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            text = response.read().decode()
            self.assertEqual(response.status, 200, text)
            return text

    def call(self, path, **fields):
        return json.loads(self.request("POST", "/v3/" + path, json.dumps(fields)))

    def clear(self):
        self.call("kv/deleterange", **ALL_KEYS)

    def delete(self, key):
        self.call("kv/deleterange", key=b64(key))

    def put(self, values, leased=False):
        lease = self.call("lease/grant", TTL=9000)["ID"] if leased else 0
        puts = [{"request_put": {"key": b64(k), "value": b64(v), "lease": lease}} for k, v in values.items()]
        for at in range(0, len(puts), 128):
            self.call("kv/txn", success=puts[at:at + 128])

    def values(self):
        found = self.call("kv/range", **ALL_KEYS).get("kvs", [])
        return {from_b64(kv["key"]): from_b64(kv.get("value", "")) for kv in found}

    def revision(self):
        return int(self.call("kv/range", key=b64("any"))["header"]["revision"])

    def command(self, *words, url=None):
        return [BUILD / "bin/quoratectl", f"--endpoints={url or self.member.url}", "--command-timeout=2m",
                "--dial-timeout=2m", *words]

    def ctl(self, *words, stdin="", code=0, url=None):
        """Returns the standard output, and leaves standard error in self.err. A dict is sent as JSON."""
        data = as_bytes(json.dumps(stdin) if isinstance(stdin, dict) else stdin)
        done = subprocess.run(self.command(*words, url=url), input=data, capture_output=True, timeout=TIMEOUT)
        self.err = done.stderr.decode()
        self.assertEqual(done.returncode, code, self.err)
        return done.stdout.decode()

    def apply(self, source, *flags, **options):
        return self.ctl("import", "-", "--apply", *flags, stdin=source, **options)

    def refused(self, error, *words, stdin="", code=3):
        before = self.revision()
        output = self.ctl(*words, stdin=stdin, code=code)
        self.assertRegex(self.err, error)
        self.assertEqual(self.revision(), before)
        return output

    def held(self, words, meanwhile, code):
        """Calls meanwhile() between planning and writing, while the command waits to print LONG_KEY."""
        reader, writer = os.pipe()
        fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 1)
        command = self.command(*words, "--apply", "--limit=0")
        with subprocess.Popen(command, stdout=writer, stderr=writer) as process, open(reader) as pipe:
            os.close(writer)
            self.assertTrue(select.select([pipe], [], [], TIMEOUT)[0])
            meanwhile()
            output = pipe.read()
        self.assertEqual(process.returncode, code, output[-500:])
        return output

    @contextlib.contextmanager
    def proxy(self, marker, intercept):
        """Yields a URL. intercept(send) gets each request with the marker, and returns whether to disconnect."""
        def relay(client):
            with client, socket.create_connection(("127.0.0.1", self.member.port)) as server:
                while data := (source := select.select([client, server], [], [])[0][0]).recv(1 << 20):
                    if source is server or marker not in data:
                        (client if source is server else server).sendall(data)
                    elif intercept(lambda: server.sendall(data)):
                        return

        def accept():
            while True:
                pool.submit(relay, listener.accept()[0])

        [port] = free_ports(1)
        with listen(port) as listener, ThreadPoolExecutor(16) as pool:
            pool.submit(accept)
            try:
                yield f"http://127.0.0.1:{port}"
            finally:
                listener.shutdown(socket.SHUT_RDWR)

    def losing_response(self, value, afterwards=lambda: None):
        """A proxy that loses the response to the first write of this value."""
        before = self.revision()

        def intercept(send):
            is_first = self.revision() == before
            send()
            if is_first:
                wait_until(lambda: self.revision() > before, "the write")
                afterwards()
            return is_first
        return self.proxy(value.encode(), intercept)
