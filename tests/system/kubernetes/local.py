"""Clusters and API servers as local processes, for a script whose arguments begin with BIN_FOLDER WORK_FOLDER."""
import contextlib
import json
import socket
import ssl
import subprocess
import sys
import time
import urllib.request

BIN, WORK = sys.argv[1:3]
TLS = ssl.create_default_context()
TLS.check_hostname = False
TLS.verify_mode = ssl.CERT_NONE  # the API server makes its own certificate
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=TLS))
processes = []


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def start(name, *command):
    with open(f"{WORK}/{name}.log", "ab") as log:
        processes.append(subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL))
    return processes[-1]


def wait_until(what, condition):
    deadline = time.monotonic() + 180
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.2)
    sys.exit(f"timed out: {what}")


def ctl(endpoints, *words):
    done = subprocess.run([f"{BIN}/quoratectl", "--endpoints", endpoints, *words], capture_output=True, text=True)
    return done.stdout + done.stderr


def start_cluster(name, program, *flags):
    urls = [f"http://127.0.0.1:{port}" for port in free_ports(6)]
    members = ",".join(f"{name}{i}={urls[3 + i]}" for i in range(3))
    for i in range(3):
        start(f"{name}{i}", program, f"--name={name}{i}", f"--data-dir={WORK}/{name}{i}",
              f"--listen-client-urls={urls[i]}", f"--advertise-client-urls={urls[i]}",
              f"--listen-peer-urls={urls[3 + i]}", f"--initial-advertise-peer-urls={urls[3 + i]}",
              f"--initial-cluster={members}", *flags)
    endpoints = ",".join(urls[:3])
    wait_until(name, lambda: ctl(endpoints, "endpoint", "health").count("is healthy") == 3)
    return endpoints


class ApiServer:
    def __init__(self, name, endpoints, port=None, flags=()):
        self.port = port or free_ports(1)[0]
        self.url = f"https://127.0.0.1:{self.port}"
        self.process = start(
            name, "kube-apiserver", f"--etcd-servers={endpoints}", f"--secure-port={self.port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            f"--cert-dir={WORK}/{name}", f"--token-auth-file={WORK}/tokens", "--authorization-mode=RBAC",
            f"--service-account-issuer={self.url}", f"--service-account-jwks-uri={self.url}/openid/v1/jwks",
            f"--service-account-key-file={WORK}/key", f"--service-account-signing-key-file={WORK}/key",
            "--service-cluster-ip-range=198.18.0.0/24", "--shutdown-watch-termination-grace-period=1s", *flags)
        wait_until(name, lambda: self.open("GET", "/readyz") and self.open("GET", "/api/v1/namespaces/default"))

    def open(self, method, path, body=None):
        return OPENER.open(urllib.request.Request(
            self.url + path, json.dumps(body).encode() if body else None,
            {"Authorization": "Bearer secret", "Content-Type": "application/json"}, method=method), timeout=120)

    def call(self, method, path, body=None):
        with self.open(method, path, body) as response:
            return json.load(response)


def make_key():
    subprocess.run(["openssl", "genrsa", "-out", f"{WORK}/key", "2048"], check=True, capture_output=True)


def make_credentials():
    make_key()
    with open(f"{WORK}/tokens", "w") as tokens:
        tokens.write('secret,admin,1,"system:masters"\n')


def run_main(main):
    try:
        main()
    finally:
        for process in processes:
            process.kill()
            process.wait()
