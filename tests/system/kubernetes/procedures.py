#!/usr/bin/env python3
"""Runs the procedures of docs/operate/kubernetes.md for the Helm chart under writes, and requires that none is lost.

Give it a throw-away cluster with a default storage class, whose nodes have the image. It works in a new namespace,
and adds the Prometheus Operator's kinds to the cluster if they are missing. Needs helm 4, kubectl and openssl.
"""
import argparse
import contextlib
import json
import re
import secrets
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from release import SET, TIMEOUT, Namespace, Store, encoded, eventually, make_certificate, monitoring_definitions

CHART = Path(__file__).resolve().parents[3] / "packaging/helm"
TRANSPORTS = [{"plugin": f"transport-{name}"} for name in ("grpc", "http", "tcp")]


class Procedures:
    def __init__(self, options, namespace, work):
        self.options, self.namespace, self.work, self.count = options, namespace, work, options.replicas
        self.kubectl, self.helm = namespace.kubectl, namespace.helm
        self.store = Store(namespace, SET, "https", secrets.token_hex(8))
        repository, _, tag = options.image.rpartition(":")
        self.image = {"repository": repository, "tag": tag}

    def change(self, *flags, **values):
        self.helm("upgrade", "db", CHART, "--reset-then-reuse-values", *flags, "-f", "-", stdin=json.dumps(values))

    def check(self, what):
        return self.store.check(what, self.count)

    def in_pod(self, ordinal, *words, stdin=None):
        """quoratectl as root. Returns the finished process, whose output is bytes."""
        return subprocess.run(["kubectl", *self.namespace.flags, "exec", "-i", f"{SET}-{ordinal}", "-c", "quorate",
                               "--", "quoratectl", "--user=root", "--password-file=/etc/quorate/root/password",
                               "--command-timeout=60s", *words], input=stdin or b"", capture_output=True)

    def ctl(self, *words, stdin=None):
        done = self.in_pod(0, *words, stdin=stdin)
        assert done.returncode == 0, done
        return done.stdout

    def job(self, *words, volumes, account="default", succeeds=True):
        """Runs quoratectl in a pod of its own, with each of `volumes` at /NAME. Returns its output."""
        name = f"job-{secrets.token_hex(3)}"
        self.namespace.create("Pod", name, spec={
            "restartPolicy": "Never", "serviceAccountName": account, "enableServiceLinks": False,
            "securityContext": {"runAsNonRoot": True, "runAsUser": 65532, "fsGroup": 65532,
                                "seccompProfile": {"type": "RuntimeDefault"}},
            "volumes": [{"name": name, **source} for name, source in volumes.items()],
            "containers": [{
                "name": "job", "image": self.options.image, "imagePullPolicy": "IfNotPresent",
                "command": ["quoratectl", *words],
                "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
                "volumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in volumes]}]})

        def phase():
            return json.loads(self.namespace.request(f"pods/{name}"))["status"]["phase"]

        eventually(f"quoratectl {words[0]}", lambda: phase() in ("Succeeded", "Failed"))
        output = self.namespace.log(name)
        assert (phase() == "Succeeded") == succeeds, output
        self.kubectl("delete", "pod", name)
        return output

    def create_claim(self, name):
        self.namespace.create("PersistentVolumeClaim", name,
                              spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}})

    def stop(self, **values):
        self.change(replicas=0, **values)
        eventually("the pods to stop", lambda: not self.store.pods())

    def lose_volumes(self, *ordinals):
        self.kubectl("delete", *(f"{kind}{SET}-{n}" for kind in ("pvc/data-", "pod/") for n in ordinals))

    def delete_all_data(self, keys):
        self.stop(backup={"enabled": False})
        self.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=db")
        self.store.expect_only(keys)
        self.store.cluster_id = None

    # ---- The procedures. Each leaves a healthy release of `count` members.

    def install(self):
        self.namespace.set_secret("db-tls", *make_certificate(self.work, self.namespace.name, days=30))
        self.namespace.set_secret("db-root", f"--from-literal=password={self.store.password}")
        values = {"replicas": self.count, "image": self.image, "tls": {"secretName": "db-tls"},
                  "rootPassword": {"secretName": "db-root"}, "storage": {"size": "1Gi"},
                  "engineOptions": {"block_cache": "16MiB"}}
        if self.options.old_image:
            values["image"] = dict(zip(("repository", "tag"), self.options.old_image.rsplit(":", 1)))
        self.helm("install", "db", self.options.old_chart or CHART, "-f", "-", stdin=json.dumps(values))
        self.check("installation")
        self.change(image=self.image, podAnnotations={"upgraded": "yes"})
        self.check("upgrade from the old chart" if self.options.old_chart else "upgrade")
        assert "is healthy" in self.helm("test", "db", "--logs", f"--timeout={TIMEOUT}s")
        assert f"{SET}-{self.count - 1}".encode() in self.ctl("status")

    def secrets(self):
        pods = {pod["metadata"]["uid"] for pod in self.store.pods()}
        password = secrets.token_hex(8)
        self.ctl("user", "passwd", "root", "--interactive=false", stdin=f"{password}\n".encode())
        self.store.password = password
        self.namespace.set_secret("db-root", f"--from-literal=password={password}")
        self.namespace.set_secret("db-tls", *make_certificate(self.work, self.namespace.name, days=90))

        def is_renewed(ordinal):
            page = self.namespace.request(f"pods/{SET}-{ordinal}:2381/proxy/metrics")
            ends = re.findall(r"^\w+certificate_expiry_timestamp_seconds\S* (\S+)$", page, re.MULTILINE)
            return ends and min(map(float, ends)) > time.time() + 60 * 86400

        for ordinal in range(self.count):
            eventually("the new certificate", lambda: is_renewed(ordinal))
            eventually("the new password", lambda: self.in_pod(ordinal, "user", "list").returncode == 0)
        self.check("a new password and certificate")
        assert pods == {pod["metadata"]["uid"] for pod in self.store.pods()}

    def scale(self):
        self.change(replicas=self.count + 2)
        self.store.check("scaling up", self.count + 2)
        self.change(replicas=self.count)
        self.check("scaling down")
        self.kubectl("scale", f"statefulset/{SET}", f"--replicas={self.count + 1}")
        self.store.check("kubectl scale, onto an old volume", self.count + 1)
        refused = subprocess.run(["helm", *self.namespace.flags, "upgrade", "db", CHART, "--reuse-values"],
                                 capture_output=True, text=True)
        assert ".spec.replicas" in refused.stderr, refused
        self.change("--force-conflicts", replicas=self.count)
        self.check("an upgrade after kubectl scale")

    def pause(self):
        self.stop()
        self.change(replicas=self.count)
        self.check("a pause")
        values = self.helm("get", "values", "db", "-o", "json")
        self.helm("uninstall", "db")
        eventually("the pods to stop", lambda: not self.store.pods())
        self.helm("install", "db", CHART, "-f", "-", stdin=values)
        self.check("uninstalling and installing")

    def volume(self):
        if self.count < 3:
            return print("replacing a volume: needs three members")
        self.lose_volumes(0)
        self.check("replacing a volume")

    def engine(self):
        self.change(engine="lmdb")  # which does not know the option block_cache
        eventually("a failed migration", lambda: "it is unchanged" in self.namespace.log(f"{SET}-{self.count - 1}"))
        self.change(engine="rocksdb")
        self.check("setting the engine back after a failed migration")
        self.change("--set=engine=lmdb,engineOptions.block_cache=null")
        self.check("a change of the engine")
        for ordinal in range(self.count):
            assert "the migration is complete" in self.namespace.log(f"{SET}-{ordinal}")

    def survivor(self):
        if self.count < 3:
            return print("going on from a survivor: needs three members")
        kept = self.check("before the loss of a majority")
        self.lose_volumes(*(ordinal for ordinal in range(self.count) if ordinal != 1))
        eventually("an empty pod to wait", lambda: "waiting for a quorum" in self.namespace.log(f"{SET}-0"))
        self.store.expect_only(kept)
        self.change("--set=recovery.survivor=1")
        self.kubectl("delete", "pod", f"{SET}-1")
        self.check("going on from a survivor")
        self.change("--set=recovery.survivor=")
        self.check("clearing recovery.survivor")

    def transport(self):
        self.change(plugins={"transport": TRANSPORTS})
        self.check("adding a transport")
        self.change(plugins={"peer": {"transport": "transport-tcp"}})
        self.check("a change of the peer transport")
        assert "transport-tcp" in self.namespace.log(f"{SET}-0")

    def login(self):
        issuer = json.loads(self.kubectl("get", "--raw", "/.well-known/openid-configuration"))["issuer"]
        own, subject = "/var/run/secrets/kubernetes.io/serviceaccount", f"system:serviceaccount:{self.namespace.name}"
        self.change(plugins={"auth": [{"plugin": "auth-oidc", "options": {"kubernetes": {
            "issuer": issuer, "audience": "quorate", "ca-file": f"{own}/ca.crt", "bearer-token-file": f"{own}/token",
            "roles": {"root": [f"sub={subject}:admin"], "app": [f"sub={subject}:checkout"]}}}}]})
        self.check("adding auth-oidc")
        for account in ("admin", "checkout"):
            self.namespace.create("ServiceAccount", account)
        volumes = {"login": {"projected": {"sources": [
            {"serviceAccountToken": {"audience": "quorate", "path": "token"}},
            {"secret": {"name": "db-tls", "items": [{"key": "ca.crt", "path": "ca.crt"}]}}]}}}

        def as_account(account, command, succeeds=True):
            return self.job(*command.split(), f"--endpoints={SET}.{self.namespace.name}.svc:2379", "--user=oidc",
                            "--password-file=/login/token", "--cacert=/login/ca.crt", "--command-timeout=60s",
                            "--dial-timeout=60s", volumes=volumes, account=account, succeeds=succeeds)

        as_account("admin", "role add app")
        as_account("admin", "role grant-permission app readwrite --prefix /app/")
        as_account("checkout", "put /app/order 1")
        assert "permission denied" in as_account("checkout", "put /other 1", succeeds=False)
        assert "authentication failed" in as_account("default", "put /app/stranger 1", succeeds=False)
        assert [kv["key"] for kv in self.store.read(prefix="/app/")["kvs"]] == [encoded("/app/order")]
        print("pods log in with their service accounts' tokens, and get their roles")

    def vendor(self):
        sources = {}
        if self.options.plugin_image:
            sources["an image"] = {"image": self.options.plugin_image, "path": "/libauth-freeze.so"}
        if self.options.plugin_file:
            self.kubectl("create", "configmap", "vendor", f"--from-file=libauth-freeze.so={self.options.plugin_file}")
            sources["a volume"] = {"volume": "vendor", "path": "libauth-freeze.so"}
        if not sources:
            print("a vendor's plugin: needs --plugin-image or --plugin-file")
        for what, source in sources.items():
            self.change(pluginFiles=[source],
                        extraVolumes=[{"name": "vendor", "configMap": {"name": "vendor"}}] * ("volume" in source),
                        plugins={"auth": [{"plugin": "auth-freeze", "options": {"prefixes": ["/frozen/"]}}]})
            self.check(f"a vendor's plugin from {what}")
            for ordinal in range(self.count):
                assert b"permission denied" in self.in_pod(ordinal, "put", "/frozen/key", "1").stderr
        self.change(pluginFiles=[], extraVolumes=[], plugins={"auth": []})
        self.check("removing the auth plugins")

    def monitoring(self):
        for definition in monitoring_definitions():
            name = "crd/" + definition["metadata"]["name"]
            if not self.kubectl("get", name, "--ignore-not-found"):
                self.kubectl("apply", "--server-side", "-f", "-", stdin=json.dumps(definition))
            self.kubectl("wait", "--for=condition=Established", name)
        self.change(serviceMonitor={"enabled": True, "labels": {"team": "shop"}})
        found = self.kubectl("get", "servicemonitor,prometheusrule", "--selector=team=shop", "-o", "json")
        monitor, rules = (item["spec"] for item in json.loads(found)["items"])
        assert rules["groups"], rules
        port, labels = monitor["endpoints"][0]["port"], monitor["selector"]["matchLabels"]
        selector = ",".join(f"{name}={value}" for name, value in labels.items())
        services = json.loads(self.namespace.request(f"services?labelSelector={selector}"))["items"]
        name, = (it["metadata"]["name"] for it in services if port in (port["name"] for port in it["spec"]["ports"]))
        assert "\netcd_server_has_leader 1\n" in self.namespace.request(f"services/{name}:{port}/proxy/metrics")
        print("the ServiceMonitor leads to the members' metrics")

    def backup(self):
        self.create_claim("backups")
        self.namespace.set_secret("db-backup-key", f"--from-literal=key={secrets.token_hex(32)}")
        self.namespace.set_secret("db-backup", f"--from-literal=password={secrets.token_hex(16)}")
        self.change(backup={"enabled": True, "claimName": "backups", "keySecretName": "db-backup-key",
                            "passwordSecretName": "db-backup", "interval": "2s"})
        self.kubectl("rollout", "status", f"deployment/{SET}-backup", f"--timeout={TIMEOUT}s")
        kept = self.check("starting the backup")
        revision = self.store.read()["header"]["revision"]
        self.ctl("put", "/late/key", "1")

        def has_revision():
            verified = self.kubectl("exec", f"deployment/{SET}-backup", "--", "quoratectl", "backup", "verify",
                                    "--from=/backup", "--key-file=/etc/quorate/key/key")
            return any(int(last) > int(revision) for last in re.findall(r"to (\d+) can be restored", verified))

        eventually("the backup to have the writes", has_revision)
        self.delete_all_data(kept)
        self.create_claim(f"data-{SET}-0")
        self.kubectl("label", "pvc", f"data-{SET}-0", "app.kubernetes.io/instance=db")
        self.job("backup", "restore", "--from=/backup", "--key-file=/key/key", f"--revision={revision}",
                 "--output=/data/restore.db",
                 volumes={"backup": {"persistentVolumeClaim": {"claimName": "backups"}},
                          "key": {"secret": {"secretName": "db-backup-key"}},
                          "data": {"persistentVolumeClaim": {"claimName": f"data-{SET}-0"}}})
        self.change(replicas=self.count)
        self.check("a restore from the backup, by restore.db")
        assert "kvs" not in self.store.read(prefix="/late/")

    def restore(self):
        kept = self.check("before the snapshot")
        revision = int(self.store.read()["header"]["revision"])
        # Without its SHA-256, so that only skipHashCheck restores it.
        (self.work / "snapshot.db").write_bytes(self.ctl("snapshot", "save", "-")[:-32])
        self.namespace.set_secret("snapshot", f"--from-file={self.work / 'snapshot.db'}")
        self.ctl("put", "/late/key", "1")
        self.delete_all_data(kept)
        self.change(replicas=self.count, extraVolumes=[{"name": "snapshot", "secret": {"secretName": "snapshot"}}],
                    extraVolumeMounts=[{"name": "snapshot", "mountPath": "/snapshot"}],
                    restore={"from": "/snapshot/snapshot.db", "bumpRevision": 10**9, "skipHashCheck": True})
        self.check("a restore with all options")
        late = self.store.read(prefix="/late/")
        assert "kvs" not in late and int(late["header"]["revision"]) > 10**9 + revision, late
        assert b"compacted" in self.in_pod(0, "get", "key", f"--rev={revision}").stderr
        self.change(extraVolumes=[], extraVolumeMounts=[],
                    restore={"from": "", "bumpRevision": None, "skipHashCheck": False})
        self.check("clearing the restore's values")

    def parent(self):
        """A parent chart has this one under the name etcd, without volumes, TLS or a password."""
        parent = self.work / "parent"
        shutil.copytree(CHART, parent / "charts/quorate")
        (parent / "Chart.yaml").write_text(json.dumps({
            "apiVersion": "v2", "name": "shop", "version": "1.0.0",
            "dependencies": [{"name": "quorate", "version": "*", "alias": "etcd", "condition": "etcd.enabled"}]}))
        self.helm("install", "shop", parent, "-f", "-", stdin=json.dumps({"etcd": {
            "enabled": True, "nameOverride": "etcd", "replicas": self.count, "image": self.image,
            "storage": {"enabled": False}, "service": {"type": "NodePort", "port": 4001}, "podLabels": {"tier": 1},
            "podSecurityContext": {"enabled": True}, "containerSecurityContext": {"enabled": True},
            "extraEnvVars": [{"name": "ETCD_LOG_LEVEL", "value": "info"}], "readinessProbe": {"periodSeconds": 1},
            "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
                                           "whenUnsatisfiable": "ScheduleAnyway"}]}}))
        with contextlib.closing(Store(self.namespace, "shop-etcd", "http")) as store:
            store.check("a parent chart without persistence", self.count)
            assert "Succeeded" in self.helm("test", "shop", f"--timeout={TIMEOUT}s")
            if self.count >= 3:
                self.kubectl("rollout", "restart", "statefulset/shop-etcd")
                store.check("a rolling restart without persistence", self.count)
        self.helm("uninstall", "shop")


NAMES = ["secrets", "scale", "pause", "volume", "engine", "survivor", "transport", "login", "vendor", "monitoring",
         "backup", "restore", "parent"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kubeconfig", required=True, type=Path, help="of the throw-away cluster; there is no default")
    parser.add_argument("--image", required=True, metavar="REPOSITORY:TAG")
    parser.add_argument("--replicas", type=int, default=3)
    parser.add_argument("--old-chart", metavar="FOLDER", help="install this chart first, and upgrade from it")
    parser.add_argument("--old-image", metavar="REPOSITORY:TAG", help="install this image first, and upgrade from it")
    parser.add_argument("--plugin-file", help="libauth-freeze.so, built from docs/examples/authorizer-plugin")
    parser.add_argument("--plugin-image", help="an image that has cp, and that file at its root")
    parser.add_argument("--only", nargs="*", choices=NAMES, default=NAMES, help="what to run after the installation")
    parser.add_argument("--keep", action="store_true", help="keep the namespace")
    options = parser.parse_args()
    # With an empty file, kubectl and helm would fall back to an address of their own.
    if not options.kubeconfig.is_file() or "server" not in options.kubeconfig.read_text():
        parser.error(f"{options.kubeconfig} is no kubeconfig that names a server")
    with tempfile.TemporaryDirectory() as work:
        namespace = Namespace(options.kubeconfig, Path(work))
        print(f"namespace {namespace.name}", flush=True)
        try:
            procedures = Procedures(options, namespace, Path(work))
            for name in ["install", *options.only]:
                getattr(procedures, name)()
        except Exception:
            namespace.diagnose()
            raise
        finally:
            namespace.close(options.keep)
    print("procedures passed")


if __name__ == "__main__":
    main()
