"""An operator's machine with Ansible, and machines that have only sshd, dpkg and Python."""
import itertools
import os
import re
import shutil
import subprocess

import yaml

from clients import ADMIN, Writer, eventually
from deployment import Failed, wait_for
from machines import ETC, Machine, run

PLAYBOOK = "ansible-playbook -i quorate-cluster/inventory /usr/share/quorate/ansible/"
DEPLOY = PLAYBOOK + "deploy.yml"
RUN_SECONDS = 600
SSHD = "[Service]\nExecStart=/usr/sbin/sshd -D -e\nRuntimeDirectory=sshd\n[Install]\nWantedBy=multi-user.target\n"
# With its own dpkg database, which lists the packages of the host's /usr.
PREPARE = """mkdir -p /var/lib/dpkg/{info,updates,triggers} /var/lib/apt/lists/partial /var/cache/apt/archives/partial \
    /var/log /var/lib/admin /etc/apt/apt.conf.d /etc/apt/preferences.d /usr/local/{bin,etc,lib,share}
  chown admin /var/lib/admin; chmod 440 /etc/sudoers; chmod 1777 /tmp /var/tmp; chmod 600 /etc/ssh/host_key
  ln -s ../usr/lib/os-release /etc/os-release
  echo 1 >/var/lib/dpkg/info/format; mv /etc/dpkg-status /var/lib/dpkg/status; systemctl -q enable --now sshd"""


class Site:
    def __init__(self, network, packages):
        self.network, self.packages = network, packages
        self.layer = network.new_layer()
        shutil.copytree(packages / "sshd/usr", self.layer, dirs_exist_ok=True)
        shutil.copytree(packages / "sudo/usr", self.layer, symlinks=True, dirs_exist_ok=True)
        key = self.layer / "key"
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        public = key.with_suffix(".pub").read_text()
        self.etc = {
            "passwd": ETC["passwd"] + "sshd:x:100:65534::/run/sshd:/bin/false\n"
                                      "admin:x:1000:1000::/var/lib/admin:/bin/sh\n",
            "shadow": "root:*:1::::::\nadmin:*:1::::::\n",
            "group": ETC["group"] + "nogroup:x:65534:\nadmin:x:1000:\n", "login.defs": "",
            "sudoers": "Defaults !fqdn, secure_path=/usr/local/bin:/usr/sbin:/usr/bin\n"
                       "admin ALL=(ALL) NOPASSWD: ALL\n",
            "pam.d/sudo": "".join(f"{kind} required pam_permit.so\n" for kind in ("auth", "account", "session")),
            "dpkg-status": run("dpkg-query", "--status"), "systemd/system/sshd.service": SSHD,
            "ssh/host_key": key.read_text(), "ssh/authorized_keys": public,
            "ssh/ssh_known_hosts": f"10.0.*,db* {public}",
            "ssh/ssh_config": "IdentityFile /etc/ssh/host_key\n"
                              "KexAlgorithms curve25519-sha256\nCiphers aes128-gcm@openssh.com\n",
            "ssh/sshd_config": "HostKey /etc/ssh/host_key\nAuthorizedKeysFile /etc/ssh/authorized_keys\n"
                               "Subsystem sftp /usr/lib/openssh/sftp-server\n",
            "ansible/ansible.cfg": "[defaults]\ninterpreter_python = /usr/bin/python3\ntimeout = 3\n"
                                   "display_skipped_hosts = false\n"}
        self.machines = {}  # by address
        self.desk = self.add_desk("10.0.0.100")
        self.client = self.desk  # the machine of the administrator's commands and of the application
        self.files = self.desk.home / "quorate-cluster"
        choice = os.environ.get("QUORATE_ANSIBLE")
        self.versions = itertools.cycle([choice] if choice else ["debian", "newest"])
        self.writer = None
        self.log = network.folder / "run.log"  # of play_until()

    def add_machine(self, address):
        self.machines[address] = Machine(self.network, address, self.layer, self.etc)
        self.machines[address].sh(PREPARE)
        return self.machines[address]

    def add_desk(self, address):
        """An operator's machine."""
        desk = self.add_machine(address)
        for folder in ("old", "new", "ansible"):
            shutil.copytree(self.packages / folder, desk.home / folder, copy_function=shutil.copy)
        desk.sh("dpkg --install new/*.deb")
        if playbooks := os.environ.get("QUORATE_PLAYBOOKS"):
            shutil.copytree(playbooks, desk.home / "playbooks")
            desk.sh("rm -r /usr/share/quorate/ansible; mv playbooks /usr/share/quorate/ansible")
        return desk

    def at(self, *endings):
        """The machines at 10.0.ENDING."""
        return [self.machines[f"10.0.{ending}"] for ending in endings]

    def package(self, release, suffix):
        return "../" + str(next((self.desk.home / release).glob(f"quorate*{suffix}")).relative_to(self.desk.home))

    def admin(self, script):
        return self.client.sh(ADMIN + script)

    def set_variables(self, host=None, **variables):
        path = self.files / "inventory/variables.yml"
        inventory = yaml.safe_load(path.read_text())
        if host:
            inventory.setdefault("all", {}).setdefault("hosts", {}).setdefault(host, {}).update(variables)
        else:
            inventory.get("quorate", inventory.get("all"))["vars"].update(variables)  # 0.9.0 wrote `all`
        path.write_text(yaml.safe_dump(inventory))

    # ---- Runs

    def _script(self, command):
        newest = "export PYTHONWARNINGS=ignore PYTHONPATH=~/ansible PATH=~/ansible/bin:$PATH\n"
        return (newest if next(self.versions) == "newest" else "") + command

    def play(self, command=None, desk=None):
        """Returns the output, in which no secret may appear."""
        command = command or DEPLOY
        try:
            return self._check_secrecy((desk or self.desk).sh(self._script(command), RUN_SECONDS))
        except Failed as failure:
            self._check_secrecy(str(failure))
            raise

    def _check_secrecy(self, output):
        secrets = [path.read_text().strip() for path in self.files.glob("*/[br]*") if path.name in
                   ("root-password", "backup.key")]
        assert not [text for text in ("PRIVATE KEY", "hush-hush", *secrets) if text in output], output
        return output

    def fails(self, pattern, command=None, desk=None):
        try:
            output = self.play(command, desk)
        except Failed as failure:
            assert re.search(pattern, str(failure), re.S), failure
            return str(failure)
        raise AssertionError(f"expected {pattern!r} of\n{output}")

    def play_until(self, condition, command=None):
        """Returns the run's process as soon as the condition holds."""
        script = self._script(command or DEPLOY)
        with open(self.log, "w+") as log:
            process = subprocess.Popen(self.desk.command(script), stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            wait_for(lambda: condition() or process.poll() is not None, "the moment to interrupt", RUN_SECONDS)
            log.seek(0)
            assert process.poll() is None, log.read()
        return process

    def interrupt(self, condition, command=None, then=lambda: None):
        """Kills the run as soon as the condition holds, and `then` has been called."""
        process = self.play_until(condition, command)
        then()
        self.desk.sh("pkill -KILL -f 'bin/[a]nsible-playbook|[A]nsiballZ'")
        process.wait()
        self._check_secrecy(self.log.read_text())

    def changes_nothing(self, command=None):
        output = self.play(command)
        assert not re.search("changed=[1-9]", output), output

    def hand_over(self):
        """Leaves the machines to a person, and ends the story."""
        for address, machine in self.machines.items():
            print(f"{address}: nsenter --all --target $(head -1 {machine.cgroup}/init.scope/cgroup.procs) "
                  "env -i --chdir=/root HOME=/root LANG=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin bash")
        folder = self.network.folder
        print(f"The cluster's folder is on {self.desk.address}. In {folder}, create the file ADDRESS.power_off, "
              "ADDRESS.boot or ADDRESS.reboot, or the file end.", flush=True)
        while not (folder / "end").exists():
            wait_for(lambda: [*folder.glob("10.*"), *folder.glob("end")], "an order", 7200)
            for order in folder.glob("10.*"):
                getattr(self.machines[order.stem], order.suffix[1:])()
                order.unlink()
        raise SystemExit

    # ---- Checks

    def start_writing(self):
        self.writer = Writer(self.client, pause=1)
        self.writer.start()

    def stop_writing(self):
        """No write may have failed."""
        self.writer.done.set()
        self.writer.join()
        assert self.writer.keys and not self.writer.failures, self.writer.failures
        assert self.admin("quoratectl get /app/log/ --prefix --keys-only").split() == self.writer.keys
        self.admin("quoratectl del /app/log/ --prefix")

    def check_healthy(self):
        def check():
            status = self.admin("quoratectl status")
            assert "Nothing needs attention" in status, status
            return status
        return eventually(check)


def processes(machines, unit="quorate"):
    return [machine.unit_property("InvocationID", unit) for machine in machines]


def running_with(machine):
    """The environment of the member's process."""
    return machine.sh("cat /proc/$(systemctl show --value -p MainPID quorate)/environ").split("\0")
