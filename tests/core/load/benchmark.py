"""Floods a cluster of three as one user, without and with a limit, while another user puts.

Fails unless the flooder gets its limit within 20 %, and the bystander's p99 is at most twice that on the idle cluster.
Every round runs all loads; the figures are medians. h2load (Debian's nghttp2-client) is the gRPC client.

usage: benchmark.py BIN_FOLDER [ROUNDS]
"""
import base64
import contextlib
import json
import re
import statistics
import struct
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support/python"))
from member import Member, free_ports, wait_until  # noqa: E402

SECONDS = 10  # so the second that a caller may save up adds 10 %
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
# Name, method, the request's first two fields, and the limit.
FLOODS = [("lists of 1 MB", "Range", (b"/big/", b"/big0"), "bytes", 5_000_000),
          ("gets", "Range", (b"/big/7", b""), "reads", 200),
          ("puts", "Put", (b"/flood/k", b"v" * 100), "writes", 100)]


def call(member, route, token="", **body):
    request = urllib.request.Request(f"{member.url}/v3/{route}", json.dumps(body).encode(), {"authorization": token})
    return json.load(HTTP.open(request))


def b64(data):
    return base64.b64encode(data).decode()


def h2load(member, token, method, fields, name, *flags):
    message = b"".join(bytes([tag, len(field)]) + field for tag, field in zip(b"\x0a\x12", fields))
    Path(member.folder, name).write_bytes(struct.pack(">BI", 0, len(message)) + message)
    return subprocess.Popen(["h2load", "-d", f"{member.folder}/{name}",
                             "-H", "content-type: application/grpc", "-H", "te: trailers", "-H", f"token: {token}",
                             *flags, f"{member.url}/etcdserverpb.KV/{method}"], stdout=subprocess.PIPE, text=True)


def bystander_p99_us(member, token):
    log = Path(member.folder, "latencies")
    log.unlink(missing_ok=True)
    h2load(member, token, "Put", (b"/quiet/k", b"v"), "quiet", f"-D{SECONDS}", "--rps=400",
           f"--log-file={log}").communicate()
    return statistics.quantiles([int(line.split()[2]) for line in log.read_text().splitlines()], n=100)[98]


class Founder(Member):
    def is_ready(self):
        return True  # not before the others have started


def start_cluster(stack, binary, limits):
    peers = [f"http://127.0.0.1:{port}" for port in free_ports(3)]
    cluster = ",".join(f"m{n}={url}" for n, url in enumerate(peers))
    members = [stack.enter_context(Founder(binary, [f"--name=m{n}", f"--initial-cluster={cluster}",
                                                    f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}",
                                                    f"--limits-file={limits}"])) for n, url in enumerate(peers)]
    wait_until(lambda: all(Member.is_ready(member) for member in members), "the cluster")
    statuses = [call(member, "maintenance/status") for member in members]
    return next(m for m, status in zip(members, statuses) if status["leader"] == status["header"]["member_id"])


def main(folder, rounds="3"):
    with contextlib.ExitStack() as stack:
        limits = Path(stack.enter_context(tempfile.TemporaryDirectory()), "limits.toml")
        limits.write_text("")
        leader = start_cluster(stack, f"{folder}/quorate", limits)
        for n in range(1000):
            call(leader, "kv/put", key=b64(b"/big/%d" % n), value=b64(b"v" * 1000))
        for user in ("root", "flooder"):
            call(leader, "auth/user/add", name=user, password="secret")
            call(leader, "auth/user/grant", user=user, role="root")
        call(leader, "auth/enable")
        root, flooder = (call(leader, "auth/authenticate", name=user, password="secret")["token"]
                         for user in ("root", "flooder"))

        def set_limits(text):
            before = leader.log().count("loaded the limits")
            limits.write_text(f"# {before}\n{text}")
            wait_until(lambda: leader.log().count("loaded the limits") > before, "the reload")

        def flood(method, fields):
            """The bystander's p99, and the flooder's successful calls and bytes per second."""
            process = h2load(leader, flooder, method, fields, "flood", f"-D{SECONDS}", "-c8", "-m8")
            p99 = bystander_p99_us(leader, root)
            data = int(re.search(r"\((\d+)\) data", process.communicate()[0])[1]) / SECONDS
            # h2load does not know gRPC's errors, which have no data.
            probe = h2load(leader, root, method, fields, "flood", "-n1").communicate()[0]
            return p99, data / int(re.search(r"\((\d+)\) data", probe)[1]), data

        figures = {name: [] for name, *_ in FLOODS}
        for _ in range(int(rounds)):
            idle = bystander_p99_us(leader, root)
            set_limits("")
            free = [flood(method, fields)[0] / idle for _, method, fields, _, _ in FLOODS]
            for (name, method, fields, key, rate), unlimited in zip(FLOODS, free):
                set_limits(f"[[limit]]\nuser = 'flooder'\n{key} = {rate}\n")
                p99, calls, data = flood(method, fields)
                figures[name].append((unlimited, p99 / idle, (data if key == "bytes" else calls) / rate))
    passed = True
    for name, rows in figures.items():
        unlimited, limited, share = map(statistics.median, zip(*rows))
        print(f"{name}: the bystander's p99 is {unlimited:.1f} times the idle one without a limit, and {limited:.2f}",
              f"times with it; the flooder gets {100 * share:.0f} % of its limit")
        passed = passed and limited <= 2 and abs(share - 1) <= 0.2
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
