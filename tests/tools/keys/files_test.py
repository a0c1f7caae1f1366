"""What export writes, and what import reads or refuses."""
import json
import random
import shutil
import subprocess
import unittest
from pathlib import Path

from fixture import ETCD, SEED, Case, b64

BEGIN, END = "# quoratectl export: begin\n", "# quoratectl export: end\n"
PIECES = [*"ab/ \n\n\t\r:#-?'\"\\{}[],&*!|>%@`~=\0\x1b\x7f\x85\x9b\xa0é\u2028\u202e\ufeff\uffff😀\U000e0001", ": ", " #",
          "null", "no", "007", "<<", "---", "...", "!!binary ", "\0base64:", "YQ==", "a\nb", "k" * 1020, BEGIN, END]


class RoundTrip(Case):
    def test_arbitrary_bytes_survive_both_formats(self):
        print("seed", SEED)
        dice = random.Random(SEED)

        def draw(least):
            if dice.random() < 0.15:
                return dice.randbytes(dice.randint(least, 9)).decode(errors="surrogateescape")
            pieces = dice.sample(PIECES, 3) + ["a", "\n"][:dice.randint(0, 2)]
            return "".join(dice.choices(pieces, k=dice.randint(least, 7)))
        values = {draw(1): draw(0) for _ in range(1500)} | {piece: piece for piece in PIECES}
        self.put(values)
        snapshot = self.folder / "snapshot.db"
        self.ctl("snapshot", "save", snapshot)
        for flag in ("--format=yaml", "--format=json"):
            text = self.ctl("export", "", flag)
            self.assertEqual(self.ctl("export", "", flag, "--from", snapshot), text)
            self.clear()
            shown = text + self.apply(text, "--diff", "--limit=0") + self.ctl("ls", "--long")
            self.assertEqual(self.values().items() ^ values.items(), set())
            self.assertNotRegex(shown, "[\0-\x08\x0b-\x1f\x7f-\x9f\u2028\u202e]")

    @unittest.skipUnless(shutil.which("etcdctl"), "needs etcdctl")
    def test_the_json_of_etcdctl(self):
        def get(*flags):
            return subprocess.check_output(["etcdctl", *self.command("get", "/a/", "--prefix", "-wjson", *flags)[1:]])
        values = {"/a/empty": "", "/a/\udcff": "\0", "/a/b": "text"}
        self.put(values)
        self.put({"/a/lock": "held"}, leased=True)
        whole, limited, names = get(), get("--limit=2"), get("--keys-only")
        filtered = json.loads(whole) | {"count": 5}
        self.clear()
        self.refused("add --format=etcdctl", "import", "-", stdin=whole)
        for source, error in ((limited, "--limit"), (names, "--keys-only"), (filtered, "filter"), ({}, "--format")):
            self.refused(error, "import", "-", "--format=etcdctl", "--prune=/a/", "--apply", stdin=source)
        self.assertIn("Skip 1 key with a lease", self.apply(whole, "--format=etcdctl", "--prune=/a/"))
        self.assertEqual(self.values(), values)


class RoundTripOnEtcd(RoundTrip):
    binary = ETCD


class Files(Case):
    def test_text_stays_readable(self):
        text = {"/a/json": '{"a": "<b>"}', "/a/lines": "one\n\n  two\n", "/a/name": "Zoë", "/a/no": "no", "/a/x": "07"}
        self.put(text | {"/a/z": "\udcff"})
        self.assertEqual(self.ctl("export", "/a/"),
                         BEGIN + """/a/json: '{"a": "<b>"}'\n/a/lines: |\n  one\n\n    two\n"""
                         '/a/name: Zoë\n/a/no: "no"\n/a/x: "07"\n/a/z: !!binary /w==\n' + END)
        self.assertEqual(self.ctl("export", "/a/", "-wjson"),
                         json.dumps(text | {"/a/z": "\0base64:/w=="}, indent=2, ensure_ascii=False) + "\n")
        self.assertEqual(self.apply(self.ctl("export", "/none/")), "There is nothing to write.\n")

    def test_files_as_people_save_them(self):
        def plan(source):
            return self.ctl("import", "-", "--diff", "--prune=/a/", stdin=source)
        clean = plan({"/a/b": "é😀", "/a/c": "x\ny\n"})
        self.assertIn('+ "é😀"', clean)
        for text in (f"# ours\n{BEGIN}---\n/a/b: é😀  # why\n\n/a/c: |\n  x\n  y\n{END}\n# more",
                     '// ours\n{\n\t"/a/b": "é😀", /* why */\n\t"/a/c": "x\\ny\\n"\n}\n'):
            windows = text.replace("\n", "\r\n")
            for data in (text.replace("\n", "\r"), windows.encode("utf-8-sig"), windows.encode("utf-16"),
                         ("\ufeff" + text).encode("utf-16-be")):
                self.assertEqual(plan(data), clean, data)
            self.refused("UTF-16 with a byte order mark", "import", "-", stdin=text.encode("utf-16-le"))
            self.refused("UTF-16 is cut off", "import", "-", stdin=text.encode("utf-16")[:-1])

    def test_scalars_stay_as_typed(self):
        in_yaml = ["007", "1.10", "no", "2027-01-01", "0x1F", "True", "12:30"]
        in_json = ["1.50", "-0", "1E3", "-7", "false", "123456789012345678901234567890"]
        self.apply("".join(f"{word}: {word}\n" for word in in_yaml))
        self.apply("{" + ",".join(f'"{word}": {word}' for word in in_json) + "}")
        self.assertEqual(self.values(), {word: word for word in in_yaml + in_json})

    def test_nested_maps_aliases_and_merges(self):
        self.apply("/a/:\n  x: &db {host: &h one, port: 1}\n  y: {port: 2, <<: [*db, {host: two}]}\n  /z: *h\n---\n")
        self.apply('{"k":' * 64 + "1" + "}" * 64)
        self.assertEqual(self.values(), {"/a/x/host": "one", "/a/x/port": "1", "/a/y/host": "one", "/a/y/port": "2",
                                         "/a/z": "one", "/".join("k" * 64): "1"})

    def test_pruning_replaces_no_key_by_unquoted_json(self):
        record = '{"host":"10.0.0.9","ttl":60}'
        self.put({"/skydns/web": "old", "/skydns/gone": "old"})
        for text, flags in ((f"/skydns/web: {record}", []), (f"/skydns:\n  db: &r {record}\n  web: *r", []),
                            (f"/dns/web: {record}", ["--source-prefix=/dns/", "--dest-prefix=/skydns/"])):
            self.refused('line .*/web" is a map.*put quotes', "import", "-", "--apply", "--prune=/skydns/", *flags,
                         stdin=text)
        self.assertNotIn("Delete", self.ctl("import", "-", stdin=f"/skydns/web: {record}"))
        for text in (f"/skydns/new: {record}", "/skydns/web:\n  ttl: 60", f'{{"/skydns/web": {record}}}'):
            self.assertIn("Delete", self.ctl("import", "-", "--prune=/skydns/", stdin=text))
        self.apply(f"/skydns/web: '{record}'", "--prune=/skydns/")
        self.assertEqual(self.values(), {"/skydns/web": record})

    def test_the_exports_of_0_8_0(self):
        for name in ("export-0.8.0.yaml", "export-0.8.0.json"):
            self.clear()
            self.ctl("import", Path(__file__).with_name("testdata") / name, "--apply", "--prune=/app/")
            self.assertEqual(self.values(), {"/app/007": "no", "/app/empty": "", "/app/json": '{"a": [1]}',
                                             "/app/lines": "one\n two\n", "/app/\udcff": "\0\udcfe", "/app/é": " ü "})

    def test_mistakes_are_named_with_their_place(self):
        def chain(count, link):
            links = [f"k{i + 1}: &k{i + 1} {link.replace('*', f'*k{i}')}\n" for i in range(count)]
            return "k0: &k0 {a: b}\n" + "".join(links)
        for source, error in (
                ("a: 1\nb: 2\na: 1\n", 'line 3, column 1: the key "a" is repeated from line 1'),
                ("a/b: 1\na:\n  b: 2\n", 'line 3, column 3: the key "a/b" is repeated'),
                ('{"\\u001b": 1,\n"\\u001b": 2}', r'line 2, .* "\\x1b" is repeated'),
                ("a: 1\nb:\n", 'line 2, .* "b" is null'),
                ('{"a": 1,\n"b": null\n}', "line 2, .* is null"),
                ("a: 1\nb: [1]\n", "line 2, column 4: .* a list"),
                ('{"a":\n[1]}', "line 2, column 1: .* a list"),
                ("a: {}", "line 1, .* empty map"),
                ("a: {{ name }}", "line 1, .* must be text"),
                ('"": 1', "line 1, .* empty"),
                ("a: !%1b x", r'line 1, .* "!\\x1b" is unknown'),
                ("a: !!binary YQ", "line 1, .* base64"),
                ("a: 1\n---\nb: 2\n", "line 3, .* second document"),
                ('a: "open\n', "line 2, .* from line 1"),
                ("a: 1\nb: \x1b", "line 2, column 4: .* control"),
                ('{"a": 1\n"b": 2}', "line 2, .* invalid JSON: unexpected string"),
                (b"a: 1\nb: \xe9t\xe9\n", "line 2, column 4: .* UTF-8"),
                (bytes(100), "snapshot"),
                ("a=1\n", "expected a map"),
                ("a: &a {b: *a}", "line 1, .* no anchor"),
                ('{"k":' * 65, "64 levels"),
                ("a: " + "[" * 50_000, "64 levels"),
                (chain(70, "{a: *}"), "64 levels"),
                (chain(30, "{<<: [*, *, *]}"), "a million keys"),
                ("a: &a " + "v" * 2**18 + "".join(f"\nk{i}: *a" for i in range(1100)), "256 MiB")):
            with self.subTest(source[:50]):
                self.refused(error, "import", "-", "--apply", stdin=source)
        self.refused("No such file", "import", self.folder / "missing", code=1)

    def test_an_export_that_is_cut_off_deletes_nothing(self):
        self.put({"/a/1": "one", "/a/2": "two\nlines"})
        prune = ["import", "-", "--prune=/a/", "--apply"]
        for flag in ("--format=json", "--format=yaml"):
            text = self.ctl("export", "/a/", flag)
            for size in (0, 5, text.index("ne"), text.index("/a/2"), len(text) - 2):
                self.refused(r"line \d.*(cut off|no keys)", *prune, stdin=text[:size])
        self.refused("cut off", *prune, stdin=text[text.index("/a/2"):])
        self.refused("move the line", *prune, stdin=text + "/a/3: x\n")
        self.assertIn("Wrote 1 key", self.apply(text + "/a/3: x\n"))
        self.assertIn("deleted 1", self.ctl(*prune, stdin=text + text.replace("/a/", "/b/")))

    def test_the_json_of_consul(self):
        text = json.dumps([{"key": "a/", "flags": 0, "value": ""}, {"key": "a/b", "flags": 7, "value": b64("\udcff")}])
        self.refused("--format=consul", "import", "-", stdin=text)
        self.refused('"value"', "import", "-", "--format=consul", stdin='[{"key": "a"}]')
        self.apply(text, "--format=consul", "--dest-prefix=/")
        self.assertIn("flags", self.err)
        self.assertEqual(self.values(), {"/a/": "", "/a/b": "\udcff"})


if __name__ == "__main__":
    unittest.main()
