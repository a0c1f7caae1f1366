"""The first years of a cluster from `quoratectl setup`, by the manual, under real systemd and Prometheus.

usage: first_years.py BUILD_FOLDER WORK_FOLDER CGROUP, through scripts/soak.d/49-systemd
"""
import json
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

from clients import ADMIN, APP, Writer, eventually
from deployment import TIMEOUT, wait_for
from machines import Machine, Network, installed_build, package_files
from pages import block, join_settings, printed

# Their cause is a busy test machine, or restarts within minutes that would lie months apart.
EXCUSED_ALERTS = {"QuorateSlowWalSync", "QuorateSlowPeerLink", "QuorateFrequentElections"}


class Operator:
    def __init__(self, network, build):
        self.network, self.programs = network, installed_build(network, build)
        self.desk, self.backup = (self.new_machine(f"10.0.0.{i}") for i in (100, 5))
        self.monitor = Machine(network, "10.0.0.101", network.new_layer(), {})
        self.files = self.desk.home / "quorate-cluster"
        self.members = {}
        self.writer = Writer(self.desk)

    def new_machine(self, address, has_dynamic_user=False):
        return Machine(self.network, address, self.programs, package_files(has_dynamic_user))

    def admin(self, script):
        return self.desk.sh(ADMIN + script)

    def on_member(self, name, script):
        self.members[name].receive(self.files / "members" / name)
        return self.members[name].sh(script)

    def install_certificates(self):
        for name in self.members:
            self.on_member(name, block("certificates.md", "install"))
        self.backup.receive(self.files / "backup")
        self.backup.sh(block("certificates.md", "install -D -m 640 -g quorate-backup"))
        time.sleep(2)  # the manual promises a reload within a second

    def install_targets(self):
        self.monitor.receive(self.files / "prometheus")
        assert "rules found" in self.monitor.sh(block("monitoring.md", "install"))

    def append_lines(self, output):
        for name, machine in self.members.items():
            machine.append("/etc/default/quorate", printed(output, rf"On .*\b{name},.* append"))
        if lines := printed(output, "On .*/etc/default/quorate-backup"):
            self.backup.append("/etc/default/quorate-backup", lines)
            self.backup.sh("systemctl restart quorate-backup")
        self.install_targets()

    def configure_prometheus(self):
        self.monitor.receive(self.files / "prometheus")
        self.monitor.sh("""install -D -t /etc/prometheus prometheus.yml
            sed -i 's/scrape_interval: .*/scrape_interval: 2s/' /etc/prometheus/prometheus.yml
            echo 'global: {evaluation_interval: 2s}' >>/etc/prometheus/prometheus.yml""")
        self.install_targets()

    def query(self, expression, label):
        output = self.monitor.sh(f"curl -fsS 127.0.0.1:9090/api/v1/query --data-urlencode 'query={expression}'")
        return {series["metric"][label] for series in json.loads(output)["data"]["result"]}

    def check_status(self):
        status = self.desk.sh(block("clusters.md", "source"))
        assert "Nothing needs attention" in status, status

    def check_monitoring(self, since):
        targets = {f"{one.address}:2381" for one in self.members.values()} | {"10.0.0.5:2382"}
        scraped = self.query(f"up == 1 and timestamp(up) > {since + 4}", "instance")  # and the rules have run since
        assert scraped == targets, scraped
        assert "QuorateQuorumLost" in self.monitor.sh("curl -fsS 127.0.0.1:9090/api/v1/rules")
        assert self.query("quorate_backup_age_seconds < 20", "job") == {"backup"}
        # Most alerts wait for longer than a stage lasts, so none may even stay pending.
        alerts = self.query('ALERTS or count_over_time(ALERTS{alertstate="firing"}[1h])', "alertname")
        assert alerts <= EXCUSED_ALERTS, alerts

    def check(self):
        now, count = time.time(), len(self.writer.keys)
        eventually(self.check_status)
        for machine in self.members.values():
            self.desk.sh(f"{APP} ETCDCTL_ENDPOINTS=https://{machine.address}:2379 quoratectl put /app/probe v")
        eventually(lambda: self.check_monitoring(now))
        wait_for(lambda: self.writer.done.is_set() or self.writer.failures or len(self.writer.keys) > count, "a write")
        assert not self.writer.failures, self.writer.failures

    def check_refused(self, folder, reason):
        for machine in self.members.values():
            self.desk.sh(f"source {folder}/quoratectl.env; export ETCDCTL_CACERT=quorate-cluster/admin/ca.crt\n"
                         f"! ETCDCTL_ENDPOINTS=https://{machine.address}:2379 quoratectl put /app/x v "
                         "--command-timeout=1s")
            eventually(lambda: machine.sh(f"journalctl -u quorate | grep '{reason}'"))

    def check_keys(self):
        assert self.admin("quoratectl get /app/log/ --prefix --keys-only").split() == self.writer.keys

    def restore_moment(self):
        """Waits until the backup has the latest write."""
        command = block("restore.md", "quoratectl backup restore").replace("41899", str(self.writer.revision))
        eventually(lambda: self.backup.sh("rm -f backup.db; " + command))

    def set_up(self):
        self.desk.sh(block("clusters.md", "quoratectl setup n1"))
        for i in (1, 2, 3):
            self.members[f"n{i}"] = self.new_machine(f"10.0.0.{i}", has_dynamic_user=i == 2)
            self.on_member(f"n{i}", block("clusters.md", "install"))
        eventually(self.check_status)
        for machine in self.members.values():
            machine.sh(block("clusters.md", "sed"))
        self.admin(block("clusters.md", "quoratectl setup --client"))
        self.writer.start()
        self.configure_prometheus()
        self.monitor.sh("systemd-run --unit=prometheus prometheus --config.file=/etc/prometheus/prometheus.yml")
        self.admin(block("continuous-backup.md", "quoratectl setup"))
        self.backup.receive(self.files / "backup")
        self.backup.sh(block("continuous-backup.md", "systemd-sysusers"))
        self.install_targets()
        self.backup_process = self.backup.unit_property("InvocationID", "quorate-backup")

    def back_up(self):
        self.admin(block("backup.md", "quoratectl snapshot save backup.db"))
        eventually(lambda: self.backup.sh(block("continuous-backup.md", "quoratectl backup verify")))

    def renew(self):
        self.admin(block("certificates.md", "quoratectl setup --renew"))
        self.install_certificates()

    def revoke(self, name="former"):
        self.admin(re.sub(r"(?<!/)app", name, block("clusters.md", "quoratectl setup --client")))
        self.desk.sh(f"source quorate-cluster/clients/{name}/quoratectl.env; quoratectl put /app/x v")
        self.admin(block("certificates.md", "quoratectl setup --revoke").replace("app", name))
        self.install_certificates()
        self.check_refused(f"quorate-cluster/revoked/{name}.*", f"CN={name}. is revoked")

    def change_cas(self):
        self.desk.sh("cp -r quorate-cluster/clients/app old-app")
        processes = [one.unit_property("InvocationID") for one in self.members.values()]
        for stage in ("trust", "issue", "retire"):
            output = self.admin(block("certificates.md", f"quoratectl setup --change-ca={stage}"))
            checks = "set +e\n" + printed(output, "Check on") + "true"
            expected = 0 if "prints nothing" in output else 2
            assert self.members["n1"].sh(checks).count("Issuer") == 2 - expected
            self.install_certificates()
            assert all(one.sh(checks).count("Issuer") == expected for one in self.members.values())
            assert "Nothing needs attention" in self.admin(printed(output, "Check here"))
            self.check_peer_handshakes()
            self.check()
        assert processes == [one.unit_property("InvocationID") for one in self.members.values()]
        self.check_refused("old-app", "CN=app. is signed by an unknown authority")

    def check_peer_handshakes(self):
        for caller in self.members.values():
            urls = " ".join(f"https://{one.address}:2380/version" for one in self.members.values())
            caller.sh("cd /etc/quorate/member\n"
                      f"curl -sS --fail-early --http1.1 --cacert peer-ca.crt --cert peer.crt --key peer.key {urls}")

    def restart_in_turn(self):
        for machine in self.members.values():
            machine.sh(block("operations.md", "(set -a"))
            machine.sh(block("operations.md", "systemctl restart"))

    def back_up_with_renewed_files(self):
        """The members' restarts have closed its connections, and its first certificate no longer works."""
        self.restore_moment()
        assert self.backup_process == self.backup.unit_property("InvocationID", "quorate-backup")

    def replace_at_a_new_address(self):
        self.members.pop("n3").sh("systemctl stop quorate")
        *setups, replace = block("members.md", "quoratectl setup --revoke").splitlines()
        self.append_lines(self.admin("\n".join(setups)))
        self.install_certificates()
        process = subprocess.Popen(self.desk.command(ADMIN + replace), text=True, stdout=subprocess.PIPE,
                                   stderr=subprocess.PIPE)
        self.members["n3"] = self.new_machine("10.0.0.9")
        self.join("n3", join_settings(process))
        assert "complete" in "".join(process.communicate(timeout=TIMEOUT))

    def join(self, name, settings):
        *install, start = block("clusters.md", "install").splitlines()
        self.on_member(name, "\n".join(install))
        self.members[name].append("/etc/default/quorate", settings)
        self.members[name].sh(start)

    def move(self):
        output = self.admin(block("members.md", "quoratectl setup --move"))
        self.members["n2"].sh("systemctl stop quorate")
        self.members["n2"].move_to("10.0.0.8")
        self.on_member("n2", printed(output, "A member reloads"))
        self.append_lines(output)
        self.members["n2"].sh("systemctl start quorate")

    def remove_and_add_a_founder(self):
        machine = self.members["n1"]
        machine.sh("systemctl stop quorate")
        eventually(lambda: self.admin("quoratectl member remove n1"))
        machine.sh("systemctl start quorate || true")
        wait_for(lambda: machine.unit_property("ActiveState") == "inactive", "the removed member to stay down")
        assert machine.unit_property("NRestarts") == "0"
        machine.sh("rm -r /var/lib/quorate/member")
        output = self.admin("quoratectl setup n1=10.0.0.1")
        added = eventually(lambda: self.admin(printed(output, "If the cluster has started").splitlines()[0]))
        self.join("n1", "".join(re.findall("^ETCD_.*\n", added, re.M)))
        self.admin(printed(output, "After `member add`"))

    def change_engines(self):
        for machine in (self.members["n1"], self.members["n2"]):
            machine.sh(block("backends.md", "systemctl stop"))
            machine.sh("systemctl stop quorate\n" + block("backup.md", "quoratectl snapshot save --data-dir")
                       + "\nsystemctl start quorate")
        assert self.admin("quoratectl status").count("leveldb") >= 2

    def restore(self):
        self.writer.done.set()
        self.writer.join()
        self.admin("quoratectl del /app/log/ --prefix")
        self.backup.sh(block("restore.md", "quoratectl backup list"))
        self.restore_moment()
        for machine in self.members.values():
            shutil.copy(self.files / "restore.env", machine.home)
            shutil.copy(self.backup.home / "backup.db", machine.home)
            assert "left-out" not in machine.sh(block("restore.md", "(set -a"))
            machine.sh(block("restore.md", "systemctl stop"))
        for machine in self.members.values():
            machine.sh(block("restore.md", "install"))
        eventually(self.check_status)
        for machine in self.members.values():
            machine.sh(block("restore.md", "sed"))
        self.check_keys()

    def start_a_standby(self):
        output = self.admin("rm -f backup.db\n" + block("standby.md", "quoratectl setup"))
        for i in (1, 2, 3):
            machine = self.members[f"s{i}"] = self.new_machine(f"10.0.1.{i}")
            self.on_member(f"s{i}", printed(output, "There, run as root"))
            shutil.copy(self.desk.home / "backup.db", machine.home)
            machine.sh(printed(output, "Copy the snapshot") + printed(output, "Start it"))
        for machine in self.members.values():
            wait_for(lambda: machine.unit_property("ActiveState") == "active", "the standby")
            machine.sh(printed(output, "When it serves"))
        assert "following" in self.admin(printed(output, "To administer dr") + "quoratectl standby status")
        self.configure_prometheus()
        self.monitor.sh("systemctl kill -s HUP prometheus")  # after a restart, ended series linger for five minutes
        self.revoke("late")

    def promote(self):
        self.append_lines(self.admin("quoratectl setup --primary=dr"))
        eventually(lambda: self.admin("quoratectl standby promote --dry-run"))
        self.admin("quoratectl standby promote")
        for name in ("n1", "n2", "n3"):
            self.members.pop(name).sh(block("standby.md", "systemctl disable"))
        self.admin(block("standby.md", "quoratectl snapshot save promotion"))
        self.append_lines(self.admin(block("standby.md", "quoratectl setup --revoke")))
        self.install_certificates()
        self.restart_in_turn()
        self.check_refused("quorate-cluster/revoked/late.*", "CN=late. is revoked")
        self.check_keys()
        self.desk.sh(APP + "quoratectl put /app/probe v")
        eventually(self.check_status)


STAGES = [Operator.set_up, Operator.back_up, Operator.renew, Operator.revoke, Operator.change_cas,
          Operator.restart_in_turn, Operator.back_up_with_renewed_files, Operator.replace_at_a_new_address,
          Operator.move, Operator.remove_and_add_a_founder, Operator.change_engines, Operator.restart_in_turn,
          Operator.restore, Operator.start_a_standby]


def main():
    build, folder, cgroup = (Path(word).resolve() for word in sys.argv[1:])
    network = Network(folder, cgroup)
    operator = Operator(network, build)
    try:
        for stage in STAGES:
            print(time.strftime("%T"), stage.__name__, flush=True)
            stage(operator)
            operator.check()
        operator.promote()  # the fenced source raises alerts
    except Exception:
        for machine in network.machines:
            print(f"--- {machine.address}\n{machine.sh('journalctl -q -o cat -n 15')}", flush=True)
        raise
    print(f"systemd: passed, with {len(operator.writer.keys)} writes")


if __name__ == "__main__":
    main()
