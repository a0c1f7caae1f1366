"""Machines that have Quorate installed and run a real systemd, each in its own namespaces, on one bridge.

The caller must be the first process of private PID, mount and network namespaces. All machines end with it.
"""
import os
import shutil
import subprocess
import tempfile
import uuid
from pathlib import Path

from deployment import ROOT, TIMEOUT, Failed, wait_for

EARLY = "[Unit]\nDefaultDependencies=no\n"
UNITS = {
    "basic.target": EARLY, "multi-user.target": "[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n",
    "sysinit.target": EARLY + "Wants=systemd-journald.service\nAfter=systemd-journald.service\n",
    "systemd-journald.socket": EARLY + "[Socket]\nListenStream=/run/systemd/journal/stdout\n"
                                       "ListenDatagram=/run/systemd/journal/socket\nPassCredentials=yes\n",
    "systemd-journald.service": EARLY + "Requires=systemd-journald.socket\n[Service]\nType=notify\n"
                                        "ExecStart=/usr/lib/systemd/systemd-journald\nStandardOutput=null\n"}
ETC = {"passwd": "root:x:0:0::/root:/bin/sh\nquorate:x:900:900::/var/lib/quorate:/bin/false\n",
       "group": "root:x:0:\nquorate:x:900:\n", "hosts": "127.0.0.1 localhost\n",
       "systemd/journald.conf": "[Journal]\nReadKMsg=no\nAudit=\nRuntimeMaxUse=16M\n"}


def run(*command):
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           text=True, timeout=TIMEOUT)
    if ended.returncode != 0:
        raise Failed(f"{command[-1]}\n{ended.stdout}")
    return ended.stdout


class Network:
    def __init__(self, build, folder, cgroup):
        assert os.getpid() == 1 and not run("ip", "route"), "run this through scripts/soak.d/49-systemd"
        os.umask(0o022)
        self.folder, self.cgroup, self.package = folder, cgroup, folder / "package"
        self.machines = []
        run("install", "-D", "-t", self.package / "bin", build / "bin/quorate", build / "bin/quoratectl")
        run("install", "-D", "-t", self.package / "lib/quorate/plugins", *build.glob("lib/quorate/plugins/*.so"))
        run("sh", "-ec", "ip link set lo up; ip link add lan up type bridge; ip address add 10.0.9.9/16 dev lan")


class Machine:
    def __init__(self, network, address, has_dynamic_user=False, has_package=True):
        """`has_dynamic_user`: the unit is the tarball's, and not that of the Debian package."""
        package = network.package if has_package else Path(tempfile.mkdtemp(dir=network.folder))
        package.chmod(0o755)
        name = f"machine{len(network.machines)}"
        self.root, cgroup = network.folder / name, network.cgroup / name
        self.home = self.root / "root"
        self.write_root(has_dynamic_user)
        cgroup.mkdir()
        self.process = subprocess.Popen(
            ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', cgroup, "unshare", "--mount", "--net", "--pid",
             "--uts", "--ipc", "--cgroup", "--kill-child", Path(__file__).with_name("boot-machine"), self.root,
             package], stdin=subprocess.DEVNULL)
        first = cgroup / "init.scope/cgroup.procs"
        wait_for(lambda: first.exists() or self.process.poll() is not None, "systemd")
        self.pid = run("pgrep", "--parent", str(self.process.pid)).strip()
        self.sh("until systemctl -q is-active multi-user.target; do sleep 0.1; done")
        run("ip", "link", "add", name, "up", "master", "lan", "type", "veth", "peer", "eth0", "netns", self.pid)
        self.move_to(address)
        network.machines.append(self)

    def write_root(self, has_dynamic_user):
        for folder in "usr proc sys dev run mnt root tmp var/tmp var/lib etc/default".split():
            (self.root / folder).mkdir(parents=True)
        for link in ("bin", "sbin", "lib", "lib64"):
            (self.root / link).symlink_to(f"usr/{link}")
        units = UNITS | {path.name: path.read_text() for path in ROOT.glob("packaging/*.service")}
        if not has_dynamic_user:  # as in scripts/package
            unit = units["quorate.service"]
            units["quorate.service"] = unit.replace("DynamicUser=yes", "User=quorate\nGroup=quorate")
        files = {**ETC, "machine-id": uuid.uuid4().hex, "quorate/plugins.toml": (ROOT / "plugins.toml").read_text(),
                 **{f"systemd/system/{name}": text for name, text in units.items()}}
        for name, text in files.items():
            (self.root / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "etc" / name).write_text(text)

    def move_to(self, address):
        self.address = address
        self.sh(f"ip link set lo up; ip link set eth0 up; ip address flush eth0; ip address add {address}/16 dev eth0")

    def command(self, script):
        return ["nsenter", "--all", "--target", self.pid, "env", "-i", "--chdir=/root", "HOME=/root",
                "PATH=/usr/sbin:/usr/bin", "bash", "-ec", script]

    def sh(self, script):
        """As root, in its home directory."""
        return run(*self.command(script))

    def receive(self, folder):
        """Replaces the home directory."""
        shutil.rmtree(self.home)
        shutil.copytree(folder, self.home)

    def append(self, path, text):
        with open(self.root / path.lstrip("/"), "a") as file:
            file.write(text)

    def unit_property(self, name, unit="quorate"):
        return self.sh(f"systemctl show --value -p {name} {unit}").strip()
