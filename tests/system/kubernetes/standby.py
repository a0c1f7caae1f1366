"""Moves a real kube-apiserver from its cluster to a standby, and promotes that. No request may fail.

usage: standby.py BIN_FOLDER WORK_FOLDER [ETCD]   the source is ETCD if that is given, and otherwise Quorate
"""
import json
import sys
import threading
import time

from local import BIN, WORK, ApiServer, ctl, make_credentials, run_main, start_cluster, wait_until

SOURCE_PROGRAM = sys.argv[3] if len(sys.argv) > 3 else f"{BIN}/quorate"
MAPS = "/api/v1/namespaces/default/configmaps"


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
    make_credentials()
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


run_main(main)
