"""--limits-file, `quoratectl top` and tracing, with the real programs.

usage: programs.py BIN_FOLDER [TEST_CLASS...]
"""
import base64
import contextlib
import fcntl
import http.client
import json
import os
import pty
import re
import select
import socket
import struct
import subprocess
import sys
import tempfile
import termios
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support/python"))
from member import Member, free_ports, wait_until  # noqa: E402

BIN = sys.argv.pop(1)
TOO_MANY = "etcdserver: too many requests"
NO_WRITES = '[[limit]]\naddress = "127.0.0.0/8"\nwrites = 0\n'


def b64(text):
    return base64.b64encode(text.encode()).decode()


class MemberTest(unittest.TestCase):
    FLAGS = []

    def setUp(self):
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "limits.toml"
        self.file.write_text("")
        self.member = self.enterContext(
            Member(f"{BIN}/quorate", [f"--limits-file={self.file}", "--enable-v2", "--bcrypt-cost=4", *self.FLAGS]))

    def send(self, method, path, body=None):
        connection = self.enterContext(
            contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.member.port, timeout=60)))
        connection.request(method, path, body, {"content-type": "application/x-www-form-urlencoded"})
        return connection.getresponse()

    def ask(self, method, path, body=None):
        response = self.send(method, path, body)
        return response.status, response.read().decode()

    def put(self, key="k"):
        return self.ask("POST", "/v3/kv/put", json.dumps({"key": b64(key)}))

    def command(self, endpoints, *words):
        return [f"{BIN}/quoratectl", f"--endpoints={endpoints}", "--command-timeout=60s", "--dial-timeout=60s", *words]

    def ctl_at(self, endpoints, *words):
        done = subprocess.run(self.command(endpoints, *words), capture_output=True, text=True)
        return done.stdout + done.stderr

    def ctl(self, *words):
        return self.ctl_at(self.member.url, *words)

    def change(self, action, message="loaded the limits"):
        before = self.member.log().count(message)
        action()
        wait_until(lambda: self.member.log().count(message) > before, message)

    def limit(self, text):
        self.change(lambda: self.file.write_text(text))

    def findings(self):
        return " ".join(finding["message"] for finding in json.loads(self.ctl("status", "-w", "json"))["findings"])


class Limits(MemberTest):
    def test_every_protocol_is_refused_alike(self):
        self.assertEqual(self.ask("PUT", "/v2/keys/held", "value=1&ttl=600")[0], 201)
        self.limit(NO_WRITES + "watches = 1\n")
        for status, body in (self.put(), self.ask("PUT", "/v2/keys/k", "value=1")):
            self.assertEqual(status, 429)
            self.assertIn(TOO_MANY, body)
            self.assertNotIn("Internal", body)
        etcdctl = subprocess.run(["etcdctl", f"--endpoints={self.member.url}", "--command-timeout=60s",
                                  "--dial-timeout=60s", "put", "k", "v"],
                                 capture_output=True, text=True, env={**os.environ, "ETCDCTL_API": "3"})
        self.assertIn(f"Error: {TOO_MANY}", etcdctl.stderr)
        self.assertEqual(self.ask("PUT", "/v2/keys/held", "refresh=true&ttl=600&prevExist=true")[0], 200)
        self.assertEqual(self.ask("GET", "/v2/keys/held")[0], 200)
        self.assertEqual(self.ask("GET", "/health")[0], 200)

        self.assertEqual(self.send("GET", "/v2/keys/held?wait=true").status, 200)
        self.assertEqual(self.ask("GET", "/v2/keys/held?wait=true")[0], 429)
        watch = self.send("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("k")}}))
        self.assertIn(TOO_MANY, json.loads(watch.readline())["result"]["cancel_reason"])
        wait_until(lambda: self.put() and "top --sort=limited" in self.findings(), "the finding")

    def test_a_v2_lock_can_be_released(self):
        self.ask("PUT", "/v2/keys/lock", "value=me&ttl=600")
        self.ask("PUT", "/v2/keys/plain", "value=me")
        self.limit(NO_WRITES)
        self.assertEqual(self.ask("DELETE", "/v2/keys/plain?prevValue=me")[0], 429)
        self.assertEqual(self.ask("DELETE", "/v2/keys/lock?prevValue=me")[0], 200)

    def test_restore_keys_stops_at_a_full_prefix(self):
        self.put("/t/a")
        revision = json.loads(self.put("/t/b")[1])["header"]["revision"]
        self.ctl("del", "/t/b")
        self.limit('[[quota]]\nprefix = "/t/"\nkeys = 1\n')
        output = self.ctl("restore-keys", "/t/**", f"--revision={revision}", "--apply")
        self.assertIn("Raise the quota", output)
        self.assertNotIn("outcome unknown", output)
        self.assertIn('quorate_prefix_quota_exceeded_total{prefix="/t/"} 0\n', self.ask("GET", "/metrics")[1])

    def test_a_quota_shows_in_du_status_and_the_metrics(self):
        self.put("/t/a")
        self.limit('[[quota]]\nprefix = "/t/"\nsize = "1 kB"\nkeys = 2\n')
        self.assertNotIn("/t/", self.findings())
        self.assertEqual([self.put(key)[0] for key in ("/t/b", "/t/c", "/u/c")], [200, 429, 200])
        self.assertRegex(self.ctl("du"), r"/t/  \d+ B of 1.0 kB \(\d %\), 2 of 2 keys \(100 %\)")
        self.assertEqual(json.loads(self.ctl("du", "-w", "json"))["quotas"][0]["max_bytes"], 1000)
        self.assertNotIn("Quotas", self.ctl("du", "/u/"))
        self.assertIn("The prefix /t/ uses 100 % of its quota, and refuses new keys", self.findings())
        metrics = self.ask("GET", "/metrics")[1]
        self.assertIn('quorate_prefix_quota_used_ratio{prefix="/t/",enforced="true"} 1\n', metrics)
        self.assertIn('quorate_prefix_quota_exceeded_total{prefix="/t/"} 1\n', metrics)
        self.change(lambda: self.file.write_text('[[quota]]\nprefix = "/t/"\n'), "limits.toml:1: quota")
        self.assertEqual(self.put("/t/c")[0], 429)

    def test_a_wrong_or_missing_file_leaves_the_last_good_one_in_force(self):
        self.limit(NO_WRITES)
        self.change(lambda: self.file.write_text(NO_WRITES + "reads = many\n"), "limits.toml:4: is not TOML")
        self.assertEqual(self.put()[0], 429)
        self.assertIn("--limits-file", self.findings())
        self.change(self.file.unlink, "limits.toml: No such file")
        self.assertEqual(self.put()[0], 429)
        # As Kubernetes replaces the files of a ConfigMap.
        self.file.with_name("new").write_text("# none\n")
        self.change(lambda: self.file.symlink_to("new"))
        self.assertEqual(self.put()[0], 200)
        self.assertIn("\nquorate_limits_file_invalid 0\n", self.ask("GET", "/metrics")[1])

    def test_a_wrong_file_prevents_the_start(self):
        self.file.write_text("[[limit]]\nusr = 'a'\n")
        with self.assertRaisesRegex(RuntimeError, "limits.toml:2: limit.usr: .* did you mean limit.user"):
            Member(f"{BIN}/quorate", [f"--limits-file={self.file}"])
        check = subprocess.run([f"{BIN}/quorate", "--check-config", f"--data-dir={self.file.parent}/data",
                                f"--limits-file={self.file}"], capture_output=True, text=True)
        self.assertEqual(check.returncode, 1)
        self.assertIn("limits.toml:2", check.stderr)


class Top(MemberTest):
    FLAGS = ["--warning-unary-request-duration=1ns", "--warning-apply-duration=1ns"]
    USER, KEY = "eve\x1b[2J", "/a\x1b]0;x\x07\n/k"

    def test_names_and_keys_stay_text(self):
        for step in ("user add root:r", "user grant-role root root", f"user add {self.USER}:e", "role add r",
                     "role grant-permission r readwrite --prefix /", f"user grant-role {self.USER} r", "auth enable"):
            self.ctl(*step.split(" "))
        self.assertEqual(self.ctl(f"--user={self.USER}:e", "put", self.KEY, "v" * 100_000), "OK\n")
        self.assertIn("permission denied", self.ctl(f"--user={self.USER}:e", "top"))

        lines = self.ctl("--user=root:r", "top", "--totals", "--sort=bytes").splitlines()
        self.assertRegex(lines[2], r'^"eve\\x1b\[2J" +2 +1 +100 kB .* "/a\\x1b\]0;x\\a\\n/"$')
        self.assertTrue(all(line.isprintable() for line in lines))
        self.assertIn("BEHIND", self.ctl("--user=root:r", "top", "--sort=behind"))
        report = json.loads(self.ctl("--user=root:r", "top", "--totals", "--sort=writes", "--limit=1", "-w", "json"))
        self.assertEqual([(row["caller"], row["prefix"], row["writes"]) for row in report["callers"]],
                         [(self.USER, b64(self.KEY[:-1]), 1)])

        def slow_lines():
            lines = (json.loads(line) for line in self.member.log().splitlines(keepends=True) if line.endswith("\n"))
            return {line["msg"] for line in lines if line.get("user") == self.USER}
        wait_until(lambda: slow_lines() >= {"request stats", "apply request took too long"}, "the slow log")

        self.ctl(f"--user={self.USER}:e", "get", "other")
        lines = self.ctl("--user=root:r", "top", "--slow", "--limit=100").splitlines()
        self.assertTrue(all(line.isprintable() for line in lines))
        row = r'(?m)^ *[\d.]+m?s +\d+s +\d+% +default +"eve\\x1b\[2J" +Put +"/a\\x1b\]0;x\\a\\n/k" +\w.* [\d.]+m?s$'
        self.assertRegex("\n".join(lines), row)
        self.assertIn("failed: etcdserver: permission denied", "\n".join(lines))

    def test_lists_the_slowest_requests_first(self):
        for name in "abc":
            self.put(name)
        requests = json.loads(self.ctl("top", "--slow", "-w", "json"))["requests"]
        self.assertEqual(sorted((each["method"], each["caller"], each["key"]) for each in requests),
                         [("/etcdserverpb.KV/Put", "127.0.0.1", b64(name)) for name in "abc"])
        times = [sum(each["steps_ns"].values()) for each in requests]
        self.assertEqual([each["time_ns"] for each in requests], sorted(times, reverse=True))
        text = self.ctl("top", "--slow", "--limit=2")
        self.assertRegex(text, r"\AThe slowest 2 of 3 slow requests in the last 10m0s.\n.*STEPS\n.*Put.*\n.*Put.*\n\n"
                               r'In \d of 3, the longest step was "[a-z ]+":\n\w')
        self.assertEqual(self.ctl("top", "--slow", "--since=1ns"),
                         "No slow requests in the last 1ns. --since=0 adds 3 older.\n")
        for words, error in ((["--slow", "--totals"], "neither --sort nor --totals"), (["--since=1m"], "needs --slow"),
                             (["--slow", "--since=-1s"], "must not be negative")):
            self.assertIn(error, self.ctl("top", *words))

    def test_names_the_cure_if_a_login_finds_no_quorum(self):
        for step in ("user add root:r", "user grant-role root root", "auth enable",
                     f"--user=root:r member add absent --peer-urls=http://127.0.0.1:{self.member.port}"):
            self.ctl(*step.split(" "))
        self.assertIn("use a certificate", self.ctl("--user=root:r", "--command-timeout=2s", "top"))

    def test_says_that_etcd_lacks_the_call(self):
        with Member("etcd") as etcd:
            self.assertIn("does not count its callers", self.ctl_at(etcd.url, "top"))

    def test_refreshes_on_a_terminal_and_outlasts_the_member(self):
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 14, 80, 0, 0))
        command = self.command(self.member.url, "top", "--totals", "--interval=50ms", "--command-timeout=3s")
        top = self.enterContext(
            subprocess.Popen(command, stdout=theirs, stderr=theirs, env={**os.environ, "TERM": "xterm"}))
        self.addCleanup(top.kill)
        os.close(theirs)
        output = bytearray()

        def shows(text):
            while select.select([ours], [], [], 0)[0]:
                output.extend(os.read(ours, 65536))
            return text.encode() in output

        wait_until(lambda: shows("CALLER"), "the first screen")
        for name in "abcdefghh":
            self.put(f"/{name}/k")
        wait_until(lambda: shows("\n/h/ "), "a refresh")
        self.assertLess(max(screen.count(b"\n") for screen in output.split(b"\x1b[H")), 14)
        self.assertLessEqual(max(map(len, re.sub(r"\x1b\[[?\d]*\w", "", output.decode()).splitlines())), 80)
        self.member.process.kill()
        wait_until(lambda: shows("Trying again"), "the error")
        self.assertIsNone(top.poll())


class Tracing(unittest.TestCase):
    def start(self, address, *flags):
        self.member = self.enterContext(Member(f"{BIN}/quorate", [
            "--enable-distributed-tracing", f"--distributed-tracing-address={address}",
            "--distributed-tracing-sampling-rate=1000000", *flags]))

    def put(self):
        subprocess.run([f"{BIN}/quoratectl", f"--endpoints={self.member.url}", "--command-timeout=60s",
                        "--dial-timeout=60s", "put", "k", "v"], check=True, capture_output=True)

    def stop(self):
        self.member.process.terminate()
        self.assertEqual(self.member.process.wait(60), 0)

    def test_serves_without_its_collector_and_logs_that_once(self):
        self.start(f"127.0.0.1:{free_ports(1)[0]}")
        self.put()
        wait_until(lambda: "cannot export traces" in self.member.log(), "the outage's line")
        self.put()
        self.stop()
        self.assertEqual(self.member.log().count("cannot export traces"), 1)

    def test_stops_while_its_collector_hangs(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.settimeout(60)
        self.start(f"127.0.0.1:{listener.getsockname()[1]}")
        self.put()
        connection = self.enterContext(listener.accept()[0])
        connection.settimeout(60)
        connection.sendall(b"\0\0\0\4\0\0\0\0\0")  # HTTP/2's SETTINGS, and then nothing
        received = b""
        while b"etcdserverpb.KV/Put" not in received:
            part = connection.recv(65536)
            self.assertTrue(part)
            received += part
        self.put()
        self.stop()
        with contextlib.suppress(ConnectionResetError):
            while part := connection.recv(65536):
                received += part
        # After a GOAWAY the member would wait for the collector to close its end.
        self.assertNotIn(b"\0\0\x08\x07\0\0\0\0\0", received)

    def test_starts_without_the_grpc_transport(self):
        plugins = Path(self.enterContext(tempfile.TemporaryDirectory())) / "plugins.toml"
        plugins.write_text('[[transport]]\nplugin = "transport-tcp"\n[peer]\ntransport = "transport-tcp"\n')
        self.start(f"127.0.0.1:{free_ports(1)[0]}", f"--plugins={plugins}")
        self.assertIn("traces are not exported; add transport-grpc", self.member.log())


if __name__ == "__main__":
    unittest.main()
