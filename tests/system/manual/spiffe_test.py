"""Which root may name which user, as auth-tls's README says, in a real member.

usage: spiffe_test.py BUILD_FOLDER [TEST...]
"""
import http.client
import itertools
import json
import re
import ssl
import sys
import unittest
from pathlib import Path

from deployment import ROOT, TIMEOUT, Deployment, b64, make_certificate, wait_for

BUILD = Path(sys.argv.pop(1)).resolve()
README = re.search(r"```toml\n(.*?)```", (ROOT / "plugins/auth-tls/README.md").read_text(), re.S)[1]
TOML = README + "roles.alice = ['uri=spiffe://partner.test/app', 'cn=app', 'ou=app', 'dns=app.test', 'uri=urn:app']\n"
WEB = "URI:spiffe://example.org/ns/shop/sa/web"
GUEST = "URI:spiffe://partner.test/guest"
SEVERAL_DOMAINS = "several SPIFFE trust domains"
PLAIN_ROOT = "names no SPIFFE trust domain"
NO_URI_USERS = "add uri to user-from"
ALLOWED, NO_ROLE, NO_USER = "allowed", "etcdserver: permission denied", "etcdserver: user name is empty"


class Spiffe(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Deployment(BUILD))
        self.folder = self.site.folder
        self.numbers = itertools.count()
        self.ours = self.issue(None, "URI:spiffe://example.org", "/O=SPIFFE", ca=True)
        self.partner = self.issue(None, "URI:spiffe://partner.test", "/O=SPIFFE", ca=True)
        self.plain = make_certificate(self.folder, "ca", "/CN=test CA")
        self.member = self.site.add("n1")

    def issue(self, issuer, names=None, subject="/O=workload", ca=False, usage=None):
        cert = self.folder / f"{next(self.numbers)}.crt"
        key = cert.with_suffix(".key")
        extensions = {"basicConstraints": f"CA:{str(ca).upper()}", "subjectAltName": names, "keyUsage": usage}
        self.site.run("openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-keyout", key, "-out", cert,
                      "-subj", subject, *(["-CA", issuer[0], "-CAkey", issuer[1]] if issuer else []),
                      *(f"-addext={name}=critical,{value}" for name, value in extensions.items() if value))
        if issuer:
            cert.write_text(cert.read_text() + Path(issuer[0]).read_text())
        return cert, key

    def trust(self, *roots):
        (self.folder / "new").write_text("".join(Path(cert).read_text() for cert, _ in roots))
        return (self.folder / "new").rename(self.folder / "bundle")

    def start(self, *roots, user_from='["uri", "cn"]'):
        member = self.member
        self.site.form([member])
        member.call("auth/role/add", name="app")
        member.call("auth/role/grant", name="app", perm={"permType": "READ", "key": b64("/app/k")})
        self.site.add_users(member)
        plugins = self.folder / "plugins.toml"
        plugins.write_text(re.sub("user-from.*", f"user-from = {user_from}" if user_from else "", TOML))
        plugins.chmod(0o600)
        cert, key = make_certificate(self.folder, "server", "/CN=server", self.plain)
        url = member.url.replace("http", "https")
        member.flags.update({"cert-file": cert, "key-file": key, "trusted-ca-file": self.trust(*roots),
                             "client-cert-auth": "true", "listen-client-urls": url, "advertise-client-urls": url,
                             "plugins": plugins})
        member.start()
        wait_for(lambda: "ready to serve" in member.log(), "the start")

    def connect(self, *certificate, **extensions):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.plain[0])
        context.load_cert_chain(*self.issue(*certificate, **extensions))
        connection = http.client.HTTPSConnection("127.0.0.1", self.member.port, context=context, timeout=TIMEOUT)
        self.addCleanup(connection.close)
        return connection

    def read(self, connection):
        connection.request("POST", "/v3/kv/range", json.dumps({"key": b64("/app/k")}))
        response = json.load(connection.getresponse())
        return ALLOWED if "header" in response else response["message"]

    def expect(self, outcome, issuer, *names, **extensions):
        with self.subTest(issuer=Path(issuer[0]).name, names=names, **extensions):
            self.assertEqual(self.read(self.connect(issuer, *names, **extensions)), outcome)

    def test_an_id_counts_only_from_its_own_root_and_in_a_leaf(self):
        self.start(self.ours, self.partner, self.plain)
        for root, outcome in ((self.ours, ALLOWED), (self.partner, NO_USER), (self.plain, ALLOWED)):
            self.expect(outcome, root, WEB, usage="digitalSignature")
            self.expect(outcome, self.issue(root, "URI:spiffe://example.org", "/O=intermediate", ca=True), WEB)
        self.expect(ALLOWED, self.partner, "URI:spiffe://partner.test/app")
        self.expect(NO_ROLE, self.plain, "URI:spiffe://third.test/app")
        self.expect(NO_USER, self.partner, "URI:SPIFFE://Example.org/app", "/CN=root")
        self.assertEqual(self.member.log().count(PLAIN_ROOT), 1)
        self.expect(NO_USER, self.ours, WEB, ca=True)
        for usage in ("keyCertSign", "cRLSign"):
            self.expect(NO_USER, self.ours, WEB, usage="digitalSignature," + usage)
        for rest in ("", "/", ".test/app"):
            self.expect(NO_USER, self.ours, "URI:spiffe://example.org" + rest)

    def test_an_intermediate_for_another_domain_must_be_in_the_bundle(self):
        intermediate = self.issue(self.partner, "URI:spiffe://example.org", "/O=intermediate", ca=True)
        self.start(self.partner)
        self.expect(NO_USER, intermediate, WEB)
        self.trust(intermediate)  # its file also has the root
        wait_for(lambda: "reloaded a TLS file" in self.member.log(), "the reload")
        self.expect(ALLOWED, intermediate, WEB)

    def test_roots_of_several_domains_vouch_for_no_other_name(self):
        self.start(self.ours, self.partner, self.plain, user_from='["cn", "dns", "uri"]')
        for root, outcome in ((self.ours, NO_USER), (self.partner, NO_USER), (self.plain, ALLOWED)):
            self.expect(outcome, root, None, "/CN=root")
            self.expect(outcome, root, "DNS:root")
            self.expect(outcome, root, "URI:urn:app")
        self.expect(NO_ROLE, self.partner, GUEST + ",DNS:app.test", "/O=database-admins/OU=app/CN=app")
        self.assertEqual(self.member.log().count(SEVERAL_DOMAINS), 1)

    def test_one_domain_vouches_for_other_names_until_a_second_is_added(self):
        successor = self.issue(None, "URI:spiffe://example.org", "/O=successor", ca=True)
        self.start(self.ours, successor)
        self.expect(ALLOWED, successor, WEB)
        self.expect(ALLOWED, self.ours, None, "/CN=root", ca=True)
        self.expect(ALLOWED, self.ours, None, "/O=database-admins/CN=eve")
        self.expect(NO_USER, self.ours, WEB, "/CN=root", ca=True)
        self.assertNotRegex(self.member.log(), f"{SEVERAL_DOMAINS}|{NO_URI_USERS}|{PLAIN_ROOT}")

        self.trust(self.ours, self.partner)
        wait_for(lambda: "reloaded a TLS file" in self.member.log(), "the reload")
        self.expect(NO_USER, self.partner, None, "/CN=root")
        guest = self.connect(self.partner, GUEST, "/O=database-admins")
        guest.request("GET", "/version")
        guest.getresponse().read()
        self.trust(self.ours)
        wait_for(lambda: self.member.log().count("reloaded a TLS file") == 2, "the second reload")
        self.assertEqual(self.read(guest), NO_ROLE, "an open connection must not gain a role")
        self.assertEqual(self.member.log().count(SEVERAL_DOMAINS), 1)

    def test_without_uri_users_the_common_name_counts_and_a_uri_rule_warns(self):
        self.start(self.ours, self.partner, user_from=None)
        self.expect(ALLOWED, self.partner, GUEST, "/CN=root")
        self.expect(ALLOWED, self.ours, WEB, "/CN=web")
        self.expect(NO_ROLE, self.partner, WEB, "/CN=web")
        self.assertNotIn(SEVERAL_DOMAINS, self.member.log())
        self.assertIn(NO_URI_USERS, self.member.log())


if __name__ == "__main__":
    unittest.main()
