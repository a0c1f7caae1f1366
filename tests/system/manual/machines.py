"""Machines that run a real systemd, each in its own namespaces, on one bridge.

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
ETC = {"passwd": "root:x:0:0::/root:/bin/sh\n",
       "group": "root:x:0:\n", "hosts": "127.0.0.1 localhost\n",
       "systemd/journald.conf": "[Journal]\nReadKMsg=no\nAudit=\nRuntimeMaxUse=16M\n"}


def run(*command, seconds=TIMEOUT):
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                           text=True, timeout=seconds)
    if ended.returncode != 0:
        raise Failed(f"{command[-1]}\n{ended.stdout}")
    return ended.stdout


class Network:
    def __init__(self, folder, cgroup):
        assert os.getpid() == 1 and not run("ip", "route"), "run this through scripts/in-namespaces"
        os.umask(0o022)
        self.folder, self.cgroup = folder, cgroup
        self.machines = []
        run("sh", "-ec", "ip link set lo up; ip link add lan up type bridge; ip address add 10.0.9.9/16 dev lan")

    def new_layer(self):
        """A folder whose files a machine has in /usr, beside the host's."""
        layer = Path(tempfile.mkdtemp(dir=self.folder))
        layer.chmod(0o755)
        return layer


def installed_build(network, build):
    """A layer with the programs of a build tree."""
    layer = network.new_layer()
    run("install", "-D", "-t", layer / "bin", build / "bin/quorate", build / "bin/quoratectl")
    run("install", "-D", "-t", layer / "lib/quorate/plugins", *build.glob("lib/quorate/plugins/*.so"))
    return layer


def package_files(has_dynamic_user=False):
    """What a package adds to /etc. `has_dynamic_user`: the unit is the tarball's, and not that of the .deb."""
    files = {f"systemd/system/{path.name}": path.read_text() for path in ROOT.glob("packaging/*.service")}
    if not has_dynamic_user:  # as in scripts/package
        unit = "systemd/system/quorate.service"
        files[unit] = files[unit].replace("DynamicUser=yes", "User=quorate\nGroup=quorate")
    return {**files, "quorate/plugins.toml": (ROOT / "plugins.toml").read_text(),
            "passwd": ETC["passwd"] + "quorate:x:900:900::/var/lib/quorate:/bin/false\n",
            "group": ETC["group"] + "quorate:x:900:\n"}


class Machine:
    def __init__(self, network, address, layer, etc):
        """`etc` has the contents of further files in /etc."""
        self.name = f"machine{len(network.machines)}"
        self.root, self.cgroup = network.folder / self.name, network.cgroup / self.name
        self.home, self.address, self.layer = self.root / "root", address, layer
        self.process = None
        for folder in "usr .usr/upper .usr/work proc sys dev run mnt root tmp var/tmp var/lib etc/default".split():
            (self.root / folder).mkdir(parents=True)
        for link in ("bin", "sbin", "lib", "lib64"):
            (self.root / link).symlink_to(f"usr/{link}")
        units = {f"systemd/system/{name}": text for name, text in UNITS.items()}
        for name, text in {**ETC, "machine-id": uuid.uuid4().hex, **units, **etc}.items():
            (self.root / "etc" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / "etc" / name).write_text(text)
        network.machines.append(self)
        self.boot()

    def boot(self):
        self.cgroup.mkdir()
        self.process = subprocess.Popen(
            ["sh", "-ec", 'echo $$ >"$0/cgroup.procs"; exec "$@"', self.cgroup, "unshare", "--mount", "--net", "--pid",
             "--uts", "--ipc", "--cgroup", "--kill-child", Path(__file__).with_name("boot-machine"), self.root,
             self.layer], stdin=subprocess.DEVNULL)
        first = self.cgroup / "init.scope/cgroup.procs"
        wait_for(lambda: first.exists() or self.process.poll() is not None, "systemd")
        self.pid = run("pgrep", "--parent", str(self.process.pid)).strip()
        self.sh("until systemctl -q is-active sysinit.target; do sleep 0.1; done")
        run("ip", "link", "add", self.name, "up", "master", "lan", "type", "veth", "peer", "eth0", "address",
            f"02:00:00:00:00:{int(self.name.removeprefix('machine')):02x}", "netns", self.pid)
        self.move_to(self.address)

    def power_off(self):
        run("ip", "link", "delete", self.name)
        (self.cgroup / "cgroup.kill").write_text("1")
        self.process.wait(TIMEOUT)
        self.process = None
        wait_for(lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), "the machine's end")
        run("find", self.cgroup, "-depth", "-type", "d", "-delete")

    def reboot(self):
        self.power_off()
        self.boot()

    def move_to(self, address):
        self.address = address
        self.sh(f"ip link set lo up; ip link set eth0 up; ip address flush eth0; ip address add {address}/16 dev eth0")

    def command(self, script):
        return ["nsenter", "--all", "--target", self.pid, "env", "-i", "--chdir=/root", "HOME=/root", "LANG=C.UTF-8",
                "PATH=/usr/local/bin:/usr/sbin:/usr/bin", "bash", "-ec", script]

    def sh(self, script, seconds=TIMEOUT):
        """As root, in its home directory."""
        return run(*self.command(script), seconds=seconds)

    def receive(self, folder):
        """Replaces the home directory."""
        shutil.rmtree(self.home)
        shutil.copytree(folder, self.home)

    def append(self, path, text):
        with open(self.root / path.lstrip("/"), "a") as file:
            file.write(text)

    def unit_property(self, name, unit="quorate"):
        return self.sh(f"systemctl show --value -p {name} {unit}").strip()
