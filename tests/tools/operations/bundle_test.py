"""What `quoratectl support-bundle` collects from sound and broken clusters, and what it leaves out."""
import base64
import io
import json
import os
import random
import re
import signal
import stat
import subprocess
import tempfile
import unittest
import zipfile
from pathlib import Path

from fixture import BUILD, SECONDS, Cluster, ClusterTest, free_ports, wait_until
from tls_fixture import TlsTest

SEED = int(os.environ.get("QUORATE_SEED", "1"))
SHORT_TIMEOUTS = {"ETCDCTL_COMMAND_TIMEOUT": "4s", "ETCDCTL_DIAL_TIMEOUT": "2s"}


def forms_of(secret):
    """As it is, in hexadecimal, and the base64 that it has at each offset in a longer text."""
    data = secret.encode()
    return [secret, data.hex(), *(base64.b64encode(bytes(offset) + data).decode()[4:-4] for offset in range(3))]


def names_in(page):
    return set(re.findall(r"^\w+", page, re.M))


class Bundles(ClusterTest):
    def setUp(self):
        self.random = random.Random(SEED)
        self.secrets = {}

    def plant(self, kind):
        self.secrets[kind] = "".join(self.random.choices("ghijkmnpqrstuvwxyz", k=18))
        return self.secrets[kind]

    def leaks(self, files):
        text = "".join([*files, *files.values()])
        return {kind for kind, secret in self.secrets.items() if any(form in text for form in forms_of(secret))}

    def take(self, flags="", at=None, code=0):
        """Returns the text of each file, by its path."""
        path = self.folder / "bundle.zip"
        path.unlink(missing_ok=True)
        self.ctl(f"support-bundle bundle.zip --interval=200ms {flags}", at, code)
        self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600)
        with zipfile.ZipFile(path) as archive:
            self.assertEqual(archive.namelist()[0], "summary.txt")
            self.assertEqual({entry.external_attr >> 16 for entry in archive.infolist()}, {stat.S_IFREG | 0o600})
            return {name: archive.read(name).decode() for name in archive.namelist()}

    def scraped(self, files):
        """The names of the members, once for each page of metrics."""
        return sorted(re.search('^quorate_member_info{name="(.*)"}', text, re.M)[1]
                      for path, text in files.items() if path.startswith("metrics/"))

    def gaps(self, files):
        return files["summary.txt"].split("== Not collected\n")[1].split("\n\n")[0].splitlines()


class Secrets(Bundles, TlsTest):
    def write_settings(self):
        """Returns the server's flags."""
        parent = os.environ.get("QUORATE_TEST_DIR", "/var/tmp")
        folder = Path(self.enterContext(tempfile.TemporaryDirectory(dir=parent)))
        prefix = self.plant("prefix")
        (folder / "limits.toml").write_text(f'[[quota]]\nprefix = "/{prefix}\\"}} 1\\\\/"\nkeys = 9\n'
                                            f'[[quota]]\nprefix = "/{prefix}/"\nkeys = 1\n')
        (folder / "password").write_text(self.plant("plugin's password"))
        (folder / "plugins.toml").write_text(f"""
            [[auth]]
            plugin = "auth-ldap"
            [auth.options]
            url = "ldaps://127.0.0.1:{free_ports(1)[0]}"
            bind-dn = "cn={self.plant("plugin's option")}"
            bind-password-file = "password"
            user-base = "ou=people"
            user-filter = "(uid={{user}})"
            roles.root = "cn=admins"
            """)
        return f"--limits-file={folder}/limits.toml", f"--plugins={folder}/plugins.toml"

    def test_a_default_bundle_of_root_has_none(self):
        m0, m1, _ = self.start(3, *self.write_settings())
        command = [argument.replace("//", f"//app:{self.plant('client URL')}@")
                   if argument.startswith("--advertise-client-urls") else argument for argument in m1.process.args]
        m1.kill()
        m1.start(*command[1:])
        m1.wait_for_log()
        user, password, holder = self.plant("user"), self.plant("password"), self.plant("certificate's name")
        self.issue("due", days=(-364, 1), user=holder)
        for line in (f"user add root:{self.plant('password of root')}", "user grant-role root root",
                     f"user add {user}:{password}", f"user grant-role {user} root", f"user add {holder} --no-password",
                     f"user grant-role {holder} root", "auth enable"):
            self.ctl(line)
        self.secrets["token"] = m0.call("auth/authenticate", {"name": user, "password": password})["token"]
        self.secrets["private key"] = (self.folder / "root.key").read_text().splitlines()[1]
        key, value, version = self.plant("key"), self.plant("value"), self.plant("client's version")
        self.ctl(f"put /{self.secrets['prefix']}/a {value}")
        self.assertIn(self.secrets["client URL"], self.ctl("member list"))
        m0.call("kv/range", {"key": "YQ=="}, {"Authorization": self.secrets["token"],
                                              "Grpc-Metadata-client-api-version": version})
        self.assertIn(version, m0.get("/metrics")[2])

        def take_beside_load(flags):
            self.ctl(f"put /{key}/a/b {value} --user={user}:{password}")
            self.ctl(f"put /{self.secrets['prefix']}/a {value}")  # only the recent load names this prefix
            self.act_as("due")
            self.ctl(f"get {key}")
            self.act_as("root")
            files = self.take(flags)
            return files if len(json.loads(files["load.json"])["callers"]) >= 3 else None

        files = wait_until(lambda: take_beside_load(f"--user=root:{self.secrets['password of root']}"), "the load")
        self.assertEqual(self.leaks(files), set(), f"seed {SEED}")
        self.assertEqual(self.scraped(files), ["m0", "m0", "m1", "m1", "m2", "m2"])
        summary = files["summary.txt"]
        self.assertIn("Members' names and addresses stay", summary)
        self.assertIn(m1.urls["client"].replace("//", "//***@"), files["status.json"])
        # A name has the same number in the findings, the metrics and the load report.
        caller = re.search(r'near their end: "(caller-\d+)"', summary)[1]
        self.assertIn(caller, [entry["caller"] for entry in json.loads(files["load.json"])["callers"]])
        prefix = re.search(r"The prefix (prefix-\d+) uses 100 %", summary)[1]
        pages = "".join(text for path, text in files.items() if path.startswith("metrics/"))
        self.assertIn(f'quorate_prefix_size_bytes{{prefix="{prefix}"}}', pages)
        self.assertEqual({label.split("-")[0] for label in re.findall(r'[{,]key="(.*?)"', pages)}, {"digest"})
        self.assertEqual(re.findall(r'\w+="unknown-\d+"|^# A line was left out', pages, re.M), [],
                         "tools/ctl/bundle/redactor.cc must know each label")

        named = wait_until(lambda: take_beside_load("--with-names"), "the load")
        self.assertEqual(self.leaks(named), {"key", "user", "prefix", "certificate's name"})
        self.assertIn("taken with --with-names", named["summary.txt"])


class Faults(Bundles):
    def start(self, size):
        self.plan(size)
        self.cluster.flags.append("--bcrypt-cost=4")
        self.cluster.__enter__()
        return self.leader_and_followers()

    def test_libcurl_cannot_be_loaded(self):
        (member,) = self.start(1)
        (self.folder / "libcurl.so.4").touch()
        self.environment["LD_LIBRARY_PATH"] = str(self.folder)
        self.assertEqual(self.scraped(self.take()), [member.name] * 2)

    def test_one_member_is_dead_and_one_frozen(self):
        alive, dead, frozen = self.start(3)
        dead.kill()
        frozen.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: "etcd_server_has_leader 0" in alive.get("/metrics")[2], "the leader to step down")
        self.environment.update(SHORT_TIMEOUTS)
        files = self.take(at=[frozen, dead, alive])
        self.assertEqual(self.scraped(files), [alive.name] * 2)
        self.assertEqual({member["name"]: member["state"] for member in json.loads(files["status.json"])["members"]},
                         {alive.name: "up", dead.name: "unreachable", frozen.name: "unreachable"})
        self.assertIn("Error: The cluster has no leader", files["summary.txt"])
        gaps = "\n".join(self.gaps(files))
        self.assertRegex(gaps, f"The status of {dead.name}: .*refused")
        self.assertNotRegex(gaps, f"The status of {frozen.name}: .*refused")
        for member in (dead, frozen):
            for what in ("The status of", "metrics of", "The load on"):
                self.assertIn(f"{what} {member.name}: ", gaps)

    def test_a_sound_cluster_lacks_nothing_and_others_than_root_only_the_load(self):
        [member] = self.start(1)
        before = names_in(member.get("/metrics")[2])
        files = self.take()
        self.assertEqual(self.gaps(files), ["Nothing."])
        self.assertRegex(files["summary.txt"], r"Revision │ +1 │")
        self.assertEqual(json.loads(files["status.json"]), json.loads(self.ctl("status -w json")))
        [page] = (text for path, text in files.items() if path.endswith("-end.txt"))
        self.assertLessEqual(names_in(page), names_in(member.get("/metrics")[2]))
        self.assertGreaterEqual(names_in(page), before)
        for line in ("user add root:x", "user grant-role root root", "user add app:y", "auth enable"):
            self.ctl(line)
        files = self.take("--user=app:y")
        self.assertEqual(self.gaps(files), ["- The load report: etcdserver: permission denied; it needs the role "
                                            "quorate:monitor or root"])
        self.assertEqual(self.scraped(files), ["m0", "m0"])
        files = self.take()
        self.assertIn("log in with --user", self.gaps(files)[0])
        self.assertEqual(self.scraped(files), ["m0", "m0"])
        self.assertIn("authentication failed", self.ctl("support-bundle other.zip --user=app:z", code=2))
        self.assertFalse((self.folder / "other.zip").exists())

    def test_a_monitor_sees_what_root_sees(self):
        self.plan(3)
        (self.folder / "limits.toml").write_text('[[quota]]\nprefix = "/app/"\nkeys = 1\n')
        self.cluster.flags += ["--bcrypt-cost=4", f"--limits-file={self.folder}/limits.toml"]
        self.cluster.__enter__()
        leader, follower, _ = self.leader_and_followers()
        for line in ("put /app/a 1", "user add root:x", "role add quorate:monitor", "user add eve:y",
                     "user grant-role eve quorate:monitor", "auth enable", "snapshot save seed.db --user=root:x"):
            self.ctl(line)
        self.environment["ETCDCTL_USER"] = "eve:y"
        for member in (leader, follower):
            self.assertIn("The prefix /app/ uses", self.await_findings("prefix-quota", at=[member]))
            files = self.take("--with-names", [member])
            self.assertEqual(self.gaps(files), ["Nothing."])
            self.assertEqual(self.scraped(files), ["m0", "m0", "m1", "m1", "m2", "m2"])
            self.assertIn("eve", [entry["caller"] for entry in json.loads(files["load.json"])["callers"]])

        (self.folder / "password").write_text("x")
        standby = self.enterContext(Cluster(f"{BUILD}/bin/quorate", 1, [
            f"--restore-from={self.folder}/seed.db", f"--standby-of={leader.urls['client']}",
            "--standby-user=root", f"--standby-password-file={self.folder}/password"]))
        self.await_findings(at=standby.members)
        self.assertEqual(json.loads(self.ctl("status -w json", standby.members))["standby"]["sourceURLs"],
                         [leader.urls["client"]])

    def test_the_summary_counts_the_calls_that_fail_in_the_interval(self):
        [member] = self.start(1)
        process = self.spawn("support-bundle bundle.zip --interval=1s")
        while process.poll() is None:
            self.assertEqual(member.get("/v3/kv/put", "client", method="POST", body="{}")[0], 400)
        with zipfile.ZipFile(self.folder / "bundle.zip") as archive:
            summary = archive.read("summary.txt").decode()
            start, end = (float(re.search(r'_handled_total{grpc_code="InvalidArgument",grpc_method="Put".* (.*)',
                                          archive.read(path).decode())[1])
                          for path in archive.namelist() if path.startswith("metrics/"))
        self.assertIn(f"Failed calls on m0: {end - start:.0f} Put with InvalidArgument.", summary)

    def test_a_member_behind_a_closed_client_port_is_asked_through_another(self):
        m0, m1 = self.plan(2)
        m0.start()
        m1.start(f"--advertise-client-urls=http://127.0.0.1:{free_ports(1)[0]}")
        m1.wait_for_log()
        m0.wait_for_log()
        files = self.take()
        self.assertEqual(self.scraped(files), ["m0", "m0", "m1", "m1"])
        self.assertIn("The metrics of m1 came over its peer port", files["summary.txt"])

    def test_urls_lose_their_credentials_also_in_errors(self):
        m0, m1 = self.plan(2)
        m1.urls["peer"] = m1.urls["peer"].replace("//", f"//app:{self.plant('peer URL')}@")
        urls = [f"http://app:{self.plant('before a slash')}/@{self.plant('behind it')}@127.0.0.1:{free_ports(1)[0]}",
                f"http://127.0.0.1:{free_ports(1)[0]}?key={self.plant('query')}"]
        m0.start()
        m1.start("--advertise-client-urls=" + ",".join(urls))
        wait_until(lambda: self.leaks({"": self.ctl("member list", code=None)}) == set(self.secrets), "the URLs")
        self.environment.update(ETCDCTL_DIAL_TIMEOUT="1s")
        m0.urls["client"] = m0.urls["client"].replace("//", f"//app:{self.plant('endpoint')}@")
        files = self.take()
        self.assertIn("m1 cannot be reached from here", files["summary.txt"])
        self.assertEqual(self.leaks(files), set())

    def test_a_standby_hides_the_password_of_its_source(self):
        [source] = self.start(1)
        self.ctl("snapshot save source.db")
        standby = Cluster(f"{BUILD}/bin/quorate", 1, [
            f"--restore-from={self.folder}/source.db",
            "--standby-of=" + source.urls["client"].replace("//", f"//app:{self.plant('source URL')}@")])
        self.enterContext(standby)
        source.kill()
        self.environment.update(SHORT_TIMEOUTS)
        files = self.take(at=standby.members)
        self.assertIn(source.urls["client"].removeprefix("http://"), files["summary.txt"])
        self.assertEqual(self.leaks(files), set())

    def test_a_standby_hides_the_user_that_its_source_refuses(self):
        [source] = self.start(1)
        user = f"{self.plant('user')}@{self.plant('domain')}"
        for line in ("user add root:x", "user grant-role root root", f"user add {user}:y",
                     f"user grant-role {user} root", "auth enable", "snapshot save source.db --user=root:x"):
            self.ctl(line)
        (self.folder / "password").write_text("y")
        standby = self.enterContext(Cluster(f"{BUILD}/bin/quorate", 1, [
            f"--restore-from={self.folder}/source.db", f"--standby-of={source.urls['client']}",
            f"--standby-user={user}", f"--standby-password-file={self.folder}/password"]))
        self.ctl("get a --user=root:x", standby.members)
        self.ctl(f"user delete {user} --user=root:x")
        self.environment.update(SHORT_TIMEOUTS)
        wait_until(lambda: user in self.ctl("status --user=root:x", standby.members, code=None), "the refusal")
        files = self.take("--user=root:x", standby.members)
        self.assertEqual(self.leaks(files), set())
        self.assertIn(f"{source.urls['client']}: cannot log in as ***: etcdserver: authentication failed",
                      files["summary.txt"])

    def test_without_any_member_it_says_why(self):
        self.plan(1)
        self.environment.update(ETCDCTL_DIAL_TIMEOUT="1s")
        files = self.take(code=1)
        self.assertEqual(list(files), ["summary.txt"])
        self.assertRegex(self.gaps(files)[0], "^- Everything: .*refused")

    def test_a_file_that_appears_meanwhile_stays(self):
        [member] = self.start(1)
        member.process.send_signal(signal.SIGSTOP)
        process = self.spawn("support-bundle bundle.zip --interval=1ms")
        self.assertIn("Collecting", process.stdout.readline())
        (self.folder / "bundle.zip").write_bytes(b"mine")
        member.process.send_signal(signal.SIGCONT)
        self.assertEqual(process.wait(SECONDS), 1)
        self.assertIn("exists; name another file", process.stdout.read())
        self.assertEqual([path.read_bytes() for path in self.folder.glob("*bundle*")], [b"mine"])

    def test_targets_and_slips(self):
        [member] = self.start(1)
        name = re.search(r"Wrote (quorate-support-\d+T\d+Z\.zip)", self.ctl("support-bundle --interval=1ms"))[1]
        self.assertIn("exists; name another file", self.ctl(f"support-bundle {name}", code=1))
        self.assertIn("No such file or directory", self.ctl("support-bundle gone/a.zip", code=1))
        for flag in ("--interval=0", "--interval=2h"):
            self.assertIn("--interval must be from 1ms to 1h", self.ctl(f"support-bundle {flag}", code=128))
        piped = subprocess.run([f"{BUILD}/bin/quoratectl", "support-bundle", "-", "--interval=1ms", "--endpoints",
                                member.urls["client"]], capture_output=True, check=True, timeout=SECONDS).stdout
        self.assertTrue(piped.startswith(b"PK"))
        self.assertIsNone(zipfile.ZipFile(io.BytesIO(piped)).testzip())


if __name__ == "__main__":
    unittest.main()
