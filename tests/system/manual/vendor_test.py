"""What the plugin guide and auth-tls's README promise, in a real member.

usage: vendor_test.py BUILD_FOLDER [TEST...]
"""
import hashlib
import hmac
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import unittest
from pathlib import Path
from unittest import mock

from deployment import ROOT, TIMEOUT, Deployment, Failed, b64, make_certificate, wait_for

BUILD = Path(sys.argv.pop(1)).resolve()
SECTION = "[[auth]]\nplugin = '{0}'\npath = '{1}/lib{0}.so'\n[auth.options]\n"
TEMPLATE = SECTION.format("auth-file", BUILD / "tests/plugins")
UNMARKED = SECTION.format("auth-freeze", BUILD / "tests/system/manual")  # it marks no option as a secret
HMAC = SECTION.format("auth-hmac", BUILD / "tests/system/manual")
PLANTED = SECTION.format("auth-planted", BUILD / "tests/plugins/conformance/plugins")


class Vendor(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Deployment(BUILD))
        self.folder = self.site.folder
        self.member = self.site.add("n1")

    def configure(self, toml):
        path = self.member.flags["plugins"] = self.folder / "plugins.toml"
        path.write_text(toml)
        path.chmod(0o600)
        return self.site.run(*self.member.command(), "--check-config")

    def start(self):
        self.site.form([self.member])
        self.site.add_users(self.member)

    def watch(self, token):
        request = json.dumps({"create_request": {"key": b64("/app/k")}})
        curl = self.enterContext(subprocess.Popen(
            ["curl", "-sN", "--noproxy", "*", "-H", f"Authorization: {token}", "-d", request,
             self.member.url + "/v3/watch"], stdout=subprocess.PIPE, text=True))
        self.addCleanup(curl.kill)
        self.assertNotIn("cancel", curl.stdout.readline())
        return curl

    def test_the_template_ends_the_watch_of_a_removed_token(self):
        lines = [f"token {name} {hashlib.sha256(name.encode()).hexdigest()} g\n" for name in ("kept", "removed")]
        users = self.folder / "users"
        users.write_text("".join(lines))
        self.configure(TEMPLATE + f"file = '{users}'\nroles.alice = 'g'")
        self.start()
        kept, removed = self.watch("kept"), self.watch("removed")
        (self.folder / "new").write_text(lines[0])
        (self.folder / "new").replace(users)
        self.assertIn("invalid auth token", removed.communicate(timeout=TIMEOUT)[0])
        self.member.put("/app/k")
        self.assertIn("events", kept.stdout.readline())

    def test_the_template_ends_the_watch_of_an_expired_login(self):
        users = self.folder / "users"
        users.write_text((ROOT / "docs/examples/auth-plugin/users.txt").read_text().replace("user alice", "user bob"))
        self.configure(TEMPLATE + f"file = '{users}'\nroles.alice = 'developers'")
        self.member.flags["auth-token-ttl"] = 5
        self.start()
        token = self.member.call("auth/authenticate", None, name="bob", password="wonderland")["token"]
        self.assertIn("log in, and watch again", self.watch(token).communicate(timeout=TIMEOUT)[0])

    def test_the_first_template_refuses_bad_tokens_and_ends_the_watch_of_an_expired_one(self):
        def signed(claims):
            return f"{claims}:{hmac.new(b'the key', claims.encode(), 'sha256').hexdigest()}"

        self.assertRaisesRegex(Failed, "set the option key or key-file", self.configure, HMAC)
        self.assertNotIn("the key", self.configure(HMAC + "key = 'the key'"))
        (self.folder / "key").write_text("the key\n")
        self.configure(HMAC + "key-file = 'key'\nroles.alice = ['bob']")
        self.start()
        for claims in ("hmac:bob:1", "hmac:eve:4102444800", "hmac:bob", "hmac:bob:4102444800x", "hmac:bob:", "hmac"):
            self.assertRaisesRegex(Failed, "invalid auth token", self.member.request, "/v3/kv/range",
                                   json.dumps({"key": b64("/app/k")}), {"Authorization": signed(claims)})
        kept = self.watch(signed("hmac:bob:4102444800"))
        expiring = self.watch(signed(f"hmac:bob:{int(time.time()) + 6}"))
        self.assertIn("invalid auth token", expiring.communicate(timeout=TIMEOUT)[0])
        self.member.put("/app/k")
        self.assertIn("events", kept.stdout.readline())

    def test_the_first_template_takes_a_new_key_at_sighup_and_keeps_it_if_the_next_is_unreadable(self) -> None:
        def read(key: str, expiry: int) -> None:  # Another expiry gives a token that the member has not cached.
            claims = f"hmac:bob:{4102444800 + expiry}"
            token = f"{claims}:{hmac.new(key.encode(), claims.encode(), 'sha256').hexdigest()}"
            self.member.request("/v3/kv/range", json.dumps({"key": b64("/app/k")}), {"Authorization": token})

        def reload(line: str) -> None:
            self.member.process.send_signal(signal.SIGHUP)
            wait_for(lambda: re.search(f"{line}.*auth-hmac", self.member.log()), line)

        (self.folder / "key").write_text("old")
        self.configure(HMAC + "key-file = 'key'\nroles.alice = ['bob']")
        self.start()
        read("old", 0)
        (self.folder / "key").write_text("new")
        reload("reloaded an auth plugin")
        read("new", 1)
        self.assertRaisesRegex(Failed, "invalid auth token", read, "old", 2)
        (self.folder / "key").unlink()
        reload("cannot reload an auth plugin")
        read("new", 3)

    def test_a_folder_as_path_and_a_misplaced_option_get_their_cures(self) -> None:
        self.assertRaisesRegex(Failed, "add its name, such as libauth-hmac.so", self.configure,
                               HMAC.replace("/libauth-hmac.so", ""))
        transports = "".join(f"[[transport]]\nplugin = 'transport-{name}'\n" for name in ("grpc", "http"))
        self.assertRaisesRegex(Failed, r"options belong to the \[\[transport]] above them", self.configure,
                               transports + "[transport.options]\nstream-window = '1MiB'")

    def test_a_failed_login_logs_the_plugins_reason_but_no_unknown_name(self):
        audit = self.member.flags["audit-log"] = self.folder / "audit"
        self.configure(TEMPLATE + f"file = '{ROOT}/docs/examples/auth-plugin/users.txt'\nroles.alice = 'others'")
        self.start()
        for name in ("bob", "e", "such"):
            self.check_failed_login(name, "no auth plugin knows the user")
        self.member.call("auth/user/delete", name="alice")
        self.check_failed_login("alice", "plugin auth-file: none of the account's groups is mapped to a role")
        self.member.stop()
        self.assertIn("authentication failed", audit.read_text())
        self.assertNotIn("auth-file", audit.read_text())

    def check_failed_login(self, name, cause):
        def causes():
            return [json.loads(line) for line in self.member.log().splitlines() if "a login failed" in line]

        def logged():  # The member logs at most one refusal a second.
            with self.assertRaises(Failed) as refusal:
                self.member.call("auth/authenticate", None, name=name, password="wonderland")
            self.assertNotIn("auth-file", str(refusal.exception))
            return causes()[before:]
        before = len(causes())
        line = wait_for(logged, cause)[0]
        self.assertEqual((line["msg"], line["user"], line["cause"]), ("a login failed", "(unknown user)", cause))

    def test_mistakes_in_plugins_toml_name_the_cure(self):
        for lines, cure in (("plugin = 'leveldb'", 'write plugin = ."storage-leveldb."'),
                            ("plugin = 'storage-rocksdb'\ncompression = 'zstd'", r"below \[storage.options\]"),
                            ("plugin = 'build/libstorage-a.so'", "belongs in the key path"),
                            ("plugin = 'storage_lmdb'", "quorate plugin list --all")):
            self.assertRaisesRegex(Failed, cure, self.configure, "[storage]\n" + lines)

    def test_all_installed_plugins_are_listed(self):
        listed = self.site.run(self.member.binary, "plugin", "list", "--all")
        for folder in ROOT.glob("plugins/*-*"):
            self.assertRegex(listed, rf"(?m)^{folder.name} +{folder.name.split('-')[0]} +\d+\.\d+\.\d+ +/")
        plugins = self.folder / "lib/quorate/plugins"
        plugins.mkdir(parents=True)
        (self.folder / "bin").mkdir()
        program = shutil.copy(self.member.binary, self.folder / "bin")
        shutil.copy(BUILD / "lib/quorate/plugins/libstorage-memory.so", plugins / "lib\x1b.so")
        (plugins / "libbroken.so").write_text("text")
        self.assertRaisesRegex(Failed, r"(?s)storage-memory .*lib\\x1b\.so.*libbroken\.so", self.site.run, program,
                               "plugin", "list", "--all")

    def test_transports_without_http_get_a_warning(self):
        warning, grpc = "transport-http does not serve clients", "[[transport]]\nplugin = 'transport-grpc'\n"
        both = grpc + grpc.replace("grpc", "http")
        self.assertNotIn(warning, self.configure(both))
        for toml in (both + "listeners = ['peer']", grpc):
            self.assertIn(warning, self.configure(toml))
        self.member.start()
        wait_for(lambda: warning in self.member.log(), "the warning")

    def test_a_copy_of_the_grpc_transport_serves_clients_peers_and_a_standby(self):
        library, code = self.folder / "libtransport-acme.so", (BUILD / "lib/quorate/plugins/libtransport-grpc.so")
        # The descriptor has 64 bytes for the name, and the version follows them.
        name = b"grpc".ljust(64, b"\0") + b"1."
        self.assertEqual(code.read_bytes().count(name), 1)
        library.write_bytes(code.read_bytes().replace(name, name.replace(b"grpc", b"acme")))
        library.chmod(0o755)
        self.site.run("objcopy", "--remove-section=.quorate.checksum", library)
        self.site.run(self.member.binary, "plugin", "seal", library)
        self.configure(f"[[transport]]\nplugin = 'transport-acme'\npath = '{library}'\n"
                       "[[transport]]\nplugin = 'transport-http'\n")
        members = [self.member, self.site.add("n2")]
        standby = self.site.add("s1")
        for member in (members[1], standby):
            member.flags["plugins"] = self.member.flags["plugins"]
        self.site.form(members)
        self.site.ctl(members[:1], "snapshot", "save", self.folder / "seed.db")
        standby.flags.update({"restore-from": self.folder / "seed.db", "standby-of": members[1].url})
        self.site.form([standby])
        self.site.ctl(members[1:], "put", "/k", "v")
        wait_for(lambda: standby.keys() == {"/k": "v"}, "the standby to follow")
        for member in (*members, standby):
            self.assertNotRegex(member.log(), "transport-grpc|does not serve")

    def test_a_printed_configuration_hides_secrets(self):
        printed = self.configure(
            "[storage]\nplugin = 'storage-rocksdb'\noptions.block_cache = '9MiB'\n"
            + PLANTED + "frozen = 'canary'\nfault = 'none'\n"
            + TEMPLATE + f"file = '{ROOT}/docs/examples/auth-plugin/users.txt'\nroles.a = 'b'\npepper = 'canary'\n"
            + UNMARKED + "prefixes = '90210777'\nexcept-roles = 7")
        self.assertNotRegex(printed, "canary|90210777")
        for line in ('frozen = "(hidden)"', 'fault = "none"', 'roles.a = "b"', 'except-roles = "7"', '"9MiB"'):
            self.assertIn(line, printed)
        ldap = "[[auth]]\nplugin = 'auth-ldap'\noptions.url = 'ldaps://u:canary@127.0.0.1:1'"
        for toml, error in ((PLANTED + "frozen = canary", "needs quotes"), (ldap, "is not ldaps")):
            with self.assertRaisesRegex(Failed, error) as refusal:
                self.configure(toml)
            self.assertNotIn("canary", str(refusal.exception))
        self.assertRaisesRegex(Failed, "set either", self.configure, PLANTED + "frozen = 'a'\nfrozen-file = 'b'")

    def test_transports_without_grpc_get_a_warning(self):
        warning = "etcd's clients and quoratectl cannot connect"
        page = (ROOT / "docs/operate/backends.md").read_text()
        toml = re.search(r"### Framed TCP.*?```toml\n(.*?)```", page, re.S)[1]
        self.assertNotIn(warning, self.configure(toml))
        self.assertIn(warning, self.configure("[[transport]]\nplugin = 'transport-tcp'"))
        self.member.start()
        wait_for(lambda: warning in self.member.log(), "the warning")

    def test_reload_counters_and_stop(self):
        member, policy = self.member, self.folder / "policy"
        policy.write_text("/a")
        self.configure(PLANTED + "frozen-file = 'policy'")
        self.start()
        for text, line in (("\ufeff/b\r\n", "reloaded an auth plugin"), ("", "it keeps its state")):
            policy.write_text(text)
            member.process.send_signal(signal.SIGHUP)
            wait_for(lambda: line in member.log(), line)
            member.put("/a")
            self.assertRaisesRegex(Failed, "permission denied", member.put, "/b")
        counts = re.findall(r'plugin_(\w+)_total{plugin="auth-planted"(?:,event="decisions")?} (\d+)',
                            member.request("/metrics"))
        self.assertEqual(counts, [("refusals", "2"), ("errors", "1"), ("events", "4")])
        member.stop()
        self.assertIn("the planted plugin stops", member.log())

    def test_a_spiffe_id_gets_its_role(self):
        member = self.member
        self.start()
        member.stop()
        ca = make_certificate(self.folder, "ca", "/CN=test CA")
        cert, key = make_certificate(self.folder, "server", "/CN=server", ca)
        stray = Path(make_certificate(self.folder, "stray", "/CN=stray")[0]).read_text()
        url = member.url.replace("http", "https")
        toml = re.search(r"```toml\n(.*?)```", (ROOT / "plugins/auth-tls/README.md").read_text(), re.S)[1]
        self.assertRaisesRegex(Failed, "need --client-cert-auth", self.configure, toml)
        member.flags.update({"cert-file": cert, "key-file": key, "trusted-ca-file": ca[0], "client-cert-auth": "true",
                             "listen-client-urls": url, "advertise-client-urls": url, "io-threads": 1})
        # The flag would conflict with this variable, which scripts/soak.d/45-machines sets.
        self.enterContext(mock.patch.dict(os.environ, QUORATE_IO_THREADS_EAGER="true"))
        self.assertRaisesRegex(Failed, "other domains", self.configure, toml + "roles.a = 'uri=spiffe://example.org*'")
        self.configure(PLANTED + toml.replace("roles.app", "roles.alice"))
        member.start()
        wait_for(lambda: "ready to serve" in member.log(), "the start")
        pem = self.folder / "client.pem"
        tls = ["--cacert", ca[0], "--cert", pem, "--key", key]
        curl = ["curl", "-sS", "--noproxy", "*", *tls]
        ours = "URI:spiffe://example.org/ns/shop/sa/cart"
        for subject, names, allowed in (("/", ours, ["/app/k"]), ("/", ours.replace(".org", ".org.test"), []),
                                        ("/", "URI:root", []), ("/CN=a", ours.replace("/sa/", "/../"), []),
                                        ("/CN=root", f"{ours},{ours}2", []), ("/CN=alice", "DNS:a", ["/app/k"]),
                                        ("/O=a/O=database-admins/CN=eve", "DNS:a", ["/app/k", "/k"])):
            self.site.run("openssl", "req", "-x509", "-key", key, "-subj", subject, "-CA", ca[0], "-CAkey", ca[1],
                          "-addext", "subjectAltName=critical," + names, "-out", pem)
            pem.write_text(pem.read_text() + stray * 2)
            for name in ("/app/k", "/k"):
                for command in ([*curl, "-d", json.dumps({"key": b64(name)}), url + "/v3/kv/put"],
                                [BUILD / "bin/quoratectl", *tls, "--endpoints", url, "--command-timeout=60s",
                                 "--dial-timeout=60s", "put", name, "v"]):
                    self.assertRegex(self.site.run(*command, check=False),
                                     "^OK|revision" if name in allowed else "permission denied|name is empty", names)
        self.assertIn('event="longest_chain"} 2', self.site.run(*curl, url + "/metrics"))


if __name__ == "__main__":
    unittest.main()
