"""Measures how long puts pause when the leader is lost, and beside frozen uploads. The servers take turns.

usage: pauses.py ROUNDS SERVER...
"""
import contextlib
import http.client
import os
import signal
import statistics
import sys
import time

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from cluster import Cluster, wait_until  # noqa: E402


def connect(member, timeout):
    return contextlib.closing(http.client.HTTPConnection(member.urls["client"][len("http://"):], timeout=timeout))


def try_put(member):
    with contextlib.suppress(OSError), connect(member, 0.15) as connection:
        connection.request("POST", "/v3/kv/put", '{"key": "YQ=="}')
        return connection.getresponse().status == 200


def leads(member):
    status = member.call("maintenance/status", {})
    return status.get("leader") == status["header"]["member_id"]


def lose_leader(cluster, how):
    wait_until(lambda: all(map(try_put, cluster.members)), "all members to serve")
    follower, _, leader = sorted(cluster.members, key=leads)
    leader.process.send_signal(how)
    start = last = time.monotonic()
    longest = 0
    while last < start + 0.5:
        if try_put(follower):
            longest, last = max(longest, time.monotonic() - last), time.monotonic()
    leader.kill()
    leader.start()
    leader.wait_for_log()
    return longest


def freeze_uploads(cluster):
    member = cluster.members[0]
    with contextlib.ExitStack() as stack:
        for _ in range(36):
            with contextlib.suppress(TimeoutError):
                stack.enter_context(connect(member, 0.01)).request(
                    "POST", "/v3/kv/put", '{"value": "' + "A" * 700_000, {"Content-Length": "1400000"})
        start = time.monotonic()
        member.call("kv/put", {"key": "YQ==", "value": "A" * 1_400_000})
        return time.monotonic() - start


os.environ["QUORATE_MEMORY_BYTES"] = "256MiB"
cases = {how.name: lambda cluster, how=how: lose_leader(cluster, how)
         for how in (signal.SIGKILL, signal.SIGSTOP, signal.SIGTERM)} | {"frozen uploads": freeze_uploads}
with contextlib.ExitStack() as running:
    clusters = [running.enter_context(Cluster(server, 3)) for server in sys.argv[2:]]
    for name, case in cases.items():
        rounds = [[1000 * case(cluster) for cluster in clusters] for _ in range(int(sys.argv[1]))]
        print(name, *(f"{statistics.median(ms):.0f} ({min(ms):.0f}-{max(ms):.0f}) ms" for ms in zip(*rounds)), sep="\t")
