"""A release of the Helm chart in a namespace of its own, and a client that writes to it all the time.

Everything goes through the API server that the given kubeconfig names, so the cluster's nodes may be anywhere.
"""
import base64
import contextlib
import http.client
import json
import secrets
import socket
import subprocess
import threading
import time

from containers import run, wait_until

SET = "db-quorate"
TIMEOUT = 600


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def make_certificate(work, namespace, days):
    """Writes tls.crt and tls.key, with the names that the manual asks for. The first call also makes their CA."""
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    if not (work / "ca.crt").exists():
        run(*new, "-subj", "/CN=ca", "-days", 365, "-keyout", work / "ca.key", "-out", work / "ca.crt")
    run(*new, "-subj", "/CN=db", "-days", days, "-CA", work / "ca.crt", "-CAkey", work / "ca.key",
        "-keyout", work / "tls.key", "-out", work / "tls.crt", "-addext", "basicConstraints=CA:FALSE",
        "-addext", f"subjectAltName=DNS:{SET}.{namespace}.svc,DNS:*.{SET}-headless.{namespace}.svc")
    return [f"--from-file={work / file}" for file in ("ca.crt", "tls.crt", "tls.key")]


def monitoring_definitions():
    """The Prometheus Operator's kinds, without their schemas."""
    return [{
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.lower()}s.monitoring.coreos.com"},
        "spec": {"group": "monitoring.coreos.com", "scope": "Namespaced",
                 "names": {"kind": kind, "plural": f"{kind.lower()}s"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                     "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]},
    } for kind in ("ServiceMonitor", "PodMonitor", "PrometheusRule")]


class Namespace:
    """A new namespace that enforces the restricted Pod Security Standard."""

    def __init__(self, kubeconfig, work):
        self.name, self.socket = f"quorate-{secrets.token_hex(3)}", str(work / "api.sock")
        self.flags = [f"--kubeconfig={kubeconfig}", f"--namespace={self.name}"]
        self.kubectl("create", "namespace", self.name)
        self.kubectl("label", "namespace", self.name, "pod-security.kubernetes.io/enforce=restricted")
        self.proxy = subprocess.Popen(["kubectl", *self.flags, "proxy", f"--unix-socket={self.socket}"],
                                      stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def close(self, keep):
        self.proxy.kill()
        self.proxy.wait()
        if not keep:
            self.kubectl("delete", "namespace", self.name, "--wait=false")

    def kubectl(self, *words, stdin=None):
        return run("kubectl", *self.flags, *words, stdin=stdin)

    def helm(self, *words, stdin=None):
        return run("helm", *self.flags, *words, stdin=stdin)

    def create(self, kind, name, **fields):
        manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}
        self.kubectl("create", "-f", "-", stdin=json.dumps(manifest))

    def set_secret(self, name, *sources):
        manifest = self.kubectl("create", "secret", "generic", name, *sources, "--dry-run=client", "-o", "json")
        self.kubectl("apply", "--server-side", "-f", "-", stdin=manifest)

    def request(self, path, body=None, headers=None):
        """Raises OSError unless the status is 200. `path` is below the namespace."""
        connection = http.client.HTTPConnection("localhost")
        with contextlib.closing(connection):
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.settimeout(20)
            connection.sock.connect(self.socket)
            try:
                connection.request("GET" if body is None else "POST", f"/api/v1/namespaces/{self.name}/{path}", body,
                                   headers or {})
                response = connection.getresponse()
                text = response.read().decode()
            except http.client.HTTPException as error:
                raise OSError(error) from error
        if response.status != 200:
            raise OSError(f"{path}: {response.status} {text}")
        return text

    def log(self, pod):
        return self.request(f"pods/{pod}/log")

    def diagnose(self):
        for words in (["get", "pods,pvc"], ["get", "events", "--field-selector=type=Warning"],
                      ["logs", "--selector=app.kubernetes.io/name", "--prefix", "--tail=25", "--ignore-errors"]):
            subprocess.run(["kubectl", *self.flags, *words])


def eventually(what, condition):
    """Waits for a true result, and takes a failed request for a false one."""
    last = ""

    def attempt():
        nonlocal last
        try:
            return condition()
        except OSError as error:
            last = error
            return None

    try:
        return wait_until(what, attempt, TIMEOUT)
    except AssertionError as error:
        raise AssertionError(f"{error}; last failed request: {last}") from None


class Store:
    """The members of one StatefulSet. A thread writes new keys, and remembers those that were acknowledged."""

    def __init__(self, namespace, name, scheme, password=None):
        self.namespace, self.name, self.scheme, self.password = namespace, name, scheme, password
        self.keys, self.cluster_id, self.token = set(), None, None
        self.last_write, self.longest_gap = None, 0.0
        self.writing, self.stopping = threading.Lock(), threading.Event()
        self.thread = threading.Thread(target=self._write, daemon=True)
        self.thread.start()

    def close(self):
        self.stopping.set()
        self.thread.join()

    def call(self, route, body, ordinal=None):
        """Through the Service, or to one pod. The API server removes the header Authorization."""
        target = (f"services/{self.scheme}:{self.name}:client" if ordinal is None else
                  f"pods/{self.scheme}:{self.name}-{ordinal}:2379")

        def send(route, body, headers):
            return json.loads(self.namespace.request(f"{target}/proxy/v3/{route}", json.dumps(body), headers))

        try:
            token = self.token
            if self.password and not token:
                token = self.token = send("auth/authenticate", {"name": "root", "password": self.password}, {})["token"]
            return send(route, body, {"Grpc-Metadata-Token": token} if token else {})
        except OSError as error:
            if "auth" in str(error):
                self.token = None
            raise

    def _write(self):
        while not self.stopping.wait(0.25):
            key = encoded("/written/" + secrets.token_hex(8))
            with self.writing, contextlib.suppress(OSError):
                self.call("kv/put", {"key": key, "value": key})
                self.keys.add(key)
                now = time.monotonic()
                self.longest_gap, self.last_write = max(self.longest_gap, now - (self.last_write or now)), now

    def read(self, ordinal=None, prefix="/written/"):
        body = {"key": encoded(prefix), "range_end": encoded(prefix[:-1] + chr(ord(prefix[-1]) + 1))}
        return eventually(f"a read of {prefix}", lambda: self.call("kv/range", body, ordinal))

    def expect_only(self, keys):
        """While the cluster is down: it will come back with `keys`, and may lack the later writes."""
        with self.writing:
            self.keys = set(keys)

    def pods(self):
        pods = json.loads(self.namespace.request("pods"))["items"]
        return [pod for pod in pods if pod["metadata"].get("generateName") == f"{self.name}-"]

    def has_voters(self, count):
        if len(self.pods()) != count:
            return False
        members = self.call("cluster/member/list", {"linearizable": True})["members"]
        return len(members) == count and not any(member.get("isLearner") for member in members)

    def check(self, what, count):
        """Requires `count` voters of the same cluster as before, each with every acknowledged write. Returns these."""
        self.namespace.kubectl("rollout", "status", f"statefulset/{self.name}", f"--timeout={TIMEOUT}s")
        eventually(f"{count} voters after {what}", lambda: self.has_voters(count))
        before = len(self.keys)
        eventually(f"more writes after {what}", lambda: len(self.keys) > before + 5)
        expected = set(self.keys)
        for ordinal in range(count):
            reply = self.read(ordinal)
            found = {kv["key"] for kv in reply.get("kvs", []) if kv["value"] == kv["key"]}
            assert expected <= found, f"after {what}, pod {ordinal} lacks {len(expected - found)} writes"
            self.cluster_id = self.cluster_id or reply["header"]["cluster_id"]
            assert reply["header"]["cluster_id"] == self.cluster_id, f"after {what}, pod {ordinal} has another cluster"
        restarts = sum(status["restartCount"] for pod in self.pods() for status in pod["status"]["containerStatuses"])
        print(f"{what}: {count} of {count} members have all {len(expected)} writes; longest pause "
              f"{self.longest_gap:.0f} s, {restarts} restarts of containers", flush=True)
        self.longest_gap = 0.0
        return expected
