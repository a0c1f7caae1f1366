"""From empty machines to a secured cluster, and back to health, by the manual's pages.

usage: setup_test.py BUILD_FOLDER [TEST...]
"""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from deployment import ROOT, TIMEOUT, Deployment, Failed, free_ports, wait_for
from pages import block, join_settings, printed

BUILD = sys.argv.pop(1)


def commands(page, beginning):
    """The page's block that begins so, with loopback addresses for its machines."""
    return block(page, beginning).replace("10.0.0.", "127.0.0.").replace("10.0.1.", "127.0.1.")


class ShellTest(unittest.TestCase):
    def setUp(self):
        self.site = self.enterContext(Deployment(BUILD))
        self.folder = self.site.folder
        self.files = self.folder / "quorate-cluster"
        self.environment = {**os.environ, "PATH": f"{self.site.build}/bin:{os.environ['PATH']}",
                            "XDG_STATE_HOME": str(self.folder / "state"), "ETCDCTL_COMMAND_TIMEOUT": "30s"}

    def spawn(self, script):
        process = self.enterContext(subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", "bash", "-ec", script], cwd=self.folder, env=self.environment,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def sh(self, script):
        process = self.spawn(script)
        output = "".join(process.communicate(timeout=TIMEOUT))
        if process.returncode != 0:
            raise Failed(output)
        return output

    def fails(self, script, error):
        self.assertRaisesRegex(Failed, error, self.sh, script)


class Files(ShellTest):
    def contents(self):
        return {path: path.read_bytes() for path in self.files.rglob("*") if path.is_file()}

    def test_keys_are_private_and_certificates_pass_strict_checks(self):
        self.sh("umask 0; quoratectl setup a=db.example b=[fd00::1] --client=app")
        self.assertEqual({path.stat().st_mode & 0o77 for path in [self.files, *self.files.rglob("*")]}, {0})
        keys = [text for path, text in self.contents().items() if b"PRIVATE" in text]
        self.assertEqual((len(keys), len(set(keys))), (8, 8))
        verify = "cd quorate-cluster/members/a; openssl verify -x509_strict -crl_check -CRLfile revoked.crl -CAfile "
        self.sh(verify + "ca.crt -purpose sslserver -verify_hostname db.example server.crt")
        self.sh(verify + "peer-ca.crt -purpose sslclient -verify_ip fd00::1 ../b/peer.crt")
        self.fails(verify + "ca.crt -purpose sslclient server.crt", "purpose")
        self.fails(verify + "peer-ca.crt ../../admin/client.crt", "issuer")
        self.sh("quoratectl setup --revoke=b; quoratectl setup b=10.0.0.9")
        self.fails(verify + "peer-ca.crt ../../revoked/b.*/peer.crt", "certificate revoked")
        self.sh(verify + "peer-ca.crt ../b/peer.crt")
        self.assertIn("STATE=existing", (self.files / "members/b/quorate.env").read_text())

    def test_git_takes_no_secret_of_a_new_folder(self):
        self.assertIn("out of Git", self.sh("quoratectl setup a=h b=i --client=app --backup=j"))
        self.sh("quoratectl setup --revoke=b; git init -q; git add quorate-cluster")
        self.assertEqual(self.sh("git ls-files").split(),
                         ["quorate-cluster/.gitignore", "quorate-cluster/inventory/variables.yml",
                          "quorate-cluster/limits.toml"])
        self.sh("rm quorate-cluster/.gitignore; quoratectl setup c=k")
        self.assertFalse((self.files / ".gitignore").exists())

    def test_a_new_inventory_sets_nothing_for_other_hosts(self):
        self.sh("quoratectl setup a=h; echo web >own.ini")
        listed = self.sh("LC_ALL=C.UTF-8 ansible-inventory -i own.ini -i quorate-cluster/inventory --list </dev/null")
        variables = json.loads(listed)["_meta"]["hostvars"]
        self.assertIn("ansible_ssh_extra_args", variables["a"])
        self.assertEqual(variables.get("web", {}), {})

    def test_the_playbook_is_the_first_command_that_is_printed(self):
        for arguments, run in [("n1=a n2=b n3=c", "deploy.yml -e quorate_create=main"),
                               ("--backup=d", "deploy.yml"),
                               ("n4=e", "deploy.yml"),
                               ("--revoke=n3", "deploy.yml"),
                               ("n3=f", "replace.yml -e quorate_replace=n3"),
                               ("--renew-all", "deploy.yml"),
                               ("--san=db.example", "deploy.yml"),
                               ("--change-ca=trust", "deploy.yml"),
                               ("--standby=dr s1=g", "deploy.yml -e quorate_create=dr"),
                               ("--primary=dr", "deploy.yml")]:
            with self.subTest(arguments):
                first = re.search(r"(?m)^  .*", self.sh(f"quoratectl setup {arguments}"))[0]
                self.assertRegex(first, f"^  ansible-playbook .*/{run}$")
        for arguments in ("", "--client=app", "--renew=app", "--move s1=h"):
            self.assertNotIn("ansible-playbook", self.sh(f"quoratectl setup {arguments}"))

    def test_the_steps_that_the_playbook_leaves_out_are_marked(self):
        self.sh("quoratectl setup n1=a n2=b n3=c; quoratectl setup --standby=dr s1=g")
        revocation, promotion = self.sh("quoratectl setup --revoke=n3"), self.sh("quoratectl setup --primary=dr")
        self.assertRegex(revocation, r"`member remove`.* deploy.yml does neither")
        self.assertRegex(promotion, r"stops and disables the old members. Take the other steps yourself")
        self.assertNotIn("takes the steps below", revocation + promotion)

    def test_the_playbooks_are_those_of_this_installation(self) -> None:
        for number, (prefix, form) in enumerate([("local", "{}"), ("my tools", "'{}'")]):
            playbooks = self.folder.resolve() / prefix / "share/quorate/ansible"
            self.sh(f"install -D -t '{prefix}/bin' $(command -v quoratectl)")
            setup = f"'{prefix}/bin/quoratectl' setup"
            self.assertIn(" /usr/share/quorate/ansible/deploy.yml", self.sh(f"{setup} a{number}=a{number}"))
            playbooks.mkdir(parents=True)
            self.assertIn(f" {form.format(playbooks)}/deploy.yml", self.sh(f"{setup} b{number}=b{number}"))

    def test_a_record_of_version_1_is_read_and_a_newer_one_is_refused(self):
        self.sh("quoratectl setup x=h; rm -r quorate-cluster/members")
        text = (ROOT / "tests/system/manual/testdata/setup-1.json").read_text()
        record, member = self.files / "ca/setup.json", self.files / "members/b"
        record.write_text(text.replace('"version": 1', '"version": 3'))
        self.fails("quoratectl setup b=h", "setup.json.*a later release.*use that release")
        record.write_text(text)
        self.sh("quoratectl setup b=h --client-port=12379 --peer-port=12380")
        old, new = json.loads(text), json.loads(record.read_text())
        self.assertEqual({**new, "holders": new["holders"][:-1]}, {**old, "version": 2})
        self.assertIn("a=https://db.example:12380", (member / "quorate.env").read_text())
        self.assertIn(old["holders"][2]["serials"]["ca"][0], self.sh(f"openssl crl -text -in {member}/revoked.crl"))

    def text(self, name):
        return (self.files / name).read_text()

    def verifies(self, bundle, certificate, options=""):
        return ": OK" in self.sh(f"cd quorate-cluster; openssl verify {options} -CAfile {bundle} {certificate} || :")

    def test_a_directory_of_0_7_0_gains_the_new_files_on_request(self):
        self.sh("quoratectl setup n1=a n2=b n3=c --metrics-port=0")  # the fixture has no keys or certificates
        self.sh(f"tar xf '{ROOT}/tests/system/manual/testdata/setup-0.7.0.tar.gz' --no-same-owner")
        self.sh("quoratectl setup --renew-all")
        self.assertIn("n3=", self.text("restore.env"))  # 0.7.0 added it later
        self.sh("quoratectl setup --client=web")
        output = self.sh("quoratectl setup n4=10.0.0.4")
        self.assertIn("--metrics-port adds one", output)
        # The endpoints that 0.7.0 left behind look like an operator's edit, so they are only printed.
        self.assertRegex(printed(output, "Give these endpoints"), "0.3:2379.*0.4:2379")
        self.assertFalse((self.files / "prometheus").exists())
        output = self.sh("quoratectl setup --metrics-port=2381")
        self.assertIn("need no login", output)
        self.assertEqual(printed(output, "On n2,"), "ETCD_LISTEN_METRICS_URLS=http://10.0.0.2:2381\n")
        self.assertIn(printed(output, "On n2,"), self.text("members/n2/quorate.env"))
        self.assertIn("10.0.0.2:2381", self.text("prometheus/quorate-etcd.json"))
        self.assertIn('"version": 2', self.text("ca/setup.json"))
        self.sh("quoratectl setup --backup=h --standby=dr s1=h; promtool check config --syntax-only */*/prometheus.yml")
        [app] = (one for one in json.loads(self.text("ca/setup.json"))["holders"] if one["revoked_at"])
        self.assertIn(app["serials"]["ca"][0], self.sh("openssl crl -text -in */members/s1/revoked.crl"))

    def install_prometheus(self, script):
        """Returns what the commands print on a machine that lacks our package."""
        self.sh("mkdir -p etc/prometheus; sed -i s@/etc/@$PWD/etc/@ etc/prometheus/prometheus.yml")
        return self.sh("cd quorate-cluster/prometheus; " + script.replace("/etc/", f"{self.folder}/etc/"))

    def test_prometheus_gets_the_rules_without_the_package(self):
        output = self.sh("quoratectl setup a=h")
        self.assertEqual(self.text("prometheus/prometheus-alerts.yml"),
                         (ROOT / "packaging/helm/prometheus-alerts.yml").read_text())
        for script in (printed(output, "(?:The ports|To load|Check that)"), commands("monitoring.md", "install")):
            self.sh("rm -rf etc; install -D -t etc/prometheus quorate-cluster/prometheus/prometheus.yml")
            self.assertIn("rules found", self.install_prometheus(script))
        self.assertNotIn("alert rules", self.sh("quoratectl setup --client=app"))

    def test_each_job_is_scraped_as_often_as_grafana_assumes(self):
        self.sh("quoratectl setup a=h; quoratectl setup --standby=dr s=i")
        config = self.text("prometheus/prometheus.yml")
        self.assertEqual(re.findall(r"job_name: (.*)\n    scrape_interval: 15s\n", config),
                         ["backup", "quorate-etcd", "quorate-etcd-dr"])
        self.sh("sed -i -e /scrape_interval/d -e '$a# edited' quorate-cluster/prometheus/prometheus.yml")
        self.assertIn("Add what is new", self.sh("quoratectl setup"))
        self.assertEqual(self.text("prometheus/prometheus.yml"), config + "# edited\n")
        self.assertNotIn("Add what is new", self.sh("quoratectl setup"))

    def test_a_job_with_a_timeout_of_its_own_gets_no_interval(self):
        self.sh("quoratectl setup a=h")
        self.sh("sed -i 's/scrape_interval: 15s/scrape_timeout: 30s/' quorate-cluster/prometheus/prometheus.yml")
        self.sh("quoratectl setup")
        self.assertNotIn("scrape_interval", self.text("prometheus/prometheus.yml"))

    def test_every_call_updates_the_rules_also_in_a_directory_of_0_8_0(self):
        self.sh("quoratectl setup a=h")
        rules, config = (self.text(f"prometheus/{name}.yml") for name in ("prometheus-alerts", "prometheus"))
        self.sh(f"""cd quorate-cluster; rm prometheus/prometheus-alerts.yml
                cp '{ROOT}/tests/system/manual/testdata/prometheus-0.8.0.yml' prometheus/prometheus.yml
                install -D -t ../etc/prometheus prometheus/prometheus.yml""")
        output = self.sh("quoratectl setup")
        self.assertEqual(self.text("prometheus/prometheus.yml"), config)
        self.assertIn("rules found", self.install_prometheus(printed(output, "(?:To load|Check that)")))
        self.assertNotIn("/usr/share", (self.folder / "etc/prometheus/prometheus.yml").read_text())
        for words in ("--renew-all", "--change-ca=trust", "--primary=main"):
            self.sh("echo outdated >quorate-cluster/prometheus/prometheus-alerts.yml")
            self.assertRegex(self.sh("quoratectl setup " + words), r"(?s)alerts\.yml\.old.*load the alert rules")
            self.assertEqual(self.text("prometheus/prometheus-alerts.yml.old"), "outdated\n")
            self.assertEqual(self.text("prometheus/prometheus-alerts.yml"), rules)

    def test_a_repeated_founding_advises_no_change_of_members(self):
        for words in ("n1=h1 n2=h2 n3=h3", "--standby=dr s1=i1 s2=i2", "--dir=single a=h"):
            first, again = self.sh("quoratectl setup " + words), self.sh("quoratectl setup " + words)
            self.assertNotIn("never started", first)
            self.assertRegex(again, r"(?s)members.md.*recovery.md.*Only if this cluster has never started.*systemctl")
            self.assertNotRegex(again, "member (add|replace|promote)")
            self.assertIn("existing", printed(again, "Once"))
        output = self.sh("quoratectl setup n1=h1 n2=h2 n3=h3 n4=h4")
        self.assertEqual(re.findall(r"member add \w+|never started", output), ["member add n4", "never started"])
        for words in ("n1=h1", "n1=h1 n2=h2"):
            self.assertIn("member replace n1", self.sh("quoratectl setup " + words))

    def test_a_record_of_version_2_is_read(self):
        self.sh("quoratectl setup x=h; quoratectl setup --standby=dr y=i; quoratectl setup --change-ca=trust")
        text = (ROOT / "tests/system/manual/testdata/setup-2.json").read_text()
        (self.files / "ca/setup.json").write_text(text)
        self.sh("quoratectl setup s2=j")
        new = json.loads(self.text("ca/setup.json"))
        self.assertEqual(set(new["holders"].pop()["serials"]), {"ca.2", "peer-ca-dr.2"})
        self.assertEqual(new, json.loads(text))

    def test_lists_stay_current_and_edits_are_kept(self):
        self.assertNotIn("member add", self.sh("quoratectl setup a=h1 b=h2 --client=app"))
        self.assertIn("member add b", self.sh("quoratectl setup b=h2"))
        self.sh(r"cd quorate-cluster; sed -i 's/8GiB/9GiB/; s/$/\r/' members/a/*.env")
        self.sh("sed -i s@,https://h2:2379@@ quorate-cluster/clients/*/*.env")
        edited, founder = self.text("clients/app/quoratectl.env"), self.text("members/a/quorate.env")
        for words, members in {"c=h3": "a=h1,b=h2,c=h3", "--revoke=b": "a=h1,c=h3", "--move c=h4": "a=h1,c=h4"}.items():
            line = "ETCD_INITIAL_CLUSTER=" + re.sub(r"h\d", r"https://\g<0>:2380", members) + "\n"
            self.assertNotIn("ETCD_INITIAL_CLUSTER=", self.sh("quoratectl setup " + words))
            self.assertIn(line, self.text("restore.env"))
            self.assertEqual(self.text("members/a/quorate.env"), founder, "another list is another cluster ID")
        self.assertIn("'https://h1:2379,https://h4:2379'", self.text("admin/quoratectl.env"))
        self.assertEqual(json.loads(self.text("prometheus/quorate-etcd.json")), [{"targets": ["h1:2381", "h4:2381"]}])
        self.assertTrue(self.verifies("ca/peer-ca.crt", "members/c/peer.crt", "-verify_hostname h4"))
        self.assertIn("9GiB", self.text("members/a/quorate.env"))
        self.assertEqual(self.text("clients/app/quoratectl.env"), edited)

    def test_a_restore_of_a_promoted_standby_follows_no_source(self):
        self.sh("quoratectl setup a=h1; quoratectl setup --standby=dr s=h2")
        self.assertNotRegex(self.text("restore.env"), "STANDBY|h2")
        self.sh("quoratectl setup --primary=dr")
        settings = self.sh("cd quorate-cluster; set -a; . members/s/quorate.env; . ./restore.env; env")
        self.assertIn("ETCD_INITIAL_CLUSTER=s=https://h2:2380\n", settings)
        self.assertNotRegex(settings, r"QUORATE_STANDBY_\w+=.")

    def test_a_standby_does_not_get_the_root_password(self):
        def holders():
            return sorted(path.parent.name for path in self.files.glob("**/root-password"))
        self.sh("quoratectl setup a=h1; quoratectl setup --standby=dr s=h2")
        self.assertEqual(holders(), ["a", "admin"])
        settings = self.text("members/s/quorate.env")
        self.assertNotIn("ROOT_PASSWORD", settings)

        # As 0.10.0 wrote it.
        give = "cd quorate-cluster/members; cp a/root-password s; grep ROOT_PASSWORD a/quorate.env >>s/quorate.env"
        self.sh(give)
        self.assertRegex(self.sh("quoratectl setup"), "(?s)folders of s had.*sed -i .*rm -f .*user passwd root")
        self.assertEqual((holders(), self.text("members/s/quorate.env")), (["a", "admin"], settings))
        self.assertNotIn("password", self.sh("quoratectl setup"))

        self.sh("quoratectl setup --primary=dr")
        self.sh(give)
        self.sh("quoratectl setup")
        self.assertEqual(holders(), ["a", "admin", "s"])
        self.assertIn("user passwd root", self.sh("quoratectl setup --revoke=s"))

    def test_a_former_primary_is_not_made_a_standby_under_its_old_name(self):
        self.sh("quoratectl setup a=h1 b=h2; quoratectl setup --standby=dr s=h3; quoratectl setup --primary=dr")
        before = self.contents()
        self.fails("quoratectl setup --standby=main a=h1 b=h2", "former primary.*`setup --revoke=a,b`.*--standby=main2")
        self.assertEqual(self.contents(), before)
        self.sh("quoratectl setup --revoke=a,b; quoratectl setup --standby=main2 a=h1 b=h2")
        self.assertIn("QUORATE_STANDBY_OF=https://h3:2379\n", self.text("members/a/quorate.env"))

    def test_the_steps_of_a_promotion_save_a_snapshot_and_retire_the_source(self):
        self.sh("quoratectl setup n1=h1 n2=h2 n3=h3; quoratectl setup --standby=dr s=h4")
        output = self.sh("quoratectl setup --primary=dr")
        for heading, step in {"After the promotion": "quoratectl snapshot save promotion", "Then run": "systemctl dis",
                              "Once all": "quoratectl setup --revoke"}.items():
            self.assertEqual(printed(output, heading).strip(), block("standby.md", step))
        self.assertRegex(printed(output, "QuorateQuorumLost"), "silence.* job=quorate-etcd\n")
        self.assertIn("*.json", self.sh(printed(output, "Once all")))
        self.assertEqual(json.loads(self.text("prometheus/quorate-etcd.json")), [{"targets": []}])

    def test_issue_lists_the_clients_that_retire_would_lock_out(self):
        self.sh("quoratectl setup a=h --client=app --backup=h")
        self.sh(block("certificates.md", "quoratectl setup --change-ca"))  # the first stage alone
        output = self.sh("quoratectl setup --change-ca=issue")
        self.assertEqual(printed(output, "Deliver these folders.*before --change-ca=retire").split(),
                         ["quorate-cluster/admin", "quorate-cluster/clients/app"])

    def test_further_names_reach_later_members(self):
        def covered(host):
            return [self.verifies("ca/ca.crt", f"members/{m}/server.crt", "-verify_hostname " + host) for m in "ab"]
        self.sh("quoratectl setup a=h1 --san=lb.example; quoratectl setup --san=a=a.example; quoratectl setup b=h2")
        self.assertEqual((covered("lb.example"), covered("a.example")), ([True, True], [True, False]))
        self.sh("quoratectl setup --san=")
        self.assertEqual(covered("lb.example"), [False, False])

    def test_the_backup_keeps_its_encryption_key(self):
        self.sh("quoratectl setup a=h --backup=h")
        key = self.text("backup/backup.key")
        self.sh("quoratectl setup --revoke=quorate-backup; quoratectl setup --backup=i")
        self.assertEqual(self.text("backup/backup.key"), key)

    def test_each_stage_of_a_ca_change_works_with_the_one_before(self):
        self.sh("""quoratectl setup a=h --client=app,away; quoratectl setup --revoke=app; quoratectl setup --dir=own x=h
                cd quorate-cluster; rm -r clients/away; cp -r members/a first; cat ../own/ca/ca.crt >>admin/ca.crt""")
        pairs = {"ca.crt": "server.crt", "peer-ca.crt": "peer.crt"}
        for stage, wrong in {"trust": "retire", "issue": "trust", "retire": "issue"}.items():
            self.sh("cd quorate-cluster; rm -rf last; cp -r members/a last")
            output = self.sh(f"quoratectl setup --change-ca={stage};" * 2)
            self.assertIn("cannot see", output)
            self.assertEqual("bundles/clients/away" in output, stage == "trust")
            self.fails(f"quoratectl setup --change-ca={wrong}", "--change-ca=")
            for bundle, certificate in pairs.items():
                self.assertTrue(self.verifies(f"last/{bundle}", f"members/a/{certificate}"))
                self.assertTrue(self.verifies(f"members/a/{bundle}", f"last/{certificate}"))
                self.assertEqual(self.verifies(f"members/a/{bundle}", f"first/{certificate}"), stage != "retire")
        self.assertTrue(self.verifies("admin/ca.crt", "../own/admin/client.crt"))
        self.sh("quoratectl setup --revoke=away")
        self.fails("cd quorate-cluster; openssl verify -crl_check -CRLfile revoked.crl -CAfile ca/ca.crt "
                   "revoked/app.*/client.crt", "certificate revoked")
        self.assertNotIn("admin", self.sh("quoratectl setup --change-ca=trust --only=peer"))
        self.assertEqual({path.stem for path in self.files.glob("ca/*.key")},
                         {"ca", "ca.2", "peer-ca", "peer-ca.2", "peer-ca.3"})

    def test_a_renewal_warns_of_a_ca_near_its_end(self):
        self.sh("quoratectl setup a=h; cd quorate-cluster/ca; openssl x509 -in ca.crt -key ca.key -days 10 -out new; "
                "mv new ca.crt")
        self.assertRegex(self.sh("quoratectl setup --renew-all"), "Warning.*only until.*ca/ca.crt.*--change-ca")
        self.assertNotIn("Warning", self.sh("quoratectl setup --renew-all --days=5"))

    def test_compose_gives_a_member_time_to_start(self):
        self.assertRegex((ROOT / "packaging/compose/compose.yaml").read_text(), r"start_period: \d+m")

    def test_repeats_and_mistakes_change_nothing(self):
        self.fails("quoratectl setup a=h b=h", "b has the address of a")
        self.fails("quoratectl setup --client=app", "there is no cluster")
        self.assertFalse(self.files.exists())
        self.sh("quoratectl setup a=h1 b=h2; echo X=1 >> quorate-cluster/members/a/quorate.env")
        before = self.contents()
        self.assertIn("unchanged", self.sh("quoratectl setup a=h1 b=h2"))
        for words, error in {"c=h3 a=h4": "is taken", "root=h5": "is taken", "--client=../x": "must begin",
                             "'c=$(id)'": "not of the form", "c=h:2380": "--peer-port", "--revoke=a,x": "unknown",
                             "--renew=a --days=0": "--days", "--dir=. c=h3": "is not empty",
                             "--metrics-port=2380": "has the address", "--san=x,'$y'": "not an IP address",
                             "--san=c=x": "unknown", "--move a=h2": "has the address", "--move root=h": "is a client",
                             "--standby=../x s=h": "no name", "--standby=dr a=h1": "is taken",
                             "--standby=dr s=h --client=standby-dr": "share the user", "--primary=x": "no members",
                             "--backup=h:1": "not an IP address", "--change-ca=retire": "begin with",
                             "--revoke=": "one thing", "--renew=": "one thing", "--days=30": "one thing",
                             "--change-ca=x": "stages", "--change-ca=trust --renew-all": "one thing"}.items():
            self.fails("quoratectl setup " + words, error)
        self.assertEqual(self.contents(), before)
        self.sh("cd quorate-cluster; mv members/b members/.b.part; rm -r admin; quoratectl setup --dir=. a=h1 b=h2")
        self.assertEqual(self.contents().keys(), before.keys())
        self.assertRegex(self.sh("mv quorate-cluster/admin .; quoratectl setup --renew-all"), r"(?s)admin.* new .*/b/")


class SecuredCluster(ShellTest):
    def on(self, machine, name, script):
        """Runs root's commands in the member's folder, with the machine's own /etc."""
        (machine.folder / "etc/default").mkdir(parents=True, exist_ok=True)
        script = script.replace("-g quorate", "").replace("/etc/", f"{machine.folder}/etc/")
        self.sh(f"systemctl() {{ :; }}; cd quorate-cluster/members/{name}; {script}")

    def boot(self, name, appended=""):
        machine = self.site.add(f"machine{len(self.site.services)}")
        self.on(machine, name, commands("clusters.md", "install"))
        return self.start(machine, appended)

    def start(self, machine, appended="", check=True):
        text = (machine.folder / "etc/default/quorate").read_text() + appended
        variables = re.findall(r"^\w+=.*", text.replace('"', "").replace("/etc/", f"{machine.folder}/etc/"), re.M)
        machine.command = lambda: ["env", f"ETCD_DATA_DIR={machine.data}", *variables, machine.binary]
        self.site.run(*machine.command(), "--check-config", check=check)
        machine.start()
        return machine

    def test_metrics_and_a_standby(self):
        port, peer_port, metrics_port = free_ports(3)
        ports = f"--client-port={port} --peer-port={peer_port}"
        self.sh(f"quoratectl setup n1=127.0.0.1 --client=former {ports} --metrics-port={metrics_port}")
        source = self.boot("n1")
        wait_for(lambda: "ready to serve" in source.log(), "the start")
        admin, app = (f"source quorate-cluster/{folder}/quoratectl.env; " for folder in ("admin", "clients/app"))
        self.sh(admin + commands("clusters.md", "quoratectl setup --client") + "; quoratectl setup --revoke=former")
        self.sh(admin + re.sub("s2=.*", ports, commands("standby.md", "quoratectl setup")))
        standby = self.boot("s1", f"QUORATE_RESTORE_FROM={self.folder}/backup.db")
        wait_for(lambda: "ready to serve" in standby.log(), "the standby")
        for job in ("quorate-etcd", "quorate-etcd-dr"):
            [target] = json.loads((self.files / f"prometheus/{job}.json").read_text())[0]["targets"]
            self.assertIn("etcd_server_has_leader 1", self.sh(f"curl -s --noproxy '*' {target}/metrics"))
        self.fails("cd quorate-cluster/members; openssl verify -CAfile n1/peer-ca.crt s1/peer.crt", "issuer")
        self.assertNotIn("standby", self.sh(admin + "quoratectl status; quoratectl status -w json"))
        status = f"{admin} ETCDCTL_ENDPOINTS=https://127.0.1.1:{port} quoratectl status"
        self.assertIn(f"is a standby of https://127.0.0.1:{port}. Role: following. Lag: 0 revisions", self.sh(status))
        self.assertEqual(json.loads(self.sh(status + " -w json"))["standby"]["role"], "following")
        self.sh(f"quoratectl setup --primary=dr; {admin} quoratectl standby promote --ignore-clients")
        source.lose()
        self.sh(app + "quoratectl put /app/a 1")
        self.spawn("source quorate-cluster/revoked/former.*/quoratectl.env; "
                   f"ETCDCTL_ENDPOINTS=https://127.0.1.1:{port} exec quoratectl get /app/a")
        wait_for(lambda: "'CN=former' is revoked" in standby.log(), "the refusal")
        status = admin + "quoratectl status || true"
        self.assertNotIn("standby.crt", self.sh(status))
        (standby.folder / "etc/quorate/member/standby.crt").write_text("broken")
        wait_for(lambda: "standby.crt of s1 cannot be loaded" in self.sh(status), "the finding")

    def test_later_members_do_not_hold_up_the_first_start(self):
        ports = "--client-port={} --peer-port={}".format(*free_ports(2))
        self.sh(f"quoratectl setup n1=127.0.0.1 {ports}; quoratectl setup n2=127.0.0.2 n3=127.0.0.3 {ports}")
        founder = self.boot("n1")
        wait_for(lambda: "ready to serve" in founder.log(), "the start")

    def test_founders_with_empty_disks_form_no_second_cluster(self):
        ports = "--client-port={} --peer-port={}".format(*free_ports(2))
        output = self.sh(f"{commands('clusters.md', 'quoratectl setup n1')} {ports}")
        self.assertEqual(printed(output, "Once").strip(), block("clusters.md", "sed"))
        machines = {name: self.boot(name) for name in ("n1", "n2", "n3")}
        wait_for(lambda: all("ready to serve" in one.log() for one in machines.values()), "the start")
        admin = "source quorate-cluster/admin/quoratectl.env; "
        self.sh(admin + "quoratectl put kept 1; quoratectl snapshot save x.db")
        for name, machine in machines.items():
            self.on(machine, name, printed(output, "Once"))
        wiped = [machines["n2"], machines["n3"]]
        for machine in wiped:
            machine.lose()
            machine.move_away()
        for machine in wiped:
            self.start(machine, check=False)
        for machine in wiped:
            self.assertNotEqual(machine.process.wait(TIMEOUT), 0)
        machines["n1"].stop()
        for machine in machines.values():
            machine.move_away()
            self.start(machine, f"QUORATE_RESTORE_FROM={self.folder}/x.db\n")
        wait_for(lambda: all("ready to serve" in one.log() for one in machines.values()), "the restore")
        self.assertEqual(self.sh(admin + "quoratectl get kept"), "kept\n1\n")

    def test_the_manual(self):
        port, peer_port = free_ports(2)
        self.sh(commands("clusters.md", "quoratectl setup n1") + f" --client-port={port} --peer-port={peer_port}")
        machines = {name: self.boot(name) for name in ("n1", "n2", "n3")}
        wait_for(lambda: all("ready to serve" in one.log() for one in machines.values()), "the start")
        self.assertIn("Nothing needs attention", self.sh(commands("clusters.md", "source")))
        admin, app = (f"source quorate-cluster/{folder}/quoratectl.env; " for folder in ("admin", "clients/app"))
        self.sh(admin + commands("clusters.md", "quoratectl setup --client"))
        self.sh(app + "quoratectl put /app/a 1")
        for line, error in {"put /other 1": "permission denied", "top": "the role quorate:monitor",
                            "du /": "the role quorate:monitor", "snapshot save x.db": "quorate:backup"}.items():
            self.fails(f"{app} ETCDCTL_ENDPOINTS=https://127.0.0.1:{port} quoratectl {line}", error)
        self.fails(app + "unset ETCDCTL_CERT ETCDCTL_KEY ETCDCTL_COMMAND_TIMEOUT; quoratectl get a", "--cert and --key")

        # A revocation covers the certificate from before a renewal.
        self.sh("cp -r quorate-cluster/clients/app copy")
        self.sh(commands("certificates.md", "quoratectl setup --renew"))
        self.sh(commands("certificates.md", "quoratectl setup --revoke"))
        for name, machine in machines.items():
            self.on(machine, name, commands("certificates.md", "install"))
        for machine in machines.values():
            wait_for(lambda: len(re.findall("reloaded a TLS file.*revoked.crl", machine.log())) >= 2, "the reload")
        self.fails("source copy/quoratectl.env; ETCDCTL_COMMAND_TIMEOUT=5s quoratectl put /app/a 2", "cannot connect")
        wait_for(lambda: any("'CN=app' is revoked" in one.log() for one in machines.values()), "the refusal")

        self.sh(admin + "quoratectl move-leader n1")  # a put in flight at a leader's death may fail
        done = threading.Event()

        def write():
            count = 0
            while not done.wait(0.2):
                self.sh(f"{admin} ETCDCTL_ENDPOINTS=https://127.0.0.{count % 2 + 1}:{port} quoratectl put k{count} v")
                count += 1
            return count

        writes = self.enterContext(ThreadPoolExecutor()).submit(write)
        self.addCleanup(done.set)
        machines["n3"].lose()
        command = admin + "ETCDCTL_COMMAND_TIMEOUT=10s exec " + commands("members.md", "quoratectl member replace")
        replace = self.spawn(command)
        self.boot("n3", join_settings(replace))
        self.assertIn("complete", "".join(replace.communicate(timeout=TIMEOUT)))
        done.set()
        count = writes.result()
        keys = self.sh(f"{admin} ETCDCTL_ENDPOINTS=https://127.0.0.3:{port} quoratectl get k --prefix --keys-only")
        self.assertEqual(len(keys.split()), max(count, 1))
        self.assertTrue(machines["n1"].is_running() and machines["n2"].is_running())
        self.assertIn("Nothing needs attention", self.sh(admin + "quoratectl status"))
        self.fails(command, "responds")


class PlainCluster(ShellTest):
    def start(self, count):
        members = [self.site.add(f"n{i + 1}") for i in range(count)]
        for member in members:
            member.flags["strict-reconfig-check"] = "false"  # the command must not rely on it
        self.environment.update(ETCDCTL_ENDPOINTS=members[0].url, ETCDCTL_COMMAND_TIMEOUT="8s")
        return self.site.form(members)

    def join(self, member, settings):
        for name, value in re.findall(r'ETCD_(\w+)="(.*)"', settings):
            member.flags[name.lower().replace("_", "-")] = value
        member.start()

    def ids(self, member):
        return {one["ID"] for one in member.call("cluster/member/list", linearizable=True)["members"]}

    def test_replace_refuses_what_would_cost_the_quorum(self):
        n1, n2, n3 = self.start(3)
        before = self.ids(n1)
        self.fails(f"quoratectl member replace n3 --force --peer-urls={n2.peer_url}", '"n2" has these')
        self.fails("quoratectl member replace n3 --force --peer-urls=htp://a:1", "--peer-urls")
        self.fails("quoratectl member replace n9", "no member is named")
        n3.stop()
        self.fails("quoratectl member replace n2 --force", 'would cost the quorum.*"n3"')
        self.assertEqual(self.ids(n1), before)
        n2.lose()
        self.fails("ETCDCTL_COMMAND_TIMEOUT=1s quoratectl member replace n2", "no quorum")

    def test_replace_can_end_before_the_learner_starts(self):
        n1, _, n3 = self.start(3)
        n3.lose()
        n3.move_away()
        output = self.sh("quoratectl member replace n3 --no-wait")
        self.join(n3, output)
        self.sh(printed(output, "Once it runs"))
        self.fails("quoratectl member replace n3", "responds")  # and is not taken for the rest of that replacement
        self.assertEqual([one.get("isLearner") for one in n1.call("cluster/member/list")["members"]], [None] * 3)

    def test_replace_goes_on_after_an_interruption_at_each_step(self):
        n1, _, _ = self.start(3)
        self.site.add_users(n1)
        new = self.site.add("new")
        command = f"exec quoratectl member replace n3 --force --peer-urls={new.peer_url} --user=root:secret"
        self.fails(command.replace("root:", "alice:"), "MemberRemove.*permission denied")
        for members_after in (2, 3):  # it dies when it reports a step
            self.fails(command + " >/dev/full", "No space")
            self.assertEqual(len(self.ids(n1)), members_after)
        ids = self.ids(n1)
        replace = self.spawn(command)
        settings = join_settings(replace)
        self.assertIn("has not started", replace.stderr.readline())
        replace.stdout.close()
        self.join(new, settings)
        self.assertNotEqual(replace.wait(TIMEOUT), 0)
        self.assertNotIn("true", self.site.ctl([n1], "member", "list"))
        self.assertIn("complete", self.sh(command))
        self.assertEqual(self.ids(n1), ids)
        self.assertEqual(list((self.folder / "state/quoratectl").iterdir()), [])

    def test_a_grown_cluster_is_not_restored_as_one_member_in_silence(self):
        n1, n2 = *self.start(1), self.site.add("n2")
        self.fails("quoratectl member replace n1 --force", "only voter")
        settings = self.sh(f"quoratectl member add n2 --learner --peer-urls={n2.peer_url}")
        self.fails("quoratectl member promote n2", "learner has not started")
        promote = self.spawn("exec quoratectl member promote n2 --wait")
        self.assertIn("has not started", promote.stderr.readline())
        self.join(n2, settings)
        self.assertIn("promoted in", "".join(promote.communicate(timeout=TIMEOUT)))
        self.assertIn("no safer than 1", self.sh("quoratectl status; quoratectl snapshot save x.db"))
        n2.lose()
        n1.lose()
        n1.move_away()
        n1.flags["restore-from"] = self.folder / "x.db"
        rehearsal, warning = [*n1.command(), "--check-config"], f'"left-out":["n2={n2.peer_url}"]'
        self.assertIn(warning, self.site.run(*rehearsal))
        self.assertNotIn("left-out", self.site.run(*rehearsal, "--initial-cluster=" + n2.flags["initial-cluster"]))
        self.site.form([n1])
        self.assertIn(warning, n1.log())

    def test_the_only_founder_repairs_a_lost_log_after_the_founding(self):
        [n1] = self.start(1)
        n1.put("/a")
        n1.flags["initial-cluster-state"] = "existing"
        for name in ("n2", "n3"):
            member = self.site.add(name)
            self.join(member, self.sh(f"quoratectl member add {name} --learner --peer-urls={member.peer_url}"))
            self.sh(f"quoratectl member promote {name} --wait")
        n1.stop()
        n1.move_away("member/wal")
        n1.start()
        wait_for(lambda: n1.is_healthy() or not n1.is_running(), "the repair")
        self.assertTrue(n1.is_running(), n1.log())
        self.assertEqual(n1.keys(), {"/a": "v"})

    def test_the_term_of_a_restored_single_member_does_not_go_back(self):
        [member] = self.start(1)
        self.sh("quoratectl snapshot save x.db")
        for _ in range(2):
            self.site.form([member])
            term = int(member.read()["header"]["raft_term"])
            wait_for(lambda: time.time() > term, "a second for each start")
            member.stop()
            member.move_away()
            member.flags["restore-from"] = self.folder / "x.db"
            self.site.form([member])
            self.assertGreater(int(member.read()["header"]["raft_term"]), term)

    def test_a_copy_of_a_member_stays_out(self):
        n1, _, n3 = self.start(3)
        copy = self.site.add("copy")
        copy.flags["name"] = "n3"
        n3.stop()
        shutil.copytree(n3.data, copy.data)
        n3.start()
        wait_for(n3.is_healthy, "the restart")
        self.assertNotIn("is a copy", n1.log())
        copy.start()
        wait_for((copy.data / "member/copy").exists, "the marker")
        self.assertIn("A copy of n3 calls from 127.0.0.1", self.site.ctl([n1], "status", check=False))
        n3.stop()
        copy.start()
        wait_for(lambda: copy.log().count("delete member/copy") >= 2, "the refusals")
        self.assertFalse(copy.is_healthy())
        wait_for(n1.is_healthy, "a leader")
        self.sh(f"quoratectl member update n3 --peer-urls={copy.peer_url}")
        wait_for(lambda: copy.is_healthy() and not (copy.data / "member/copy").exists(), "the move")

    def test_a_paused_member_takes_its_place_back(self):
        n1, _, n3 = self.start(3)
        copy = self.site.add("copy")
        copy.flags["name"] = "n3"
        wait_for(lambda: n3.url in self.site.ctl([n1], "member", "list"), "its URL")
        n3.process.send_signal(signal.SIGSTOP)
        self.addCleanup(n3.process.send_signal, signal.SIGCONT)
        os.waitpid(n3.process.pid, os.WUNTRACED)
        shutil.copytree(n3.data, copy.data)
        copy.start()
        wait_for(lambda: copy.url in self.site.ctl([n1], "member", "list", check=False), "the copy's URL")
        n3.process.send_signal(signal.SIGCONT)
        wait_for(lambda: n3.url in self.site.ctl([n1], "member", "list", check=False), "its own URL")

    def test_status_passes_over_the_list_of_a_member_that_is_cut_off(self):
        n1, n2, n3 = self.start(3)
        n3.stop()
        wait_for(n1.is_healthy, "a leader")
        self.sh("quoratectl member remove n3")
        for member in (n1, n2):  # to peer URLs that n3 does not know
            url = f"http://127.0.0.1:{free_ports(1)[0]}"
            self.sh(f"quoratectl member update {member.name} --peer-urls={url}")
            member.flags.update({"listen-peer-urls": url, "initial-advertise-peer-urls": url})
            member.start()
            wait_for(lambda: member.is_healthy() and n1.is_healthy(), "the move")
        n3.start()
        wait_for(lambda: "n3" in self.site.ctl([n3], "member", "list", "--consistency=s", check=False), "the old list")
        for _ in range(6):
            self.assertNotRegex(self.site.ctl([n3, n1], "status", check=False), r"\bn3\b")

    def test_systemd_does_not_take_a_removed_member_for_a_failed_start(self):
        n1, _, n3 = self.start(3)
        n3.stop()
        wait_for(n1.is_healthy, "a leader")
        self.sh("quoratectl member remove n3")
        systemd = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK))
        systemd.bind(str(self.folder / "notify"))
        self.site.run("env", f"NOTIFY_SOCKET={self.folder}/notify", *n3.command())
        while b"READY=1" not in (message := systemd.recv(1000)):
            pass
        self.assertIn(b"removed", message)

    def test_a_wrong_clock_is_named(self):
        n1, _, n3 = self.start(3)
        command = n3.command()
        n3.command = lambda: ["env", f"LD_PRELOAD={self.site.build}/tests/system/manual/late_clock.so",
                              "ASAN_OPTIONS=verify_asan_link_order=0", *command]
        self.assertNotIn("clock", n1.log())
        n3.start()
        wait_for(lambda: "behind-ms" in n1.log() and n3.log().count("ahead-ms") == 2, "the warnings")
        self.assertIn('"etcd-msg":"prober found high clock drift"', n1.log())
        status = self.site.ctl([n1], "status", check=False)
        self.assertEqual(re.findall(r"clock of (\w+) is (?:39.|400) s (\w+)", status), [("n3", "behind")])

    def test_messages_name_the_cure(self):
        [member] = self.start(1)
        self.assertIn("is the leader already", self.sh("quoratectl move-leader n1"))
        self.assertNotIn("0.1.0", json.loads(self.sh("quoratectl status -w json"))["members"][0]["plugins"].values())
        self.fails("quoratectl restore-keys /a --from=.", "backup restore")
        log = self.folder / "agent.log"
        log.touch()
        self.spawn("exec quoratectl backup run --to=backup --interval=1s 2>agent.log")
        wait_for(lambda: "stored the snapshot" in log.read_text(), "the backup")
        (member.data / "member/lock").unlink()
        wait_for(lambda: "a restart is enough" in member.log(), "the advice")
        self.site.form([member])[0].put("/a")
        wait_for(lambda: "following the source again" in log.read_text(), "the agent's line")

    def test_a_containers_first_process_ends_on_a_signal(self):
        unshare = "exec unshare --pid --kill-child "
        if self.spawn(unshare + "true").wait() != 0:
            self.skipTest("cannot make a PID namespace")
        self.start(1)[0].put("/a")
        for number in (signal.SIGINT, signal.SIGTERM):
            watch = self.spawn(unshare + "sh -c 'read -r pid _ </proc/self/stat; echo $pid; "
                                         "exec quoratectl watch /a --rev=1'")
            pid = int(watch.stdout.readline())
            self.assertEqual(watch.stdout.readline(), "PUT\n")
            os.kill(pid, number)
            self.assertEqual(watch.wait(30), 128 + number)


if __name__ == "__main__":
    unittest.main()
