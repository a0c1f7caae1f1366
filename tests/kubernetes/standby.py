"""Moves a real kube-apiserver from its cluster to a standby, and promotes that. No request may fail.

usage: standby.py BIN_FOLDER WORK_FOLDER [ETCD]   the source is ETCD if that is given, and otherwise Quorate
"""
import contextlib
import json
import os
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.request

BIN, WORK = sys.argv[1:3]
SOURCE_PROGRAM = sys.argv[3] if len(sys.argv) > 3 else f"{BIN}/quorate"
MAPS = "/api/v1/namespaces/default/configmaps"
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
    def __init__(self, name, endpoints):
        self.port = free_ports(1)[0]
        self.process = start(
            name, "kube-apiserver", f"--etcd-servers={endpoints}", f"--secure-port={self.port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            f"--cert-dir={WORK}/{name}", f"--token-auth-file={WORK}/tokens", "--service-account-issuer=test",
            f"--service-account-key-file={WORK}/key", f"--service-account-signing-key-file={WORK}/key",
            "--service-cluster-ip-range=198.18.0.0/24", "--shutdown-watch-termination-grace-period=1s")
        wait_until(name, lambda: self.open("GET", "/readyz") and self.open("GET", "/api/v1/namespaces/default"))

    def open(self, method, path, body=None):
        return OPENER.open(urllib.request.Request(
            f"https://127.0.0.1:{self.port}{path}", json.dumps(body).encode() if body else None,
            {"Authorization": "Bearer secret", "Content-Type": "application/json"}, method=method), timeout=120)

    def call(self, method, path, body=None):
        with self.open(method, path, body) as response:
            return json.load(response)


class Load(threading.Thread):
    """Creates, updates, lists and deletes through `server`, which may be replaced between two rounds."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.server, self.rounds, self.is_stopped = server, 0, False

    def run(self):
        while not self.is_stopped:
            server, name = self.server, f"map-{self.rounds}"
            made = server.call("POST", MAPS, {"metadata": {"name": name}, "data": {"n": "1"}})
            server.call("PUT", f"{MAPS}/{name}", {**made, "data": {"n": "2"}})
            listed = [(item["metadata"]["name"], item["data"]) for item in server.call("GET", MAPS)["items"]]
            assert listed == [(name, {"n": "2"})], listed
            server.call("DELETE", f"{MAPS}/{name}")
            self.rounds += 1
            time.sleep(0.01)

    def progress(self):
        enough = self.rounds + 30
        wait_until("progress", lambda: self.rounds >= enough or not self.is_alive())
        assert self.is_alive(), "a request has failed"


def main():
    subprocess.run(["openssl", "genrsa", "-out", f"{WORK}/key", "2048"], check=True, capture_output=True)
    with open(os.path.join(WORK, "tokens"), "w") as tokens:
        tokens.write('secret,admin,1,"system:masters"\n')
    source = start_cluster("source", SOURCE_PROGRAM)
    old = ApiServer("old", source)
    load = Load(old)
    load.start()
    load.progress()
    assert "saved" in ctl(source.split(",")[0], "snapshot", "save", f"{WORK}/seed.db")
    standby = start_cluster("standby", f"{BIN}/quorate", f"--restore-from={WORK}/seed.db", f"--standby-of={source}")

    new = load.server = ApiServer("new", standby)
    load.progress()
    assert "watch stream" in ctl(standby, "standby", "promote")
    old.process.kill()
    version = new.call("GET", MAPS)["metadata"]["resourceVersion"]
    watch = new.open("GET", f"{MAPS}?watch=1&resourceVersion={version}")
    wait_until("no other clients", lambda: "possible" in ctl(standby, "standby", "status"))
    output = ctl(standby, "standby", "promote")
    assert "took over" in output, output
    load.progress()
    load.is_stopped = True
    load.join()

    # One watch has lasted through the promotion, and has every change.
    events = []
    while events[-1:] != [(load.rounds - 1, 2)]:
        event = json.loads(watch.readline())
        events.append((int(event["object"]["metadata"]["name"][4:]),
                       ["ADDED", "MODIFIED", "DELETED"].index(event["type"])))
    first = 3 * events[0][0] + events[0][1]
    assert events == [divmod(i, 3) for i in range(first, 3 * load.rounds)]
    print(f"{4 * load.rounds} requests without a failure; {len(events)} events on one watch")


try:
    main()
finally:
    for process in processes:
        process.kill()
        process.wait()
