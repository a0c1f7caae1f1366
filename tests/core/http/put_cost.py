"""Measures the server's CPU time for a put as JSON and as gRPC. Fails if JSON costs more than twice as much.

usage: put_cost.py BINARY

h2load (Debian's nghttp2-client) sends a 256-byte value over 100 connections, one request at a time on each.
"""
import base64
import glob
import json
import os
import re
import statistics
import struct
import subprocess
import sys

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from member import Member  # noqa: E402

PUTS, ROUNDS = 30_000, 5
KEY, VALUE = b"benchmark/key", bytes(range(256))
PROTOBUF = b"\x0a" + bytes([len(KEY)]) + KEY + b"\x12\x80\x02" + VALUE
JSON = json.dumps({"key": base64.b64encode(KEY).decode(), "value": base64.b64encode(VALUE).decode()}).encode()
LOADS = {
    "gRPC": ("/etcdserverpb.KV/Put", struct.pack(">BI", 0, len(PROTOBUF)) + PROTOBUF,
             ["-H", "content-type: application/grpc", "-H", "te: trailers"]),
    "JSON, HTTP/1.1": ("/v3/kv/put", JSON, ["--h1", "-H", "content-type: application/json"]),
    "JSON, HTTP/2": ("/v3/kv/put", JSON, ["-H", "content-type: application/json"]),
}


def cpu_ns(pid):
    total = 0
    for path in glob.glob(f"/proc/{pid}/task/*/schedstat"):
        with open(path) as file:
            total += int(file.read().split()[0])
    return total


def revision(member):
    status = subprocess.check_output(["curl", "-sS", "-d{}", member.url + "/v3/maintenance/status"])
    return int(json.loads(status)["header"]["revision"])


def microseconds_per_put(member, path, body, flags):
    with open(f"{member.folder}/body", "wb") as file:
        file.write(body)
    first, before = revision(member), cpu_ns(member.process.pid)
    report = subprocess.check_output(["h2load", f"-n{PUTS}", "-c100", "-d", file.name, *flags, member.url + path])
    used = cpu_ns(member.process.pid) - before
    if not re.search(rb"\b0 failed", report) or revision(member) != first + PUTS:
        sys.exit(f"not all puts were applied:\n{report.decode()}")
    return used / PUTS / 1000


def main(binary):
    costs = {name: [] for name in LOADS}
    with Member(binary) as member:
        for _ in range(ROUNDS):
            for name, load in LOADS.items():
                costs[name].append(microseconds_per_put(member, *load))
    medians = {name: statistics.median(rounds) for name, rounds in costs.items()}
    for name, rounds in costs.items():
        print(f"{name}: {medians[name]:.1f} us per put ({min(rounds):.1f} to {max(rounds):.1f}),",
              f"{medians[name] / medians['gRPC']:.2f} times gRPC")
    return 0 if max(medians.values()) <= 2 * medians["gRPC"] else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
