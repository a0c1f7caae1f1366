"""Deletes a namespace under a real API server and controller manager, and expects all of its objects back.

usage: restore_keys.py BIN_FOLDER WORK_FOLDER
"""
import json

from local import BIN, WORK, ApiServer, ctl, make_credentials, run_main, start, start_cluster, wait_until

SHOP, APPS = "/api/v1/namespaces/shop", "/apis/apps/v1/namespaces/shop"
KINDS = [f"{SHOP}/{kind}" for kind in ("configmaps", "secrets", "services", "serviceaccounts", "pods")] + [
    f"{APPS}/deployments", f"{APPS}/replicasets"]
PATTERNS = ["/registry/**/shop/*", "/registry/namespaces/shop"]


def start_controllers(server):
    with open(f"{WORK}/kubeconfig", "w") as file:
        json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "it",
                   "clusters": [{"name": "it", "cluster": {"server": server.url, "insecure-skip-tls-verify": True}}],
                   "users": [{"name": "it", "user": {"token": "secret"}}],
                   "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}]}, file)
    start("controllers", "kube-controller-manager", f"--kubeconfig={WORK}/kubeconfig", "--leader-elect=false",
          "--secure-port=0", "--controllers=namespace,garbagecollector,serviceaccount,deployment,replicaset,endpoint")


def objects(server):
    return {item["metadata"]["uid"]: (kind, item["metadata"]["name"], item.get("data"))
            for kind in KINDS for item in server.call("GET", kind)["items"]}


def create_secret(server, name, owner_uid):
    owner = {"apiVersion": "v1", "kind": "Service", "name": name, "uid": owner_uid}
    return server.call("POST", f"{SHOP}/secrets", {"metadata": {"name": name, "ownerReferences": [owner]},
                                                   "stringData": {"password": name}})["metadata"]["uid"]


def fill(server):
    server.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    wait_until("the service account", lambda: server.call("GET", f"{SHOP}/serviceaccounts/default"))
    for name in (f"n{i}" for i in range(10)):
        server.call("POST", f"{SHOP}/configmaps", {"metadata": {"name": name}, "data": {"a": '{"x": 1}'}})
        # The owner's key sorts after the secret's.
        owner = server.call("POST", f"{SHOP}/services", {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}]}})
        create_secret(server, name, owner["metadata"]["uid"])
    pod = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}}
    server.call("POST", f"{APPS}/deployments", {"metadata": {"name": "web"}, "spec": {
        "replicas": 3, "selector": {"matchLabels": {"app": "web"}}, "template": pod}})
    wait_until("the pods", lambda: len(server.call("GET", f"{SHOP}/pods")["items"]) == 3)


def main():
    make_credentials()
    store = start_cluster("store", f"{BIN}/quorate")
    server = ApiServer("api", store)
    start_controllers(server)
    fill(server)
    before = objects(server)
    ctl(store.split(",")[0], "snapshot", "save", f"{WORK}/before.db")
    for source in ("--revision={}", f"--from={WORK}/before.db"):
        marked = int(server.call("DELETE", SHOP)["metadata"]["resourceVersion"])
        assert "still deleting" in ctl(store, "restore-keys", *PATTERNS, source.format(marked - 1))
        wait_until("the deletion", lambda: ctl(store, "get", "--keys-only", PATTERNS[1]) == "")
        assert objects(server) == {}
        assert f"go back to revision {marked - 1}" in ctl(store, "restore-keys", *PATTERNS, f"--revision={marked}")
        print(ctl(store, "restore-keys", *PATTERNS, source.format(marked - 1), "--apply").splitlines()[-1])
        # Once a later orphan is collected, the garbage collector has seen the restored objects.
        wait_until("an orphan", lambda: create_secret(server, "orphan", "00000000-0000-0000-0000-000000000000"))
        wait_until("its collection", lambda: all(name != "orphan" for _, name, _ in objects(server).values()))
        after = objects(server)
        lost = [before[uid] for uid in before if after.get(uid) != before[uid]]
        assert not lost, lost
        assert server.call("GET", SHOP)["status"]["phase"] == "Active"
        print(f"all {len(before)} objects are back, and {len(after) - len(before)} are new")


run_main(main)
