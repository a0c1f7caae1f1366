"""Sends curl requests over every route of the JSON gateway and compares the responses with etcd 3.7.1's.

usage: curl_script.py BINARY api|auth http1|http2|tls|tls-http1 [--record]

--record, with an etcd as BINARY, writes testdata/<script>.jsonl. The same recording holds for all modes.
"""
import base64
import json
import os
import re
import subprocess
import sys

sys.path.append(f"{os.path.dirname(os.path.abspath(__file__))}/../../support/python")
from member import Member  # noqa: E402

HEADERS = ("content-type", "www-authenticate", "access-control-allow-origin", "access-control-allow-methods",
           "access-control-allow-headers")
# These differ between servers or runs. Only their presence and JSON type are compared.
VARIABLE = {"raft_term", "raftIndex", "raftTerm", "raftAppliedIndex", "dbSize", "dbSizeInUse", "token",
            "storageVersion", "remaining_bytes", "blob"}


def b64(text):
    return base64.b64encode(text.encode()).decode()


A, B, C, ALL, V1, V2 = (b64(t) for t in ("a", "b", "c", "\0", "one", "two\xff\n"))


class Session:
    def __init__(self, member, curl_flags):
        self.member = member
        self.curl_flags = curl_flags
        self.transcript = []
        self.names = {member.url: "CLIENT_URL", member.peer_url: "PEER_URL"}
        self.token = None
        header = self.send("/v3/maintenance/status", "{}")[2][0]["header"]
        self.member_id = header["member_id"]
        self.names.update({header["cluster_id"]: "CLUSTER_ID", self.member_id: "MEMBER_ID"})

    def send(self, path, body, flags=(), lines=None, meanwhile=None):
        """Returns the status, headers and body lines. `lines`: stop after so many; `meanwhile` runs after the first."""
        command = ["curl", "-sSiN", "--noproxy", "*", "--max-time", "60", *self.curl_flags, *flags]
        if self.token:
            command += ["-H", f"Authorization: {self.token}"]
        if body is not None:
            with open(f"{self.member.folder}/body", "w") as file:
                file.write(body)
            command += ["--data-binary", f"@{file.name}"]
        with subprocess.Popen(command + [self.member.url + path], stdout=subprocess.PIPE, text=True) as curl:
            status = 100
            while status == 100:
                status = int(curl.stdout.readline().split()[1])
                fields = (line.rstrip().split(": ", 1) for line in iter(curl.stdout.readline, "\n"))
                headers = {field[0].lower(): field[-1] for field in fields}
            received = []
            for line in curl.stdout:
                received.append(json.loads(line) if line.startswith("{") else line)
                if meanwhile and len(received) == 1:
                    meanwhile()
                if len(received) == lines:
                    curl.terminate()
                    break
        return status, {name: headers[name] for name in HEADERS if name in headers}, received

    def __call__(self, path, body=None, ignore=(), **options):
        """Sends and records. `ignore`: further fields whose values vary."""
        text = json.dumps(body) if isinstance(body, dict) else body
        status, headers, received = self.send(path if path[0] == "/" else "/v3/" + path, text, **options)
        self.transcript.append({"path": path, "request": text and text[:120], "status": status, "headers": headers,
                                "body": self.normalise(received, VARIABLE | set(ignore))})
        return received[0] if received else None

    def normalise(self, value, variable):
        if isinstance(value, list):
            return [self.normalise(item, variable) for item in value]
        if isinstance(value, dict):
            return {key: type(item).__name__ if key in variable else self.normalise(item, variable)
                    for key, item in value.items()}
        if not isinstance(value, str):
            return value
        # Go's protobuf library puts a no-break space into its errors at random.
        return value.replace("\xa0", " ") if len(value) < 1000 else f"{len(value)} characters, {value[-20:]}"

    def lines(self):
        for entry in self.transcript:
            line = json.dumps(entry, sort_keys=True)
            for value, name in self.names.items():
                line = re.sub(re.escape(value) + r"\b", name, line)
            yield line


def kv(s):
    s("kv/range", {"key": A})
    s("kv/put", {"key": A, "value": V1})
    s("kv/put", {"key": A, "value": V2, "prev_kv": True})
    s("/v3beta/kv/put", {"key": B, "prevKv": True, "unknown": [1, {"x": None}]})
    s("kv/put", {"key": C, "value": "-_-_", "lease": 0})
    s("kv/range", {"key": A, "revision": 2})
    s("kv/range", {"key": ALL, "range_end": ALL, "limit": "2", "sort_order": "DESCEND", "sort_target": 3})
    s("kv/range", {"key": ALL, "range_end": ALL, "count_only": True})
    s("kv/range", {"key": A, "keys_only": True, "serializable": True}, flags=["-H", "Grpc-Timeout: 30S"])
    s("kv/txn", {"compare": [{"target": "VERSION", "key": A, "result": "EQUAL", "version": "2"}],
                 "success": [{"request_put": {"key": B, "value": V1}}, {"requestRange": {"key": B}},
                             {"request_txn": {"success": [{"request_delete_range": {"key": C, "prev_kv": True}}]}}]})
    s("kv/txn", {"compare": [{"target": "CREATE", "key": A, "create_revision": 0}],
                 "failure": [{"request_range": {"key": C}}]})
    s("kv/txn", "")
    s("kv/deleterange", {"key": B, "prev_kv": True})
    s("kv/compaction", {"revision": "3", "physical": True})
    s("kv/put", {"key": b64("large"), "value": b64("x" * 1_400_000)}, flags=["-H", "Expect: 100-continue"])
    s("kv/range", {"key": b64("large")})
    s("kv/put", {"key": C, "value": V1}, flags=["-H", "Transfer-Encoding: chunked"])
    s("kv/put", json.dumps({"key": C}, indent=2) + "\r\n{\"ignored\": 1}")


def errors(s):
    s("kv/put", {})
    s("kv/range", "")
    s("kv/put", {"key": A, "lease": "77"})
    s("kv/put", {"key": A, "value": b64("x" * 1_600_000)})
    s("kv/put", {"key": A, "value": b64("x" * 2_110_000)})
    s("kv/range", {"key": A, "revision": "1"})
    s("kv/range", {"key": A, "revision": "999"})
    s("kv/compaction", {"revision": "2"})
    s("kv/txn", {"success": [{"request_put": {"key": A}}] * 2})
    s("kv/txn", {"success": [{"request_range": {"key": A}}] * 129})
    for text in ("{", "key=a", "{'key': 'YQ=='}", '{"key" "YQ=="}', '{"key": "YQ==",}', '{"key": "YQ==" "x": 1}',
                 '{"x": [1 2]}', '{"x": tru}', '{"x": -}', '{"x": 1.}', '{"x": "\\q"}', '{"x": "\n"}', "[]",
                 '{"key": "a$"}', '{"key": 5}', '{"lease": "x"}', '{"prev_kv": "yes"}', '{"key": "", "key": ""}'):
        s("kv/put", text)
    s("kv/put", {"key": A}, flags=["-H", "Grpc-Timeout: soon"])
    s("kv/range")
    s("kv/range", {"key": A}, flags=["-X", "PUT"])
    s("kv/range", flags=["-X", "OPTIONS"])
    s("kv/nothing", {})
    s("kv/range/", {})
    s("/v3alpha/kv/range", {"key": A})
    s("/nothing")


def watch(s):
    def create(**fields):
        return json.dumps({"create_request": fields})

    def put():
        s("kv/put", {"key": A, "value": V1})

    s("watch", create(key=A, prev_kv=True), lines=2, meanwhile=put)
    s("watch", create(key=B, start_revision="4"), lines=2)
    s("watch", create(key=B, start_revision="4", filters=["NOPUT"], watch_id=7), lines=2)
    s("watch", create(key=b64("large"), start_revision="4"), lines=2)
    s("watch", create(key=A, start_revision="1"), lines=2)
    s("watch", create(key=B, range_end=A), lines=1)
    s("watch", create(key=A) + "\n" + create(key=B) + json.dumps({"cancel_request": {"watch_id": 1}}), lines=3)


def leases_and_locks(s):
    s("lease/grant", {"TTL": 600, "ID": "100"})
    s("lease/grant", {"TTL": 600, "ID": "100"})
    s("lease/grant", {"TTL": "9000000001"})
    s("kv/put", {"key": C, "lease": "100"})
    s("lease/keepalive", '{"ID": "100"} {"ID": "5"}\n')
    for prefix in ("lease/", "kv/lease/"):
        s(prefix + "timetolive", {"ID": "100", "keys": True}, ignore=["TTL"])
        s(prefix + "timetolive", {"ID": "5"})
        s(prefix + "leases", {})
        s(prefix + "revoke", {"ID": "5"})
    key = s("lock/lock", {"name": b64("lock"), "lease": "100"})["key"]
    s("lock/unlock", {"key": key})
    s("lock/lock", {"name": b64("lock"), "lease": "5"})
    name = {"name": b64("election")}
    s("election/leader", name)
    leader = s("election/campaign", {**name, "lease": "100", "value": V1})["leader"]
    s("election/leader", name)
    s("election/observe", name, lines=2, meanwhile=lambda: s("election/proclaim", {"leader": leader, "value": V2}))
    s("election/observe", "{")
    s("election/proclaim", {"value": V2})
    s("election/resign", {"leader": leader})
    s("election/proclaim", {"leader": leader, "value": V1})
    s("lease/revoke", {"ID": "100"})


def administration(s):
    s("cluster/member/list", {})
    s("cluster/member/update", {"ID": s.member_id, "peerURLs": [s.member.peer_url]})
    s("cluster/member/update", {"ID": "1", "peerURLs": ["no url"]})
    s("cluster/member/add", {"peerURLs": [s.member.peer_url], "isLearner": True})
    s("cluster/member/promote", {"ID": "1"})
    s("cluster/member/remove", {"ID": "1"})
    s("maintenance/status", {}, ignore=["version"])
    s("maintenance/hash", {}, ignore=["hash"])
    s("maintenance/hashkv", {})
    s("maintenance/defragment", {})
    s("maintenance/transfer-leadership", {"targetID": "1"})
    s("maintenance/alarm", {"action": "ACTIVATE", "memberID": s.member_id, "alarm": "NOSPACE"})
    s("maintenance/alarm", {"action": "GET"})
    s("kv/put", {"key": A})
    s("maintenance/alarm", {"action": "DEACTIVATE", "memberID": s.member_id, "alarm": "NOSPACE"})
    s("maintenance/snapshot", {}, lines=1, ignore=["version"])
    s("maintenance/downgrade", {"action": "CANCEL"})
    s("auth/status", {})
    s("auth/authenticate", {"name": "root", "password": "secret"})


def api(s):
    for part in (kv, errors, watch, leases_and_locks, administration):
        part(s)


def auth(s):
    def log_in(name, password):
        s.token = None
        s.token = s("auth/authenticate", {"name": name, "password": password})["token"]

    s("auth/enable", {})
    s("auth/user/add", {"name": "root", "password": "secret"})
    s("auth/user/add", {"name": "root", "password": "secret"})
    s("auth/user/add", {"name": "reader", "password": "old"})
    s("auth/user/changepw", {"name": "reader", "password": "new"})
    s("auth/role/add", {"name": "root"})
    s("auth/role/add", {"name": "readers"})
    s("auth/role/grant", {"name": "readers", "perm": {"permType": "READ", "key": A, "range_end": B}})
    s("auth/role/grant", {"name": "readers", "perm": {"permType": "READWRITE", "key": C}})
    s("auth/user/grant", {"user": "root", "role": "root"})
    s("auth/user/grant", {"user": "reader", "role": "readers"})
    s("auth/user/grant", {"user": "nobody", "role": "readers"})
    s("auth/enable", {})
    s("kv/range", {"key": A})
    s("auth/authenticate", {"name": "reader", "password": "old"})
    s.token = "wrong"
    s("kv/range", {"key": A})
    log_in("reader", "new")
    s("kv/range", {"key": A})
    s("kv/put", {"key": A})
    s("kv/put", {"key": C, "value": V1})
    s("watch", {"create_request": {"key": C, "start_revision": 1}}, lines=2)
    s("watch", {"create_request": {"key": B}}, lines=1)
    s("auth/user/list", {})
    token, s.token = s.token, None
    s("kv/range", {"key": C}, flags=["-H", f"Authorization: Bearer {token}"])
    s("kv/range", {"key": C}, flags=["-H", f"Grpc-Metadata-Token: {token}"])
    log_in("root", "secret")
    s("auth/status", {})
    s("auth/user/list", {})
    s("auth/user/get", {"name": "reader"})
    s("auth/role/list", {})
    s("auth/role/get", {"role": "readers"})
    s("auth/role/revoke", {"role": "readers", "key": C})
    s("auth/user/revoke", {"name": "reader", "role": "readers"})
    s("auth/role/delete", {"role": "readers"})
    s("auth/user/delete", {"name": "reader"})
    s("auth/user/delete", {"name": "root"})
    s("auth/disable", {})


def main(binary, script, mode, option=None):
    flags = {"http1": ["--http1.1"], "http2": ["--http2-prior-knowledge"],
             "tls": [], "tls-http1": ["--http1.1"]}[mode]
    with Member(binary, ["--bcrypt-cost=4"] if script == "auth" else [], tls="tls" in mode) as member:
        session = Session(member, flags + member.curl_flags)
        {"api": api, "auth": auth}[script](session)
    actual = list(session.lines())
    recording = f"{os.path.dirname(os.path.abspath(__file__))}/testdata/{script}.jsonl"
    if option == "--record":
        with open(recording, "w") as file:
            file.writelines(line + "\n" for line in actual)
    with open(recording) as file:
        expected = file.read().splitlines()
    different = [(want, got) for want, got in zip(expected, actual, strict=True) if want != got]
    for want, got in different:
        print(f"etcd: {want}\nours: {got}\n")
    print(f"{len(actual)} requests, {len(different)} differences")
    return 1 if different else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
