"""The collection at a site that has its own inventory and settings, and whose control machine reaches only a bastion.

usage: playbook_site_story.py STORY PACKAGES WORK_FOLDER CGROUP, through scripts/soak.d/49-playbook-site
"""
import re
import shutil

from deployment import wait_for
from playbook_site import running_with
from playbook_stories import Story, has_data, main, old_data

CONFIGURATION = """[defaults]
inventory = hosts.ini, quorate-cluster/inventory
interpreter_python = /usr/bin/python3
timeout = 5
"""
HOSTS = """[all:vars]
ansible_user=admin
ansible_become=true
ansible_ssh_common_args='-o ProxyJump=admin@10.0.3.1'
[db]
n1 rack=a
[web]
w1 ansible_host=10.0.0.20
"""
PLAIN = "ansible-playbook local.quorate."
LOUD = "ansible-playbook -vvv --diff local.quorate."
MEMBERS = "10.0.0.0/26"
# The replies are lost, so a connection times out as behind a firewall.
FIREWALL = "ip rule %s ipproto 6 sport 2380 blackhole"
HANGING_CTL = """#!/bin/sh
[ "$2" != promote ] || { touch /tmp/hangs && exec sleep 600; }
exec /usr/bin/quoratectl "$@"
"""


def holds_a_key(machine):
    return machine.sh("find /proc/[0-9]*/fd -lname '/memfd:quorate-admin*' 2>/dev/null || :") != ""


class OwnSite(Story):
    STEPS = ["create", "change_nothing", "upgrade", "add_and_remove", "replace", "meet_first_failures", "restore",
             "isolate_the_first_machine", "end"]

    def setup(self, words):
        """The application has a machine of its own, which gets each new folder."""
        site = self.site
        site.desk.sh(f"quoratectl setup {words}")
        for name in ("admin", "clients"):
            for path in (site.files / name).rglob("*.*"):
                copy = site.client.home / path.relative_to(site.desk.home)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, f"{copy}.new")
                shutil.move(f"{copy}.new", copy)

    def prepare(self):
        site = self.site
        self.members = [site.add_machine(f"10.0.0.{i}") for i in (1, 2, 3)]
        self.bastion, self.web = site.add_machine("10.0.3.1"), site.add_machine("10.0.0.20")
        site.client = site.add_desk("10.0.0.101")
        (site.desk.home / "ansible.cfg").write_text(CONFIGURATION)
        (site.desk.home / "hosts.ini").write_text(HOSTS)
        site.desk.sh(f"ip route add prohibit {MEMBERS}; rm -r /usr/share/quorate/ansible")
        site.play("ansible-galaxy collection install new/local-quorate-*.tar.gz")
        self.setup("n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 --client=app")
        site.set_variables(quorate_package=site.package("old", ".deb"), quorate_ssh_only=True,
                           quorate_settings={"SITE_PASSWORD": "hush-hush"},
                           quorate_plugins='# hush-hush\n[storage]\nplugin = "storage-rocksdb"\n')

    def create(self):
        site = self.site
        self.prepare()
        for machine in self.members:
            machine.sh(FIREWALL % "add")
        output = site.fails("n1 does not serve. It cannot connect to https://10.0.0.2:2380: timed out",
                            LOUD + "deploy -e quorate_create=main -e quorate_timeout=35")
        assert "A member does not serve yet" in output and "raise quorate_timeout" not in output, output
        for machine in self.members:
            machine.sh(FIREWALL % "delete")
        assert "Nothing needs attention" in site.play(LOUD + "deploy -e quorate_create=main")
        site.admin("quoratectl user add app --no-password; quoratectl user grant-role app root\n"
                   "quoratectl put /app/kept 1; quoratectl put /app/secret hush-hush")
        site.start_writing()
        wait_for(lambda: site.writer.keys, "a write")

    def change_nothing(self):
        output = self.site.play(PLAIN + "deploy")
        assert len(output.splitlines()) <= 60 and not re.search("changed=[1-9]", output), output
        self.site.fails("was left out: .*Permission denied", PLAIN + "deploy -e ansible_user=stranger")
        self.site.fails("from here.*set quorate_ssh_only", PLAIN + "deploy -e quorate_ssh_only=false")

    def upgrade(self):
        site, folder = self.site, self.site.desk.home / "quorate-cluster-snapshots"
        old, new = (re.search(r"_(.*)_", site.package(release, ".deb"))[1] for release in ("old", "new"))
        site.set_variables(quorate_package=site.package("new", ".deb"))
        site.fails("No snapshot was saved.*quorate_upgrade_snapshots=false",
                   PLAIN + "deploy -e quorate_upgrade_snapshots=/proc/snapshots")
        assert site.check_healthy().count(f" {old} ") == 3
        site.interrupt(lambda: any(new in one.sh("quorate --version || :") for one in self.members), LOUD + "deploy")
        assert f"version {new} (was {old})" in site.log.read_text()
        [self.snapshot] = folder.glob("*.db")
        assert self.snapshot.stat().st_mode & 0o777 == 0o600
        for machine in self.members:
            wait_for(lambda: not machine.sh("pgrep -f '[A]nsiballZ|[d]pkg|python3$' || :"), "the end of a module")
        output = site.play(LOUD + "deploy")
        assert self.snapshot.name in output.rpartition("Show the status")[2], output
        assert list(folder.glob("*.db")) == [self.snapshot] and site.check_healthy().count(f" {new} ") == 3

    def add_and_remove(self):
        """One step, because the status warns of an even number of voters."""
        self.add()
        self.remove()

    def add(self):
        """The run is killed during a call that hangs."""
        site, n4 = self.site, self.site.add_machine("10.0.0.4")
        self.setup("n4=10.0.0.4")
        wrapper = n4.root / ".usr/own/usr/local/bin/quoratectl"
        wrapper.write_text(HANGING_CTL)
        wrapper.chmod(0o755)
        site.interrupt((n4.root / "tmp/hangs").exists, LOUD + "deploy", then=lambda: self.check_key(n4))
        wrapper.unlink()
        wait_for(lambda: not holds_a_key(n4), "the end of the key")
        # Ansible seeks short names in the collection that was imported last.
        site.desk.sh("""other=.ansible/collections/ansible_collections/local/other/playbooks; mkdir -p $other
                        echo '- {hosts: localhost, gather_facts: false}' >$other/last.yml
                        printf -- '- import_playbook: local.%s\\n' quorate.deploy other.last >site.yml""")
        site.play("ansible-playbook -vvv --diff site.yml")
        self.members.append(n4)
        assert site.admin("quoratectl status").count("follower") == 3

    def check_key(self, machine):
        assert holds_a_key(machine)
        machine.sh("""for key in $(find /proc/[0-9]*/fd -lname '/memfd:quorate-admin*' 2>/dev/null); do
                        if setpriv --reuid=admin cat $key; then exit 1; fi
                      done""")

    def remove(self):
        site = self.site
        name = re.search(r"(n\d) .* leader", site.admin("quoratectl status"))[1]
        removed = self.members.pop(int(name[1]) - 1)
        site.fails(f"quorate_consent={name}", PLAIN + f"remove -e quorate_remove={name}")
        remove = LOUD + f"remove -e quorate_remove={name} -e quorate_consent={name}"
        assert f"setup --revoke={name}" in site.play(remove)
        assert [removed.unit_property(key) for key in ("ActiveState", "UnitFileState")] == ["inactive", "disabled"]
        assert has_data(removed)
        site.changes_nothing(remove)
        self.setup(f"--revoke={name}")
        (site.desk.home / "hosts.ini").write_text(HOSTS.replace("n1", f"n{self.members[0].address[-1]}"))
        site.play(LOUD + "deploy")
        assert site.check_healthy().count("follower") == 2

    def replace(self):
        """The lost machine is the one that has called the cluster so far."""
        site, lost = self.site, self.members.pop(0)
        name, other = (f"n{machine.address[-1]}" for machine in (lost, self.members[0]))
        lost.sh("systemctl stop quorate")
        lost.power_off()
        site.fails(f"no quorum while {name} does not work",
                   PLAIN + f"remove -e quorate_remove={other} -e quorate_consent={other}")
        self.members.append(site.add_machine("10.0.0.9"))
        self.setup(f"--revoke={name}")
        self.setup(f"{name}=10.0.0.9")
        site.play(LOUD + f"replace -e quorate_replace={name} -e quorate_consent={name}")
        assert site.check_healthy().count("follower") == 2

    def meet_first_failures(self):
        site, machine = self.site, self.members[0]
        machine.sh("sed -i s/NOPASSWD:/PASSWD:/ /etc/sudoers")
        site.fails("was left out: Missing sudo password", PLAIN + "deploy")
        machine.sh("""sed -i s/PASSWD:/NOPASSWD:/ /etc/sudoers; cp -a /etc/default /tmp
                      mount -t tmpfs -o size=64k,mode=755 tmpfs /etc/default; cp -a /tmp/default /etc
                      cat /dev/zero >/etc/default/filler || :""")
        site.set_variables(quorate_settings={"SITE_PASSWORD": "hush-hush-again"})
        site.fails("Cannot write /etc/default/quorate: No space left on device", LOUD + "deploy")
        machine.sh("umount /etc/default")
        site.play(LOUD + "deploy")
        assert all("SITE_PASSWORD=hush-hush-again" in running_with(one) for one in self.members)

    def restore(self):
        site = self.site
        site.stop_writing()
        site.admin("quoratectl del /app/kept")
        site.play(LOUD + f"restore -e quorate_snapshot={self.snapshot.relative_to(site.desk.home)} "
                         "-e quorate_bump_revision=1000000 -e quorate_consent=main")
        self.check_kept()
        assert all(map(old_data, self.members))

    def isolate_the_first_machine(self):
        site, (first, *others) = self.site, self.members
        name = f"n{first.address[-1]}"
        for machine in others:
            first.sh(f"ip route add blackhole {machine.address}")
        for machine in others:
            wait_for(lambda: "has_leader 0" in first.sh(f"curl -s http://{first.address}:2381/metrics")
                     and "has_leader 1" in machine.sh(f"curl -s http://{machine.address}:2381/metrics"), "the cut")
        assert f"remove {name} from main" in site.play(
            PLAIN + f"remove --check -e quorate_remove={name} -e quorate_consent={name}")
        for machine in others:
            first.sh(f"ip route delete blackhole {machine.address}")

    def end(self):
        assert "Accepted" in self.bastion.sh("journalctl -q -u sshd")
        assert "Accepted" not in self.web.sh("journalctl -q -u sshd")
        key = (self.site.files / "admin/client.key").read_text().splitlines()[1]
        for machine in (self.bastion, *self.members):
            places = "/etc /var /tmp /run /root /dev/shm"
            assert not machine.sh(f"grep -rlsF -D skip -- '{key}' {places} || :; find {places} -name '*snapshot*.db*'")
        assert not self.bastion.sh("grep -rls hush-hush /var /tmp || :")
        assert not any("hush-hush" in machine.sh("journalctl -q") for machine in self.members)


class Playground(OwnSite):
    """For trials by hand. 10.0.0.4, 10.0.0.5 and 10.0.0.9 are spare machines, and 10.0.0.101 reaches the cluster."""

    STEPS = ["create", "wait"]

    def wait(self):
        self.site.stop_writing()
        for address in ("10.0.0.4", "10.0.0.5", "10.0.0.9"):
            self.site.add_machine(address)
        print(f"Run: {PLAIN}deploy")
        self.site.hand_over()


if __name__ == "__main__":
    main({"site": OwnSite, "playground": Playground})
