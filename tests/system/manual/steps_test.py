"""The steps by hand that change, recover and fail over a cluster, with the commands and files of their pages.

usage: steps_test.py BUILD_FOLDER [TEST...]
"""
import contextlib
import json
import re
import shutil
import subprocess
import unittest

from deployment import ROOT, Failed, free_ports, wait_for
from pages import printed
from setup_test import ShellTest, commands

ADMIN = "source quorate-cluster/admin/quoratectl.env\n"
# The test takes systemd's part: it reads each request from the script's output, and responds on its input.
SYSTEMCTL = 'systemctl() { echo "systemctl $*"; read -r; }\n'


def plugins_file(heading):
    page = (ROOT / "docs/operate/backends.md").read_text()
    return re.search(rf"^### {heading}\n.*?```toml\n(.*?) *```", page, re.S | re.M)[1]


class Steps(ShellTest):
    def setUp(self):
        super().setUp()
        self.port, self.peer_port = free_ports(2)
        self.machines = {}

    def page(self, page, beginning):
        text = commands(page, beginning).replace(":2379", f":{self.port}").replace(":2380", f":{self.peer_port}")
        ports = f" --client-port={self.port} --peer-port={self.peer_port}"
        return re.sub(r"(?m)^ *quoratectl setup .*=127.*", lambda line: line[0] + ports, text)

    def admin(self, script):
        return self.sh(ADMIN + script)

    def eventually(self, script, expected=""):
        outputs = []

        def has_passed():
            try:
                outputs.append(self.admin(script))
            except Failed as error:
                outputs.append(str(error))
                return False
            return expected in outputs[-1]
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(lambda: print(outputs[-1]))
            wait_for(has_passed, script)
            on_failure.pop_all()
        return outputs[-1]

    def check_healthy(self):
        return self.eventually("quoratectl status", "Nothing needs attention")

    @staticmethod
    def localize(machine, text):
        return re.sub(r"/(etc|var/lib|var/backups)/", rf"{machine.folder}\g<0>", text.replace("-g quorate", ""))

    def deliver(self, name):
        """Copies the member's folder to its machine, which has the package."""
        if name not in self.machines:
            machine = self.machines[name] = self.site.add(f"machine{len(self.site.services)}")
            for folder in ("etc/default", "etc/quorate", "var/lib/quorate"):
                (machine.folder / folder).mkdir(parents=True)
            shutil.copy(ROOT / "plugins.toml", machine.folder / "etc/quorate")
            unit = "set -a; ETCD_DATA_DIR=/var/lib/quorate; . /etc/default/quorate; exec $0"
            machine.command = lambda: ["bash", "-c", self.localize(machine, unit), machine.binary]
        machine = self.machines[name]
        shutil.copytree(self.files / "members" / name, machine.folder / "folder", dirs_exist_ok=True)
        settings = machine.folder / "folder/quorate.env"
        text = settings.read_text() + "QUORATE_PLUGINS=/etc/quorate/plugins.toml\n"
        settings.write_text(self.localize(machine, text))
        return machine

    def on(self, name, script):
        machine, output = self.machines[name], ""
        with subprocess.Popen(["bash", "-ec", SYSTEMCTL + self.localize(machine, script)], text=True,
                              cwd=machine.folder / "folder", env=self.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as shell:
            for line in shell.stdout:
                output += line
                if line.startswith("systemctl "):
                    self.systemctl(machine, line.split())
                    print(file=shell.stdin, flush=True)
        self.assertEqual(shell.returncode, 0, output)
        return output

    def systemctl(self, machine, words):
        if words[1] in ("stop", "disable"):
            return machine.stop()
        machine.start()
        if "--no-block" not in words:
            wait_for(lambda: "ready to serve" in machine.log() or not machine.is_running(), "the start")
            self.assertTrue(machine.is_running(), machine.log())

    def create(self, *names):
        command = self.page("clusters.md", "quoratectl setup n1")
        self.sh(re.sub(r" (n\d)=\S+", lambda member: member[0] if member[1] in names else "", command))
        for name in names:
            self.deliver(name)
            self.on(name, self.page("clusters.md", "install"))
        self.check_healthy()
        for name in names:
            self.on(name, self.page("clusters.md", "sed"))
        self.admin("quoratectl put kept 1")

    def check_data(self):
        self.assertEqual(self.admin("quoratectl get kept"), "kept\n1\n")

    def install_plugins(self, name, text):
        machine = self.machines[name]
        (machine.folder / "folder/plugins.toml").write_text(self.localize(machine, text))
        self.on(name, self.page("backends.md", "install"))

    def test_peers_move_to_tcp_in_two_passes(self):
        self.create("n1", "n2", "n3")
        whole = plugins_file("Framed TCP between members")
        first = whole[:whole.index("[peer]")]
        self.assertEqual((first + plugins_file("Moving peers to transport-tcp")).split(), whole.split())
        for text in (first, whole):
            for name in self.machines:
                self.install_plugins(name, text)
                self.eventually("quoratectl put probe 1")
            self.assertIn("transport-tcp", self.check_healthy())
        # The members no longer need gRPC between them.
        grpc = 'plugin = "transport-grpc"\n'
        self.install_plugins("n1", whole.replace(grpc, grpc + 'listeners = ["client"]\n'))
        self.check_healthy()
        self.check_data()

    def test_the_other_files_and_a_new_engine(self):
        self.create("n1")
        self.install_plugins("n1", (ROOT / "plugins.toml").read_text())
        self.assertIn("rocksdb", self.check_healthy())
        self.on("n1", "cp ca.crt /etc/quorate/ldap-ca.crt")
        logins = re.sub(r"\w+\.example\.com", f"127.0.0.1:{free_ports(1)[0]}", plugins_file("Company logins"))
        self.install_plugins("n1", logins)
        self.assertRegex(self.check_healthy(), "(?s)auth-ldap.*auth-oidc")
        self.on("n1", self.page("backends.md", "systemctl stop").replace("leveldb", "lmdb"))
        self.assertRegex(self.check_healthy(), "(?s)lmdb.*auth-ldap.*auth-oidc")
        self.install_plugins("n1", plugins_file("Large lists"))
        self.assertIn("lmdb", self.check_healthy())
        self.check_data()

    def test_settings_an_upgrade_a_salvage_and_a_new_member(self):
        self.create("n1")
        probe = self.page("tls.md", "openssl s_client") + " || true"
        self.assertIn("Cipher is ECDHE-ECDSA-AES128-GCM-SHA256", self.sh(probe))
        self.on("n1", self.page("tls.md", "echo ETCD_CIPHER_SUITES"))
        self.assertIn("Cipher is (NONE)", self.sh(probe))
        self.assertIn("Cipher is ECDHE", self.sh(probe.replace("AES128-GCM-SHA256", "AES256-GCM-SHA384")))
        self.on("n1", self.page("operations.md", "echo"))
        self.assertIn("16 GiB", self.check_healthy())

        self.sh(self.page("upgrading.md", "source"))
        self.on("n1", self.page("upgrading.md", "systemctl stop"))
        self.on("n1", self.page("damaged-data.md", "quoratectl snapshot save") + "\nquoratectl snapshot status *.db")
        self.on("n1", self.page("upgrading.md", "systemctl start"))
        self.check_data()

        self.sh(self.page("members.md", "quoratectl setup n4"))
        self.admin("set -o pipefail\n" + self.page("members.md", "quoratectl member add"))
        self.deliver("n4")
        self.on("n4", self.page("members.md", "install"))
        self.admin(self.page("members.md", "quoratectl member promote"))
        self.eventually("quoratectl status", "follower")

    def test_recovery_from_two_lost_members(self):
        """n2 comes back with its old data, and n3 as a new machine."""
        self.create("n1", "n2", "n3")
        self.eventually(f"ETCDCTL_ENDPOINTS=https://127.0.0.1:{self.port} quoratectl get kept", "kept")
        self.machines["n2"].lose()
        self.machines.pop("n3").lose()
        self.on("n1", self.page("recovery.md", "systemctl stop"))
        self.assertRegex(self.on("n1", self.page("recovery.md", "quoratectl snapshot save")), "(?s)term.*index")
        self.on("n1", self.page("recovery.md", "echo ETCD_FORCE_NEW_CLUSTER"))
        status = self.sh(self.page("recovery.md", "source") + " -w json")
        self.assertEqual([(one["name"], one["role"]) for one in json.loads(status)["members"]], [("n1", "leader")])
        self.deliver("n3")
        self.on("n3", self.page("clusters.md", "install").rpartition("\n")[0])
        survivor = f"set -o pipefail; export ETCDCTL_ENDPOINTS=https://127.0.0.1:{self.port}\n"
        for name in ("n2", "n3"):
            def step(beginning):
                return self.page("recovery.md", beginning).replace("n2", name).replace(".0.2:", f".0.{name[1]}:")
            self.eventually(survivor + step("quoratectl member add"))
            shutil.copy(self.folder / "join.env", self.machines[name].folder / "folder")
            self.on(name, step("systemctl stop quorate\n    ["))
            self.admin(survivor + step("quoratectl member promote"))
        self.assertEqual(self.check_healthy().count("follower"), 2)
        self.check_data()

    def fail_over(self, standby, member, address, source):
        """Starts a standby of one member, and promotes it."""
        def step(beginning):
            text = re.sub(r" s[23]=\S+|,https://\S+", "", self.page("standby.md", beginning))
            return re.sub(r"\bdr\b", standby, text).replace("s1=", member + "=").replace("127.0.1.1", address)
        adding = step("quoratectl setup --standby=dr")
        self.admin(adding if standby == "dr" else re.sub(".*role add.*", "", adding))
        shutil.copy(self.folder / "backup.db", self.deliver(member).folder)
        self.on(member, step("install"))
        self.eventually(step("export"), "following")
        self.on(member, step("sed"))
        self.sh(step("quoratectl setup --primary"))
        self.eventually(step("quoratectl standby promote --dry-run"))
        self.assertIn("primary", self.admin(step("quoratectl standby promote\n")))
        self.on(source, step("systemctl disable"))
        self.admin(step("quoratectl snapshot save promotion"))
        self.sh(step("quoratectl setup --revoke").replace("n1,n2,n3", source))
        self.admin(f"quoratectl put at-{standby} 1")

    def test_a_standby_and_the_way_back(self):
        self.create("n1")
        self.fail_over("dr", "s1", "127.0.1.1", source="n1")
        self.on("n1", self.page("standby.md", "systemctl stop"))
        self.fail_over("home", "n1", "127.0.0.1", source="s1")
        self.assertEqual(self.admin("quoratectl get at- --prefix --keys-only").split(), ["at-dr", "at-home"])
        self.check_data()

    def start_backup(self):
        """Runs the service from a copy of its folder, with the settings that `setup` has written."""
        machine = self.machines.get("backup") or self.site.add("backup")
        self.machines["backup"] = machine
        (machine.folder / "etc/default").mkdir(parents=True, exist_ok=True)
        shutil.copytree(self.files / "backup", machine.folder / "folder", dirs_exist_ok=True)
        settings = machine.folder / "folder/quorate-backup.env"
        settings.write_text(self.localize(machine, re.sub(r"--metrics-addr=[^\"]*", "--interval=1s",
                                                          settings.read_text())))
        unit = "set -a; . /etc/default/quorate-backup; exec $0 backup run $BACKUP_FLAGS"
        machine.command = lambda: ["bash", "-c", self.localize(machine, unit), self.site.build / "bin/quoratectl"]
        script = self.page("continuous-backup.md", "systemd-sysusers").partition("\n")[2]
        self.on("backup", script.replace("-g quorate-backup", "").replace("--now", "--now --no-block"))

    def back_up(self, key):
        """Writes the key, and waits until the backup's machine has made backup.db of that revision."""
        revision = json.loads(self.admin(f"quoratectl put {key} 1 -w json"))["header"]["revision"]
        machine = self.machines["backup"]
        restore = self.page("restore.md", "quoratectl backup restore").replace("41899", str(revision))
        self.eventually(f"unset ${{!ETCDCTL_*}}; cd {machine.folder}; rm -f backup.db\n"
                        + self.localize(machine, restore))

    def check_without_root(self, name, user, role, files):
        password, certificate, key = ((self.files / "admin" / file).read_bytes().strip()
                                      for file in ("root-password", "client.crt", "client.key"))
        folder = self.machines[name].folder
        for path in (path for path in folder.rglob("*") if path.is_file()):
            with contextlib.suppress(FileNotFoundError):  # the service still runs
                self.assertFalse(any(secret in path.read_bytes() for secret in (password, certificate, key)), path)
        self.assertEqual(json.loads(self.admin(f"quoratectl user get {user} -w json"))["roles"], [role])
        files = folder / "etc/quorate" / files
        self.fails(f"{ADMIN}ETCDCTL_CERT={files}.crt ETCDCTL_KEY={files}.key quoratectl user grant-role {user} root",
                   "permission denied")

    def test_a_backup_and_a_standby_need_no_root(self):
        self.create("n1")
        for page, heading in (("continuous-backup.md", "The backup service needs"),
                              ("standby.md", "(?:A new standby|Then save)")):
            first, *rest = (line.strip() for line in self.page(page, "quoratectl setup --").splitlines())
            output = self.sh(f"rm -rf trial; cp -a quorate-cluster trial; {first} --dir=trial")
            self.assertEqual(printed(output, heading).splitlines(), rest)
        self.admin(self.page("continuous-backup.md", "quoratectl setup"))
        self.start_backup()
        self.back_up("first")
        self.back_up("second")  # which only the changes have
        self.check_without_root("backup", "quorate-backup", "quorate:backup", "backup/client")

        self.admin("quoratectl del kept")
        for file in (self.machines["backup"].folder / "backup.db", self.files / "restore.env"):
            shutil.copy(file, self.machines["n1"].folder / "folder")
        for beginning in ("systemctl stop", "install", "sed"):
            self.on("n1", self.page("restore.md", beginning))
            if beginning == "install":
                self.eventually("quoratectl get second", "second")
        self.check_data()

        self.machines["backup"].stop()
        self.fail_over("dr", "s1", "127.0.1.1", source="n1")
        self.check_without_root("s1", "standby-dr", "quorate:standby", "member/standby")
        self.admin(self.page("clusters.md", "quoratectl setup --client"))
        # In the same destination, the agent would first wait a minute for the agent of the old cluster.
        shutil.rmtree(self.machines["backup"].folder / "var/lib/quorate-backup")
        self.start_backup()
        self.back_up("promoted")
        self.check_data()

    def test_running_services_give_up_root(self):
        self.create("n1")
        for page in ("continuous-backup.md", "standby.md"):  # as up to 0.10.0
            script = re.sub(r".*quoratectl role .*| s[23]=\S+", "", self.page(page, "quoratectl setup --"))
            self.admin(re.sub(r"quorate:\w+", "root", script))
        self.start_backup()
        shutil.copy(self.folder / "backup.db", self.deliver("s1").folder)
        self.on("s1", self.page("standby.md", "install"))
        standby = f"export ETCDCTL_ENDPOINTS=https://127.0.1.1:{self.port}\n"
        self.eventually(standby + "quoratectl standby status", "following")
        self.back_up("before")
        for role in ("backup", "standby"):
            self.admin(self.page("upgrading.md", f"quoratectl role add quorate:{role}"))
        self.check_without_root("backup", "quorate-backup", "quorate:backup", "backup/client")
        self.check_without_root("s1", "standby-dr", "quorate:standby", "member/standby")
        self.eventually(standby + "quoratectl user get standby-dr", "Roles: quorate:standby\n")
        self.eventually(standby + "quoratectl put forwarded 1")
        self.back_up("after")
        self.eventually(standby + "quoratectl get after", "after")


if __name__ == "__main__":
    unittest.main()
