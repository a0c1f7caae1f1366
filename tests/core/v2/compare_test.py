"""Sends the same requests to Quorate and to etcd 3.4 with --enable-v2, and compares the responses.

usage: compare_test.py BINARY [TEST]
"""
import contextlib
import difflib
import json
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import unittest
import urllib.parse

import etcd
from rig import HERE, Client, Cluster, wait_until

BINARY = sys.argv.pop(1)
HEADERS = ("content-type", "allow", "x-etcd-index", "x-etcd-cluster-id", "x-raft-index", "x-raft-term")


def mask(text):
    """Hides times. The scripts use TTLs of a second, or of whole thousands."""
    text = re.sub(r'"expiration":"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d*[1-9])?Z"', '"expiration":"TIME"', text)
    return re.sub(r'("ttl":|TTL: )(\d{3,})', lambda m: m[1] + str(-(-int(m[2]) // 1000) * 1000), text)


def mask_member(text, member):
    for name, url in member.urls.items():
        text = text.replace(url, name.upper())
    return re.sub(r"\b[0-9a-f]{13,16}\b", "ID", text)


def head_of(status, headers):
    """The ids of the two clusters differ, and so do their Raft logs."""
    return [status] + [(name, headers[name] if name in HEADERS[:3] else "present")
                       for name in HEADERS if name in headers]


class Pair(unittest.TestCase):
    def setUp(self):
        flags = ["--enable-v2", "--unsafe-no-fsync"]
        self.members = [self.enterContext(Cluster(binary, 1, flags)).members[0] for binary in ("etcd", BINARY)]
        # etcd takes its last index of the start when it has published the cluster's version.
        client = Client(self.members[0])
        wait_until(lambda: client.json("/version")["etcdcluster"] != "not_decided", "etcd's version")

    def compare(self, transcript_of):
        theirs, ours = (mask_member(mask(transcript_of(m)), m).splitlines() for m in self.members)
        self.assertGreater(len(theirs), 20)
        if theirs != ours:
            self.fail("\n".join(difflib.unified_diff(theirs, ours, "etcd", "quorate", lineterm="", n=4)))


def script(name):
    with open(f"{HERE}/testdata/{name}") as file:
        return [line.rstrip("\n") for line in file if line.strip() and not line.startswith("#")]


def play(lines, command_of, show):
    """Runs a script in the format of tests/support/e2e/ctl_script.h. `show` makes the text of an ended command."""
    transcript, running = [], {}

    def output(name):
        return os.pread(running[name][1].fileno(), 1 << 20, 0).decode()

    with contextlib.ExitStack() as stack:
        for line in lines:
            verb, name, rest = (line.split(" ", 2) + ["", ""])[:3]
            transcript.append(f"$ {line}")
            if verb == "start":
                file = stack.enter_context(tempfile.TemporaryFile())
                process = stack.enter_context(subprocess.Popen(command_of(rest), stdout=file, stderr=file))
                stack.callback(process.kill)
                running[name] = process, file
            elif verb == "until":
                wait_until(lambda: rest.replace("\\n", "\n") in output(name), line)
            elif verb in ("stop", "wait"):
                if verb == "stop":
                    running[name][0].send_signal(signal.SIGINT)
                code = running[name][0].wait(60)
                transcript.append(show(output(name), code))
            else:
                arguments, _, text = line.partition(" << ")
                done = subprocess.run(command_of(arguments), input=text.replace("\\n", "\n").encode(), timeout=60,
                                      stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
                transcript.append(show(done.stdout.decode(), done.returncode))
    return "\n".join(transcript)


class Scripts(Pair):
    def test_curl(self):
        def show(output, code):
            head, _, body = output.partition("\r\n\r\n")
            status, *lines = head.split("\r\n")
            headers = {name.lower(): value for name, value in (line.split(": ", 1) for line in lines)}
            return f"{head_of(status.split()[1], headers)}\n{body!r}\nexit {code}"

        def transcript_of(member):
            client = Client(member)

            def command_of(line):
                members = client.json("/v2/members")["members"]
                line = line.replace("$MEMBER", next(m["id"] for m in members if m["name"]))
                *options, target = shlex.split(line.replace("$PEER", member.urls["peer"]))
                # With -D, curl writes the head when it arrives.
                head = [] if "-I" in options else ["-D-"]
                return ["curl", "-sSNg", *head, *options, member.urls["client"] + target]
            return play(script("v2.curl"), command_of, show)
        self.compare(transcript_of)

    def test_etcdctl(self):
        self.compare(lambda member: play(
            script("v2.ctl"),
            lambda line: ["env", "ETCDCTL_API=2", "etcdctl", "--endpoints", member.urls["client"], *shlex.split(line)],
            lambda output, code: f"{output}exit {code}"))

    def test_python_etcd(self):
        def transcript_of(member):
            client = etcd.Client("127.0.0.1", urllib.parse.urlsplit(member.urls["client"]).port, allow_reconnect=True)
            lock = etcd.Lock(client, "job")
            lock._uuid = "owner"
            steps = [
                lambda: client.write("/a/n", 1), lambda: client.read("/a/n"), lambda: client.read("/missing"),
                lambda: client.write("/a/n", 2, prevValue=1), lambda: client.write("/a/n", 3, prevValue=1),
                lambda: client.write("/a/n", 3, prevExist=False), lambda: client.test_and_set("/a/n", 4, 2),
                lambda: client.update(client.read("/a/n")), lambda: client.write("/a/t", "é&=", ttl=1000),
                lambda: client.refresh("/a/t", 2000), lambda: client.write("/a/d", None, dir=True),
                lambda: client.write("/a/d", "v"), lambda: client.write("/a/q", "job", append=True),
                lambda: [(n.key, n.value) for n in client.read("/a", recursive=True, sorted=True).leaves],
                lambda: client.watch("/a/n", index=5), lambda: next(client.eternal_watch("/a", 6, recursive=True)),
                lambda: client.read("/quiet", wait=True, timeout=0.1), lambda: "/a/n" in client,
                lambda: client.pop("/a/n"), lambda: client.delete("/a", dir=True),
                lambda: client.delete("/a", recursive=True),
                lambda: client.watch("/brief", index=client.write("/brief", "v", ttl=1).modifiedIndex + 1).action,
                lambda: lock.acquire(lock_ttl=1000), lambda: lock.is_acquired, lock.release,
                lambda: client.machines, lambda: list(client.members.values()), lambda: client.leader,
                lambda: client.stats["state"], lambda: client.leader_stats, lambda: sorted(client.store_stats)]
            lines = []
            for step in steps:
                try:
                    result = step()
                except etcd.EtcdWatchTimedOut:
                    result = "timed out"
                except etcd.EtcdException as error:
                    result = repr(error)
                if isinstance(result, etcd.EtcdResult):
                    result = [getattr(result, name, None) for name in (
                        "action", "key", "value", "dir", "modifiedIndex", "createdIndex", "newKey", "etcd_index")]
                lines.append(repr(result))
            return "\n".join(lines)
        self.compare(transcript_of)

    def test_statistics(self):
        def shape(value):
            return {k: shape(v) for k, v in value.items()} if isinstance(value, dict) else type(value).__name__

        def transcript_of(member):
            client = Client(member)
            before = client.json("/v2/stats/store")
            for key in ("/a", "/a", "/a/b", "/c"):
                for method, fields in (("GET", {}), ("PUT", {"prevExist": "true"}), ("PUT", {"prevExist": "false"}),
                                       ("PUT", {"value": "v"}), ("PUT", {"prevValue": "v", "value": "w"}), ("POST", {}),
                                       ("DELETE", {"prevValue": "x"}), ("DELETE", {"dir": "true", "prevIndex": 0})):
                    if method != "DELETE" or key == "/c":
                        client.request(method, key, **fields)
            with client.watch("/a"):
                counts = {name: count - before[name] for name, count in client.json("/v2/stats/store").items()}
            # etcd also reports failed reads and sets that no client made, and takes a failed
            # compare-and-delete for a success.
            inexact = [counts.pop(name) for name in ("getsFail", "setsFail", "compareAndDeleteSuccess",
                                                     "compareAndDeleteFail")]
            if member is self.members[1]:
                self.assertEqual(inexact, [3, 1, 0, 1])
            return json.dumps([counts, shape(client.json("/v2/stats/self"))], indent=1)
        self.compare(transcript_of)


class Random(Pair):
    NAMES = ["a", "b", "c", "_h", "é x"]
    VALUES = ["", "1", "2", "<a&b>", 'q"\\\n\t\b\x7f', "\u2028ü😀", b"\xff\xc3", "x" * 300]

    def setUp(self):
        super().setUp()
        seed = int(os.environ.get("QUORATE_SEED", "1"))
        print(f"seed {seed}")
        self.dice = random.Random(seed)
        self.clients = [Client(member) for member in self.members]
        self.index, self.count, self.outcomes = 3, 0, set()
        self.known = []  # recent keys, and their modified indexes

    def key(self):
        if self.known and self.dice.random() < 0.5:
            return self.dice.choice(self.known)[0]
        depth = self.dice.choices(range(5), (1, 10, 15, 10, 4))[0]
        return "".join("/" + self.dice.choice(self.NAMES) for _ in range(depth)) or "/"

    def fields(self, method, key):
        dice, fields = self.dice, {}
        writes = method in ("PUT", "POST")
        index = dict(self.known).get(key, 1)
        flag = ["true", "true", "true", "false", "1", "F"]
        for name, chance, choices in (
                ("value", 0.7 * writes, self.VALUES), ("ttl", 0.3 * writes, ["1000", "5000", "5000", ""]),
                ("dir", 0.2, flag), ("recursive", 0.3, flag), ("sorted", 0.5, flag), ("quorum", 0.1, flag),
                ("prevExist", 0.3, flag), ("prevValue", 0.12, self.VALUES), ("prevIndex", 0.12, [0, 1, index, index]),
                ("refresh", 0.03, flag), ("noValueOnSuccess", 0.1, flag), ("wait", 0.01 * (method != "GET"), flag),
                ("stream", 0.01, flag), ("waitIndex", 0.01, [1])):
            if dice.random() < chance:
                fields[name] = dice.choice(choices if dice.random() < 0.98 else ["", "-1", "yes", "1.5", "+1"])
        if writes and dice.random() < 0.1:
            fields.update(refresh="true", ttl="3000", value="")
        return fields

    def check(self, what, responses, read=lambda response: response.read(), is_sorted=True):
        def ordered(node):
            if "nodes" in node:
                node["nodes"].sort(key=lambda child: child["key"])
            return node
        bodies = [mask(read(response).decode()) for response in responses]
        theirs, ours = ((head_of(r.status, r.headers), body if is_sorted else json.loads(body, object_hook=ordered))
                        for r, body in zip(responses, bodies))
        self.assertEqual(theirs, ours, f"request {self.count}: {what}")
        return json.loads(bodies[0] or "{}")

    def request(self, method, key, **fields):
        self.count += 1
        in_body = {name for name in fields if method in ("PUT", "POST") and self.dice.random() < 0.7}
        body, query = (urllib.parse.urlencode({k: v for k, v in fields.items() if (k in in_body) == side})
                       for side in (True, False))
        target = f"/v2/keys{urllib.parse.quote(key)}?{query}"
        responses = [client.send(method, target, body or None) for client in self.clients]
        result = self.check(f"{method} {target} {body}", responses,
                            is_sorted=method != "GET" or fields.get("sorted") == "true")
        self.index = max(self.index, int(responses[0].headers["x-etcd-index"]))
        self.outcomes.add(result.get("action") or result.get("errorCode"))
        if node := result.get("node", {}).get("key"):
            self.known = self.known[-7:] + [(node, result["node"]["modifiedIndex"])]
        return result

    def watch(self, key, **fields):
        self.count += 1
        return [client.watch(urllib.parse.quote(key), **fields) for client in self.clients]

    def write_anew(self, key, **fields):
        self.request("DELETE", "/" + key.split("/")[1], recursive="true")
        return self.request("PUT", key, **fields)

    def run_round(self):
        """Random requests under a stream and some long polls, which a last write to their keys is sure to end."""
        dice = self.dice
        streams = self.watch("/", recursive="true", stream="true")
        polls = []
        for _ in range(200):
            key = self.key()
            if key != "/" and dice.random() < 0.03:
                back = dice.choice([-1, 0, 5, 50, 998, 999, 1000, 1001])
                fields = {"recursive": dice.choice(["true", "false"]),
                          "waitIndex": max(self.index - back, 1) if dice.random() < 0.6 else 0}
                polls.append((key, fields, self.watch(key, **fields)))
            method = dice.choices(("GET", "PUT", "POST", "DELETE", "HEAD"), (25, 48, 5, 20, 2))[0]
            self.request(method, key, **self.fields(method, key))
        for key, fields, responses in polls:
            self.write_anew(key)
            self.outcomes.add(self.check(f"watch {key} {fields}", responses).get("errorCode"))
        last = self.write_anew("/end")["node"]
        while self.check("stream", streams, lambda response: response.readline())["node"] != last:
            pass
        for response in streams:
            response.close()

    def expire(self):
        key = self.dice.choice(["/a", "/b/c", "/c/_h"])
        self.write_anew(f"{key}/below")
        polls = self.watch(f"{key}/below")
        self.request("PUT", key, dir="true", prevExist="true", ttl=0)
        self.outcomes.add(self.check(f"expiry of {key}", polls)["action"])

    def test_requests(self):
        total = 20_000 if os.environ.get("QUORATE_SOAK") else 4000
        for number in range(total):
            self.run_round()
            if number % 25 == 0:
                self.expire()
            if self.count >= total:
                break
        self.request("GET", "/", recursive="true", sorted="true")
        expected = {"get", "set", "create", "update", "compareAndSwap", "delete", "compareAndDelete", "expire",
                    100, 101, 102, 104, 105, 107, 108, 201, 202, 203, 209, 211, 212, 401}
        self.assertEqual(expected - self.outcomes, set())


if __name__ == "__main__":
    unittest.main()
