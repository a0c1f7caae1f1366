"""Protection that a setting asks for is given, or the start is refused. Right settings of etcd still start a member.

usage: defaults_test.py BIN_FOLDER [TEST...]
"""
import base64
import contextlib
import json
import os
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator, Mapping
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support/python"))
from cluster import fetch  # noqa: E402
from member import free_ports, make_certificate, wait_until  # noqa: E402

BIN = Path(sys.argv.pop(1)).resolve()
READY = "ready to serve client requests"
KEY = json.dumps({"key": "aw=="})
FOREIGN = {"Origin": "https://other.example", "Content-Type": "text/plain"}
PASSWORD = {"ETCD_ROOT_PASSWORD": "secret"}
NO_ANONYMOUS = {"ALLOW_NONE_AUTHENTICATION": "no"}
Variables = Mapping[str, str]


class Node:
    """One member's addresses and data, for several starts."""

    def __init__(self, folder: Path, name: str = "a") -> None:
        self.folder, self.name, self.data = folder, name, folder / name
        self.port, peer = free_ports(2)
        self.url, self.peer = f"http://127.0.0.1:{self.port}", f"http://127.0.0.1:{peer}"
        self.log = folder / f"{name}.log"

    def flags(self, *more: str) -> list[str]:
        return [f"--name={self.name}", f"--data-dir={self.data}", f"--listen-client-urls={self.url}",
                f"--advertise-client-urls={self.url}", f"--listen-peer-urls={self.peer}",
                f"--initial-advertise-peer-urls={self.peer}", "--bcrypt-cost=4", *more]

    @contextlib.contextmanager
    def launched(self, flags: list[str], variables: Variables = {},
                 program: str = str(BIN / "quorate")) -> Iterator[subprocess.Popen[bytes]]:
        environment = {name: value for name, value in os.environ.items() if not name.startswith("ETCD")}
        with self.log.open("wb") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", program, *flags], stdout=log,
                                       stderr=log, env={**environment, **variables}, cwd=self.folder, umask=0o022)
        try:
            yield process
        finally:
            process.kill()
            process.wait()

    def outcome(self, process: subprocess.Popen[bytes]) -> str:
        """READY, or the last line of a start that was refused."""
        wait_until(lambda: process.poll() is not None or READY in self.log.read_text(), "the start")
        if process.poll() is None:
            return READY
        assert process.returncode == 1, self.log.read_text()
        return self.log.read_text().splitlines()[-1]

    @contextlib.contextmanager
    def serving(self, flags: list[str], variables: Variables = {}) -> Iterator[None]:
        with self.launched(flags, variables) as process:
            outcome = self.outcome(process)
            assert outcome == READY, outcome
            yield

    def post(self, path: str, body: str = KEY, headers: Variables = {}) -> tuple[int, str]:
        status, _, text = fetch(f"{self.url}/v3/{path}", "POST", body, dict(headers))
        return status, text

    def ctl(self, line: str) -> str:
        done = subprocess.run([BIN / "quoratectl", f"--endpoints={self.url}", "--command-timeout=60s",
                               "--dial-timeout=60s", *line.split()], capture_output=True, text=True, cwd=self.folder)
        return done.stdout + done.stderr

    def token(self, user: str = "root") -> str:
        return json.loads(self.post("auth/authenticate", json.dumps({"name": user, "password": "secret"}))[1])["token"]


class Test(unittest.TestCase):
    def setUp(self) -> None:
        parent = os.environ.get("QUORATE_TEST_DIR", "/var/tmp")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(dir=parent)))
        self.node = Node(self.folder)

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return path

    def refuses_at_start(self, text: str, flags: list[str], variables: Variables = {}) -> None:
        with self.node.launched(flags, variables) as process:
            self.assertIn(text, self.node.outcome(process))

    def refuses(self, text: str, flags: list[str], variables: Variables = {}) -> None:
        """The check and the start agree, and neither leaves a file."""
        before = set(self.folder.iterdir()) | {self.node.log}
        self.refuses_at_start(text, flags, variables)
        with self.node.launched([*flags, "--check-config"], variables) as process:
            self.assertEqual(process.wait(), 1)
        self.assertIn(text, self.node.log.read_text().splitlines()[-1])
        self.assertEqual(set(self.folder.iterdir()), before)

    def passes_check(self, flags: list[str], variables: Variables = {}) -> None:
        with self.node.launched([*flags, "--check-config"], variables) as process:
            self.assertEqual(process.wait(), 0, self.node.log.read_text())

    def certificates(self) -> None:
        ca = make_certificate(self.folder, "ca", "/CN=test CA")
        self.ca = ca[0]
        self.cert, self.key = make_certificate(self.folder, "member", "/CN=member", ca)

    def tls_flags(self, *more: str) -> list[str]:
        url = self.node.url.replace("http", "https")
        return self.node.flags(f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                               f"--cert-file={self.cert}", f"--key-file={self.key}", *more)


class Browsers(Test):
    def upgrade(self, origin: str) -> int:
        with socket.create_connection(("127.0.0.1", self.node.port), 60) as client, client.makefile() as response:
            client.sendall(f"GET /v3/watch HTTP/1.1\r\nHost: 127.0.0.1:{self.node.port}\r\nOrigin: {origin}\r\n"
                           "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                           f"Sec-WebSocket-Key: {base64.b64encode(bytes(16)).decode()}\r\n\r\n".encode())
            return int(response.readline().split()[1])

    def test_a_foreign_page_is_refused(self) -> None:
        node = self.node
        self.enterContext(node.serving(node.flags("--enable-v2")))
        self.assertEqual(node.post("kv/put")[0], 200)
        for headers in (FOREIGN, {"Origin": "null"}, {**FOREIGN, "Authorization": "nobody verifies it"},
                        {**FOREIGN, "Sec-Fetch-Site": "cross-site"}, {**FOREIGN, "X-Requested-With": "org.example"}):
            self.assertEqual(node.post("kv/deleterange", headers=headers)[0], 403, headers)
            for method, path in (("POST", "/v2/keys/queue?value=x"), ("GET", "/v2/keys/"), ("GET", "/v2/members")):
                self.assertEqual(fetch(node.url + path, method, headers=headers)[0], 403, (path, headers))
        self.assertIn("--cors", node.post("kv/range", headers=FOREIGN)[1])
        self.assertEqual(json.loads(node.post("kv/range")[1])["count"], "1")
        self.assertEqual([self.upgrade(FOREIGN["Origin"]), self.upgrade(node.url)], [403, 101])

        for method, path in (("GET", "/metrics"), ("OPTIONS", "/etcdserverpb.KV/DeleteRange")):
            self.assertIsNone(fetch(node.url + path, method, headers=FOREIGN)[1]["Access-Control-Allow-Origin"], path)
        preflight = fetch(node.url + "/v3/kv/put", "OPTIONS", headers=FOREIGN)[1]
        self.assertEqual(preflight["Access-Control-Allow-Headers"], "accept, content-type, authorization")

    def test_own_pages_and_tokens_are_served(self) -> None:
        node = self.node
        self.enterContext(node.serving(node.flags()))
        # The last two are pages behind a reverse proxy.
        for headers in ({"Origin": node.url}, {**FOREIGN, "Sec-Fetch-Site": "same-origin"},
                        {**FOREIGN, "X-Requested-With": "console"}):
            self.assertEqual(node.post("kv/range", headers=headers)[0], 200, headers)
        for line in ("user add root:secret", "auth enable"):
            node.ctl(line)
        self.assertEqual([node.post("kv/range", headers={**FOREIGN, "Authorization": token})[0]
                          for token in (node.token(), "wrong", "")], [200, 401, 403])

    def test_a_name_that_was_rebound_to_loopback_is_refused(self) -> None:
        node = self.node

        def status(host: str) -> int:
            return node.post("kv/range", headers={"Host": f"{host}:1", "Origin": f"http://{host}:1"})[0]

        with node.serving(node.flags(f"--advertise-client-urls=http://own.example:{node.port}")):
            for host in ("other.example", "127.0.0.1.other.example", "localhost.other.example"):
                self.assertEqual(status(host), 403, host)
            for host in ("localhost", "127.0.0.1", "[::1]", "own.example"):
                self.assertEqual(status(host), 200, host)
            self.assertEqual(node.post("kv/range", headers={"Host": "other.example"})[0], 200)
            self.assertIn("--cors", node.post("kv/range", headers={"Host": "a.example", **FOREIGN})[1])
        with node.serving(node.flags("--host-whitelist=other.example")):
            self.assertEqual(status("other.example"), 200)

    def test_cors_admits_only_what_it_names(self) -> None:
        for cors, expected in (("*", 200), (FOREIGN["Origin"], 200), ("https://ui.example", 403)):
            with self.node.serving(self.node.flags(f"--cors={cors}")):
                self.assertEqual(self.node.post("kv/put", headers=FOREIGN)[0], expected, cors)


class Json(Test):
    def test_a_guard_is_never_dropped(self) -> None:
        node = self.node
        self.enterContext(node.serving(node.flags()))
        node.post("kv/put")

        def delete_if(result: str) -> tuple[int, str]:
            compare = {"key": "aw==", "target": "Version", "version": 1, "result": result}
            return node.post("kv/txn", json.dumps({"compare": [compare],
                                                   "success": [{"request_delete_range": {"key": "aw=="}}]}))

        self.assertEqual([delete_if(result)[0] for result in ("not_equal", "UNEQUAL")], [200, 400])
        self.assertEqual(node.post("kv/range", json.dumps({"key": "aw==", "sort_order": ""}))[0], 200)
        self.assertIn("use one of EQUAL, GREATER, LESS, NOT_EQUAL", delete_if("!=")[1])
        self.assertEqual(json.loads(node.post("kv/range")[1])["count"], "1")
        self.assertTrue(json.loads(delete_if("equal")[1])["succeeded"])


class Certificates(Test):
    def setUp(self) -> None:
        super().setUp()
        self.certificates()

    def test_without_a_client_url_that_has_tls(self) -> None:
        ca = f"--trusted-ca-file={self.ca}"
        self.refuses("--client-cert-auth: no client URL has TLS", self.node.flags("--client-cert-auth", ca))
        self.refuses("--trusted-ca-file: no client URL has TLS", self.node.flags(ca))
        toml = self.write("p.toml", '[[auth]]\nplugin = "auth-tls"\noptions.client-cert-auth = true\n')
        self.refuses("no client URL has TLS", self.node.flags(f"--plugins={toml}"))
        self.passes_check(self.node.flags(ca, "--client-cert-auth=false"))
        both = f"--listen-client-urls={self.node.url},{self.node.url.replace('http', 'https')}"
        self.passes_check(self.tls_flags(ca, "--client-cert-auth", both))

    def test_without_a_ca(self) -> None:
        self.refuses("any CA of the system", self.tls_flags("--client-cert-auth"))
        self.refuses("would keep nobody out", self.tls_flags("--client-cert-allowed-hostname=app"))
        self.passes_check(self.node.flags("--peer-client-cert-auth"))

    def test_beside_a_configuration_file(self) -> None:
        url = self.node.url.replace("http", "https")
        text = (f"data-dir: {self.node.data}\nlisten-client-urls: {url}\nadvertise-client-urls: {url}\n"
                f"listen-peer-urls: {self.node.peer}\ncipher-suites: [TLS_AES_128_GCM_SHA256, TLS_AES_256_GCM_SHA384]\n"
                f"client-transport-security:\n  cert-file: {self.cert}\n  key-file: {self.key}\n")
        file = f"--config-file={self.write('etcd.yaml', text)}"
        self.refuses("set client-transport-security.client-cert-auth", [file, "--client-cert-auth"])
        for name, value in (("ETCD_TRUSTED_CA_FILE", self.ca), ("ETCD_PEER_CLIENT_CERT_AUTH", "true"),
                            ("ETCD_TLS_MIN_VERSION", "TLS1.3")):
            self.refuses(f"{name} is a security setting", [file], {name: value})
        self.passes_check([file, "--cert-file=member.crt"],
                          {"ETCD_CLIENT_CERT_AUTH": "false", "ETCD_KEY_FILE": self.key, "ETCD_AUTH_TOKEN": "jwt",
                           "ETCD_CIPHER_SUITES": "TLS_AES_256_GCM_SHA384,TLS_AES_128_GCM_SHA256"})

    def test_in_a_section_that_is_repeated(self) -> None:
        text = (f"data-dir: {self.node.data}\nlisten-client-urls: {self.node.url}\nlisten-peer-urls: {self.node.peer}\n"
                "peer-transport-security:\n  client-cert-auth: true\npeer-transport-security:\n  auto-tls: false\n")
        flags = [f"--config-file={self.write('etcd.yaml', text)}"]
        self.refuses("join the two sections", flags)
        self.write("etcd.yaml", text + "  client-cert-auth:\n")
        self.refuses("join the two sections", flags)
        self.write("etcd.yaml", text + "  client-cert-auth: true\n")
        self.passes_check(flags)

    def test_with_the_wrong_prefix(self) -> None:
        self.refuses("use ETCD_CLIENT_CERT_AUTH", self.tls_flags(), {"QUORATE_CLIENT_CERT_AUTH": "true"})
        self.refuses("use QUORATE_AUDIT_LOG", self.tls_flags(), {"ETCD_AUDIT_LOG": "audit"})
        self.passes_check(self.tls_flags(), {"QUORATE_CERT_FILE": "a script's own"})

    def test_they_count_as_authentication(self) -> None:
        both = f"--listen-client-urls={self.node.url},{self.node.url.replace('http', 'https')}"
        for plaintext in (both, f"--listen-client-http-urls=http://127.0.0.1:{free_ports(1)[0]}"):
            self.refuses("does not enable authentication",
                         self.tls_flags("--client-cert-auth", f"--trusted-ca-file={self.ca}", plaintext), NO_ANONYMOUS)
        with self.node.serving(self.tls_flags("--client-cert-auth", f"--trusted-ca-file={self.ca}"), NO_ANONYMOUS):
            self.assertRaises(OSError, fetch, self.node.url.replace("http", "https") + "/version",
                              context=ssl.create_default_context(cafile=self.ca))


class BitnamiVariables(Test):
    def test_a_root_password_after_the_first_start(self) -> None:
        node = self.node
        with node.serving(node.flags()):
            node.post("kv/put")
        self.refuses("applies only to a cluster's first start", node.flags(), PASSWORD)
        self.refuses("does not enable authentication", node.flags(), NO_ANONYMOUS)
        with node.serving(node.flags()):
            for variables in (PASSWORD, NO_ANONYMOUS):
                verdict = subprocess.check_output([BIN / "quorate", *node.flags("--check-config")], env=variables,
                                                  stderr=subprocess.DEVNULL, text=True)
                self.assertIn(f"authentication is off, unset {next(iter(variables))}", verdict)
            for line in ("user add root:secret", "auth enable"):
                node.ctl(line)
        with node.serving(node.flags(), NO_ANONYMOUS):
            self.assertIn("Disabled", node.ctl("--user=root:secret auth disable"))
        self.refuses_at_start("does not enable authentication", node.flags(), NO_ANONYMOUS)
        self.passes_check(node.flags(), PASSWORD)
        with node.serving(node.flags(), PASSWORD):
            self.assertEqual(json.loads(node.post("kv/range")[1])["count"], "1")

    def test_a_founder_is_refused_unless_the_others_have_enabled_authentication(self) -> None:
        node, others = self.node, [Node(self.folder, name) for name in "bc"]
        cluster = "--initial-cluster=" + ",".join(f"{one.name}={one.peer}" for one in (node, *others))
        processes = [self.enterContext(one.launched(one.flags(cluster))) for one in others]
        with node.serving(node.flags(cluster)):
            self.assertEqual([one.outcome(process) for one, process in zip(others, processes)], [READY] * 2)
        self.refuses_at_start("applies only", node.flags(cluster, "--initial-cluster-state=existing"), PASSWORD)
        wait_until(lambda: "created" in others[0].ctl("user add root:secret"), "a leader")
        self.assertIn("Enabled", others[0].ctl("auth enable"))
        with node.serving(node.flags(cluster), NO_ANONYMOUS):
            self.assertIn("user name is empty", node.post("kv/range")[1])

    def test_a_restored_cluster_and_its_new_members_start(self) -> None:
        with self.node.serving(self.node.flags()):
            self.node.post("kv/put")
            self.node.ctl("snapshot save s.db")
        variables = {**PASSWORD, "ETCD_START_FROM_SNAPSHOT": "yes"}
        restored, new = Node(self.folder, "b"), Node(self.folder, "c")
        with restored.serving(restored.flags("--restore-from=s.db"), variables):
            pass
        self.passes_check(restored.flags(), variables)
        with restored.serving(restored.flags(), variables):
            self.assertIn("added", restored.ctl(f"member add c --learner --peer-urls={new.peer}"))
            with new.serving(new.flags(f"--initial-cluster=b={restored.peer},c={new.peer}",
                                       "--initial-cluster-state=existing"), variables):
                self.assertIn("authentication is off although", new.log.read_text())

    def test_an_imported_member_starts(self) -> None:
        node = self.node
        flags = node.flags(f"--initial-cluster=a={node.peer}")
        with node.launched(flags, program=os.environ.get("QUORATE_ETCD", "etcd")) as process:
            self.assertEqual(node.outcome(process), READY)
            wait_until(lambda: node.ctl("put k v") == "OK\n", "etcd")
            process.terminate()
            process.wait()
        self.refuses("does not enable authentication", flags, NO_ANONYMOUS)
        self.assertEqual(sorted(path.name for path in (node.data / "member").iterdir()), ["snap", "wal"])
        self.assertTrue((node.data / "member/snap/db").exists())
        for _ in ("the import", "a restart"):
            with node.serving(flags, PASSWORD):
                self.assertEqual(json.loads(node.post("kv/range")[1])["count"], "1")

    def test_a_new_cluster(self) -> None:
        flags = self.node.flags()
        self.refuses("QUORATE_RESTORE_FROM", flags, {"ETCD_START_FROM_SNAPSHOT": "yes"})
        self.refuses("ALLOW_NONE_AUTHENTICATION=no does not enable authentication", flags, NO_ANONYMOUS)
        self.refuses("QUORATE_ROOT_PASSWORD does not", flags, {"QUORATE_ROOT_PASSWORD": "secret"})
        self.refuses("does not enable authentication", flags, {"ALLOW_NONE_AUTHENTICATION": '"no"'})
        for yes in ("Yes", '"yes"', "on"):
            self.passes_check(flags, {"ETCD_START_FROM_SNAPSHOT": "no", "ALLOW_NONE_AUTHENTICATION": yes})

    def test_a_password_file_with_more_than_the_password(self) -> None:
        node, variables = self.node, {"ETCD_ROOT_PASSWORD_FILE": "password"}
        for text, error in (("secret \n", "ends in a blank"), ("secret\n# of root\n", "more than one line")):
            self.write("password", text)
            self.refuses(error, node.flags(), variables)
        self.write("password", "secret\r\n\r\n")
        with node.serving(node.flags(), variables):
            change = json.dumps({"name": "root", "password": "secret "})
            self.assertEqual(node.post("auth/user/changepw", change, {"Authorization": node.token()})[0], 200)
        self.write("password", "secret \n")
        with node.serving(node.flags(), variables):
            self.assertEqual(node.ctl("--user=root --password-file=password put k v"), "OK\n")


class Files(Test):
    def test_a_new_log_is_not_for_everyone(self) -> None:
        self.write("old", "").chmod(0o644)
        with self.node.serving(self.node.flags("--log-outputs=stderr,new,old")):
            self.assertEqual([(self.folder / name).stat().st_mode & 0o777 for name in ("new", "old")], [0o640, 0o644])

    def test_an_empty_plugins_toml(self) -> None:
        flags = self.node.flags(f"--plugins={self.write('p.toml', '')}")
        self.refuses("p.toml: is empty", flags)
        self.write("p.toml", "# the defaults\n")
        self.passes_check(flags)

    def test_a_path_with_the_remains_of_an_environment_file(self) -> None:
        flags = [flag for flag in self.node.flags() if not flag.startswith("--data-dir")]
        for path, slip in (("data  # the fast disk", "a comment"), ("data\t# on /dev/sdb", "a comment"),
                           ('"/srv/data"', "quotes"), ("data ", "a blank"), ("data\r", "a carriage return")):
            self.refuses(f"its name has {slip}", flags, {"ETCD_DATA_DIR": path})
        for name in ("ETCD_WAL_DIR", "ETCD_LOG_OUTPUTS", "QUORATE_AUDIT_LOG"):
            self.refuses("its name has a comment", self.node.flags(), {name: "log # new"})
        (self.folder / "disk #2").mkdir()
        for path in ("disk #2", "disk #2/data", "my data#2"):
            self.passes_check(flags, {"ETCD_DATA_DIR": path})


class Quotas(Test):
    def test_only_root_sees_their_prefixes(self) -> None:
        node = self.node
        limits = self.write("limits.toml", '[[quota]]\nprefix = "/tenants/acme/"\nkeys = 1\n'
                                           '[[quota]]\nprefix = "/tenants/able/"\nkeys = 1\n')
        self.enterContext(node.serving(node.flags(f"--limits-file={limits}"), PASSWORD))
        for line in ("put /tenants/acme/k v", "user add guest:secret"):
            node.ctl(f"--user=root:secret {line}")

        def metrics() -> str:
            return fetch(node.url + "/metrics")[2]

        self.assertNotIn("/tenants/", metrics())
        self.assertIn('quorate_prefix_quota_used_ratio{prefix="1",enforced="true"} 1\n', metrics())
        self.assertIn("The prefix /tenants/acme/ uses 100 %", node.ctl("--user=root:secret status"))
        self.assertIn("/tenants/acme/", node.ctl("--user=root:secret du"))
        self.assertIn("The prefix of quota 1 uses 100 %", node.ctl("--user=guest:secret status"))
        for name, expected in (("", 200), ("quorate_prefix_quota_info", 403)):
            status, text = node.post("inspect/member", json.dumps({"metrics": [name]}),
                                     {"Authorization": node.token("guest")})
            self.assertEqual(status, expected)
            self.assertNotIn("/tenants/", text)
        # restore-keys checks the quota before it writes.
        revision = json.loads(node.ctl("--user=root:secret del /tenants/acme/k -w json"))["header"]["revision"]
        self.assertIn("Raise the quota",
                      node.ctl(f"--user=root:secret restore-keys /tenants/** --revision={revision - 1} --apply"))

        limits.write_text(limits.read_text() + 'name = "second"\n')
        wait_until(lambda: 'quorate_prefix_size_bytes{prefix="second"}' in metrics(), "the name")
        for name, error in (("second", "is the name of another quota"), ("2", "must not be a number")):
            limits.write_text(f'[[quota]]\nprefix = "a"\nname = "second"\nkeys = 1\n'
                              f'[[quota]]\nprefix = "b"\nname = "{name}"\nkeys = 1\n')
            wait_until(lambda: error in node.log.read_text(), error)


class Installers(Test):
    """The settings that these programs give etcd, with this test's addresses and files."""

    def setUp(self) -> None:
        super().setUp()
        self.certificates()
        self.client, self.peer = (url.replace("http", "https") for url in (self.node.url, self.node.peer))
        self.metrics, self.http = free_ports(2)
        self.member = {"name": "a", "data-dir": str(self.node.data), "listen-client-urls": self.client,
                       "advertise-client-urls": self.client, "listen-peer-urls": self.peer,
                       "initial-advertise-peer-urls": self.peer, "initial-cluster": f"a={self.peer}"}
        self.trust = {"cert-file": self.cert, "key-file": self.key, "trusted-ca-file": self.ca,
                      "client-cert-auth": "true"}
        self.tls = {**self.trust, **{f"peer-{name}": value for name, value in self.trust.items()}}

    def serves(self, flags: list[str], variables: Variables = {}, url: str = "") -> None:
        context = ssl.create_default_context(cafile=self.ca)
        context.load_cert_chain(self.cert, self.key)
        for _ in ("the first start", "a restart"):
            with self.node.serving(flags, variables):
                self.assertEqual(fetch((url or self.client) + "/health", context=context)[0], 200)

    @staticmethod
    def as_variables(settings: Variables) -> dict[str, str]:
        return {"ETCD_" + name.upper().replace("-", "_"): value for name, value in settings.items()}

    def test_kubeadm(self) -> None:
        settings = {**self.member, **self.tls, "snapshot-count": "10000", "feature-gates": "InitialCorruptCheck=true",
                    "listen-metrics-urls": f"http://127.0.0.1:{self.metrics}", "watch-progress-notify-interval": "5s"}
        self.serves([f"--{name}={value}" for name, value in settings.items()])

    def test_k3s_and_rke2(self) -> None:
        url, trust = f"https://127.0.0.1:{self.http}", {**self.trust, "client-cert-auth": True}
        settings = {**self.member, "initial-cluster-state": "new", "listen-client-http-urls": url,
                    "listen-metrics-urls": f"http://127.0.0.1:{self.metrics}", "client-transport-security": trust,
                    "peer-transport-security": trust, "snapshot-count": 10000, "election-timeout": 5000,
                    "heartbeat-interval": 500, "logger": "zap", "log-outputs": ["stderr"],
                    "experimental-initial-corrupt-check": True,
                    "experimental-watch-progress-notify-interval": 5_000_000_000}
        self.serves([f"--config-file={self.write('config', json.dumps(settings))}"], url=url)

    def test_kubespray(self) -> None:
        self.serves([], self.as_variables({
            **self.member, **self.tls, "peer-client-cert-auth": "True", "initial-cluster-state": "new",
            "initial-cluster-token": "k8s_etcd", "metrics": "basic", "election-timeout": "5000",
            "heartbeat-interval": "250", "proxy": "off", "auto-compaction-retention": "8"}))

    def test_bitnamis_chart(self) -> None:
        chart = {**self.member, "on-k8s": "yes", "start-from-snapshot": "no", "disaster-recovery": "no",
                 "log-level": "info", "initial-cluster-token": "etcd-cluster-k8s", "initial-cluster-state": "new"}
        plain = {name: value.replace("https:", "http:") for name, value in chart.items()}
        self.serves([], {**self.as_variables(plain), **PASSWORD, **NO_ANONYMOUS}, self.node.url)
        secure = {**chart, **self.tls, "data-dir": str(self.folder / "secure")}
        self.serves([], {**self.as_variables(secure), "ALLOW_NONE_AUTHENTICATION": "yes"})


if __name__ == "__main__":
    unittest.main()
