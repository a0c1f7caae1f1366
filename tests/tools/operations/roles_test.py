"""The commands that the manual gives each built-in role, and the audit log's flags, with real programs."""
import json
import os
import re
import shlex
import signal
import subprocess
import unittest

from fixture import BUILD, ROOT, SECONDS, ClusterTest, wait_until


class Secured(ClusterTest):
    def start(self, *flags):
        [self.member] = self.plan(1)
        self.member.start("--bcrypt-cost=4", *(flag.replace("@", str(self.folder)) for flag in flags))
        self.member.wait_for_log()
        for line in ("user add root:r", "user grant-role root root", "auth enable"):
            self.ctl(line)

    def etcdctl(self, *words):
        subprocess.run([os.environ.get("QUORATE_ETCDCTL", "etcdctl"), "--endpoints", self.member.urls["client"],
                        "--command-timeout=30s", "--user=root:r", *words], check=True, timeout=SECONDS,
                       capture_output=True, env={**os.environ, "ETCDCTL_API": "3"})


class Roles(Secured):
    def setUp(self):
        self.start()
        page = (ROOT / "docs/operate/roles.md").read_text()
        for line in re.findall(r"^quoratectl (role .*)$", page, re.MULTILINE):
            self.etcdctl(*shlex.split(line))
        self.etcdctl("role", "add", "quorate:monitor")
        for name in ("monitor", "operator", "backup"):
            self.etcdctl("user", "add", f"{name}:p")
            self.etcdctl("user", "grant-role", name, f"quorate:{name}")
        self.etcdctl("put", "/shop/cart", "value")

    def test_each_role_runs_its_commands_and_an_error_names_the_missing_role(self):
        self.assertIn("/shop/", self.ctl("--user=monitor:p du"))
        self.assertIn("/shop/", self.ctl("--user=monitor:p top --totals"))
        for line in ("compaction 2", "defrag", "endpoint hashkv", "alarm disarm"):
            self.ctl(f"--user=operator:p {line}")
            if line != "alarm disarm":
                self.assertIn("permission denied", self.ctl(f"--user=monitor:p {line}", code=None))
        self.ctl("--user=backup:p snapshot save saved.db")
        self.assertIn("quorate:backup", self.ctl("--user=operator:p snapshot save refused.db", code=None))
        self.assertIn("quorate:monitor", self.ctl("--user=backup:p top", code=1))

        self.etcdctl("role", "revoke-permission", "quorate:backup", "", "--prefix")
        self.assertIn("read permission on all keys", self.ctl("--user=backup:p backup run --to ./backup", code=1))

    def test_du_needs_only_the_prefix(self):
        for line in ("role add shop", "role grant-permission shop read /shop/ --prefix", "user add shop:p",
                     "user grant-role shop shop"):
            self.ctl(f"--user=root:r {line}")
        self.assertIn("/shop/cart", self.ctl("--user=shop:p du /shop/"))
        self.ctl("--user=shop:p du /shop/ --writes=10ms")
        self.assertIn("read permission on the whole prefix", self.ctl("--user=shop:p du", code=1))


class AuditLog(Secured):
    def records(self, pattern="audit*.log"):
        return [json.loads(line) for path in sorted(self.folder.glob(pattern))
                for line in path.read_text().splitlines(keepends=True) if line.endswith("\n") and '"method"' in line]

    def await_revision(self, revision, pattern="audit*.log"):
        return wait_until(lambda: [one for one in self.records(pattern) if one.get("mod-revision") == revision],
                          f"the record of revision {revision}")

    def test_results_and_no_reads_on_stdout(self):
        self.start("--audit-log=stdout", "--audit-log-results", "--audit-log-reads=false")
        self.member.process.send_signal(signal.SIGHUP)
        self.ctl("--user=root:r get k")
        self.ctl("--user=root:r put k v")
        [record] = self.await_revision(2, "m0.log")
        self.assertEqual((record["user"], record["result"], record["keys"]),
                         ("root", "ok", [{"key": "k", "access": "write"}]))
        self.assertFalse([one for one in self.records("m0.log") if one["method"].endswith("/Range")])

    def test_long_records_stay_whole_in_a_pipe_that_the_log_shares(self):
        [member] = self.plan(1)
        process = self.enterContext(subprocess.Popen(
            [f"{BUILD}/bin/quorate", f"--data-dir={member.data}", f"--listen-client-urls={member.urls['client']}",
             f"--advertise-client-urls={member.urls['client']}", f"--listen-peer-urls={member.urls['peer']}",
             "--audit-log=stdout", "--audit-log-results", "--warning-unary-request-duration=1ns"],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.addCleanup(process.kill)
        self.assertTrue(any(b"ready to serve client requests" in line for line in process.stdout))
        puts = [{"request_put": {"key": f"{number:04}" * 100}} for number in range(100)]
        for _ in range(40):  # Both threads wait for the full pipe meanwhile.
            member.call("kv/txn", {"success": puts})
        self.assertTrue(any(json.loads(line).get("mod-revision") == 41 for line in process.stdout))

    def test_a_v2_swap_that_lost_has_failed_and_shows_no_value(self):
        self.start("--audit-log=@/audit.log", "--audit-log-results", "--enable-v2")
        headers = {"Authorization": "Basic cm9vdDpy", "Content-Type": "application/x-www-form-urlencoded"}
        for query in ("", "?prevValue=guess"):
            self.member.get(f"/v2/keys/k{query}", "client", method="PUT", body="value=hidden", headers=headers)

        def results():
            return [one["result"] for one in self.records() if one["method"].endswith("V2/Write") and "result" in one]
        wait_until(lambda: len(results()) == 2, "two results")
        self.assertEqual(results(), ["ok", "failed"])
        self.assertNotRegex(str(self.records()), "hidden|guess")

    def test_rotation_loses_no_record_and_outlasts_a_reopening(self):
        self.start("--audit-log=@/audit.log", "--audit-log-results", '--audit-log-rotation={"maxsize": 1}')
        self.member.process.send_signal(signal.SIGHUP)
        headers = {"Authorization": self.member.call("auth/authenticate", {"name": "root", "password": "r"})["token"]}
        for _ in range(400):
            self.member.call("kv/put", {"key": "a2V5" * 1000}, headers)
        self.await_revision(401)
        self.assertEqual(sorted(one["mod-revision"] for one in self.records() if "mod-revision" in one),
                         list(range(2, 402)))
        files = list(self.folder.glob("audit*.log"))
        self.assertGreaterEqual(len(files), 3)
        self.assertEqual({path.stat().st_mode & 0o777 for path in files}, {0o600})

    def test_flags_that_cannot_take_effect_are_refused(self):
        self.plan(0)
        for flags, cure in ((["--audit-log-results"], "set --audit-log"),
                            (["--audit-log=stdout", "--audit-log-rotation={}"], "only a file"),
                            (["--audit-log=/dev/stdout", "--audit-log-rotation={}"], "only a file"),
                            (["--audit-log=audit", "--audit-log-rotation=100"], "is not a JSON object")):
            done = subprocess.run([f"{BUILD}/bin/quorate", "--check-config", *flags], cwd=self.folder, text=True,
                                  capture_output=True, timeout=SECONDS)
            self.assertNotEqual(done.returncode, 0, flags)
            self.assertIn(cure, done.stderr)


if __name__ == "__main__":
    unittest.main()
