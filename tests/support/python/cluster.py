"""Members, Quorate's or etcd's, on free loopback ports, and HTTP requests to them."""
import contextlib
import http.client
import json
import os
import ssl
import subprocess
import tempfile
import urllib.parse

from member import free_ports, make_certificate, wait_until


def fetch(url, method="GET", body=None, headers=None, context=None):
    """Returns the status, the headers and the body."""
    parts = urllib.parse.urlsplit(url)
    if parts.scheme == "https":
        connection = http.client.HTTPSConnection(parts.netloc, timeout=60, context=context)
    else:
        connection = http.client.HTTPConnection(parts.netloc, timeout=60)
    with contextlib.closing(connection):
        connection.request(method, url[url.index(parts.netloc) + len(parts.netloc):], body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()


class Member:
    def __init__(self, cluster, name):
        self.cluster, self.name, self.process = cluster, name, None
        scheme = "https" if cluster.context else "http"
        client, peer, metrics = free_ports(3)
        self.urls = {"client": f"{scheme}://127.0.0.1:{client}", "peer": f"{scheme}://127.0.0.1:{peer}",
                     "metrics": f"{cluster.metrics_scheme}://127.0.0.1:{metrics}"}
        self.data = f"{cluster.folder}/{name}"

    def start(self, *flags):
        urls = self.urls
        command = [self.cluster.binary, f"--name={self.name}", f"--data-dir={self.data}",
                   f"--listen-client-urls={urls['client']}", f"--advertise-client-urls={urls['client']}",
                   f"--listen-peer-urls={urls['peer']}", f"--initial-advertise-peer-urls={urls['peer']}",
                   f"--listen-metrics-urls={urls['metrics']}",
                   "--initial-cluster=" + ",".join(f"{m.name}={m.urls['peer']}" for m in self.cluster.members),
                   *self.cluster.flags, *flags]
        with open(f"{self.data}.log", "wb") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def log(self):
        with open(f"{self.data}.log", errors="replace") as log:
            return log.read()

    def wait_for_log(self, text="ready to serve client requests"):
        def is_logged():
            if self.process.poll() is not None:
                raise RuntimeError(self.log())
            return text in self.log()
        wait_until(is_logged, f"{self.name} to log: {text}")

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def get(self, path, port="metrics", **request):
        return fetch(self.urls[port] + path, context=self.cluster.context, **request)

    def status_of(self, path):
        return self.get(path)[0]

    def call(self, path, request, headers=None):
        """A call through the JSON gateway, which must succeed."""
        status, _, body = self.get(f"/v3/{path}", "client", method="POST", body=json.dumps(request), headers=headers)
        assert status == 200, body
        return json.loads(body)


class Cluster(contextlib.AbstractContextManager):
    """With `tls`, client and peer ports need a client certificate, as kubeadm sets them up."""

    def __init__(self, binary, size, flags=(), tls=False, metrics_scheme="http"):
        self.temp = tempfile.TemporaryDirectory(dir=os.environ.get("QUORATE_TEST_DIR", "/var/tmp"))
        self.binary, self.folder, self.flags = binary, self.temp.name, list(flags)
        self.metrics_scheme, self.context = metrics_scheme, None
        if tls:
            self.ca = make_certificate(self.folder, "ca", "/CN=test CA")
            # etcd's gateway refuses client certificates with a common name while authentication is enabled.
            self.cert, self.key = make_certificate(self.folder, "member", "/O=test", self.ca)
            for side in ("", "peer-"):
                self.flags += [f"--{side}cert-file={self.cert}", f"--{side}key-file={self.key}",
                               f"--{side}trusted-ca-file={self.ca[0]}", f"--{side}client-cert-auth=true"]
            self.context = ssl.create_default_context(cafile=self.ca[0])
            self.context.load_cert_chain(self.cert, self.key)
        self.members = [Member(self, f"m{i}") for i in range(size)]

    def __enter__(self):
        try:
            for member in self.members:
                member.start()
            for member in self.members:
                member.wait_for_log()
        except BaseException:
            self.__exit__()
            raise
        return self

    def add_learner(self):
        """Adds a learner without starting it."""
        learner = Member(self, f"m{len(self.members)}")
        self.members[0].call("cluster/member/add", {"peerURLs": [learner.urls["peer"]], "isLearner": True})
        self.members.append(learner)
        return learner

    def __exit__(self, *_):
        for member in self.members:
            member.kill()
        self.temp.cleanup()
