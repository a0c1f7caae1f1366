"""The lives of clusters under the playbooks, with the commands of docs/operate/playbooks.md.

usage: playbook_stories.py "STORY..." PACKAGES WORK_FOLDER CGROUP, through scripts/soak.d/49-playbooks
"""
import json
import re
import shutil
import sys
import time
from pathlib import Path

from clients import APP, eventually
from deployment import ROOT, wait_for
from machines import Network
from pages import block
from playbook_site import DEPLOY, PLAYBOOK, Site, processes, running_with

SETTINGS = "/etc/default/quorate"
FIRST_START = "/run/quorate-first-start.env"


def page(beginning):
    return block("playbooks.md", beginning)


def has_data(machine):
    return any(machine.root.glob("var/lib/**/quorate/member/identity"))


def old_data(machine):
    return machine.sh("cd /var/lib/quorate; find -path './old-*/member/identity'").split()


class Story:
    """Its STEPS are methods, each of which leaves a healthy cluster."""

    def __init__(self, site):
        self.site = site
        self.members = []

    def add_application(self):
        self.site.admin(block("clusters.md", "quoratectl setup --client"))
        self.site.admin("quoratectl put /app/kept 1")
        self.site.start_writing()

    def check_kept(self):
        assert self.site.admin("quoratectl get /app/kept").split() == ["/app/kept", "1"]


class FirstYears(Story):
    """n2 has the tarball, and n3 its log on another disk. The backup service has a machine of its own."""

    STEPS = ["create", "upgrade", "back_up", "renew_and_revoke", "change_cas", "change_a_setting", "refuse_settings",
             "cure_a_stopped_member", "miss_a_machine", "skip_a_stage", "replace", "add_a_standby", "promote",
             "go_back", "force_a_promotion", "restore"]

    def choose(self, release):
        self.site.set_variables(quorate_package=self.site.package(release, ".deb"))
        self.site.set_variables("n2", quorate_package=self.site.package(release, ".tar.gz"))

    def create(self):
        site = self.site
        self.members = [site.add_machine(f"10.0.0.{i}") for i in (1, 2, 3)]
        site.desk.sh(page("quoratectl setup n1"))
        site.set_variables(ansible_user="root")
        self.choose("old")
        site.set_variables("n3", quorate_host_settings={"ETCD_WAL_DIR": "/wal"})
        create = page(DEPLOY + " -e quorate_create=main")
        assert "found the cluster main" in site.play(create + " --check --diff")
        assert not any((one.root / "etc/quorate").exists() for one in self.members)
        site.interrupt(lambda: any(map(has_data, self.members)), create)
        assert "Nothing needs attention" in site.play(create)
        site.changes_nothing(create)
        self.add_application()

    def upgrade(self):
        site = self.site
        assert f"```sh\n{DEPLOY}\n```" in (ROOT / "docs/operate/playbooks.md").read_text()
        old, new = (re.search(r"_(.*)_", site.package(release, ".deb"))[1] for release in ("old", "new"))
        leader = re.search(r"(n\d) .* leader", site.check_healthy())[1]
        assert site.check_healthy().count(f" {old} ") == 3
        self.choose("new")
        output = site.play()
        assert re.findall(r"TASK \[Start the member\].*\nchanged: \[(\w+)", output)[2:] == [leader], output
        assert site.check_healthy().count(f" {new} ") == 3

    def back_up(self):
        self.backup = self.site.add_machine("10.0.0.5")
        self.site.admin("quoratectl setup --backup=10.0.0.5")
        self.site.set_variables("quorate-backup", quorate_host_settings={"AWS_SECRET_ACCESS_KEY": "hush-hush"})
        self.site.play(DEPLOY + " --diff -v")
        eventually(lambda: self.backup.sh(block("continuous-backup.md", "quoratectl backup verify")))

    def is_refused(self, folder, machines):
        for machine in machines:
            self.site.desk.sh(f"source {folder}/quoratectl.env; export ETCDCTL_CACERT=quorate-cluster/admin/ca.crt\n"
                              f"! ETCDCTL_ENDPOINTS=https://{machine.address}:2379 quoratectl get /app/x")

    def has_current_files(self, name, machine):
        folder = self.site.files / "members" / name
        return all(path.read_bytes() == (machine.root / "etc/quorate/member" / path.name).read_bytes()
                   for path in folder.glob("*.cr[tl]"))

    def renew_and_revoke(self):
        site, before = self.site, processes(self.members) + processes([self.backup], "quorate-backup")
        site.admin(re.sub(r"(?<!/)app", "former", block("clusters.md", "quoratectl setup --client")))
        site.desk.sh("cp -a quorate-cluster stale")
        site.admin("quoratectl setup --renew-all; quoratectl setup --revoke=former")
        site.play(DEPLOY + " --diff -v")
        assert all(self.has_current_files(f"n{i + 1}", one) for i, one in enumerate(self.members))
        self.is_refused("quorate-cluster/revoked/former.*", self.members)
        site.fails("old copy", DEPLOY.replace("quorate-cluster", "stale"))
        assert before == processes(self.members) + processes([self.backup], "quorate-backup")

    def change_cas(self):
        site, before = self.site, processes(self.members)
        site.desk.sh("cp -r quorate-cluster/clients/app old-app")
        for stage in ("trust", "issue", "retire"):
            site.admin(block("certificates.md", f"quoratectl setup --change-ca={stage}"))
            assert "Nothing needs attention" in site.play()
        assert all(self.has_current_files(f"n{i + 1}", one) for i, one in enumerate(self.members))
        self.is_refused("old-app", self.members)
        assert before == processes(self.members)

    def change_a_setting(self):
        site = self.site
        self.members[0].append(SETTINGS, "ETCD_MAX_TXN_OPS=256\n")
        self.settings = {"ETCD_SNAPSHOT_COUNT": 5000}
        site.set_variables(quorate_settings=self.settings, quorate_plugins='[storage]\nplugin = "storage-rocksdb"\n'
                                                                           'options = {block_cache = "16MiB"}\n')
        site.interrupt(lambda: any("SNAPSHOT_COUNT" in (one.root / SETTINGS[1:]).read_text() for one in self.members))
        site.play()
        assert all("ETCD_SNAPSHOT_COUNT=5000" in running_with(one) for one in self.members)
        assert "ETCD_MAX_TXN_OPS=256" in running_with(self.members[0])
        assert "16MiB" in self.members[1].sh("cat /usr/local/etc/quorate/plugins.toml")
        site.changes_nothing()

    def refuse_settings(self):
        site, before = self.site, processes(self.members)
        variables = (site.files / "inventory/variables.yml").read_text()
        site.set_variables(quorate_settings={**self.settings, "ETCD_MAX_TXN_OPS": 512})
        site.fails("has ETCD_MAX_TXN_OPS=256, but the inventory has ETCD_MAX_TXN_OPS=512")
        site.set_variables(quorate_settings={**self.settings, "ETCD_HEARTBEAT_INTERVAL": 900})
        site.fails("would not start.*heartbeat")
        site.set_variables(quorate_settings=self.settings, quorate_plugins='[storage]\nplugin = "storage-lmdb"\n')
        site.fails("would not start.*quorate migrate")
        (site.files / "inventory/variables.yml").write_text(variables)
        limits = site.files / "limits.toml"
        limits.write_text("[[limit]]\nuser = app\n")
        site.fails("would not start.*limits.toml:2")
        limits.write_text('[[limit]]\nuser = "app"\nwrites = 900\n')
        site.set_variables("quorate-backup", quorate_host_settings={"AWS_SECRET_ACCESS_KEY": "hush-hush",
                                                                    "BACKUP_FLAGS": "--retian=3d"})
        site.fails("backup service has ended.*retian.*previous settings")
        assert all("900" in one.sh("cat /etc/quorate/member/limits.toml") for one in self.members)
        (site.files / "inventory/variables.yml").write_text(variables)
        site.play()
        assert before == processes(self.members)

    def cure_a_stopped_member(self):
        """The check cannot see that a port needs a privilege."""
        self.site.set_variables("n1", quorate_host_settings={"ETCD_LISTEN_METRICS_URLS": "http://10.0.0.1:22"})
        self.site.fails("n1 does not serve.*above 1023.*restarted with its previous settings")
        self.site.check_healthy()
        self.members[0].sh("systemctl stop quorate")  # a member that is down has no way back
        self.site.fails("n1 does not serve.*above 1023")
        self.site.set_variables("n1", quorate_host_settings={"ETCD_LISTEN_METRICS_URLS": "http://10.0.0.1:2381"})
        self.site.play()

    def miss_a_machine(self):
        site, (n1, n2, n3) = self.site, self.members
        before = processes([n1, n2])
        n3.sh("systemctl kill sshd; systemctl stop sshd")
        site.admin("quoratectl setup --renew-all; quoratectl setup --client=late; quoratectl setup --revoke=late")
        site.set_variables(quorate_settings={"ETCD_SNAPSHOT_COUNT": 6000})
        site.fails("must restart, which waits for n3.*n3 was left out")
        assert self.has_current_files("n1", n1) and self.has_current_files("n2", n2)
        site.set_variables(quorate_settings=self.settings)
        site.admin("quoratectl setup --change-ca=trust; quoratectl setup --change-ca=issue --only=peer")
        site.fails("CA change waits for n3")
        assert not self.has_current_files("n1", n1) and before == processes([n1, n2])
        n3.sh("systemctl start sshd")
        site.play()

    def skip_a_stage(self):
        """The writer's folder would have the new CA alone, so it pauses."""
        site = self.site
        site.stop_writing()
        site.desk.sh("rm -r old-app; cp -r quorate-cluster/clients/app old-app")
        site.admin("quoratectl setup --change-ca=issue; quoratectl setup --change-ca=retire")
        site.fails("skipped.*quorate_consent=old-ca")
        site.start_writing()
        site.fails("quorate_consent=old-ca", DEPLOY + " --check")
        site.desk.sh("source old-app/quoratectl.env; quoratectl get /app/kept")
        site.play(DEPLOY + " -e quorate_consent=old-ca")
        self.is_refused("old-app", self.members)

    def replace(self):
        site = self.site
        replace = page(PLAYBOOK + "replace.yml")
        site.fails("n3 is up", replace)
        self.members.pop().power_off()
        self.members.append(site.add_machine("10.0.0.9"))
        site.admin(page("quoratectl setup --revoke=n3"))
        site.fails("would be removed.*quorate_consent=n3", replace.replace("-e quorate_consent=n3", ""))
        assert "10.0.0.3" in site.admin("quoratectl member list")
        site.interrupt(lambda: has_data(self.members[2]), replace)
        site.play(replace)
        assert "10.0.0.3" not in site.admin("quoratectl member list") and not old_data(self.members[2])

    def add_a_standby(self):
        site = self.site
        self.standby = [site.add_machine(f"10.0.1.{i}") for i in (1, 2, 3)]
        output = site.play(page("quoratectl setup --standby=dr"))
        assert re.search(r"is a standby of https://10.0.0.1.* Role: following", output), output
        assert not any(one.sh("ls /var/backups") for one in self.standby)
        assert not list(site.files.glob("playbooks/*.db"))

    def promote(self):
        site = self.site
        site.admin("quoratectl setup --primary=dr")
        site.play()
        assert all(one.unit_property("ActiveState") == "active" for one in self.members)
        eventually(lambda: site.admin("quoratectl standby promote"))
        site.play()
        self.members[0].reboot()
        assert all(one.unit_property("ActiveState") == "inactive" for one in self.members)

    def go_back(self):
        site = self.site
        *setups, create = page("quoratectl setup --revoke=n1").replace("10.0.0.3", "10.0.0.9").splitlines()
        site.admin("\n".join(setups))
        site.fails("does not belong to home.*quorate_consent=home", create.replace("-e quorate_consent=home", ""))
        assert all(map(has_data, self.members))
        assert "Role: following" in site.play(create)
        assert [len(old_data(one)) for one in self.members] == [1, 1, 1]

    def force_a_promotion(self):
        site = self.site
        site.stop_writing()
        site.admin("quoratectl setup --primary=home")
        site.admin("quoratectl put /app/kept 1")  # through the standby, which then has it
        for machine in self.standby:
            machine.power_off()
        eventually(lambda: site.admin(block("standby.md", "quoratectl standby promote --force")))
        site.start_writing()
        site.play()
        for machine in self.standby:
            machine.boot()
        site.play()
        self.standby[0].reboot()
        assert all(one.unit_property("ActiveState") == "inactive" for one in self.standby)
        site.stop_writing()

    def restore(self):
        site = self.site
        site.admin("""quoratectl user delete quorate-backup; quoratectl snapshot save backup.db
                      quoratectl del /app/kept; head -c 20000 backup.db >damaged.db""")
        restore, before = page(PLAYBOOK + "restore.yml").replace("=main", "=home"), processes(self.members)
        site.fails("would stop.*quorate_consent=home", restore.replace("-e quorate_consent=home", ""))
        site.fails("no whole number", restore.replace("backup.db", "backup.db -e quorate_bump_revision=1e9"))
        site.fails("Correct quorate_snapshot", restore.replace("backup.db", "damaged.db"))
        assert before == processes(self.members)
        site.interrupt(lambda: any(len(old_data(one)) == 2 and has_data(one) for one in self.members), restore)
        site.fails("restore .* is unfinished")
        output = site.play(restore)
        assert "lacks the user quorate-backup" in output and "passwords are those of the snapshot" in output, output
        assert [len(old_data(one)) for one in self.members] == [2, 2, 2]
        assert len(self.members[2].sh("ls -d /wal/old-*/stamp").split()) == 2
        for machine in self.members:
            machine.sh(f"test ! -e {FIRST_START}; ! grep RESTORE_FROM {SETTINGS}")
        self.check_kept()
        site.desk.sh(APP + "quoratectl put /app/after 1")
        self.members[0].reboot()
        site.check_healthy()
        site.changes_nothing()


class ByHand(Story):
    """A cluster that was installed by the last release's printed steps, and edited since."""

    STEPS = ["take_over", "cure_no_space", "cure_expired_certificates", "lose_a_disk", "lose_the_majority",
             "lose_power_in_a_restore"]

    def take_over(self):
        site = self.site
        self.members = [site.add_machine(f"10.0.2.{i}") for i in (1, 2, 3)]
        shutil.rmtree(site.files, ignore_errors=True)
        output = site.desk.sh("dpkg-deb --extract old/*.deb old/root\n"
                              "old/root/usr/bin/quoratectl setup n1=10.0.2.1 n2=10.0.2.2 n3=10.0.2.3")
        for number, machine in enumerate(self.members, 1):
            machine.receive(site.files / f"members/n{number}")
            shutil.copy(site.desk.home / site.package("old", ".deb")[3:], machine.root / "tmp/old.deb")
            machine.sh(f"""dpkg --install /tmp/old.deb
                {"; ".join(re.findall("^  ((?:install -D -m 640|mv) .*)", output, re.M))}
                sed -i s/8GiB/2MiB/ {SETTINGS}; printf '# caf\\xe9\\r\\nETCD_MAX_TXN_OPS="256"\\r\\n' >>{SETTINGS}
                printf '[[limit]]\\nuser = "app"\\nwrites = 900\\n' >>/etc/quorate/member/limits.toml
                echo '# ours' >>/etc/quorate/plugins.toml; systemctl enable --now --no-block quorate""")
        site.check_healthy()
        self.add_application()
        site.set_variables(ansible_user="root")
        before = processes(self.members)
        site.play()
        assert before == processes(self.members)
        shutil.copy(site.desk.home / site.package("new", ".deb")[3:], self.members[0].home)
        for beginning in ("systemctl stop", "apt install", "systemctl start"):
            self.members[0].sh(block("upgrading.md", beginning))
        site.set_variables(quorate_package=site.package("new", ".deb"))
        site.play()
        for machine in self.members:
            assert {"ETCD_QUOTA_BACKEND_BYTES=2MiB", "ETCD_MAX_TXN_OPS=256",
                    "ETCD_INITIAL_CLUSTER_STATE=existing"} <= set(running_with(machine))
            machine.sh(f"""grep -q 900 /etc/quorate/member/limits.toml; grep -q ours /etc/quorate/plugins.toml
                           LC_ALL=C grep -q $'caf\\xe9' {SETTINGS}""")
        site.stop_writing()

    def cure_no_space(self):
        site = self.site
        site.admin("while head -c 500000 /dev/zero | quoratectl put big; do :; done")
        assert "NOSPACE" in site.admin("quoratectl alarm list")
        for machine in self.members:
            machine.sh(f"sed -i /^ETCD_QUOTA/d {SETTINGS}")
        site.set_variables(quorate_settings={"ETCD_QUOTA_BACKEND_BYTES": "1GiB"})
        assert "quoratectl alarm disarm" in site.play()
        site.admin("quoratectl alarm disarm; quoratectl put big small")

    def cure_expired_certificates(self):
        site = self.site
        for number, machine in enumerate(self.members, 1):
            site.desk.sh(f"""cd quorate-cluster; mkdir -p ../expired
                for pair in server:ca peer:peer-ca; do
                  file=${{pair%:*}} ca=ca/${{pair#*:}} own=members/n{number}/${{pair%:*}}
                  openssl x509 -x509toreq -in $own.crt -key $own.key -copy_extensions copyall |
                    openssl x509 -req -copy_extensions copyall -CA $ca.crt -CAkey $ca.key -days -1 >../expired/$file.crt
                done""")
            machine.receive(site.desk.home / "expired")
            machine.sh("install -m 640 -g quorate -t /etc/quorate/member *.crt; systemctl restart --no-block quorate")
        eventually(lambda: site.admin("! quoratectl get /app/kept"))
        site.admin("quoratectl setup --renew-all")
        site.play()

    def wipe(self, machine):
        machine.sh("systemctl stop quorate; rm -r /var/lib/quorate/member")
        machine.reboot()

    def lose_a_disk(self):
        self.site.start_writing()
        self.wipe(self.members[2])
        wait_for(lambda: self.members[2].unit_property("NRestarts") != "0", "a refused start")
        self.site.fails("data of n3 is missing.*quorate_replace=n3")
        self.site.play(page(PLAYBOOK + "replace.yml"))
        self.site.stop_writing()

    def lose_the_majority(self):
        site, (survivor, *lost) = self.site, self.members
        for machine in lost:
            machine.sh("systemctl stop quorate")
        for machine in lost:
            self.wipe(machine)
        for machine in lost:  # a start that fails before it has asked the survivor leaves no files
            wait_for(lambda: "already been bootstrapped" in machine.sh("journalctl -q -u quorate"), "a refused start")
        site.fails("majority is lost.*recover from n1 as docs/operate/recovery.md", DEPLOY + " -e quorate_create=main")
        survivor.sh("systemctl stop quorate")
        time.sleep(10)  # several elections' time, in which the wiped members have only each other
        assert not any("ready to serve" in one.sh("journalctl -u quorate") for one in lost)
        survivor.sh(f"""echo ETCD_FORCE_NEW_CLUSTER=true >>{SETTINGS}; systemctl restart quorate
                        sed -i /^ETCD_FORCE_NEW_CLUSTER=/d {SETTINGS}""")
        replace = page(PLAYBOOK + "replace.yml")
        site.fails("n3", replace.replace("n3", "n2"))
        site.play(replace)
        assert site.check_healthy().count("follower") == 2
        self.check_kept()

    def lose_power_in_a_restore(self):
        """The members have the founders' setting, as if deploy.yml had never run."""
        site = self.site
        site.admin("quoratectl snapshot save backup.db")
        for machine in self.members:
            machine.sh(f"sed -i s/STATE=existing/STATE=new/ {SETTINGS}")
        restore, before = page(PLAYBOOK + "restore.yml"), [len(old_data(one)) for one in self.members]
        site.interrupt(lambda: not any(map(has_data, self.members)), restore)
        for machine in self.members:
            machine.reboot()
        site.play(restore)
        assert all(len(old_data(one)) > count for one, count in zip(self.members, before))
        self.check_kept()


class NewSite(Story):
    """A short one: a member, the backup service and a standby, all of this release. The standby has the tarball."""

    STEPS = ["create", "add_a_standby", "change_limits", "promote"]

    def check_without_root(self, machine, user, role):
        assert self.site.admin(f"quoratectl user get {user}").split()[-2:] == ["Roles:", role]
        for name in ("root-password", "client.key"):
            secret = (self.site.files / "admin" / name).read_bytes()
            assert all(path.read_bytes() != secret for path in machine.root.glob("etc/quorate/*/*"))

    def check_backup(self, timeline):
        revision = json.loads(self.site.admin("quoratectl put /probe 1 -w json"))["header"]["revision"]
        restore = block("restore.md", "quoratectl backup restore").replace("41899", str(revision))
        eventually(lambda: self.backup.sh(f"rm -f backup.db; {restore} --timeline={timeline}"))

    def create(self):
        site = self.site
        self.members, self.backup = [site.add_machine("10.0.3.1")], site.add_machine("10.0.3.5")
        shutil.rmtree(site.files, ignore_errors=True)
        site.desk.sh("quoratectl setup n1=10.0.3.1 --backup=10.0.3.5")
        (site.files / "limits.toml").write_text('[[limit]]\nuser = "app"\nwrites = 900\n')
        site.set_variables(ansible_user="root", quorate_package=site.package("new", ".deb"),
                           quorate_settings={"QUORATE_AUDIT_LOG": "/var/log/quorate/audit.log"})
        site.play(DEPLOY + " -e quorate_create=main")
        site.admin("quoratectl put /app/kept 1")
        self.check_without_root(self.backup, "quorate-backup", "quorate:backup")
        self.check_backup(timeline=1)

    def add_a_standby(self):
        site = self.site
        self.members.append(site.add_machine("10.0.3.2"))
        site.admin("quoratectl setup --standby=dr s1=10.0.3.2")
        site.set_variables("s1", quorate_package=site.package("new", ".tar.gz"))
        assert "Role: following" in site.play(DEPLOY + " -e quorate_create=dr")
        self.check_without_root(self.members[1], "standby-dr", "quorate:standby")
        for machine in self.members:
            machine.sh("grep -q 900 /etc/quorate/member/limits.toml; test -s /var/log/quorate/audit.log")

    def change_limits(self):
        site, before = self.site, processes(self.members)
        site.desk.sh("sed -i s/900/700/ quorate-cluster/limits.toml")
        output = site.play()
        assert output.count("-writes = 900") == output.count("+writes = 700") == 2, output
        assert all("700" in one.sh("cat /etc/quorate/member/limits.toml") for one in self.members)
        assert before == processes(self.members)

    def promote(self):
        site = self.site
        site.admin("quoratectl setup --primary=dr")
        eventually(lambda: site.admin("quoratectl standby promote --ignore-clients"))
        site.play()
        self.check_kept()
        wait_for(lambda: "timeline-000002" in self.backup.sh("ls /var/lib/quorate-backup/"), "a new timeline", 180)
        self.check_backup(timeline=2)


class OldSite(NewSite):
    """The last release's `setup` and playbooks make three members, the backup service, and a standby with the tarball.

    The site then follows docs/operate/upgrading.md while an application writes.
    """

    STEPS = ["create", "check_the_settings", "upgrade", "take_root_away", "check_the_copies"]

    def choose(self, release):
        site = self.site
        site.set_variables(quorate_package=site.package(release, ".deb"))
        site.set_variables("s1", quorate_package=site.package(release, ".tar.gz"))

    def at_standby(self, command):
        return self.site.admin(f"ETCDCTL_ENDPOINTS=https://10.0.4.4:2379 {command}")

    def create(self):
        site = self.site
        *self.members, self.standby, self.backup = [site.add_machine(f"10.0.4.{i}") for i in range(1, 6)]
        shutil.rmtree(site.files, ignore_errors=True)
        site.desk.sh("dpkg --install old/*.deb")
        site.desk.sh("quoratectl setup n1=10.0.4.1 n2=10.0.4.2 n3=10.0.4.3 --backup=10.0.4.5")
        site.set_variables(ansible_user="root", quorate_package=site.package("old", ".deb"))
        site.play(DEPLOY + " -e quorate_create=main")
        self.add_application()
        site.admin("quoratectl setup --standby=dr s1=10.0.4.4")
        self.choose("old")
        assert "Role: following" in site.play(DEPLOY + " -e quorate_create=dr")
        assert (self.standby.root / "etc/quorate/member/root-password").exists()

    def check_the_settings(self):
        for machine in self.members:
            shutil.copy(next((self.site.desk.home / "new").glob("*.deb")), machine.home)
            assert "The configuration is valid" in machine.sh(block("upgrading.md", "new=$(mktemp"))

    def upgrade(self):
        site = self.site
        site.desk.sh("dpkg --install new/*.deb")
        self.choose("new")
        site.play(block("upgrading.md", DEPLOY) + " -e quorate_consent=downtime")  # the standby has one member
        new = re.search(r"_(.*)_", site.package("new", ".deb"))[1]
        assert site.check_healthy().count(f" {new} ") == 3
        assert f" {new} " in self.at_standby("quoratectl status")
        assert new in self.backup.sh("/proc/$(systemctl show --value -p MainPID quorate-backup)/exe version")
        assert (self.standby.root / "var/log/quorate").is_dir()

    def take_root_away(self):
        site, before = self.site, processes([*self.members, self.standby])
        site.admin("quoratectl setup")
        site.play()
        assert not (self.standby.root / "etc/quorate/member/root-password").exists()
        for role in ("backup", "standby"):
            site.admin(block("upgrading.md", f"quoratectl role add quorate:{role}"))
        self.check_without_root(self.backup, "quorate-backup", "quorate:backup")
        self.check_without_root(self.standby, "standby-dr", "quorate:standby")
        assert before == processes([*self.members, self.standby])
        site.changes_nothing()

    def check_the_copies(self):
        site = self.site
        written = list(site.writer.keys)
        self.check_backup(timeline=1)

        def check_standby():
            status = self.at_standby("quoratectl standby status")
            assert re.match("Role: +following", status) and "Problem:" not in status, status
            keys = self.at_standby("quoratectl get /app/log/ --prefix --keys-only --consistency=s").split()
            assert keys[:len(written)] == written

        eventually(check_standby)
        site.stop_writing()
        self.check_kept()


STORIES = {"first-years": FirstYears, "by-hand": ByHand, "new-site": NewSite, "old-site": OldSite}


def main(stories):
    packages, folder, cgroup = (Path(word).resolve() for word in sys.argv[2:])
    network = Network(folder, cgroup)
    site = Site(network, packages)
    try:
        for name in sys.argv[1].split() or stories:
            story = stories[name](site)
            for step in story.STEPS:
                print(time.strftime("%T"), name, step, flush=True)
                getattr(story, step)()
                site.check_healthy()
            for machine in site.machines.values():
                if machine not in (site.desk, site.client) and machine.process:
                    machine.power_off()
    except Exception:
        for machine in site.machines.values():
            if machine.process:
                print(f"--- {machine.address}\n{machine.sh('journalctl -q -o cat -n 10 -u quorate')}", flush=True)
        raise
    print("playbooks: passed")


if __name__ == "__main__":
    main(STORIES)
