"""A controller creates twice as many ConfigMaps as the whole store could hold.

usage: quota.py BIN_FOLDER WORK_FOLDER
"""
import json
import urllib.error
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from local import BIN, WORK, ApiServer, ctl, make_credentials, run_main, start_cluster, wait_until

PREFIX = "/registry/configmaps/default/"
MAPS = "/api/v1/namespaces/default/configmaps"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/default/leases"


def is_refused(call):
    try:
        call()
    except urllib.error.HTTPError as error:
        message = json.load(error)["message"]
        assert f'quota of the prefix "{PREFIX}"' in message, message
        return True
    return False


def create(api, name):
    body = {"metadata": {"name": name, "finalizers": ["example.com/keep"]}, "data": {"report": "x" * 50_000}}
    return not is_refused(lambda: api.call("POST", MAPS, body))


def delete(api, name):
    api.call("DELETE", f"{MAPS}/{name}")
    body = api.call("GET", f"{MAPS}/{name}")
    body["metadata"]["finalizers"] = []
    api.call("PUT", f"{MAPS}/{name}", body)


def compact(endpoints):
    """As the API server does every five minutes."""
    revision = json.loads(ctl(endpoints, "get", "k", "-w", "json"))["header"]["revision"]
    ctl(endpoints, "compaction", "--physical", str(revision))


def main():
    make_credentials()
    Path(f"{WORK}/limits.toml").write_text(f'[[quota]]\nprefix = "{PREFIX}"\nsize = "10 MB"\n')
    endpoints = start_cluster("quorate", f"{BIN}/quorate", "--quota-backend-bytes=30000000",
                              f"--limits-file={WORK}/limits.toml")
    api = ApiServer("apiserver", endpoints)
    lease = api.call("POST", LEASES, {"metadata": {"name": "leader"}, "spec": {"leaseTransitions": 0}})
    with ThreadPoolExecutor(8) as pool:
        flood = {f"report-{n}": pool.submit(create, api, f"report-{n}") for n in range(1200)}
        while not all(call.done() for call in flood.values()) or lease["spec"]["leaseTransitions"] < 20:
            lease["spec"]["leaseTransitions"] += 1
            lease = api.call("PUT", f"{LEASES}/leader", lease)
            api.open("GET", "/readyz").close()
    created = [name for name, call in flood.items() if call.result()]
    print(f"{len(created)} of {len(flood)} were created, beside {lease['spec']['leaseTransitions']} renewals")
    assert 190 <= len(created) <= 210
    assert ctl(endpoints, "alarm", "list") == ""
    assert PREFIX in ctl(endpoints, "status")

    compactions = 0
    for name in created:
        if is_refused(lambda: delete(api, name)):
            assert name != created[0]
            compact(endpoints)
            compactions += 1
            wait_until("a delete after the compaction", lambda: not is_refused(lambda: delete(api, name)))
    assert api.call("GET", MAPS)["items"] == []
    compact(endpoints)
    wait_until("space", lambda: create(api, "again"))
    print(f"all were deleted, with {compactions} compactions")


run_main(main)
