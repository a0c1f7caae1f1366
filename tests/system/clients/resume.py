"""Go's client and jetcd resume a watch without a gap when its password, token or login ends.

usage: resume.py QUORATE FOLDER [TEST...]

FOLDER has the program `resume`, and jetcd in target/dependency. scripts/soak.d/44-resume makes it.
"""
import base64
import json
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "support/python"))
from member import Member, wait_until  # noqa: E402

BINARY, FOLDER = (os.path.abspath(sys.argv.pop(1)) for _ in range(2))
GO = [f"{FOLDER}/resume"]
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{FOLDER}/target/dependency/*", str(HERE / "Resume.java")]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
PLUGINS = """[[auth]]
plugin = 'auth-oidc'
[auth.options.p]
issuer = 'issuer'
audience = 'quorate'
keys-file = 'keys'
roles.root = 'sub=ann'
"""


def b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def b64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Resume(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.openssl("genrsa", "-out", "key", "2048")
        modulus = bytes.fromhex(self.openssl("rsa", "-in", "key", "-noout", "-modulus").decode().split("=")[1])
        (self.folder / "keys").write_text(json.dumps({"keys": [{"kty": "RSA", "e": "AQAB", "n": b64url(modulus)}]}))
        (self.folder / "plugins.toml").write_text(PLUGINS)
        self.member = self.enterContext(Member(BINARY, [f"--plugins={self.folder}/plugins.toml", "--bcrypt-cost=4",
                                                        "--auth-token-ttl=6"]))
        self.admin = self.token(3600)
        for name in ("root", "app"):
            self.call("auth/user/add", name=name, password="first")
            self.call("auth/user/grant", user=name, role="root")
        self.call("auth/enable")

    def openssl(self, *arguments: str, data: str = "") -> bytes:
        return subprocess.run(["openssl", *arguments], input=data.encode(), cwd=self.folder, capture_output=True,
                              check=True).stdout

    def token(self, seconds: int) -> str:
        claims = {"iss": "issuer", "aud": "quorate", "sub": "ann", "exp": int(time.time()) + seconds}
        signed = ".".join(b64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
        return f"{signed}.{b64url(self.openssl('dgst', '-sha256', '-sign', 'key', data=signed))}"

    def call(self, route: str, **request: Any) -> Any:
        with OPENER.open(urllib.request.Request(f"{self.member.url}/v3/{route}", json.dumps(request).encode(),
                                                {"Authorization": self.admin})) as response:
            return json.load(response)

    def ended_watches(self) -> int:
        with OPENER.open(f"{self.member.url}/metrics") as response:
            counts = re.findall(r'^grpc_server_handled_total\{grpc_code="Unavailable",grpc_method="Watch".* (\d+)$',
                                response.read().decode(), re.M)
        return sum(map(int, counts))

    def printed(self, last: str) -> list[str]:
        wait_until(lambda: last in self.output.read_text().split() or self.client.poll() is not None, last)
        return self.output.read_text().split()

    def watch(self, command: list[str], user: str, secret: str, next_secret: str = "") -> None:
        """Leaves the watch's last event before a compaction, so that it can resume only after progress."""
        self.output = self.folder / "output"
        self.client = self.enterContext(subprocess.Popen(
            [*command, self.member.url, user, secret], stdin=subprocess.PIPE, text=True, bufsize=1,
            stdout=self.enterContext(self.output.open("w"))))
        self.addCleanup(self.client.kill)
        self.printed("created")
        if next_secret:
            print(next_secret, file=self.client.stdin)
            self.printed("replaced")
        self.call("kv/put", key=b64("k"), value=b64("before"))
        self.printed("before")
        for _ in range(3):
            revision = self.call("kv/put", key=b64("other"))["header"]["revision"]
        self.call("kv/compaction", revision=revision)

    def check_resumes(self) -> None:
        wait_until(self.ended_watches, "the end of the watch", 20)
        for value in ("during", "after"):
            self.call("kv/put", key=b64("k"), value=b64(value))
        values = [line for line in self.printed("after") if line not in ("created", "replaced")]
        self.assertEqual(values, ["before", "during", "after"])

    def test_go_with_a_new_password(self) -> None:
        self.watch(GO, "app", "first", "second")
        self.call("auth/user/changepw", name="app", password="second")
        self.check_resumes()

    def test_go_with_a_new_token(self) -> None:
        self.watch(GO, "", self.token(6), self.token(3600))
        self.check_resumes()

    def test_go_after_its_login_has_expired(self) -> None:
        self.watch(GO, "oidc", self.token(3600))
        self.check_resumes()

    def test_jetcd_after_its_login_has_expired(self) -> None:
        self.watch(JAVA, "oidc", self.token(3600))
        self.check_resumes()

    def test_jetcd_once_its_password_is_valid_again(self) -> None:
        self.watch(JAVA, "app", "first")
        for password in ("second", "first"):
            self.call("auth/user/changepw", name="app", password=password)
        self.check_resumes()


if __name__ == "__main__":
    unittest.main()
