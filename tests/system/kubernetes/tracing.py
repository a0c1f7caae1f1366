"""The OpenTelemetry Collector's own receiver gets Quorate's spans as children of a real kube-apiserver's.

Then the collector hangs and restarts, while the API server goes on and the members stop.

usage: tracing.py BIN_FOLDER WORK_FOLDER COLLECTOR
"""
import itertools
import json
import signal
import subprocess
import sys
import time
from pathlib import Path

from local import (BIN, WORK, ApiServer, free_ports, make_credentials, processes, run_main, start, start_cluster,
                   wait_until)

COLLECTOR = sys.argv[3]
ADDRESS = f"127.0.0.1:{free_ports(1)[0]}"
NAMES = itertools.count()


def lines_of(pattern):
    return [line for path in Path(WORK).glob(pattern) for line in path.read_text().split("\n")[:-1]]


def writes_below_api_server(collector):
    """Returns pairs of a transaction's span and its parent."""
    spans = {span["id"]: span for span in map(json.loads, lines_of(f"{collector}.log"))}
    return [(span, spans[span["parent"]]) for span in spans.values()
            if span["resource"]["service.name"] == "store" and span["name"] == "etcdserverpb.KV/Txn"
            and span["parent"] in spans]


def create_object(server):
    """Returns the seconds that it took."""
    began = time.monotonic()
    server.call("POST", "/api/v1/namespaces/default/configmaps", {"metadata": {"name": f"secret-name-{next(NAMES)}"}})
    return time.monotonic() - began


def expect_spans(server, collector):
    pairs = []

    def has_arrived():
        create_object(server)
        pairs[:] = writes_below_api_server(collector)
        return pairs
    wait_until("a span below the API server's", has_arrived)
    for span, parent in pairs:
        assert parent["resource"]["service.name"] == "apiserver" and parent["kind"] == "Client", parent
        assert span["trace"] == parent["trace"] and span["kind"] == "Server", span
        assert span["resource"]["service.instance.id"] in ("store0", "store1", "store2"), span
        assert parent["start"] - 100_000_000 < span["start"] < span["end"] <= parent["end"], (span, parent)
        assert span["attributes"]["rpc.response.status_code"] == "OK", span
        steps = [us for name, us in span["attributes"].items() if name.startswith("quorate.step.")]
        assert 0 <= (span["end"] - span["start"]) / 1000 - sum(steps) < 13, span  # each is rounded down
    ours = [line for line in lines_of(f"{collector}.log") if '"service.name":"store"' in line]
    assert not any("secret-name" in line or "/registry" in line for line in ours)
    print(f"{collector}: {len(ours)} spans of Quorate, such as {json.dumps(pairs[-1][0])}")


def hang(server, collector):
    """Goes on until an export has timed out. A call that waited for one would take its 10 s."""
    def outages():
        return sum("has not responded in time" in line for line in lines_of("store?.log"))
    collector.send_signal(signal.SIGSTOP)
    before, waits = outages(), []

    def has_timed_out():
        waits.append(create_object(server))
        return outages() > before
    wait_until("an export's timeout", has_timed_out)
    print(f"beside a collector that hangs, the longest of {len(waits)} writes took {max(waits):.3f} s")
    assert max(waits) < 5


def main():
    make_credentials()
    store = start_cluster("store", f"{BIN}/quorate", "--enable-distributed-tracing",
                          f"--distributed-tracing-address={ADDRESS}", "--distributed-tracing-service-name=store")
    members = list(processes)
    Path(f"{WORK}/tracing.json").write_text(json.dumps({
        "apiVersion": "apiserver.config.k8s.io/v1beta1", "kind": "TracingConfiguration", "endpoint": ADDRESS,
        "samplingRatePerMillion": 1_000_000}))
    server = ApiServer("api", store, flags=[f"--tracing-config-file={WORK}/tracing.json"])
    wait_until("the absent collector's line", lambda: "cannot export traces" in "".join(lines_of("store?.log")))

    collector = start("first", COLLECTOR, ADDRESS)
    expect_spans(server, "first")
    wait_until("all outages to end", lambda: create_object(server) and all(
        text.count("cannot export traces") == text.count("traces are exported again")
        for text in map(Path.read_text, Path(WORK).glob("store?.log"))))
    hang(server, collector)
    collector.kill()
    collector.wait()
    collector = start("second", COLLECTOR, ADDRESS)
    expect_spans(server, "second")

    collector.send_signal(signal.SIGSTOP)
    for _ in range(20):
        create_object(server)
    server.process.kill()
    time.sleep(1.5)  # so that an export is in flight
    for member in members:
        began = time.monotonic()
        member.terminate()
        try:
            assert member.wait(timeout=5) == 0
        except subprocess.TimeoutExpired:
            sys.exit("a member's stop waits for the collector")
        print(f"beside a collector that hangs, a member stopped in {time.monotonic() - began:.3f} s")


run_main(main)
