"""What `status` and /metrics report about TLS files and of clients' certificates."""
import base64
import json
import re
import unittest

from fixture import wait_until
from tls_fixture import TlsTest

USERS = "quorate_client_certificate_user_info"


class Certificates(TlsTest):
    def test_files_that_would_fail_a_restart(self):
        m0, _, _ = self.start(3)
        self.install("m0.crt", "m1.crt")
        self.assertIn("m0.crt of m0 cannot be loaded", self.await_findings("tls-file"))
        self.issue("m0")
        self.await_findings()
        self.issue("m0", host="127.0.0.2")
        self.assertIn("not valid for that member's address", self.await_findings("tls-file"))
        self.issue("m0", "new")
        wait_until(lambda: "own checks of peers" in self.await_findings("tls-file"), "the unknown CA", pause=0.2)
        m0.wait_for_log("is not in --peer-trusted-ca-file")
        for name in ("m1", "m0"):
            self.install(f"{name}.ca", "old.crt", "new.crt")
        wait_until(lambda: "ca-file of m2." in self.await_findings("peer-ca"), "the forgotten member", pause=0.2)
        self.install("m2.ca", "old.crt", "new.crt")
        self.await_findings()

    def test_a_check_that_has_never_passed_stays_quiet(self):
        [member] = self.start(1, ca="new", host="127.0.0.2")
        self.assertEqual(set(re.findall(r"^quorate_tls_file_problem.* (\d)$", member.get("/metrics")[2], re.M)), {"0"})

    def test_short_lifetimes_and_retired_roots_are_quiet(self):
        [member] = self.start(1)
        self.issue("retired", "retired", (-2000, -1))
        self.install("m0.ca", "retired.crt", "old.crt", "new.crt")
        for name in ("m0", "server", "root"):
            self.issue(name, days=(-0.001, 1 / 24))
        wait_until(lambda: member.log().count("reloaded a TLS file") == 3, "the reloads")
        self.await_findings()
        self.issue("m0", days=(-0.8, 0.2))
        self.assertIn("m0.crt", self.await_findings("certificate"))
        self.issue("m0")
        self.await_findings()

    def test_a_root_that_is_still_needed_has_no_successor(self):
        self.start(1)
        self.issue("ending", "ending", (-2000, 5))
        self.install("m0.ca", "ending.crt", "new.crt")
        self.issue("m0", "ending")
        self.assertIn("m0.ca", self.await_findings("certificate"))
        self.issue("ending", "ending", (-1, 900))
        self.install("m0.ca", "m0.ca", "ending.crt")
        self.await_findings()

    def test_a_ca_near_its_end_is_hidden_by_no_other_certificate(self):
        self.start(1)
        self.issue("ending", "ending", (-2000, 5))
        self.install("m0.ca", "ending.crt", "old.crt")
        with self.subTest("an unrelated newer CA"):
            self.assertIn("m0.ca", self.await_findings("certificate"))
        self.install("m0.ca", "old.crt")
        self.await_findings()
        self.issue("m0", days=(-0.001, 1))
        self.install("m0.crt", "m0.crt", "ending.crt")
        self.assertIn("m0.crt", self.await_findings("certificate"))

    def test_revocation_lists_are_compared_by_their_serial_numbers(self):
        self.start(3)  # each has a list with a signature of its own
        self.issue("app")
        self.write_list("m0.crl", "app")
        self.write_list("m1.crl")
        wait_until(lambda: "1 on m0, 1 on m1, 0 on m2" in self.await_findings("revocations-differ"), "both lists")
        self.write_list("m2.crl")
        self.await_findings()

    def inspect(self, member, metric, **request):
        body = json.dumps({"metrics": [metric], **request})
        status, _, text = member.get("/v3/inspect/member", "client", method="POST", body=body)
        self.assertEqual(status, 200, text)
        return base64.b64decode(json.loads(text).get("metrics", "")).decode()

    def test_a_client_is_named_to_root_until_it_is_renewed(self):
        m0, m1, _ = self.start(3)
        self.issue("payroll", days=(-364, 1))
        self.act_as("payroll")
        self.ctl("put a 1")
        self.act_as("root")
        self.assertIn('"payroll"', self.await_findings("client-certificate"))
        self.assertIn("payroll", self.inspect(m0, USERS))
        m0_id = m0.call("maintenance/status", {})["header"]["member_id"]
        self.assertEqual(self.inspect(m1, USERS, ID=m0_id), "")
        for page in (m0.get("/metrics")[2], self.inspect(m0, ""), self.inspect(m1, "quorate_", ID=m0_id)):
            self.assertIn("quorate_client_certificate_expiry", page)
            self.assertNotIn("payroll", page)
        for prefix in (USERS[:-1], USERS + "{"):
            self.assertEqual(self.inspect(m0, prefix), "")

        for line in ("user add root:x", "user grant-role root root", "user add other:x", "auth enable"):
            self.ctl(line)
        self.assertIn('"payroll"', self.await_findings("client-certificate"))
        self.issue("other")
        self.act_as("other")
        self.assertIn("root can see whose", self.await_findings("client-certificate"))
        self.act_as("root")
        for line in ("role add quorate:monitor", "user grant-role other quorate:monitor"):
            self.ctl(line)
        self.act_as("other")
        self.assertIn('"payroll"', self.await_findings("client-certificate"))
        self.issue("payroll")
        self.act_as("payroll")
        m1.get("/version", "client")  # not the member that saw the old one
        self.act_as("root")
        self.await_findings()

    def test_a_new_key_or_a_revocation_ends_the_warning_too(self):
        self.start(1)
        self.issue("former", days=(-364, 1), user="root")
        self.act_as("former")
        self.assertIn('"root"', self.await_findings("client-certificate"))
        self.act_as("root")
        self.await_findings()
        self.issue("app", days=(-364, 1))
        self.act_as("app")
        self.await_findings("client-certificate")
        self.act_as("root")
        self.write_list("m0.crl", "app")
        self.await_findings()


if __name__ == "__main__":
    unittest.main()
