"""Makes one resource of a real kube-apiserver after another the busiest, and expects `quoratectl top` to name it.

usage: top.py BIN_FOLDER WORK_FOLDER
"""
import base64
import itertools
import json
import time

from local import BIN, ApiServer, ctl, make_credentials, run_main, start_cluster, wait_until

GROUP = {"group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
         "versions": [{"name": "v1", "served": True, "storage": True,
                       "schema": {"openAPIV3Schema": {"type": "object"}}}]}
RESOURCES = {"/registry/configmaps/": ("/api/v1/namespaces/default/configmaps", {}),
             "/registry/example.com/widgets/": ("/apis/example.com/v1/namespaces/default/widgets",
                                                {"apiVersion": "example.com/v1", "kind": "Widget"})}


def busiest(store):
    return base64.b64decode(json.loads(ctl(store, "top", "-w", "json"))["prefixes"][0]["prefix"]).decode()


def main():
    make_credentials()
    store = start_cluster("store", f"{BIN}/quorate")
    server = ApiServer("api", store)
    server.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
                {"metadata": {"name": "widgets.example.com"}, "spec": GROUP})
    names = itertools.count()
    for prefix, (path, fields) in RESOURCES.items():
        wait_until(path, lambda: server.call("GET", path))
        began = time.monotonic()
        while busiest(store) != prefix:
            assert time.monotonic() - began < 10, ctl(store, "top")
            for _ in range(20):
                server.call("POST", path, {**fields, "metadata": {"name": f"n{next(names)}"}})
        print(f"{prefix} is named after {time.monotonic() - began:.1f} s")
    print(ctl(store, "top", "--limit=5"))


run_main(main)
