"""`quoratectl access export` and `access apply`, against Quorate and etcd."""
import json
import re
import subprocess
import tempfile
import unittest
from collections.abc import Callable
from pathlib import Path

from access_fixture import EMPTY, AccessCase, exported, large_file
from fixture import ETCD, QUORATE, Member

PAGE = (Path(__file__).resolve().parents[3] / "docs/operate/access-in-git.md").read_text()
SMALL = """roles:
  app:
    - {allow: readwrite, prefix: /app/}
    - {allow: read, key: health}
users:
  alice: {roles: [app]}
"""
ODD = exported(r"""roles:
  "007": []
  "a, b":
    - {allow: read, prefix: ""}
    - {allow: write, prefix: "/a: {b}, #c"}
    - {allow: read, key: /k, range-end: /m}
    - {allow: write, key: "line\nbreak\x1b"}
    - {allow: readwrite, from-key: z}
    - {allow: read, prefix: !!binary /gA=}
  ? """ + "l" * 1024 + """
  : []
  "quorate:monitor": []
users:
  "null": {roles: ["007", "a, b", "quorate:monitor"]}
  zoë@example.com: {roles: []}
""")


class OnQuorate(AccessCase):
    def test_a_large_export_comes_back_and_a_second_apply_sends_nothing(self) -> None:
        text, start = large_file(1000 if self.binary == QUORATE else 100), self.changes()
        steps = text.count("\n  ") + 2 * text.count("{roles:")
        self.assertIn(f"Made {steps} changes", self.apply_access(text))
        self.assertEqual(self.export_access(), text)
        self.assertEqual(self.apply_access(text, "--prune", "--exit-code"), "There is nothing to change.\n")
        self.assertEqual(self.changes() - start, steps)

    def test_odd_names_and_keys_come_back(self) -> None:
        self.apply_access(ODD)
        self.export_access("--output", str(self.folder / "access.yaml"))
        self.assertEqual((self.folder / "access.yaml").read_text(), ODD)
        self.assertNotIn("\x1b", self.ctl("access", "apply", "-", "--prune", stdin=EMPTY))

    def test_the_manuals_files_give_its_plan(self) -> None:
        before = re.findall(r"```yaml\n(.*?)```", PAGE, re.S)[0]
        self.apply_access(before)
        self.assertEqual(self.export_access(), before)
        after = before.replace("readwrite, prefix: /shop/", "read, prefix: /shop/").replace("alice", "bob")
        start = self.changes()
        plan = self.ctl("access", "apply", "-", "--prune", "--exit-code", stdin=after, code=8)
        self.assertIn(plan.split("Nothing was changed.")[0], PAGE)
        self.assertEqual(self.changes(), start)
        self.assertIn("Keep 1 user and 0 roles", self.apply_access(after))
        self.assertIn("alice", self.export_access())
        self.apply_access(after, "--prune")
        self.assertEqual(self.export_access(), after)

    def test_a_range_that_shares_its_key_is_narrowed(self) -> None:
        form = "roles:\n  r:\n    - {{allow: {}, key: /a}}\n    - {{allow: {}, prefix: /a}}\nusers: {{}}\n"
        for pair in ("read", "read"), ("readwrite", "readwrite"), ("read", "write"), ("write", "read"):
            self.apply_access(form.format(*pair))
            self.assertEqual(self.export_access(), exported(form.format(*pair)))

    def test_a_lost_response_stops_the_run_and_another_completes_it(self) -> None:
        def lose(send: Callable[[], None]) -> bool:
            send()
            return True
        with self.proxy(b"/app/", lose) as url:
            self.apply_access(SMALL, url=url, code=1)
        self.assertRegex(self.err, r'cannot change the role "app" .* of 5 changes were made\. Make a new plan')
        self.assertIn("alice: {roles: []}", self.export_access())
        self.apply_access(SMALL)
        self.assertEqual(self.export_access(), exported(SMALL))

    def test_another_clients_change_is_noticed(self) -> None:
        def interfere(send: Callable[[], None]) -> bool:
            self.ctl("role", "grant-permission", "app", "read", "/secret")
            send()
            return False
        with self.proxy(b"/app/", interfere) as url:
            self.apply_access(SMALL, url=url, code=1)
        self.assertIn("another client has changed users or roles meanwhile", self.err)
        if self.binary == QUORATE:
            self.assertIn("alice: {roles: []}", self.export_access(), "the run must stop before the grant")

    def test_unchanged_since(self) -> None:
        plan = self.ctl("access", "apply", "-", stdin=SMALL)
        if not (flag := re.search(r"--unchanged-since=\d+", plan)):
            self.apply_access(SMALL, "--unchanged-since=1", code=4)
            return self.assertIn("etcd 3.4 does not report its auth revision", self.err)
        self.ctl("role", "add", "other")
        start = self.changes()
        self.apply_access(SMALL, flag[0], code=1)
        newer = re.findall(r"have changed since .*(--unchanged-since=\d+)", self.err)[0]
        self.apply_access(SMALL, newer + "0", code=1)
        self.assertIn("is only at auth revision", self.err)
        self.assertEqual(self.changes(), start)
        self.apply_access(SMALL, newer)
        self.assertIn("nothing to change", self.apply_access(SMALL, newer))

    def test_with_authentication(self) -> None:
        root, admin = "--user=root:x", "--user=admin:y"
        for line in ("user add root:x", "user add admin:y", "user grant-role admin root", "auth enable"):
            self.ctl(*line.split())
        self.addCleanup(self.ctl, "user", "delete", "root")
        self.addCleanup(self.ctl, "auth", "disable", root)
        self.ctl("access", "export", code=1)
        self.assertIn("log in with --user", self.err)
        self.apply_access(SMALL, "--prune", root, code=1)
        self.assertIn('would delete the user "admin", who has the role root', self.err)

        self.apply_access(large_file(20), admin)
        self.apply_access(SMALL + "  admin: {roles: [app]}\n", "--prune", admin)
        self.ctl("access", "export", admin, code=1)
        self.assertIn("needs the role quorate:monitor or root", self.err)
        self.assertIn("admin: {roles: [app]}", self.export_access(root))
        login = json.dumps({"name": "alice", "password": ""})
        self.assertRaisesRegex(AssertionError, "authentication failed", self.request, "POST", "/v3/auth/authenticate",
                               login)
        self.ctl("user", "passwd", "alice", "--interactive=false", root, stdin="z\n")
        self.ctl("put", "/app/a", "1", "--user=alice:z")
        self.apply_access(EMPTY, "--prune", root)
        self.assertEqual(self.ctl("user", "list", root), "root\n")


class OnEtcd(OnQuorate):
    binary = ETCD


class AsMonitor(AccessCase):
    def test_it_may_export_and_plan_but_not_apply(self) -> None:
        text = exported('roles:\n  "quorate:monitor": []\nusers:\n  eve: {roles: ["quorate:monitor"]}\n')
        for line in ("user add root:x", "user add eve:y"):
            self.ctl(*line.split())
        self.apply_access(text)
        self.ctl("auth", "enable")
        self.assertIn("Create 1 user", self.ctl("access", "apply", "-", "--user=eve:y", stdin=SMALL))
        self.apply_access(SMALL, "--user=eve:y", code=1)
        self.assertIn("this needs the role root", self.err)
        self.assertEqual(self.export_access("--user=eve:y"), text)


class WithJwt(AccessCase):
    @classmethod
    def setUpClass(cls) -> None:
        key = Path(cls.enterClassContext(tempfile.TemporaryDirectory())) / "key.pem"
        subprocess.run(["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", key], check=True)
        flags = [*cls.flags, f"--auth-token=jwt,priv-key={key},sign-method=ES256"]
        cls.member = cls.enterClassContext(Member(QUORATE, flags))

    def test_each_change_ends_the_callers_own_token(self) -> None:
        for line in ("user add root:x", "auth enable"):
            self.ctl(*line.split())
        self.apply_access(large_file(50), "--user=root:x")
        self.assertEqual(self.export_access("--user=root:x"), large_file(50))


class Files(AccessCase):
    def test_as_people_save_them(self) -> None:
        self.apply_access(SMALL)
        as_json = {"users": {"alice": {"roles": ["app"]}},
                   "roles": {"app": [{"allow": "READ", "key": "health"}, {"allow": "readwrite", "prefix": "/app/"}]}}
        whole = exported(SMALL)
        for text in (whole.replace("\n", "\r\n"), whole.replace("\n", "\r"), "\ufeff" + whole, whole.encode("utf-16"),
                     whole.replace("\n", "  \n\n"), SMALL.replace("\n", " # why\n"), "---\n" + SMALL.rstrip(),
                     json.dumps(as_json)):
            with self.subTest(text):
                self.assertEqual(self.apply_access(text, "--prune"), "There is nothing to change.\n")

    def test_a_wrong_one_is_refused_with_its_line(self) -> None:
        start = self.changes()
        for old, new, line, problem in [
                (SMALL, "# Nothing.", 1, "the file is empty"),
                ("users:", "user:", 5, 'field "user" is unknown; did you mean "users"'),
                ("prefix:", "prefx:", 3, 'did you mean "prefix"'),
                ("/app/", "", 3, "the value is empty"),
                ("/app/", "/app/, key: a", 3, "exactly one of"),
                ("/app/", "/app/, range-end: b", 3, "`range-end` needs `key`"),
                ("allow: read,", "", 4, "needs `allow`"),
                ("readwrite", "rw", 3, '`allow` cannot be "rw"'),
                ("health", "b, range-end: a", 4, "the range has no keys"),
                ("health", 'b, range-end: ""', 4, "the range has no keys"),
                ("health", '""', 4, "the key is empty"),
                ("health", "k" * (4 << 20), 4, "over 4 MiB"),
                ("key: health", "key: /app/, range-end: /app0", 4, "the range is repeated from line 3"),
                ("users:", "  app: []\nusers:", 5, 'role "app" is repeated from line 2'),
                ("[app]", "[apq]", 6, 'does not define the role "apq"; did you mean "app"'),
                ("[app]", "[app, app]", 6, "is repeated"),
                ("[app]", "app", 6, "expected a list"),
                ("[app]", "[app], password: x", 6, "cannot hold passwords"),
                (" {roles: [app]}", "", 6, "expected a map"),
                ("{roles: [app]}", "{}", 6, "a user needs `roles`"),
                ("alice", "root", 6, "the user root is never changed"),
                ("alice", '""', 6, "1 to 1,024 bytes"),
                ("  app:", "  root:", 2, "the role root is never changed"),
                ("  app:", "  quorate:monitr:", 2, 'did you mean "quorate:monitor"'),
                ("  alice", "\talice", 6, "invalid YAML"),
                ("users:\n  alice: {roles: [app]}\n", "", 1, "--prune needs both"),
                ("roles:\n", "# quoratectl export: begin\nroles:\n", 7, "the export is cut off")]:
            with self.subTest(problem):
                self.apply_access(SMALL.replace(old, new), "--prune", code=3)
                self.assertRegex(self.err, rf"standard input, line {line}, column \d+: .*{re.escape(problem)}")
        self.assertEqual(self.changes(), start)

    def test_aliases_work_and_are_bounded(self) -> None:
        self.apply_access(SMALL.replace("alice: ", "alice: &same ") + "  bob: *same\n")
        self.assertIn("bob: {roles: [app]}", self.export_access())
        large = f"roles:\n  a: &a [{{allow: read, key: {'k' * 1000000}}}]\n"
        self.apply_access(large + "".join(f"  r{i}: *a\n" for i in range(1000)), code=3)
        self.assertIn("aliases make the file too large", self.err)


if __name__ == "__main__":
    unittest.main()
