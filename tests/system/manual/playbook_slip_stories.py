"""A careless operator's runs of the playbooks, as the user admin with sudo. Each story has machines of its own.

usage: playbook_slip_stories.py STORY PACKAGES WORK_FOLDER CGROUP, through scripts/soak.d/49-playbook-slips
"""
import re
import shutil

from clients import eventually
from deployment import wait_for
from playbook_site import DEPLOY, PLAYBOOK, processes, running_with
from playbook_stories import SETTINGS, Story, has_data, main, old_data, page

CREATE = DEPLOY + " -e quorate_create=main"
QUOTA = {"ETCD_QUOTA_BACKEND_BYTES": "32GiB"}


def files_of(machine):
    return machine.sh(f"sha256sum {SETTINGS} /etc/quorate/member/*")


def is_locked(machine):
    return machine.sh("cat /run/quorate-playbooks.lock 2>/dev/null || :") != ""


class Slips(Story):
    def prepare(self):
        site = self.site
        self.members = [site.add_machine(f"10.0.0.{i}") for i in (1, 2, 3)]
        site.desk.sh(page("quoratectl setup n1"))
        site.set_variables(ansible_user="admin", quorate_package=site.package("new", ".deb"), quorate_settings=QUOTA)

    def create(self):
        self.prepare()
        self.site.play(CREATE)
        self.add_application()

    def add_application(self):
        super().add_application()
        wait_for(lambda: self.site.writer.keys, "a write")

    def check_settings(self, **more):
        for machine in self.members:
            assert {f"{name}={value}" for name, value in {**QUOTA, **more}.items()} <= set(running_with(machine))

    def end(self):
        self.site.stop_writing()
        self.check_kept()
        self.check_settings()
        assert not any(map(is_locked, self.members))


class WrongMachine(Slips):
    STEPS = ["create", "mistype_variables", "mistype_a_host", "end"]

    def mistype_variables(self):
        site, before = self.site, processes(self.members)
        path = site.files / "inventory/variables.yml"
        clean = path.read_text()
        path.write_text(clean.replace("    quorate_package", "     quorate_package"))
        site.fails(r"variables.yml, line \d")
        path.write_text(clean)
        # Only the last member to restart has the slip.
        leader = re.search(r"(n\d) .* leader", site.check_healthy())[1]
        site.set_variables(quorate_settings={**QUOTA, "ETCD_MAX_TXN_OPS": 256})
        site.set_variables(leader, quorate_host_settings={"ETCD_SNAPSHOT_CONT": 5000})
        site.fails("unrecognized environment variable.*ETCD_SNAPSHOT_CONT")
        site.set_variables(leader, quorate_host_settings={"ETCD_HEARTBEAT_INTERVAL": "100ms"})
        site.fails("100ms.* is not a number", DEPLOY + " --check")
        path.write_text(clean)
        assert before == processes(self.members) and not any(map(is_locked, self.members))

    def mistype_a_host(self):
        site, n2 = self.site, self.members[1]
        site.play()  # its connection to n3 outlasts that machine
        self.members.pop().power_off()
        assert "--limit" not in site.fails("n3 was left out")
        before = files_of(n2), processes([n2])
        site.desk.append("/etc/hosts", "10.0.0.2 db2\n")
        site.admin("quoratectl setup --revoke=n3; quoratectl setup n3=db2")
        replace = page(PLAYBOOK + "replace.yml")
        site.fails("db2 is the machine of n2", replace)
        assert before == (files_of(n2), processes([n2]))
        self.members.append(site.add_machine("10.0.0.9"))
        site.admin(page("quoratectl setup --revoke=n3"))
        site.play(replace)
        assert processes([n2]) == before[1]


class OlderFolder(Slips):
    STEPS = ["create", "promote", "meet_a_new_error", "run_the_older_copy", "lose_the_folder"]

    def prepare(self):
        super().prepare()
        self.site.desk.sh("quoratectl setup --backup=10.0.0.1")

    def promote(self):
        site = self.site
        site.desk.sh("cp -a quorate-cluster older")
        self.source, self.members = self.members, [site.add_machine("10.0.1.1")]
        site.admin("quoratectl setup --standby=dr s1=10.0.1.1")
        site.play(DEPLOY + " -e quorate_create=dr")
        site.admin("quoratectl setup --primary=dr")
        site.play()
        eventually(lambda: site.admin("quoratectl standby promote"))
        site.play()

    def meet_a_new_error(self):
        """Machines that only 0.9.0's playbooks have reached cannot recognize an older copy."""
        site = self.site
        for machine in self.source:
            machine.sh("rm -f /etc/quorate/*/.folder-state.json")
        site.fails("error that it lacked when the run began.*has replaced and sealed this cluster",
                   DEPLOY.replace("quorate-cluster", "older") + " -e quorate_timeout=20")
        site.play()

    def run_the_older_copy(self):
        site = self.site
        site.fails("old copy.*the standby dr", DEPLOY.replace("quorate-cluster", "older")
                   + " -e quorate_consent=old-folder")
        for machine in self.source:
            assert list(map(machine.unit_property, ("ActiveState", "UnitFileState"))) == ["inactive", "disabled"]
        assert "ETCDCTL_ENDPOINTS=https://10.0.1.1" in self.source[0].sh("cat /etc/default/quorate-backup")

    def lose_the_folder(self):
        site = self.site
        site.desk.sh("cp -r quorate-cluster saved")
        site.admin("quoratectl setup --renew=s1; quoratectl setup --client=late; quoratectl setup --revoke=late")
        site.play()
        site.stop_writing()
        site.desk.sh("rm -r quorate-cluster; mv saved quorate-cluster")
        site.fails("old copy.*revocation of late.*quorate_consent=old-folder")
        site.play(page("quoratectl setup --renew-all"))
        site.changes_nothing()
        self.check_kept()
        self.check_settings()


class TwoOperators(Slips):
    STEPS = ["create", "run_at_once", "kill_a_run", "end"]

    def share_the_folder(self):
        shutil.rmtree(self.colleague.home / "quorate-cluster", ignore_errors=True)
        shutil.copytree(self.site.files, self.colleague.home / "quorate-cluster")

    def has_reached_a_member(self, text):
        return lambda: any(text in (one.root / SETTINGS[1:]).read_text() for one in self.members)

    def run_at_once(self):
        site = self.site
        self.colleague = site.add_desk("10.0.0.101")
        site.set_variables(quorate_settings={**QUOTA, "ETCD_SNAPSHOT_COUNT": 5000})
        self.share_the_folder()
        for machine in self.members:
            machine.sh("mkdir -p /etc/systemd/system/quorate.service.d; cd $_\n"
                       "printf '[Service]\\nExecStartPre=sleep 8\\n' >slow.conf; systemctl daemon-reload")
        site.set_variables(quorate_settings={**QUOTA, "ETCD_MAX_TXN_OPS": 256})
        first = site.play_until(self.has_reached_a_member("MAX_TXN_OPS"))
        site.fails(r"Another run holds the machines: that of root@.*process \d+", desk=self.colleague)
        assert first.wait() == 0, site.log.read_text()
        self.check_settings(ETCD_MAX_TXN_OPS=256)
        assert not any(map(is_locked, self.members))

    def kill_a_run(self):
        site = self.site
        for machine in self.members:
            machine.sh("rm /etc/systemd/system/quorate.service.d/slow.conf; systemctl daemon-reload")
        site.set_variables(quorate_settings={**QUOTA, "ETCD_MAX_TXN_OPS": 256, "ETCD_SNAPSHOT_COUNT": 5000})
        self.share_the_folder()
        site.interrupt(self.has_reached_a_member("SNAPSHOT_COUNT"))
        site.play(DEPLOY + " --check", self.colleague)
        # The other machine cannot see that the process has ended.
        word = re.search(r"quorate_consent=(lock-\w+)", site.fails("Another run holds", desk=self.colleague))[1]
        site.play(f"{DEPLOY} -e quorate_consent={word}", self.colleague)
        self.check_settings(ETCD_MAX_TXN_OPS=256, ETCD_SNAPSHOT_COUNT=5000)


class InterruptedCreation(Slips):
    STEPS = ["interrupt", "end"]

    def interrupt(self):
        site = self.site
        self.prepare()
        # The first founder starts, and the others only once the run has been killed.
        hold = "/etc/systemd/system/quorate.service.d/hold.conf"
        for machine in self.members[1:]:
            machine.sh(f"mkdir -p $(dirname {hold}); printf '[Service]\\nExecStartPre=sleep 600\\n' >{hold}")
        site.interrupt(lambda: has_data(self.members[0]), CREATE)
        for machine in self.members:
            machine.sh(f"rm -f {hold}")
            machine.power_off()
        for machine in self.members:
            machine.boot()
        site.play(CREATE + " -e quorate_timeout=90")
        assert not any(one.sh("find /etc/systemd -name founding.conf") for one in self.members)
        self.members[0].reboot()
        site.check_healthy()
        site.changes_nothing(CREATE)
        self.add_application()


class InterruptedRestore(Slips):
    """n3 has its log on another disk."""

    STEPS = ["create", "close_the_ports", "give_up_early", "give_up_late"]

    def prepare(self):
        super().prepare()
        self.site.set_variables("n3", quorate_host_settings={"ETCD_WAL_DIR": "/wal"})
        self.restore = page(PLAYBOOK + "restore.yml \\\n  -e quorate_snapshot")
        self.give_up = page(PLAYBOOK + "restore.yml -e quorate_give_up")

    def close_the_ports(self):
        site, before = self.site, processes(self.members)
        site.stop_writing()
        site.admin("quoratectl snapshot save backup.db; quoratectl put /app/later 1; quoratectl setup --renew-all")
        site.desk.sh("ip rule add dport 2379 prohibit")
        site.fails("no connection to their client ports", self.restore)
        output = site.fails("no connection to their client ports", page(PLAYBOOK + "replace.yml"))
        site.desk.sh("ip rule delete dport 2379 prohibit")
        assert "quorum" not in output and before == processes(self.members), output
        renewed = (site.files / "members/n1/server.crt").read_text()
        assert renewed == self.members[0].sh("cat /etc/quorate/member/server.crt")

    def check_old_data(self):
        self.site.check_healthy()
        assert self.site.admin("quoratectl get /app/later").split() == ["/app/later", "1"]
        assert not any(one.sh("ls /var/backups") for one in self.members)
        self.check_settings()
        self.site.changes_nothing()

    def give_up_early(self):
        site = self.site
        site.interrupt((site.files / "playbooks/restore.json").exists, self.restore)
        assert not any(map(old_data, self.members))
        for machine in self.members:
            machine.sh("systemctl start --no-block quorate")
        site.fails("unfinished.*quorate_give_up=main")
        site.play(self.give_up)
        self.check_old_data()

    def give_up_late(self):
        site = self.site
        lists = [one.sh(f"grep ^ETCD_INITIAL_CLUSTER= {SETTINGS}") for one in self.members]
        site.interrupt(lambda: all(old_data(one) and has_data(one) for one in self.members), self.restore)
        wait_for(lambda: all(one.unit_property("ActiveState") == "active" for one in self.members), "the restore")
        assert site.admin("quoratectl get /app/later") == ""
        site.fails("restored data of n1, n2, n3 would be moved aside.*quorate_consent=main", self.give_up)
        site.play(self.give_up + " -e quorate_consent=main")
        self.check_old_data()
        assert [re.sub(r"old-.*-restored", "X", " ".join(old_data(one))) for one in self.members] == [
            "./X/member/identity"] * 3
        assert lists == [one.sh(f"grep ^ETCD_INITIAL_CLUSTER= {SETTINGS}") for one in self.members]


class HarmfulValues(Slips):
    """The application writes throughout. The backup service shares the machine of n1."""

    STEPS = ["create", "stop_a_member", "stop_its_writes", "stop_the_backup", "change_and_delete", "end",
             "restore_a_stranger"]

    def prepare(self):
        super().prepare()
        self.site.desk.sh("quoratectl setup --backup=10.0.0.1")

    def is_taken_back(self, pattern, settings, command=DEPLOY):
        def files():
            return [one.sh(f"ls -l {SETTINGS} | cut -c-10; cat {SETTINGS} /etc/quorate/plugins.toml; ls /run | grep -c "
                           "previous || :") for one in self.members]
        site = self.site
        before = files(), processes(self.members)
        site.set_variables(quorate_settings={**QUOTA, **settings}, quorate_plugins="# ours\n")
        site.fails(pattern + ".*It was restarted with its previous settings", command)
        site.set_variables(quorate_settings=QUOTA, quorate_plugins="")
        assert files() == before[0] and not any(map(is_locked, self.members))
        assert sum(old != new for old, new in zip(before[1], processes(self.members))) == 1
        for machine in self.members:
            site.admin(f"ETCDCTL_ENDPOINTS=https://{machine.address}:2379 quoratectl put /probe 1")
        site.changes_nothing()

    def stop_a_member(self):
        self.is_taken_back("does not serve.*quorate-audit.log", {"QUORATE_AUDIT_LOG": "/var/log/quorate-audit.log"})

    def stop_its_writes(self):
        """The application loses the writes that it sends to that member meanwhile, but none that was acknowledged."""
        self.is_taken_back("but not after it.*too large", {"ETCD_MAX_REQUEST_BYTES": 10},
                           DEPLOY + " -e quorate_consent=warnings")
        failures = self.site.writer.failures
        assert all("too large" in str(failure) for failure in failures), failures
        failures.clear()

    def stop_the_backup(self):
        site, machine = self.site, self.members[0]
        before = machine.sh("cat /etc/default/quorate-backup")
        site.set_variables("quorate-backup", quorate_host_settings={"BACKUP_FLAGS": "--retian=90d"})
        site.fails("backup service has ended.*retian.*previous settings")
        assert before == machine.sh("cat /etc/default/quorate-backup")
        assert machine.unit_property("ActiveState", "quorate-backup") == "active"

    def change_and_delete(self):
        site = self.site
        site.set_variables("quorate-backup", quorate_host_settings={
            "BACKUP_FLAGS": "--to=/var/lib/quorate-backup/new --retain=90d"})
        site.set_variables("n2", quorate_host_settings={"ETCD_MAX_TXN_OPS": 256})
        site.play()
        eventually(lambda: self.members[0].sh("quoratectl backup verify --from /var/lib/quorate-backup/new "
                                              "--key-file /etc/quorate/backup/backup.key"))
        site.set_variables("n2", quorate_host_settings={})
        site.fails("ETCD_MAX_TXN_OPS on n2")
        site.play(page(DEPLOY + " -e quorate_consent=ETCD_MAX_TXN_OPS"))
        assert "ETCD_MAX_TXN_OPS=256" not in running_with(self.members[1])
        assert not any(one.sh("find /run -maxdepth 1 -name 'quorate*-previous'") for one in self.members)

    def restore_a_stranger(self):
        site, before = self.site, processes(self.members)
        restore = page(PLAYBOOK + "restore.yml \\\n  -e quorate_snapshot")
        site.desk.sh("""quorate --data-dir=stranger 2>/dev/null & trap "kill $!" EXIT
                        until quoratectl snapshot save backup.db; do sleep 1; done""")
        site.fails("Members: default=.*quorate_consent=main,other-cluster,no-auth", restore)
        assert before == processes(self.members)
        site.admin("quoratectl snapshot save backup.db; quoratectl del /app/kept")
        assert "Authentication is on" in site.play(restore)
        self.check_kept()


class Playground(Slips):
    """For slips by hand. 10.0.0.5, 10.0.0.9 and 10.0.1.1 are spare machines, and 10.0.0.101 is a colleague's."""

    STEPS = ["create", "wait"]

    def wait(self):
        site = self.site
        site.stop_writing()
        for address in ("10.0.0.5", "10.0.0.9", "10.0.1.1"):
            site.add_machine(address)
        site.add_desk("10.0.0.101")
        print(f"Run: {DEPLOY}")
        site.hand_over()


STORIES = {"wrong-machine": WrongMachine, "older-folder": OlderFolder, "two-operators": TwoOperators,
           "interrupted-creation": InterruptedCreation, "interrupted-restore": InterruptedRestore,
           "harmful-values": HarmfulValues, "playground": Playground}

if __name__ == "__main__":
    main(STORIES)
