"""Runs a pod's container under runc, in a network namespace of its own on a bridge.

The caller must be root, in private network, mount and PID namespaces.
"""
import itertools
import json
import os
import re
import subprocess
import time
from pathlib import Path

GATEWAY = "10.44.0.1"
_numbers = itertools.count(10)


def run(*argv, stdin=None):
    done = subprocess.run([str(word) for word in argv], input=stdin, capture_output=True, text=True)
    assert done.returncode == 0, f"{argv}: {done.stdout}{done.stderr}"
    return done.stdout


def wait_until(what, condition, seconds=300):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)
    return result


def make_bridge():
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "-batch", "-", stdin=f"link set lo up\nlink add br0 type bridge\naddr add {GATEWAY}/24 dev br0\n"
                                   "link set br0 up\n")


class Network:
    """A network namespace with an address that no earlier one had."""

    def __init__(self):
        number = next(_numbers)
        self.name, self.ip = f"net{number}", f"10.44.0.{number}"
        run("ip", "-batch", "-", stdin=f"netns add {self.name}\nlink add {self.name} master br0 up type veth "
                                       f"peer name eth0 netns {self.name}\n")
        run("ip", "-n", self.name, "-batch", "-", stdin=f"link set lo up\naddr add {self.ip}/24 dev eth0\n"
                                                        "link set eth0 up\n")

    def delete(self):
        run("ip", "link", "delete", self.name)
        run("ip", "netns", "delete", self.name)


class Image:
    def __init__(self, archive, folder):
        (folder / "layout").mkdir(parents=True)
        run("tar", "-C", folder / "layout", "-xf", archive)
        tag = run("umoci", "list", "--layout", folder / "layout").strip()
        run("umoci", "unpack", "--image", f"{folder}/layout:{tag}", folder / "bundle")
        self.root = folder / "bundle/rootfs"
        self.config = (folder / "bundle/config.json").read_text()


class Container:
    """`spec` is an entry of a pod's containers, `volumes` maps names to host paths. The root is read-only."""

    def __init__(self, image, folder, spec, network, volumes, user, variables):
        self.spec, self.network, self.folder = spec, network, Path(folder)
        self.name = f"quorate-{os.getpid()}-{next(_numbers)}"
        variables = dict(variables)

        def expand(text):
            return re.sub(r"\$\((\w+)\)", lambda match: variables.get(match[1], match[0]), text)

        for entry in spec.get("env", []):
            field = entry.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[entry["name"]] = variables.pop(field) if field else expand(entry["value"])
        config = json.loads(image.config)
        config["root"] = {"path": str(image.root), "readonly": True}
        config["process"].update(terminal=False, args=[expand(word) for word in spec["command"]], rlimits=[],
                                 user={"uid": user, "gid": user}, capabilities={}, noNewPrivileges=True)
        config["process"]["env"] += [f"{name}={value}" for name, value in variables.items()]
        config["mounts"] = [mount for mount in config["mounts"] if mount["type"] != "cgroup"]
        for mount in spec["volumeMounts"]:
            config["mounts"].append({"destination": mount["mountPath"], "source": str(volumes[mount["name"]]),
                                     "type": "bind", "options": ["bind", "ro" if mount.get("readOnly") else "rw"]})
        for namespace in config["linux"]["namespaces"]:
            if namespace["type"] == "network":
                namespace["path"] = f"/run/netns/{network.name}"
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "config.json").write_text(json.dumps(config))
        with open(self.folder / "container.log", "a") as log:
            self.process = subprocess.Popen(["runc", "run", "--bundle", self.folder, self.name],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def is_running(self):
        return self.process.poll() is None

    def signal(self, name):
        subprocess.run(["runc", "kill", self.name, name], capture_output=True)

    def execute(self, *argv):
        return run("runc", "exec", self.name, *argv)

    def passes(self, kind):
        probe = self.spec[kind + "Probe"]
        get = probe["httpGet"]
        port = {port["name"]: port["containerPort"] for port in self.spec["ports"]}.get(get["port"], get["port"])
        url = f"http://{get.get('host', self.network.ip)}:{port}{get['path']}"
        return subprocess.run(["nsenter", f"--net=/run/netns/{self.network.name}", "curl", "--noproxy", "*", "-sf",
                               "-m", str(probe["timeoutSeconds"]), url], capture_output=True).returncode == 0
