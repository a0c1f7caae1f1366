"""Counts the instructions that a put and a get take on the event loop's thread, for each of several builds.

It runs a single member under callgrind, with one gRPC call at a time, and with 50 that share their batches. It needs
valgrind, and h2load from Debian's nghttp2-client.

usage: instructions.py BIN_FOLDER...
"""
import itertools
import re
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support/python"))
from member import free_ports, wait_until  # noqa: E402

CALLS, ROUNDS = 3000, 3
REQUESTS = {"Put": b"\x0a\x08/app/key\x12\x64" + b"v" * 100, "Range": b"\x0a\x08/app/key"}


def call(url, method, at_once, folder):
    (folder / "request").write_bytes(struct.pack(">BI", 0, len(REQUESTS[method])) + REQUESTS[method])
    output = subprocess.check_output(
        ["h2load", f"-n{CALLS}", "-c1", f"-m{at_once}", "-d", folder / "request",
         "-H", "content-type: application/grpc", "-H", "te: trailers", f"{url}/etcdserverpb.KV/{method}"], text=True)
    assert f"{CALLS} succeeded" in output, output


def count_since_last_dump(member, folder):
    for old in folder.glob("out.*"):
        old.unlink()
    subprocess.run(["callgrind_control", "--dump", str(member.pid)], check=True, capture_output=True)
    [dump] = folder.glob("out.*-01")  # the first thread runs the loop
    return int(re.search(r"^(?:summary|totals): (\d+)", dump.read_text(), re.M)[1])


def measure(programs, folder):
    url, peer_url = (f"http://127.0.0.1:{port}" for port in free_ports(2))
    with open(folder / "log", "wb") as log:
        member = subprocess.Popen(
            ["valgrind", "--tool=callgrind", "--separate-threads=yes", f"--callgrind-out-file={folder}/out",
             f"{programs}/quorate", f"--data-dir={folder}/data", f"--listen-client-urls={url}",
             f"--advertise-client-urls={url}", f"--listen-peer-urls={peer_url}", "--cpus=2", "--unsafe-no-fsync",
             "--warning-unary-request-duration=1h", "--warning-apply-duration=1h"], stdout=log, stderr=log)
    try:
        wait_until(lambda: "ready to serve client" in (folder / "log").read_text(), "the member to start", 600)
        for method, at_once in itertools.product(REQUESTS, (1, 50)):
            count_since_last_dump(member, folder)
            counts = []
            for _ in range(ROUNDS):
                call(url, method, at_once, folder)
                counts.append(count_since_last_dump(member, folder) // CALLS)
            print(f"{programs}: {method}, {at_once} at a time: {min(counts)}, the least of {counts}", flush=True)
    finally:
        member.kill()
        member.wait()


for build in sys.argv[1:]:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
        measure(build, Path(work))
