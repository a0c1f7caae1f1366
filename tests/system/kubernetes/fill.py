"""Has a real API server fill a store, and saves a snapshot with the history of status updates and renewals.

usage: fill.py BIN_FOLDER WORK_FOLDER SNAPSHOT
"""
import base64
import http.client
import json
import random
import sys
from concurrent.futures import ThreadPoolExecutor

from local import BIN, TLS, ApiServer, ctl, make_credentials, run_main, start_cluster

CORE, LEASES = "/api/v1/namespaces/default", "/apis/coordination.k8s.io/v1/namespaces/default/leases"
NODES, PODS_PER_NODE = 100, 40


class Node:
    def __init__(self, server, number):
        self.connection = http.client.HTTPSConnection("127.0.0.1", server.port, context=TLS)
        self.name, self.dice = f"node-{number}", random.Random(number)
        self.pods = [f"web-{self.dice.randbytes(6).hex()}" for _ in range(PODS_PER_NODE)]

    def call(self, method, path, body):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        self.connection.request(method, path, json.dumps(body),
                                {"Authorization": "Bearer secret", "Content-Type": kind})
        response = self.connection.getresponse()
        text = response.read()
        assert response.status < 300, text

    def create(self):
        metadata = {"name": self.name}
        self.call("POST", LEASES, {"metadata": metadata})
        release = base64.b64encode(self.dice.randbytes(30_000)).decode()
        self.call("POST", f"{CORE}/secrets", {"metadata": metadata, "stringData": {"release": release}})
        for pod in self.pods:
            env = [{"name": f"SETTING_{i}", "value": self.dice.randbytes(8).hex()} for i in range(20)]
            self.call("POST", f"{CORE}/pods", {"metadata": {"name": pod, "labels": {"app": "web"}}, "spec": {
                "nodeName": self.name, "containers": [{"name": "web", "image": "web", "env": env}]}})
        self.connection.close()

    def work(self):
        for i, pod in enumerate(self.pods):
            self.call("PATCH", f"{CORE}/pods/{pod}/status", {"status": {"phase": "Running"}})
            self.call("PATCH", f"{LEASES}/{self.name}", {"spec": {"leaseTransitions": i}})
            if i % 10 == 0:
                self.call("POST", f"{CORE}/events", {"metadata": {"name": pod}, "reason": "Killing", "involvedObject": {
                    "kind": "Pod", "name": pod, "namespace": "default"}})
                self.call("DELETE", f"{CORE}/pods/{pod}", {"gracePeriodSeconds": 0})


def main():
    make_credentials()
    store = start_cluster("store", f"{BIN}/quorate").split(",")[0]
    server = ApiServer("api", store)
    server.call("POST", f"{CORE}/serviceaccounts", {"metadata": {"name": "default"}})
    nodes = [Node(server, number) for number in range(NODES)]
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(Node.create, nodes))
        revision = server.call("GET", LEASES)["metadata"]["resourceVersion"]
        assert "compacted revision" in ctl(store, "compaction", revision)
        list(pool.map(Node.work, nodes))
    assert "saved" in ctl(store, "snapshot", "save", sys.argv[3])


run_main(main)
