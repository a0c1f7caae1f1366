"""Well-formed values with a harmful effect. The story `harmful-values` of playbook_slip_stories.py has real machines.

usage: playbook_effects_test.py BUILD_FOLDER [TEST...]
"""
import json
import os
import re
import shutil
import subprocess
import tarfile
import unittest
from pathlib import Path
from unittest import mock

from deployment import Deployment, Failed, free_ports, wait_for
from playbook_cases import BUILD, EnvFile, Machine, Operations, Planned, digest
from playbook_runs import CLEAN, HEAD, Runs

from quorate import calls, check

QUOTA, ADVERTISED = "ETCD_QUOTA_BACKEND_BYTES", "ETCD_ADVERTISE_CLIENT_URLS"
BACKUP, KEY = "quorate-backup", "--key-file=/etc/quorate/backup/backup.key"
NO_WRITES = '[[limit]]\nuser = "*"\nwrites = 0\n'


class Deployed(Planned):
    def deploy(self, lines=""):
        self.machines = {member.name: self.deployed(member.name, lines) for member in self.layout.members}


class Losses(Deployed):
    def test_a_setting_goes_only_by_its_name(self):
        self.deploy(f"{QUOTA}=32GiB\nQUORATE_AUDIT_LOG=/var/log/quorate/audit.log\n")
        for settings in ({}, {QUOTA: None}, {QUOTA: ""}, {"ECTD_QUOTA_BACKEND_BYTES": "32GiB"}):
            self.variables["settings"] = settings
            self.refuses(f"{QUOTA} on n1, n2, n3; QUORATE_AUDIT_LOG on.*consent={QUOTA},QUORATE_AUDIT_LOG$")
        self.refuses(f"consent=warnings,{QUOTA},QUORATE_AUDIT_LOG$", consent=f"warnings,{QUOTA}")
        self.accepts(consent=f"{QUOTA},QUORATE_AUDIT_LOG")

    def test_so_do_the_plugins_and_a_value_from_setup(self):
        self.deploy("PLAYBOOK_PLUGINS_SHA256=1\n")
        self.refuses("consent=quorate_plugins$")
        self.machines = {name: self.installed(name) for name in self.machines}
        self.variables["settings"] = {"ETCD_CLIENT_CRL_FILE": None}
        self.refuses("consent=ETCD_CLIENT_CRL_FILE$")

    def test_a_port_that_setup_has_changed_is_named_as_a_cause(self):
        self.deploy("ETCD_LISTEN_METRICS_URLS=http://127.0.0.1:2381\n")
        self.setup("--metrics-port=9100")
        self.refuses("after `quoratectl setup` has changed a port.*consent=ETCD_LISTEN_METRICS_URLS$")

    def test_a_shared_client_url(self):
        self.deploy()
        self.variables["settings"] = {ADVERTISED: self.layout.members[0].client_url}
        self.refuses(f"{ADVERTISED} on n2, n3\\.")
        self.variables["settings"] = {ADVERTISED: ",".join(one.client_url + "/" for one in self.layout.members)}
        self.accepts()

    def test_what_is_no_loss(self):
        self.deploy(f"{QUOTA}=32GiB\nETCD_MAX_TXN_OPS=\n")
        self.variables["settings"] = {QUOTA: "8GiB"}
        n1, n2, n3 = self.machines.values()
        del n1.block["ETCD_CLIENT_CRL_FILE"], n1.effective["ETCD_CLIENT_CRL_FILE"]  # it was null, and returns
        n2.own_values["ETCD_SNAPSHOT_COUNT"] = n2.effective["ETCD_SNAPSHOT_COUNT"] = "5"
        for values in (n3.block, n3.effective):  # the machine has moved
            values.update({name: value.replace("127.0.0.3", "127.0.0.9") for name, value in values.items()})
        self.accepts()

    def test_nor_is_what_setup_changes_on_a_standby(self):
        self.setup("--standby=dr", "s1=127.0.0.4")
        self.deploy()
        self.machines["s1"] = self.deployed("s1", "ETCD_ROOT_PASSWORD_FILE=/etc/quorate/member/root-password\n")
        self.statuses["dr"] = self.healthy("dr", "primary")
        self.setup("--primary=dr")
        self.setup("--revoke=n1,n2,n3")
        self.machines = {"s1": self.machines["s1"]}
        self.accepts(consent="downtime")

    def test_a_folder_of_0_10_0_has_nothing_to_do_but_the_upgrade(self):
        with tarfile.open(Path(__file__).with_name("testdata") / "setup-0.10.0.tar.gz") as archive:
            archive.extractall(self.folder.parent)
        self.use(self.folder.parent / "quorate-cluster")
        (self.folder / "backup").mkdir()  # the fixture lacks it
        (self.folder / "backup/quorate-backup.env").write_text(f'BACKUP_FLAGS="--to=/a {KEY}"\nETCDCTL_CERT=c\n')
        self.deploy(f"{QUOTA}=32GiB\n")
        values = {"BACKUP_FLAGS": "--to=s3://b", "ETCDCTL_CERT": "c"}
        self.machines[BACKUP] = Machine(package_kind="deb", has_block=True, block=values, effective=values)
        for name, machine in self.machines.items():
            machine.version, machine.is_enabled = "0.10.0", name in ("s1", BACKUP)
            machine.state = "active" if machine.is_enabled else "inactive"
            machine.public_texts[".folder-state.json"] = (self.folder.parent / "folder-state.json").read_text()
        self.statuses = {"dr": self.healthy("dr", "primary")}
        self.variables["settings"] = {QUOTA: "32GiB"}
        self.of_hosts[BACKUP] = {"settings": {}, "host_settings": {"BACKUP_FLAGS": "--to=s3://b"}}
        self.assertEqual(self.each("words", self.accepts()), [[]] * 5)
        self.variables["package"] = "quorate_0.11.0_amd64.deb"
        (self.folder / self.variables["package"]).touch()
        self.assertEqual(self.accepts(consent="downtime")["steps"]["s1"]["words"][0],
                         "restart in its turn, with version 0.11.0 (was 0.10.0)")


class BackupFlags(Deployed):
    def setUp(self):
        super().setUp()
        self.deploy()
        self.setup("--backup=127.0.0.5")
        self.values = EnvFile((self.folder / "backup/quorate-backup.env").read_text()).effective
        self.machines[BACKUP] = Machine(version="0.11.0", package_kind="deb")

    def install(self, flags):
        values = {**self.values, "BACKUP_FLAGS": flags}
        self.machines[BACKUP] = Machine(version="0.11.0", package_kind="deb", state="active", is_enabled=True,
                                        has_block=True, block=values, effective=values, running_values=values)

    def steps(self, flags, **request):
        self.of_hosts[BACKUP] = {"host_settings": {"BACKUP_FLAGS": flags}}
        return self.accepts(**request)["steps"][BACKUP]

    def test_they_add_to_those_of_setup(self):
        for _ in ("new", "installed"):
            self.assertEqual(self.steps("--retain=90d")["block"]["BACKUP_FLAGS"],
                             self.values["BACKUP_FLAGS"] + " --retain=90d")
            self.assertEqual(self.steps("--to s3://a--b/c --retain=90d")["block"]["BACKUP_FLAGS"],
                             f"{KEY} --metrics-addr=127.0.0.5:2382 --to s3://a--b/c --retain=90d")
            self.assertIn(KEY, self.steps(None)["block"]["BACKUP_FLAGS"])
            self.install(self.values["BACKUP_FLAGS"])

    def test_a_service_gets_no_flag_that_it_runs_without(self):
        self.install("--to=s3://b --retain=90d")
        self.assertEqual(self.steps("--to=s3://b --retain=90d")["action"], "")
        steps = self.steps("--to=s3://b --retain=30d")
        self.assertEqual(steps["block"]["BACKUP_FLAGS"], "--to=s3://b --retain=30d")
        self.assertEqual(steps["way_back"], ["/etc/default/quorate-backup"])

    def test_each_flag_is_a_setting(self):
        self.install(f"{KEY} --to=s3://b --retain=90d")
        self.of_hosts[BACKUP] = {"host_settings": {"BACKUP_FLAGS": "--interval=5s"}}
        self.refuses("consent=--retain,--to$")
        self.assertIn(KEY, self.steps("--interval=5s", consent="--retain,--to")["block"]["BACKUP_FLAGS"])


class Machines(Deployed):
    def test_swapped_addresses_name_the_variable(self):
        self.deploy()
        self.machines["n1"], self.machines["n2"] = self.machines["n2"], self.machines["n1"]
        self.of_hosts = {"n1": {"address": "127.0.0.2"}, "n2": {"address": "127.0.0.1"}}
        text = " ".join(self.accepts()["failures"])
        self.assertRegex(text, "n1 gets no key.*127.0.0.2 has the member n2.*Correct its ansible_host")
        self.assertNotRegex(text, "replace|--revoke")

    def test_a_ca_is_retired_without_the_folder_of_the_cas(self):
        for stage in ("trust", "issue"):
            self.setup(f"--change-ca={stage}")
        self.deploy()
        self.setup("--change-ca=retire")
        wanted = [(self.folder / "members/n1" / name).read_text() for name in ("ca.crt", "peer-ca.crt")]
        for path in (self.folder / "ca").iterdir():
            path.write_bytes(b"\0GITCRYPT\0\xff")
        for _ in ("encrypted", "elsewhere"):
            self.assertEqual([file["content"] for file in self.accepts()["steps"]["n1"]["retire"]], wanted)
            shutil.rmtree(self.folder / "ca", ignore_errors=True)

    def test_only_a_restart_of_the_same_version_has_a_way_back(self):
        self.deploy()
        self.variables.update(settings={"ETCD_MAX_TXN_OPS": 256}, plugins="# ours\n")
        self.machines["n2"].runs_old_program, self.machines["n3"].state = True, "failed"
        self.assertEqual(self.each("way_back", self.accepts()),
                         [["/etc/default/quorate", "/etc/quorate/plugins.toml"], [], []])

    def test_a_new_member_inherits_the_warnings_of_the_others(self):
        self.deploy("ETCD_MAX_REQUEST_BYTES=33554432\n")
        self.machines["n1"].public_texts["limits.toml"] = NO_WRITES
        self.setup("n4=127.0.0.4")
        self.machines["n4"] = Machine(version="0.11.0", package_kind="deb")
        self.variables["settings"] = {"ETCD_MAX_REQUEST_BYTES": 33554432}
        self.of_hosts["n4"] = {"host_settings": {"ETCD_ELECTION_TIMEOUT": 5}}
        steps = self.accepts()["steps"]["n4"]
        old, new = (steps["check"][key]["environment"] for key in ("old", "new"))
        self.assertEqual(new.items() ^ old.items(), {("ETCD_ELECTION_TIMEOUT", "5")})
        self.assertEqual(steps["old_limits"], NO_WRITES)

    def test_a_new_member_inherits_the_warnings_of_their_plugins(self):
        only_grpc = '[[transport]]\nplugin = "transport-grpc"\n'
        self.deploy(f"PLAYBOOK_PLUGINS_SHA256={digest(only_grpc.encode())}\n")
        self.setup("n4=127.0.0.4")
        path = self.folder / "members/n4/quorate.env"
        path.write_text(path.read_text().replace("/etc/quorate/member", str(path.parent)))
        self.machines["n4"] = Machine(version="0.11.0", package_kind="deb", plugins_file=f"{self.folder}/plugins.toml",
                                      unit_values={"ETCD_DATA_DIR": f"{self.folder}/data"})
        self.variables["plugins"] = only_grpc
        self.enterContext(mock.patch.dict(check._BASE, PATH=str(BUILD / "bin")))
        for own, expected in ((only_grpc, "^$"), ("# not theirs\n" + only_grpc, "transport-http does not serve")):
            self.of_hosts["n4"] = {"plugins": own}
            error, warnings = check.check_change(**{**self.accepts()["steps"]["n4"]["check"], "first_start": {}})
            self.assertEqual(error, "")
            self.assertRegex(" ".join(warnings), expected)

    def test_a_rotated_log_passes_the_check(self):
        self.enterContext(mock.patch.dict(check._BASE, PATH=str(BUILD / "bin")))
        old = {"ETCD_NAME": "n1", "ETCD_DATA_DIR": f"{self.folder}/data"}
        new = {**old, "ETCD_LOG_OUTPUTS": f"{self.folder}/log", "ETCD_ENABLE_LOG_ROTATION": "true"}
        self.assertEqual(check.check_change({"environment": old}, {"environment": new}, f"{self.folder}/plugins.toml"),
                         ("", []))


class Served(Deployed):
    """A real server stands for n1."""

    def setUp(self):
        super().setUp()
        self.deploy()
        self.site = self.enterContext(Deployment(BUILD))
        self.member = self.site.add("n1")

    def start(self, **flags):
        self.member.flags.update({name.replace("_", "-"): value for name, value in flags.items()})
        self.member.start()
        wait_for(lambda: "ready to serve" in self.member.log(), "the member")


class Writes(Served):
    def call(self, words, endpoints, seconds):
        if words[0] == "status":
            return {"code": 0, "stderr": "", "stdout": json.dumps(
                {"members": self.statuses["main"].members, "findings": [], "standby": {"role": self.role}})}
        self.assertEqual(endpoints, self.layout.members[0].client_url)
        return calls.run([BUILD / "bin/quoratectl", *words], {"ETCDCTL_ENDPOINTS": self.member.url}, seconds)

    def test_the_write_leaves_no_trace_and_fails_only_if_all_writes_do(self):
        steps, self.role = Operations(self.layout, mock.Mock(run=self.call), 0), ""
        self.start(quota_backend_bytes=100_000)
        with self.assertRaisesRegex(Failed, "space exceeded"):
            for number in range(1000):
                self.member.put(f"/{number}", "v" * 50_000)
        revision = self.member.read()["header"]["revision"]
        self.assertTrue(steps.await_turn("n1")["takes_writes"])
        self.assertEqual(self.member.read()["header"]["revision"], revision)
        self.role = "following"
        self.assertFalse(steps.await_turn("n1")["takes_writes"])
        self.role, self.statuses["main"].members[0]["role"] = "primary", "learner"
        self.assertFalse(steps.await_turn("n1")["takes_writes"])

        self.statuses["main"].members[0]["role"] = "leader"
        self.start(max_request_bytes=10)
        self.assertIn("request is too large", steps.try_write("n1")["error"])
        self.assertFalse(steps.await_turn("n1")["takes_writes"])


class Snapshots(Served):
    def save(self, **flags):
        self.snapshot = None  # quoratectl reads it
        self.start(**flags)
        self.member.put("/a")
        path = self.site.folder / "saved.db"
        self.site.ctl([self.member], "snapshot", "save", path)
        return {"snapshot": str(path)}

    def test_another_clusters_snapshot_needs_two_more_words(self):
        request = self.save()
        self.refuses("another cluster's.*authentication off.*consent=main,other-cluster,no-auth$", **request,
                     consent="main")
        self.refuses("consent=main,no-auth,other-cluster$", **request, consent="main,no-auth")
        plan = self.accepts(**request, consent="main,other-cluster,no-auth")
        self.assertRegex(plan["words"][0], rf"dated \d+-.* 1 keys at revision 2. Members: n1={self.member.peer_url}. "
                                           "Users: none. Authentication is off")
        self.layout.journal.write("restore", plan["restore"])
        self.accepts(**request, consent="main")

    def test_our_own_needs_none(self):
        url = self.layout.members[0].peer_url
        request = self.save(initial_advertise_peer_urls=url, initial_cluster=f"n1={url}")
        with mock.patch("quorate.cluster.Cluster.attempt", lambda _, *words: mock.Mock(
                stdout=self.site.ctl([self.member], *words))):
            self.accepts(**request, consent="main")  # the cluster has no authentication to lose
            self.site.add_users(self.member)
            self.refuses("consent=main,no-auth$", **request, consent="main")
        self.save()
        self.setup("--revoke=n1")
        del self.machines["n1"]
        self.assertIn("Users: alice, root. Authentication is on", self.accepts(**request, consent="main")["words"][0])
        self.assertIn(f'\nMember: "n1={url}"\nUser: "alice"\nUser: "root"\nAuthentication: true\n', self.site.run(
            BUILD / "bin/quoratectl", "snapshot", "status", "--details", request["snapshot"]))

    def test_another_file_is_refused(self):
        self.snapshot = None
        self.refuses("Correct quorate_snapshot.*playbook_effects_test.py", snapshot=__file__, consent="main")


class Valid(Runs):
    """The members' settings are valid on this machine, and they have 18 MB of data."""

    def founders(self):
        client, peer = free_ports(2)
        return "n1=127.0.0.1", "n2=127.0.0.2", "n3=127.0.0.3", f"--client-port={client}", f"--peer-port={peer}"

    def deployed(self, name, more_lines=""):
        path = self.folder / "members" / name / "quorate.env"
        path.write_text(path.read_text().replace("/etc/quorate/member", str(path.parent)))
        return super().deployed(name, more_lines)

    def healthy(self, cluster, role=""):
        status = super().healthy(cluster, role)
        status.members[0]["usedBytes"] = 18_000_000
        return status


class Warnings(Valid):
    def run_with(self, **values):
        for machine in self.machines.values():
            for variables in (machine.block, machine.effective, machine.running_values):
                variables.update(values)

    def passes(self, text, *words):
        code, output = self.play(text, *words)
        self.assertEqual(code, 0, output)
        return output

    def test_each_new_warning_is_shown_and_needs_consent(self):
        """The slips share their runs, which are slow. The log's settings hide no warning."""
        (self.folder / "limits.toml").write_text(NO_WRITES)
        text = CLEAN + f"""  hosts:
    n1: {{quorate_host_settings: {{{QUOTA}: 16MiB}}}}
    n2: {{quorate_host_settings: {{ETCD_MAX_REQUEST_BYTES: 10, ETCD_LOG_LEVEL: error, ETCD_LOG_FORMAT: console}}}}
    n3: {{quorate_host_settings: {{ETCD_ELECTION_TIMEOUT: 5, ETCD_HEARTBEAT_INTERVAL: 1,
                                 ETCD_AUTO_COMPACTION_MODE: revision}}}}
"""
        refused = self.stops("consent=downtime,warnings", text, "-e", "quorate_consent=downtime")
        allowed = self.passes(text, "-e", "quorate_consent=warnings")
        for name, warning in (("n1", "quota falls to 16777216 bytes.*18000000"), ("n2", "request limit is in bytes"),
                              ("n3", "election timeout is in milliseconds"), ("n3", "history is not compacted"),
                              ("n1", "limits.toml:3: .*0 allows nothing")):
            with self.subTest(warning):
                self.assertRegex(refused, f"{name} would get new warnings.*{warning}")
                self.assertRegex(allowed, warning)

    def test_old_warnings_and_a_quota_that_rises_or_stays_ample_need_no_consent(self):
        self.run_with(ETCD_MAX_REQUEST_BYTES="10", ETCD_QUOTA_BACKEND_BYTES="10MiB")
        n3 = self.machines["n3"]
        n3.block[QUOTA] = n3.effective[QUOTA] = n3.running_values[QUOTA] = "32GiB"
        for machine in self.machines.values():
            machine.public_texts["limits.toml"] = NO_WRITES
            machine.digests["limits.toml"] = machine.public_texts[".limits.toml.sha256"] = digest(NO_WRITES.encode())
        (self.folder / "limits.toml").write_text("# another line\n" + NO_WRITES)
        output = self.passes(CLEAN.replace("32GiB", "16MiB") + "      ETCD_MAX_REQUEST_BYTES: 10\n"
                             "      https_proxy: http://proxy\n    quorate_plugins: '# ours'\n"
                             f"  hosts:\n    n3: {{quorate_host_settings: {{{QUOTA}: 1GiB}}}}\n")
        self.assertIn("+# another line", output)
        self.assertIn(f"{QUOTA}=1GiB (was 32GiB)", output)


class WayBack(Valid):
    """A run without --check. Its files are in the test's folder, and scripts stand for systemd and the cluster."""

    SYSTEMCTL = """case $1 in
      show) printf 'LoadState=loaded\\nActiveState=active\\n' ;;
      is-enabled) echo enabled ;;
      restart) cp ~/default/quorate ~/running; echo restart >>~/restarts ;;
      start) ! grep -q AUDIT ~/running ;;
    esac"""
    DELETE = '[ $1 != del ] || ! grep -q MAX_REQUEST ~/running || { echo request is too large >&2; exit 1; }'

    def setUp(self):
        super().setUp()
        for path in (*self.home.glob("playbooks/**/*.yml"), *self.home.glob("playbooks/**/*.py")):
            path.write_text(re.sub("(/etc(?=/default/|/systemd/)|(?=/run/))", str(self.home), path.read_text())
                            .replace("group: quorate\n", f"group: '{os.getgid()}'\n"))
        for machine in self.machines.values():
            machine.writable = [str(self.home)]
        status = (self.home / "bin/quoratectl").read_text().partition("\n")[2]
        for name, text in (("systemctl", self.SYSTEMCTL), ("journalctl", "echo fatal: read-only file system"),
                           ("quoratectl", f"{self.DELETE}\n{status}")):
            (self.home / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (self.home / "bin" / name).chmod(0o755)
        for name in ("default", "run"):
            (self.home / name).mkdir()
        self.settings, self.before = self.home / "default/quorate", "# ours\nA=1\n"
        for path in (self.settings, self.home / "running"):
            path.write_text(self.before)
            path.chmod(0o600)

    def deliver(self, text):
        """Returns the exit code, the output, and the number of restarts."""
        self.file.write_text(text)
        code, output = self.command("ansible-playbook", "-i", "cluster/inventory", "playbooks/deploy.yml", "-c",
                                    "local", "-e", "ansible_become=false quorate_timeout=1 quorate_consent=warnings")
        self.assertEqual(list(self.home.glob("run/*previous")), [], output)
        self.assertTrue((self.home / "restarts").exists(), output)
        return code, output, len((self.home / "restarts").read_text().split())

    def is_taken_back(self, line, pattern):
        code, output, restarts = self.deliver(f"{CLEAN}      {line}\n")
        self.assertRegex(output, f"FAILED.*n2 {pattern}.*run. It was restarted with its previous settings")
        self.assertEqual((code, restarts, self.settings.stat().st_mode & 0o777), (2, 2, 0o600), output)
        self.assertEqual([path.read_text() for path in (self.settings, self.home / "running")], [self.before] * 2)

    def test_a_setting_that_stops_the_member(self):
        self.is_taken_back(f"QUORATE_AUDIT_LOG: {self.home}/audit.log", "does not serve.*read-only file system")

    def test_a_setting_that_stops_its_writes(self):
        plugins = self.home / "plugins.toml"
        plugins.write_text("# before\n")
        self.is_taken_back("ETCD_MAX_REQUEST_BYTES: 10\n    quorate_plugins: '# ours'",
                           "took a write before.*too large")
        self.assertEqual(plugins.read_text(), "# before\n")

    def test_a_member_that_took_no_write_before_keeps_the_change(self):
        (self.home / "running").write_text("ETCD_MAX_REQUEST_BYTES=10\n")
        code, output, restarts = self.deliver(
            CLEAN + "  hosts:\n    n2: {quorate_host_settings: {ETCD_MAX_REQUEST_BYTES: 20}}\n")
        self.assertEqual((code, restarts, "BYTES=20" in self.settings.read_text()), (0, 1, True), output)


class Server(unittest.TestCase):
    def test_right_values_get_no_warning_and_a_start_ignores_the_variables_of_other_programs(self):
        site = self.enterContext(Deployment(BUILD))
        member, limits = site.add("n1"), site.folder / "limits.toml"
        limits.write_text(NO_WRITES + "enforce = false\n" + NO_WRITES.replace("*", "blocked"))
        member.flags.update({"max-request-bytes": 16384, "election-timeout": 50, "heartbeat-interval": 10,
                             "limits-file": limits})
        log = subprocess.run([*member.command(), "--check-config"], env={"VERSION": "1", "QUORATE_MINE": "1"},
                             capture_output=True, text=True, check=True).stderr
        self.assertNotRegex(log, "request limit|election timeout|limits.toml|resembles")
        with mock.patch.dict(os.environ, LOG_LEVEL="hush-hush"):
            log = site.run(*member.command(), "--check-config")
            site.form([member])
        self.assertEqual(('"ETCD_LOG_LEVEL"' in log, "hush-hush" in log, "LOG_LEVEL" in member.log()),
                         (True, False, False))


class Places(Runs):
    def test_settings_by_e_or_in_a_stray_copy_hide_the_others(self):
        self.stops(f"consent={QUOTA}", CLEAN, "-e", '{"quorate_settings": {"ETCD_MAX_TXN_OPS": 256}}')
        self.file.with_name("variables_old.yml").write_text(HEAD + "    quorate_settings: {ETCD_MAX_TXN_OPS: 256}\n")
        self.stops(f"consent={QUOTA}", CLEAN)

    def test_the_shared_map_under_a_host(self):
        self.stops(f"line 7: .*hides the shared {QUOTA}. Write quorate_host_settings",
                   CLEAN + "  hosts:\n    n1: {quorate_settings: {QUORATE_LEADER_PRIORITY: 9}}\n")

    def test_a_block_for_an_unknown_host_needs_its_name(self):
        text = CLEAN + "  hosts:\n    n01: {quorate_host_settings: {QUORATE_LEADER_PRIORITY: 9}}\n"
        self.stops("line 7: .*n01 names none of our machines.*consent=n01", text)
        code, output = self.play(text, "-e", "quorate_consent=n01")
        self.assertEqual(code, 0, output)

    def test_the_argument_of_another_playbook(self):
        self.stops("would ignore quorate_remove, which is for remove.yml", CLEAN, "-e", "quorate_remove=n3")
        self.stops("would ignore quorate_replace", CLEAN, "-e", "quorate_remove=n3 quorate_replace=n2",
                   playbook="playbooks/remove.yml")
        self.stops("n2 is up, so it is not replaced", CLEAN, "-e", "quorate_replace=n2",
                   playbook="playbooks/replace.yml")

    def test_that_check_adds_nothing_to_the_output_of_a_right_run(self):
        code, output = self.play(CLEAN, "-e", "quorate_remove=")
        self.assertEqual((code, re.findall(r"TASK \[(.*)\]", output)[:2]),
                         (0, ["Check the variables", "Lock and inspect the machines"]), output)

    def test_the_argument_of_an_import_does_not_reach_the_next_one(self):
        (self.home / "site.yml").write_text("- {import_playbook: playbooks/remove.yml, vars: {quorate_remove: n3}}\n"
                                            "- import_playbook: playbooks/deploy.yml\n")
        code, output = self.play(CLEAN, "-e", "quorate_consent=n3", playbook="site.yml")
        self.assertEqual(code, 0, output)
        self.assertRegex(output, r"(?s)remove n3 from main.*PLAY \[Deliver files")

    def test_the_usual_consent_to_a_restore_shows_whose_snapshot_it_is(self):
        saved = {"revision": 7, "totalKey": 1, "users": ["{{ 6 * 7 }}"], "authEnabled": True,
                 "members": [{"name": "x", "peerURLs": ["https://x:2380"]}]}
        program = self.home / "bin/quoratectl"
        program.write_text(program.read_text().replace(
            "\n", f"\n[ $1 != snapshot ] || exec echo '{json.dumps(saved)}'\n", 1))
        self.stops(r"x=https://x:2380. Users: \{\{ 6 \* 7 \}\}.*consent=main,other-cluster", CLEAN, "-e",
                   f"quorate_snapshot={__file__} quorate_consent=main", playbook="playbooks/restore.yml")


if __name__ == "__main__":
    unittest.main()
