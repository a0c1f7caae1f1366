"""Input that quoratectl would not use is an error, and so is a request that has had no effect."""
import json
import os
import shlex
import subprocess
import unittest

from fixture import BUILD, SECONDS, Cluster


class UnusedInput(unittest.TestCase):
    def setUp(self) -> None:
        cluster = self.enterContext(Cluster(f"{BUILD}/bin/quorate", 1, ["--enable-v2", "--bcrypt-cost=4"]))
        [self.member] = cluster.members
        self.environment = {**os.environ, "ETCDCTL_ENDPOINTS": self.member.urls["client"],
                            "ETCDCTL_COMMAND_TIMEOUT": "30s", "PATH": f"{BUILD}/bin:{os.environ['PATH']}"}

    def ctl(self, line: str, code: int = 0, stdin: str = "") -> str:
        done = subprocess.run(["quoratectl", *shlex.split(line)], input=stdin, text=True, env=self.environment,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=SECONDS)
        self.assertEqual(done.returncode, code, f"{line}: {done.stdout}")
        return done.stdout

    def test_only_commands_that_read_ignore_surplus_words(self) -> None:
        self.assertRegex(self.ctl("put greeting hello world", 128), '"world".*put quotes around')
        self.assertIn('"world"', self.ctl("txn", 3, "\nput greeting hello world\n\n\n"))
        for line in ("defrag x", "check perf x", "check datascale x", "downgrade cancel x",
                     "role grant-permission r read a b x", "role revoke-permission r a b x"):
            self.assertIn('unexpected argument "x"', self.ctl(line, 128))
        self.assertRegex(self.ctl("get a z x"), r'\AWarning: ignoring unexpected argument "x".*\n\Z')

    def test_v2_writes_refuse_surplus_words_and_an_empty_condition(self) -> None:
        self.environment["ETCDCTL_API"] = "2"
        self.ctl("set /a old")
        for line in ("set /a new", "mk /b new", "update /a new", "rm /a", "rmdir /a", "mkdir /d", "setdir /d",
                     "updatedir /d"):
            self.assertIn('unexpected argument "x"', self.ctl(line + " x", 1))
        for line in ("set /a new --swap-with-value ''", "rm /a --with-value ''"):
            self.assertIn("nothing would be compared", self.ctl(line, 1))
        self.assertRegex(self.ctl("get /a x"), "Warning: .*\nold\n")

    def test_a_transaction_with_a_surplus_blank_line_is_not_sent(self) -> None:
        for script in ('mod("a") = "0"\n\n\nput a 1\n\n\nget a\n\n', '\n\nput a 1\n\n', '\nput a 1\n\n\nget a\n',
                       "\nput a 1\n\n\n" + "\n" * 10_000 + "get a\n"):
            self.assertIn("exactly one blank line", self.ctl("txn", 3, script))
        self.assertEqual(self.ctl("get a"), "")

    def test_a_transaction_does_not_wait_for_the_end_of_its_input(self) -> None:
        with subprocess.Popen(["quoratectl", "txn"], env=self.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.DEVNULL, bufsize=0) as process:
            process.stdin.write(b"\nput a 1\n\n\n \r\n\n")
            self.assertEqual(process.wait(SECONDS), 0)
        self.assertEqual(self.ctl("get a"), "a\n1\n")

    def test_keep_alive_fails_if_the_lease_is_gone(self) -> None:
        self.assertEqual(self.ctl("lease keep-alive 77", 2), "lease 0000000000000077 expired or revoked.\n")

    def test_a_lock_needs_the_command_that_it_announces(self) -> None:
        self.environment["ETCDCTL_COMMAND_TIMEOUT"] = "1ns"  # so that it does not hold the lock
        self.assertIn("no command follows", self.ctl("lock job --", 128))
        self.assertIn("needs a command", self.ctl("lock job --keep-running", 128))

    def test_an_empty_password_is_not_stored(self) -> None:
        self.assertIn("could not log in", self.ctl("user add root:", 128))
        root = json.dumps({"name": "root", "password": ""})
        self.assertEqual(self.member.get("/v3/auth/user/add", "client", method="POST", body=root)[0], 400)
        self.ctl("user add root:secret")
        self.assertIn("is empty", self.ctl("user passwd root --interactive=false", 128, "\n"))
        self.assertIn("cannot be combined", self.ctl("user add a --no-password --new-user-password=x", 128))
        for line in ("user add a --interactive=false", "user add b:"):
            self.assertIn("cannot log in", self.ctl(line, stdin="\n"))
        self.ctl("user passwd a --interactive=false", stdin="later\n")
        self.ctl("auth enable")
        for login in ("root:secret", "a:later"):
            self.ctl(f"--user={login} user get a")
        login = json.dumps({"name": "b", "password": ""})
        self.assertEqual(self.member.get("/v3/auth/authenticate", "client", method="POST", body=login)[0], 400)

    def test_a_bucket_without_its_scheme_is_not_taken_for_a_directory(self) -> None:
        line = f"backup list --from=backups/prod --s3-endpoint={self.member.urls['client']}"
        self.assertIn("write s3://backups/prod", self.ctl(line, 128))


if __name__ == "__main__":
    unittest.main()
