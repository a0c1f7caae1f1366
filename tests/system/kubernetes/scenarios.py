"""Three containers run kubeadm's etcd pod, a real control plane stores its data in them, and runs the Helm chart.

usage: scenarios.py IMAGE_ARCHIVE WORK_DIRECTORY   (scripts/soak.d/70-kubernetes prepares the namespaces and PATH)
"""
import base64
import json
import os
import secrets
import shutil
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path

import yaml

from containers import GATEWAY, Container, Image, Network, make_bridge, run, wait_until
from node import Api, Node
from release import SET, make_certificate, monitoring_definitions

CHART = Path(__file__).resolve().parents[3] / "packaging/helm"
PASSWORD = secrets.token_hex(8)
KUBEADM_TLS = [f"--{flag}=/etc/kubernetes/pki/etcd/{file}"
               for flag, file in (("cacert", "ca.crt"), ("cert", "peer.crt"), ("key", "peer.key"))]


def kubeadm(root, name, ip, initial_cluster, *phases):
    (root / "patches").mkdir(parents=True, exist_ok=True)
    (root / "patches/etcd.yaml").write_text(yaml.dump({"spec": {"containers": [{"name": "etcd", "image": "quorate"}]}}))
    version = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    (root / "kubeadm.yaml").write_text(yaml.dump_all([
        {**version, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": ip},
         "nodeRegistration": {"name": name, "criSocket": "unix:///none"}, "patches": {"directory": "/patches"}},
        {**version, "kind": "ClusterConfiguration",
         "kubernetesVersion": run("kubeadm", "version", "-o", "short").split("-")[0].strip(),
         "etcd": {"local": {"extraArgs": [{"name": "initial-cluster", "value": initial_cluster}]}}}]))
    for phase in phases:
        run("kubeadm", "--rootfs", root, "init", "phase", *phase.split(), "--config", "/kubeadm.yaml")


def start_kubeadm_members(image, work):
    networks = {f"etcd{number}": Network() for number in range(3)}
    cluster = ",".join(f"{name}=https://{network.ip}:2380" for name, network in networks.items())
    kubeadm(work / "control", "control", GATEWAY, cluster, "certs all")
    members = []
    for name, network in networks.items():
        root = work / name
        shutil.copytree(work / "control/etc/kubernetes/pki/etcd", root / "etc/kubernetes/pki/etcd",
                        ignore=lambda _, files: [file for file in files if not file.startswith("ca.")])
        kubeadm(root, name, network.ip, cluster, "certs etcd-server", "certs etcd-peer", "etcd local")
        spec = yaml.safe_load((root / "etc/kubernetes/manifests/etcd.yaml").read_text())["spec"]
        assert spec["containers"][0]["image"] == "quorate", "kubeadm has ignored patches.directory"
        volumes = {volume["name"]: root / volume["hostPath"]["path"][1:] for volume in spec["volumes"]}
        run("chown", "-R", "4711:4711", *volumes.values())  # a user that the image does not know
        members.append(Container(image, root, spec["containers"][0], network, volumes, 4711, {}))
    for probe in ("startup", "readiness", "liveness"):
        wait_until(f"the {probe} probes", lambda: all(member.passes(probe) for member in members))
    health = members[0].execute("etcdctl", *KUBEADM_TLS, "endpoint", "health", "--cluster", "-w", "json")
    assert [member["health"] for member in json.loads(health)] == [True] * 3, health
    return members


def check_backup_commands(image, member):
    """With their defaults, under a read-only root. The image has the time zones, and a /var/tmp for any user."""
    assert (image.root / "var/tmp").stat().st_mode & 0o7777 == 0o1777
    execute = ["runc", "exec", "--env=TZ=Asia/Tokyo", member.name, "quoratectl"]
    agent = subprocess.Popen([*execute, *KUBEADM_TLS, "backup", "run", "--to=backup", "--interval=1s"])
    member.execute("quoratectl", *KUBEADM_TLS, "put", "key", "value")
    in_tokyo = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(time.time() + 9 * 3600 + 30))
    restore = [*execute, "backup", "restore", "--from=backup", "--output=restored.db", f"--time={in_tokyo}"]
    # Read as UTC, this time would lie in the future for nine hours.
    wait_until("a restore to a local time", lambda: subprocess.run(restore, capture_output=True).returncode == 0)
    agent.terminate()
    agent.wait()
    assert "can be restored" in run(*execute, "backup", "verify", "--from=backup")
    assert json.loads(run(*execute, "snapshot", "status", "restored.db", "-w", "json"))["revision"] == 2
    assert "hash" in run(*execute, "hashkv", "restored.db", "-w", "json")


def start_control_plane(work, members):
    pki, token = work / "control/etc/kubernetes/pki", secrets.token_hex(16)
    (work / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    os.environ["KUBECONFIG"] = str(work / "kubeconfig")
    run("kubectl", "config", "set-cluster", "c", f"--server=https://{GATEWAY}:6443",
        f"--certificate-authority={pki}/ca.crt")
    run("kubectl", "config", "set-credentials", "admin", f"--token={token}")
    run("kubectl", "config", "set-context", "c", "--cluster=c", "--user=admin", "--namespace=shop")
    run("kubectl", "config", "use-context", "c")

    def start(program, **flags):
        subprocess.Popen([program] + [f"--{name.replace('_', '-')}={value}" for name, value in flags.items()],
                         stdout=open(work / f"{program}.out", "w"), stderr=subprocess.STDOUT)

    start("kube-apiserver", etcd_servers=",".join(f"https://{member.network.ip}:2379" for member in members),
          etcd_cafile=pki / "etcd/ca.crt", etcd_certfile=pki / "apiserver-etcd-client.crt",
          etcd_keyfile=pki / "apiserver-etcd-client.key", advertise_address=GATEWAY, authorization_mode="RBAC",
          tls_cert_file=pki / "apiserver.crt", tls_private_key_file=pki / "apiserver.key",
          token_auth_file=work / "tokens.csv", service_cluster_ip_range="10.96.0.0/16",
          service_account_key_file=pki / "sa.pub", service_account_signing_key_file=pki / "sa.key",
          service_account_issuer="https://kubernetes.default.svc")
    wait_until("the API server",
               lambda: subprocess.run(["kubectl", "get", "--raw=/readyz"], capture_output=True).returncode == 0)
    start("kube-controller-manager", kubeconfig=work / "kubeconfig", leader_elect="false", secure_port=0,
          root_ca_file=pki / "ca.crt",
          controllers="statefulset,serviceaccount,pvc-protection,disruption,root-ca-cert-publisher")
    return Api(pki / "ca.crt", token)


def install_chart(work):
    run("kubectl", "create", "namespace", "shop")
    run("kubectl", "label", "namespace", "shop", "pod-security.kubernetes.io/enforce=restricted")
    run("kubectl", "create", "secret", "generic", "db-tls", *make_certificate(work, "shop", days=30))
    run("kubectl", "create", "secret", "generic", "db-root", f"--from-literal=secret={PASSWORD}")
    run("kubectl", "create", "-f", "-", stdin=yaml.dump_all(monitoring_definitions()))
    run("kubectl", "wait", "--for=condition=Established", "crd", "--all")
    values = ("--set=tls.secretName=db-tls,rootPassword.secretName=db-root,rootPassword.key=secret,"
              "serviceMonitor.enabled=true,engineOptions.block_cache=16MiB,engineOptions.open_files=256")
    backup = "--set=backup.enabled=true,backup.keySecretName=key,backup."
    assert "retention=1000000\n" in run("helm", "template", CHART, "-f", "-", stdin="autoCompactionRetention: 1000000")
    for flags in ([], [backup + "claimName=backups", "--set=image.pullSecrets={a,b}"],
                  [values, "--set=tls.requireClientCertificate=true"],
                  [values, backup + "to=s3://bucket/db,backup.s3SecretName=s3"],
                  [values, backup + "claimName=b,backup.passwordSecretName=own,backup.tlsSecretName=client"]):
        run("helm", "lint", "--strict", CHART, *flags)
        run("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-",
            stdin=run("helm", "template", "db", CHART, "-n", "shop", *flags))
    run("helm", "install", "db", CHART, values)


class Writer:
    """Writes new keys through the ready pods, and remembers those that were acknowledged."""

    def __init__(self, node, ca_file):
        self.node, self.keys, self.cluster_ids, self.token = node, set(), set(), None
        self.context = ssl.create_default_context(cafile=ca_file)
        self.context.check_hostname = False
        threading.Thread(target=self._loop, daemon=True).start()

    def call(self, pod, route, body, token=None):
        request = urllib.request.Request(f"https://{pod.network.ip}:2379/v3/{route}", json.dumps(body).encode(),
                                         {"Authorization": token} if token else {})
        with urllib.request.urlopen(request, context=self.context, timeout=10) as response:
            reply = json.load(response)
        self.cluster_ids.add(reply["header"]["cluster_id"])
        return reply

    def login(self, pod):
        return self.call(pod, "auth/authenticate", {"name": "root", "password": PASSWORD})["token"]

    def _loop(self):
        while True:
            for pod in self.node.ready():
                key = base64.b64encode(secrets.token_bytes(12)).decode()
                try:
                    self.token = self.token or self.login(pod)
                    self.call(pod, "kv/put", {"key": key}, self.token)
                    self.keys.add(key)
                except OSError:
                    self.token = None
            time.sleep(0.2)

    def has_voters(self, count):
        pods = self.node.ready()
        if len(pods) != count or len(self.node.pods) != count:
            return False
        try:
            members = self.call(pods[0], "cluster/member/list", {"linearizable": True}, self.token)["members"]
        except OSError:
            return False
        return len(members) == count and not any(member.get("isLearner") for member in members)

    def check(self, what, count):
        began = time.monotonic()
        run("kubectl", "rollout", "status", f"statefulset/{SET}", "--timeout=10m")
        wait_until(f"{count} voters after {what}", lambda: self.has_voters(count))
        before = len(self.keys)
        wait_until("more writes", lambda: len(self.keys) > before + 10)
        for pod in self.node.ready():
            expected = set(self.keys)
            reply = self.call(pod, "kv/range", {"key": "AA==", "range_end": "AA=="}, self.login(pod))
            assert expected <= {kv["key"] for kv in reply["kvs"]}, f"{pod.name} has lost writes"
        assert len(self.cluster_ids) == 1, self.cluster_ids
        print(f"{what}: {count} members have all {len(expected)} writes ({time.monotonic() - began:.0f} s)")


def replace_pod(node, ordinal, *delete_also):
    old = node.pod(f"{SET}-{ordinal}")
    run("kubectl", "delete", "--wait=false", *delete_also, f"pod/{old.name}")
    wait_until("the pod to go", lambda: old not in list(node.pods.values()))


def main():
    work = Path(sys.argv[2])
    make_bridge()
    image = Image(sys.argv[1], work / "image")
    members = start_kubeadm_members(image, work)
    print("three containers of kubeadm's etcd pod pass its probes")
    check_backup_commands(image, members[0])
    print("the backup commands work in the image")
    node = Node(start_control_plane(work, members), "shop", image, work / "node")
    install_chart(work)
    writer = Writer(node, work / "ca.crt")
    writer.check("the installation", 3)
    health = node.pod(f"{SET}-1").container.execute("quoratectl", f"--user=root:{PASSWORD}", "member", "list")
    assert health.count("started") == 3, health

    run("kubectl", "rollout", "restart", f"statefulset/{SET}")
    writer.check("a rolling restart", 3)
    for ordinal in (2, 0):
        replace_pod(node, ordinal, f"pvc/data-{SET}-{ordinal}")
        writer.check(f"the loss of volume {ordinal}", 3)
    for count in (5, 3):
        run("helm", "upgrade", "db", CHART, "--reuse-values", f"--set=replicas={count}")
        writer.check(f"scaling to {count}", count)
    run("kubectl", "scale", f"statefulset/{SET}", "--replicas=0")
    wait_until("the pods to stop", lambda: not node.pods)
    run("kubectl", "delete", f"pvc/data-{SET}-0")
    run("kubectl", "scale", f"statefulset/{SET}", "--replicas=3")
    writer.check("a pause in which volume 0 was lost", 3)
    assert not node.problems, node.problems
    assert all(member.is_running() for member in members)


if __name__ == "__main__":
    main()
