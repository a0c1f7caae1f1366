"""What ls, export, import, --prune and put --ttl do to a cluster."""
import contextlib
import json
import os
import re
import subprocess
import unittest

from fixture import ETCD, LONG_KEY, TIMEOUT, Case, b64


def numbered(count, value, prefix="/app/"):
    return {f"{prefix}{i:04}": value for i in range(count)}


class Commands(Case):
    def file(self, values):
        (self.folder / "keys.json").write_text(json.dumps(values))
        return self.folder / "keys.json"

    def leases(self):
        return {lease["ID"] for lease in self.call("lease/leases").get("leases", [])}

    def test_ls_prints_one_level(self):
        self.put(dict.fromkeys(["/a/", "/a/b/c", "/a/b/d/e", "/a/b0", "/a/\x1b", "/ab", "x:1"], "") | {"/a/b": "four"})
        earlier = self.revision()
        self.put({"/a/lock": ""}, leased=True)
        self.assertEqual(self.ctl("ls"), "/\nx:1\n")
        self.assertEqual(self.ctl("ls", "x:", "--hex"), "\\x78\\x3a\\x31\n")
        self.assertEqual(self.ctl("ls", "/none/"), "")
        self.assertEqual(self.ctl("ls", "/a", f"--rev={earlier}"), '/a/\n"/a/\\x1b"\n/a/b\n/a/b/\n/a/b0\n')
        self.assertRegex(re.sub(" +", " ", self.ctl("ls", "-l", "/a/")),
                         r" - 4 B - /a/b\n 2 - - /a/b/\n - 0 B - /a/b0\n - 0 B [89]\d{3}s /a/lock\n")

    def test_ls_skips_the_keys_below_and_keeps_its_revision(self):
        sizes = {"/app/a/": 2000, "/app/b/": 3, "/app/c/": 500}
        for prefix, count in sizes.items():
            self.put(numbered(count, "", prefix))
        calls = []

        def count_and_disturb(send):
            calls.append(send)
            if len(calls) > 1:
                self.put({f"/app/c/late{len(calls)}": ""})
            send()
        with self.proxy(b"/app", count_and_disturb) as url:
            listed = json.loads(self.ctl("ls", "/app/", "--long", "-wjson", url=url))["entries"]
        self.assertEqual(listed, [{"name": b64(name), "isPrefix": True, "keys": n} for name, n in sizes.items()])
        self.assertIn(len(calls), range(2, 6))
        self.assertEqual(self.ctl("ls", "/app/a/").split(), list(numbered(2000, "", "/app/a/")))

    def test_export_writes_one_revision_to_a_private_file(self):
        self.put(numbered(50, "old") | {"/apple": ""})
        self.put({"/app/lock": ""}, leased=True)
        earlier, path = self.revision(), self.file({})
        with self.proxy(b"/app/0", lambda send: self.put({"/app/0049": "new"}) or send()) as url:
            self.assertEqual(self.ctl("export", "/app/", "--output", path, url=url), "")
        self.assertEqual(self.err, f"Exported 50 keys at revision {earlier}, and skipped 1 with a lease. "
                                   f'The file is "{path}".\n')
        self.assertEqual(self.ctl("export", "/app/", f"--rev={earlier}", "--format=json"), path.read_text())
        self.call("kv/compaction", revision=self.revision())
        self.refused("compacted", "export", "/app/", f"--rev={earlier}", "--output", path, code=1)
        self.refused("replace the snapshot", "export", "/app/", "--from", path, "--output", path, code=128)
        self.assertEqual(json.loads(path.read_text()), numbered(50, "old"))
        self.assertEqual([file.stat().st_mode & 0o777 for file in self.folder.glob("keys.*")], [0o600])

    def test_export_follows_a_link_and_the_name_of_its_file(self):
        self.put({"/app/a": "b"})
        target, link = self.file({}), self.folder / "link.yaml"
        link.symlink_to(target)
        self.ctl("export", "/app/", "-wjson", "--output", link)
        self.assertTrue(link.is_symlink())
        self.assertIn("# quoratectl export: end", target.read_text())

    def test_export_explains_that_o_names_a_file(self):
        with contextlib.chdir(self.folder):
            self.ctl("export", "/app/", "-o", "json")
        self.assertIn('The file is "json"; to choose the format, use --format=json', self.err)
        self.assertIn("# quoratectl export: end", (self.folder / "json").read_text())

    def test_export_refuses_a_prefix_with_keys_below_and_beside_it(self):
        snapshot, output = self.folder / "beside.db", self.folder / "beside.yaml"
        self.put({"/app": "", "/app/a": "x" * 100_000, "/é/a": "", "/é2/a": "", "/user1": "", "/user2": ""})
        self.put({f"/app-lock/{i}": "" for i in range(40)}, leased=True)
        self.assertIn("/app/a", self.ctl("export", "/app"))
        for beside in ("/app-secrets/a", "/apple"):  # before and after the keys below /app/
            self.put({beside: ""})
            self.ctl("snapshot", "save", snapshot)
            for flags in ([], ["--output", output], ["--from", snapshot]):
                error = f'outside "/app/", such as "{beside}"; end it with a slash, or add --literal-prefix'
                self.assertEqual(self.refused(error, "export", "/app", *flags, code=128), "")
            self.assertEqual(list(self.folder.glob("beside.yaml*")), [])
            self.assertIn(beside, self.ctl("export", "/app", "--literal-prefix"))
            self.delete(beside)
        self.refused("/é2/a", "export", "/é", code=128)
        for prefix in ("/app/", "/app-", "/app/a", "/user", ""):
            self.ctl("export", prefix)
            self.assertEqual("Warning" in self.err, prefix == "/user", prefix)

    def test_import_refuses_a_prefix_that_lacks_its_slash(self):
        source = {"/app/a": "1", "/app-secrets/a": "2"}
        for error, flags in (("/app-secrets/a", ["--source-prefix=/app"]),
                             ('into "/newa"', ["--source-prefix=/app/", "--dest-prefix=/new"])):
            self.refused(error, "import", "-", "--apply", *flags, stdin=source, code=128)
        self.apply(source, "--source-prefix=/app", "--dest-prefix=/b", "--literal-prefix")
        self.apply({"/app/a": "3"}, "--source-prefix=/app", "--dest-prefix=/c")
        self.apply({"/a": "4"}, "--dest-prefix=/d")
        self.assertEqual(self.values(), {"/b/a": "1", "/b-secrets/a": "2", "/c/a": "3", "/d/a": "4"})

    def test_export_shows_progress_in_a_terminal(self):
        self.put(numbered(50, ""))
        screen, terminal = os.openpty()
        self.addCleanup(os.close, screen)
        shown = b""
        with subprocess.Popen(self.command("export", "/app/"), stdout=subprocess.DEVNULL, stderr=terminal,
                              env=os.environ | {"TERM": "xterm"}) as process:
            os.close(terminal)
            with contextlib.suppress(OSError):
                while data := os.read(screen, 4096):
                    shown += data
            self.assertEqual(process.wait(TIMEOUT), 0)
        self.assertRegex(shown, rb"Reading \[.*% \d+ / 50")

    def test_import_plans_and_then_writes_once(self):
        self.put({"/a/same": "1", "/a/text": "a\nb\nc", "/a/old": "x", "/ab": "other"})
        self.put({"/a/lock": "1", "/a/owner": "1"}, leased=True)
        source, before = {"/a/same": "1", "/a/text": "a\nB\nc", "/a/new": "", "/a/owner": "2"}, self.revision()
        self.assertEqual(self.ctl("import", "-", "--prune=/a/", "--diff", "--exit-code", stdin=source, code=8),
                         'Create 1 key:\n  "/a/new"\n    + ""\n'
                         'Change 1 key:\n  "/a/text"\n    at line 2:\n    - "b\\n"\n    + "B\\n"\n'
                         'Delete 1 key:\n  "/a/old"\n    - "x"\n'
                         'Skip 2 keys with a lease:\n  "/a/lock"\n  "/a/owner"\nUnchanged: 1 key\n'
                         f"Nothing was written. To write this plan, add --apply --unchanged-since={before}\n")
        self.assertNotRegex(self.ctl("import", "-", stdin=source), "Delete|B")
        self.assertIn("Wrote 2 keys and deleted 1 in 1 transaction", self.apply(source, "--prune=/a/"))
        self.apply(source, "--prune=/a/", "--exit-code", f"--unchanged-since={before}")
        self.assertEqual(self.revision(), before + 1)
        self.assertEqual(self.values(), source | {"/a/lock": "1", "/a/owner": "1", "/ab": "other"})

    def test_import_moves_keys_and_prunes_only_where_it_has_some(self):
        self.put({"/b/old": ""})
        source, move = {"/a/k": "1", "/c": "2"}, ["--source-prefix=/a/", "--dest-prefix=/b/"]
        for flags, error, code in ((["--prune=/a"], "final /", 128), (["--prune="], "final /", 128),
                                   (["--prune=/b/"], "delete everything", 3), ([*move, "--prune=/"], "keys go to", 128),
                                   (["--source-prefix=/x/"], "no key", 3)):
            self.refused(error, "import", "-", "--apply", *flags, stdin=source, code=code)
        self.apply(source, *move, "--prune=/b/")
        self.assertEqual(self.values(), {"/b/k": "1"})

    def test_unchanged_since_finds_changed_deleted_and_created_keys(self):
        self.put({"/a/changed": "1", "/a/deleted": "1", "/a/mine": "1"})
        source, since = self.values() | {"/a/mine": "2", "/a/new": "2"}, f"--unchanged-since={self.revision()}"
        self.put({"/a/changed": "3", "/a/created": "3"})
        self.delete("/a/deleted")
        words = ["import", "-", "--prune=/a/", "--apply"]
        output = self.refused("nothing was written", *words, since, stdin=source, code=1)
        self.assertRegex(output, 'Conflict: 3 keys.*\n  "/a/changed"\n  "/a/created"\n  "/a/deleted"\n')
        self.assertIn("Wrote 2 keys", self.apply({"/a/mine": "2", "/a/new": "2"}, since))
        self.call("kv/compaction", revision=self.revision())
        self.refused("compacted.*Make a plan", *words, since, stdin=source, code=1)
        self.refused("only at revision", *words, "--unchanged-since=999999", stdin=source, code=1)

    def test_a_conflict_while_importing_writes_nothing(self):
        for count, flags, change in ((126, [], lambda: self.delete("/app/0099")),
                                     (300, [], lambda: self.put({"/app/0299": "theirs"})),
                                     (300, [], lambda: self.put({"/app/extra": ""}, leased=True)),
                                     (300, ["--in-parts"], lambda: self.delete("/app/0001"))):
            self.put(numbered(count, "old") | {"/app/extra": ""})
            before, path = self.revision(), self.file(numbered(count, "new") | {LONG_KEY: ""})
            self.assertIn("Conflict: 1 key", self.held(["import", path, "--prune=/app/", *flags], change, 1))
            self.assertEqual(self.revision(), before + 1)

    def test_a_busy_key_between_thousands_of_imported_ones_is_no_conflict(self):
        source = numbered(3000, "") | {"/app/2999": "imported"}
        with self.proxy(b"imported", lambda send: self.put({"/app/2555x": ""}) or send()) as url:
            self.assertIn("3000 keys in 1 transaction", self.apply(source, url=url))
        self.assertEqual(self.values(), source | {"/app/2555x": ""})

    def test_import_after_a_lost_response(self):
        with self.losing_response("first") as url:
            self.assertIn("Wrote 1 key", self.apply({"a": "first"}, url=url))
        with self.losing_response("second", lambda: self.put({"a": "theirs"})) as url:
            self.apply({"a": "second"}, url=url, code=1)
        self.assertIn("may have been applied", self.err)
        self.assertEqual(self.values(), {"a": "theirs"})

    def test_a_large_import_needs_parts(self):
        self.put(numbered(200, "", "/app/old/"))
        source = numbered(200, "v" * 9000)
        self.refused("--in-parts", "import", "-", "--apply", "--prune=/app/", stdin=source, code=1)
        self.assertIn("200 keys and deleted 200", self.apply(source, "--in-parts", "--prune=/app/"))
        self.assertTrue(self.values() == source)

    def test_restore_keys_prunes_within_its_patterns(self):
        self.put({"/app/a": "old", "/app/b": "old"})
        self.ctl("snapshot", "save", self.folder / "saved.db")
        for source in (f"--revision={self.revision()}", f"--from={self.folder}/saved.db"):
            self.put({"/app/a": "new", "/app/c": "", "/app/deep/d": "", LONG_KEY: ""})
            self.put({"/app/lock": ""}, leased=True)
            words = ["restore-keys", source, "--prune", "--overwrite"]
            output = self.held([*words, "/app/*"], lambda: self.put({"/app/c": "theirs"}), 1)
            self.assertIn('meanwhile:\n  "/app/c"\nWrote 1 key and deleted 1 in', output)
            self.ctl(*words, "/app/*", "--apply")
            self.assertEqual(self.values(), {"/app/a": "old", "/app/b": "old", "/app/deep/d": "", "/app/lock": ""})
        self.refused("--overwrite", *words[:3], "/app/**", "--apply", code=128)
        self.refused("must follow a /", *words, "/app**", "--apply", code=128)
        self.refused("damaged", *words, "/app/**", "--skip-hash-check", "--apply", code=128)
        self.refused("no key matches", *words, "/app/deep/*", "--apply", code=1)

    def test_put_with_a_ttl(self):
        before = self.leases()
        self.refused("key not found", "put", "a", "--ignore-value", "--ttl=900", code=1)
        self.refused("max-request-bytes", "put", "a", "--ttl=900", stdin="v" * 2_200_000, code=1)
        self.refused("at least 1", "put", "a", "b", "--ttl=0", code=128)
        self.refused("leave out", "put", "a", "b", "--ttl=900", "--lease=1", code=128)
        self.refused("lease grant", "txn", stdin="\nput a b --ttl=900\n\n\n")
        self.assertEqual(self.ctl("put", "a", "b", "--ttl=900"), "OK\n")
        [lease] = self.leases() - before
        found = self.call("lease/timetolive", ID=lease, keys=True)
        self.assertEqual((found["grantedTTL"], found["keys"]), ("900", [b64("a")]))
        with self.losing_response("applied") as url:
            self.ctl("put", "a", "applied", "--ttl=900", url=url, code=1)
        self.assertEqual(self.values(), {"a": "applied"})

    def test_a_user_with_rights_on_one_prefix(self):
        self.put({"/app/old": "", "/secret": ""})
        for name in ("root", "app"):
            self.call("auth/user/add", name=name, password="pw")
            self.call("auth/role/add", name=name)
            self.call("auth/user/grant", user=name, role=name)
        self.call("auth/role/grant", name="app", perm={"permType": 2, "key": b64("/app/"), "range_end": b64("/app0")})
        self.call("auth/role/grant", name="app", perm={"permType": 0, "key": b64("/read/"), "range_end": b64("/read0")})
        user, earlier, leases = "--user=app:pw", self.revision(), self.leases()
        self.call("auth/enable")
        try:
            self.apply(numbered(300, "1"), user, "--prune=/app/", f"--unchanged-since={earlier}")
            self.apply(numbered(200, "2"), user, "--prune=/app/", "--in-parts")
            self.ctl("put", "/app/lock", "", "--ttl=900", user)
            for words in (["ls", "/"], ["export", "/"], ["put", "/x", "x", "--ttl=900"], ["import", "-", "--apply"]):
                self.ctl(*words, user, stdin={"/app/0000": "x", "/secret": "x"}, code=1)
                self.assertIn("permission denied", self.err)
            self.ctl("import", "-", "--apply", user, stdin={f"/read/{n}": "" for n in range(200)}, code=1)
            self.assertIn("permission denied", self.err)
            self.assertEqual(json.loads(self.ctl("export", "/app/", "-wjson", user)), numbered(200, "2"))
            self.assertRegex(self.ctl("ls", "/app", "--long", user), r"/app/0199\n.*\ds  /app/lock\n")
            self.ctl("restore-keys", "/app/**", f"--revision={earlier}", "--overwrite", "--prune", "--apply", user)
        finally:
            self.ctl("auth", "disable", "--user=root:pw")
        self.assertEqual(self.values(), {"/app/old": "", "/app/lock": "", "/secret": ""})
        self.assertEqual(len(self.leases() - leases), 1)


class CommandsOnEtcd(Commands):
    binary = ETCD


class OtherSettings(Case):
    flags = ["--max-txn-ops=20", "--quota-backend-bytes=1000000", "--enable-v2"]

    def test_import_follows_the_servers_limits(self):
        self.assertIn("in 1 transaction", self.apply(numbered(200, "1")))
        self.apply(numbered(200, "2"), "--in-parts")
        self.refused("import fewer keys", "import", "-", "--apply", stdin={"a": "v" * 990_000}, code=1)
        self.assertEqual(self.values(), numbered(200, "2"))

    def test_ls_of_v2_keeps_its_meaning(self):
        self.put({"/v3": ""})
        v2 = [*self.command()[:2], "--timeout=2m", "--total-timeout=2m"]
        for words, expected in ((["set", "/v2", "x"], b"x\n"), (["ls"], b"/v2\n")):
            self.assertEqual(subprocess.check_output(v2 + words, env=os.environ | {"ETCDCTL_API": "2"}), expected)
        self.refused("ETCDCTL_API=2", "ls", "--recursive", code=1)


if __name__ == "__main__":
    unittest.main()
