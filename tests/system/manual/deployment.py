"""Members as an operator has them: services with flags and directories, which can be stopped and started again."""
import base64
import contextlib
import http.client
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from member import free_ports, make_certificate, wait_until  # noqa: E402

ETCD = os.environ.get("QUORATE_ETCD_NEW") or os.environ.get("QUORATE_ETCD", "etcd")
PASSWORD = "secret"
TIMEOUT = 90


def b64(text):
    return base64.b64encode(text.encode()).decode()


def wait_for(condition, what, seconds=TIMEOUT):
    return wait_until(condition, what, seconds, pause=0.1)


class Failed(Exception):
    """A call or a command has failed."""


class Service:
    def __init__(self, deployment, name, binary):
        self.deployment, self.name, self.binary = deployment, name, binary
        self.folder = deployment.folder / name
        self.folder.mkdir()
        self.data = self.folder / "data"
        self.port, peer_port = free_ports(2)
        self.url, self.peer_url = f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{peer_port}"
        self.flags = {"name": name, "data-dir": self.data, "bcrypt-cost": 4,
                      "listen-client-urls": self.url, "advertise-client-urls": self.url,
                      "listen-peer-urls": self.peer_url, "initial-advertise-peer-urls": self.peer_url,
                      "initial-cluster": f"{name}={self.peer_url}"}
        self.process = None
        self.is_enabled = False  # it starts when its machine does

    def command(self):
        return [self.binary, *(f"--{name}={value}" for name, value in self.flags.items())]

    def start(self):
        """Like `systemctl enable` and `restart`."""
        self.stop()
        self.is_enabled = True
        with open(self.folder / "log", "wb") as log:
            # It must not outlive a test that is killed.
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *self.command()], stdout=log, stderr=log)

    def stop(self):
        if self.is_running():
            self.process.terminate()
            self.process.wait(TIMEOUT)

    def lose(self):
        self.is_enabled = False
        if self.process:
            self.process.kill()
            self.process.wait()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def log(self):
        return (self.folder / "log").read_text(errors="replace") if self.process else ""

    def move_away(self, name="member"):
        if (self.data / name).exists():
            (self.data / name).rename(tempfile.mkdtemp(dir=self.folder))

    def request(self, path, body=None, headers=None, timeout=TIMEOUT):
        try:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=timeout)) as connection:
                connection.request("POST" if body else "GET", path, body, headers or {})
                response = connection.getresponse()
                text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise Failed(f"{self.name}: {error}") from error
        if response.status != 200:
            raise Failed(f"{self.name}: {text}")
        return text

    def call(self, method, caller="root", **request):
        headers = {}
        if caller and self.deployment.has_users:
            headers["Authorization"] = self.call("auth/authenticate", None, name=caller, password=PASSWORD)["token"]
        return json.loads(self.request(f"/v3/{method}", json.dumps(request), headers))

    def put(self, key, value="v", user="root"):
        return int(self.call("kv/put", user, key=b64(key), value=b64(value))["header"]["revision"])

    def read(self, user="root"):
        return self.call("kv/range", user, key=b64("/"), range_end=b64("0"))

    def keys(self):
        return {base64.b64decode(kv["key"]).decode(): base64.b64decode(kv["value"]).decode()
                for kv in self.read().get("kvs", [])}

    def lacks_users(self):
        with contextlib.suppress(Failed):
            return bool(self.read(None))
        return False

    def is_healthy(self):
        with contextlib.suppress(Failed):
            return (self.is_running() and "ready to serve client requests" in self.log()
                    and bool(self.request("/health", timeout=2)))
        return False


class Deployment(contextlib.AbstractContextManager):
    def __init__(self, build):
        self.build = Path(build).resolve()
        self.temp = tempfile.TemporaryDirectory(dir=os.environ.get("QUORATE_TEST_DIR", "/var/tmp"))
        self.folder = Path(self.temp.name)
        self.services = []
        self.has_users = False

    def add(self, name, binary=None):
        self.services.append(Service(self, name, binary or os.environ.get("QUORATE_BIN", self.build / "bin/quorate")))
        return self.services[-1]

    def form(self, members):
        for member in members:
            member.flags["initial-cluster"] = ",".join(f"{one.name}={one.peer_url}" for one in members)
            member.start()
        wait_for(lambda: all(member.is_healthy() for member in members), "the cluster to start")
        return members

    def add_users(self, member):
        """alice may use the keys below /app/."""
        for name in ("root", "alice"):
            member.call("auth/user/add", name=name, password=PASSWORD)
            member.call("auth/role/add", name=name)
            member.call("auth/user/grant", user=name, role=name)
        member.call("auth/role/grant", name="alice",
                    perm={"permType": "READWRITE", "key": b64("/app/"), "range_end": b64("/app0")})
        member.call("auth/enable")
        self.has_users = True

    def peer_tls_flags(self):
        ca = make_certificate(self.folder, "ca", "/CN=test CA")
        cert, key = make_certificate(self.folder, "peer", "/CN=peer", ca)
        return {"peer-cert-file": cert, "peer-key-file": key, "peer-trusted-ca-file": ca[0],
                "peer-client-cert-auth": "true"}

    def run(self, *command, check=True):
        """Returns stdout and then stderr."""
        ended = subprocess.run(command, capture_output=True, text=True, timeout=4 * TIMEOUT)
        if check and ended.returncode != 0:
            raise Failed(ended.stdout + ended.stderr)
        return ended.stdout + ended.stderr

    def ctl(self, members, *words, user="root", seconds=TIMEOUT, check=True):
        login = [f"--user={user}:{PASSWORD}"] if self.has_users else []
        return self.run(self.build / "bin/quoratectl", "--endpoints=" + ",".join(one.url for one in members), *login,
                        f"--command-timeout={seconds}s", f"--dial-timeout={seconds}s", *words, check=check)

    def errors(self, members):
        """The kinds of the errors that `quoratectl status` finds."""
        output = self.ctl(members, "status", "-w", "json", seconds=5, check=False)
        findings = json.loads(output)["findings"] if output.startswith("{") else []
        return {finding["kind"] for finding in findings if finding["severity"] == "error"}

    def __exit__(self, *_):
        for service in self.services:
            service.lose()
        self.temp.cleanup()
