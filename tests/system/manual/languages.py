"""Builds and runs the examples of docs/develop/languages.md against a member, as scripts/soak.d/43-languages does.

usage: languages.py QUORATE [TEST...]
"""
import base64
import json
import os
import re
import subprocess
import sys
import unittest
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from member import Member  # noqa: E402

BINARY = os.path.abspath(sys.argv.pop(1))
PAGE = (ROOT / "docs/develop/languages.md").read_text()
GOPATH = Path("/usr/share/gocode")
POM = """<project><modelVersion>4.0.0</modelVersion><groupId>example</groupId><artifactId>hello</artifactId>
<version>1</version><dependencies><dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>
</dependency></dependencies></project>"""


class Examples(unittest.TestCase):
    def setUp(self):
        self.member = self.enterContext(Member(BINARY))
        self.folder = Path(self.member.folder)

    def source(self, language):
        [code] = re.findall(rf"^```{language}\n(.*?)^```$", PAGE, re.M | re.S)
        self.assertEqual(code.count("2379"), 1)
        return code.replace("2379", str(self.member.port))

    def output_of(self, *command, **variables):
        done = subprocess.run(command, cwd=self.folder, env={**os.environ, **variables}, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=1200)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def check(self, output):
        self.assertEqual(output, "hello\n")
        stored = self.call("kv/range", key=base64.b64encode(b"greeting").decode())["kvs"][0]
        self.assertEqual(base64.b64decode(stored["value"]), b"hello")
        self.assertEqual(self.call("lease/timetolive", ID=stored["lease"])["grantedTTL"], "60")

    def call(self, route, **request):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"{self.member.url}/v3/{route}", json.dumps(request).encode()) as response:
            return json.load(response)

    def test_go(self):
        code = self.source("go")
        if not (GOPATH / "src/go.etcd.io/etcd/client/v3").exists():  # Debian 12 has the library of etcd 3.4
            code = code.replace("go.etcd.io/etcd/client/v3", "go.etcd.io/etcd/clientv3")
        (self.folder / "hello.go").write_text(code)
        self.check(self.output_of("/usr/bin/go", "run", "hello.go", GO111MODULE="off", GOPATH=str(GOPATH), GOROOT="",
                                  GOFLAGS="", CGO_ENABLED="0"))

    def test_python(self):
        self.check(self.output_of("/usr/bin/python3", "-c", self.source("python"), no_proxy="*"))

    def test_java(self):
        (self.folder / "Hello.java").write_text(self.source("java"))
        (self.folder / "pom.xml").write_text(POM.format(*re.search(r"`(io\.etcd):(\S+):(\S+)`", PAGE).groups()))
        self.output_of("mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies")
        self.check(self.output_of("java", "-cp", "target/dependency/*", "Hello.java"))


if __name__ == "__main__":
    unittest.main()
