"""Compares with etcd 3.7.1 where responses, frames and chunks end, and all headers and trailers.

wire_shape.py BINARY [--record]

Each line that differs from testdata/wire.txt must match a rule of testdata/wire-differences.txt, and each rule
must match a line. With --record, BINARY is etcd.
"""
import base64
import difflib
import gzip
import itertools
import json
import pathlib
import re
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "support/python"))
import raw_clients as raw  # noqa: E402
from member import Member  # noqa: E402

RANGE, PUT, WATCH = "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch"
RENEW = "/etcdserverpb.Lease/LeaseKeepAlive"


def runs(items):
    counted = ((item, len(list(same))) for item, same in itertools.groupby(items))
    return [str(item) if count == 1 else f"{item} x{count}" for item, count in counted]


def grpc_body(*messages):
    return b"".join(b"\0" + len(body).to_bytes(4, "big") + body for body in map(raw.encode, messages))


def b64(data):
    return base64.b64encode(data).decode()


class Transcript:
    def __init__(self, port):
        self.port, self.cases = port, {}

    def begin(self, name):
        return self.cases.setdefault(name, []) if name else []

    def put(self, key, size=1):
        return int(Rest(self, "", "/v3/kv/put", {"key": b64(key), "value": b64(b"v" * size)})
                   .finish().last["header"]["revision"])

    def together(self, path, messages):
        """Makes the calls in one packet."""
        h2 = raw.Http2(self.port)
        h2.socket.sendall(b"".join(h2.request(path, grpc_body(message), True, {}) for message in messages))
        for _ in messages:
            while h2.read()[:2] != (raw.HEADERS, raw.END_HEADERS | raw.END_STREAM):
                pass


class Grpc:
    def __init__(self, transcript, name, path, *messages, ends=True, headers=None, body=None):
        self.lines, self.path, self.h2 = transcript.begin(name), path, raw.Http2(transcript.port)
        self.buffer, self.frames, self.items, self.has_ended = b"", [], 0, False
        self.h2.socket.sendall(self.h2.request(path, body or grpc_body(*messages), ends, headers or {}))

    def send(self, *messages, ends=False):
        self.h2.socket.sendall(self.h2.frame(raw.DATA, int(ends), 1, grpc_body(*messages)))
        return self

    def read(self, items):
        """An item is an event, or a message without events."""
        wanted = self.items + items
        while self.items < wanted and not self.has_ended:
            self.read_frame()
        return self

    def finish(self):
        return self.read(1 << 30)

    def drain(self):
        """Reads what precedes the reply to a second ping."""
        for _ in range(2):
            self.h2.socket.sendall(self.h2.frame(raw.PING, 0, 0, bytes(8)))
            while self.read_frame() != raw.PING:
                pass
        return self

    def read_frame(self):
        kind, flags, payload = self.h2.read()
        if kind == raw.PING:
            return kind
        self.has_ended = kind > raw.HEADERS or bool(flags & raw.END_STREAM)
        if kind == raw.HEADERS:
            self.lines += [f"HEADERS flags={flags}", *(f"{name}: {value}".strip() for name, value in payload)]
        elif kind == raw.DATA and payload and not flags:
            self.on_data(payload)
        else:
            self.lines.append(f"frame type={kind} flags={flags} {payload[:4].hex()}")
        return kind

    def on_data(self, payload):
        self.buffer += payload
        self.frames.append(len(payload))
        while len(self.buffer) >= (end := 5 + int.from_bytes(self.buffer[1:5], "big")):
            is_compressed, message, self.buffer = self.buffer[0], self.buffer[5:end], self.buffer[end:]
            is_full = all(size == 16384 for size in self.frames[:-1])
            shape = "a shared frame" if self.buffer else "one frame" if len(self.frames) < 2 else \
                "frames" if is_full or end > 60000 else "short frames"
            text = self.describe(raw.decode(gzip.decompress(message) if is_compressed else message))
            self.lines.append(f"{'compressed ' * is_compressed}message in {shape}: {text}")
            self.frames = []

    def describe(self, fields):
        if self.path.endswith("RangeStream"):
            fields = raw.decode(fields[0][1])
        numbers = [number for number, _ in fields]
        self.items += max(numbers.count(11), 1)
        text = "fields " + ", ".join(runs(numbers))
        if isinstance(header := dict(fields).get(1), bytes):
            text += f"; header fields {[number for number, _ in raw.decode(header)]}"
            text += f", revision {dict(raw.decode(header)).get(3, 0)}"
        return text


class Json:
    """Describes the pieces of a JSON body."""
    buffer, items, last = b"", 0, None

    def add_head(self, http):
        varying = r"^(Date|Content-Length): .*"
        self.lines += [http.status, *sorted(re.sub(varying, r"\1", line) for line in http.headers)]

    def add(self, what, piece):
        self.buffer += piece
        try:
            self.last = json.loads(self.buffer)
        except ValueError:
            self.lines.append(f"{what}: {'a part' if self.buffer.startswith(b'{') else self.buffer}")
            return
        result = self.last.get("result", self.last)
        events, revision = len(result.get("events", [])), result.get("header", {}).get("revision")
        self.items += max(events, 1)
        self.lines.append(f"{what}: {list(self.last) if result is self.last else ['result', list(result)]}, "
                          f"{events} events, revision {revision}, then {self.buffer[self.buffer.rindex(b'}') + 1:]}")
        self.buffer = b""

    def read(self, items):
        wanted = self.items + items
        while self.items < wanted and self.read_piece():
            pass
        return self

    def finish(self):
        return self.read(1 << 30)


class Rest(Json):
    def __init__(self, transcript, name, path, *requests, line="POST {} HTTP/1.1", headers=None):
        body = "".join(map(json.dumps, requests)).encode()
        self.lines = transcript.begin(name)
        headers = {"Content-Length": len(body), **(headers or {})}
        self.http = raw.Http1(transcript.port, line.format(path), headers, body)
        self.add_head(self.http)

    def read_piece(self):
        headers = dict(line.split(": ", 1) for line in self.http.headers)
        if "Transfer-Encoding" not in headers:
            self.add("body", self.http.input.read(int(headers.get("Content-Length", -1))))
        elif chunk := self.http.read_chunk():
            self.add("chunk", chunk)
            return True
        else:
            self.lines += ["last chunk", *self.http.read_lines()]
        return False


class Socket(Json):
    def __init__(self, transcript, name, path, request, headers=None):
        self.lines, self.socket = transcript.begin(name), raw.WebSocket(transcript.port, path, headers or {})
        self.add_head(self.socket)
        self.socket.send(1, json.dumps(request).encode())

    def read_piece(self):
        if not (frame := self.socket.read()):
            self.lines.append("closed")
        elif frame[0] & 8:
            self.lines.append(f"frame {frame[0]:02x}: {frame[1]}")
        else:
            self.add(f"frame {frame[0]:02x}", frame[1])
        return bool(frame)


def grpc_calls(t):
    call = Grpc(t, "grpc put", PUT, {1: b"a", 2: b"v"}).finish().drain()
    t.begin("grpc settings").extend(f"setting {key}" for key in sorted(call.h2.settings))
    for name in (b"absent", b"a", b"medium", b"large"):
        Grpc(t, f"grpc get {name.decode()}", RANGE, {1: name}).finish()
    for path in (RANGE, RANGE + "Stream"):
        Grpc(t, f"grpc {path[17:]} of many", path, {1: b"list/", 2: b"list0"}).finish()
        Grpc(t, f"grpc {path[17:]} error", path, {1: b"a", 4: 1 << 40}).finish()
    Grpc(t, "grpc txn", "/etcdserverpb.KV/Txn", {2: [{1: {1: b"a"}}, {2: {1: b"b"}}]}).finish()
    Grpc(t, "grpc delete", "/etcdserverpb.KV/DeleteRange", {1: b"b", 3: 1}).finish()
    for method in ("Cluster/MemberList", "Maintenance/Alarm", "Maintenance/HashKV", "Maintenance/Status",
                   "Maintenance/Defragment", "Lease/LeaseLeases", "Lease/LeaseTimeToLive", "Auth/AuthStatus",
                   "Auth/Authenticate", "KV/Unknown", "Unknown/Put"):
        Grpc(t, f"grpc {method}", "/etcdserverpb." + method, {}).finish()
    Grpc(t, "grpc health", "/grpc.health.v1.Health/Check", {}).finish()
    Grpc(t, "grpc snapshot", "/etcdserverpb.Maintenance/Snapshot", {}).read(2)
    for name, value in (("content-type", "application/grpc+proto"), ("grpc-accept-encoding", "gzip"),
                        ("grpc-encoding", "identity"), ("grpc-encoding", "unknown"), ("grpc-timeout", "60S"),
                        ("grpc-timeout", "soon"), ("hasleader", "true"), (":method", "PUT")):
        Grpc(t, f"grpc {name}={value}", RANGE, {1: b"a"}, headers={name: value}).finish()
    Grpc(t, "grpc error with a subtype", RANGE, {}, headers={"content-type": "application/grpc+proto"}).finish()
    packed = gzip.compress(raw.encode({1: b"a"}))
    Grpc(t, "grpc gzip", RANGE, headers={"grpc-encoding": "gzip"},
         body=b"\1" + len(packed).to_bytes(4, "big") + packed).finish()
    Grpc(t, "grpc oversized", PUT, ends=False, body=b"\0\1\0\0\0").finish().drain()


def grpc_streams(t):
    keys = {1: b"w/", 2: b"w0"}
    watch = Grpc(t, "grpc watch", WATCH, ends=False).drain()
    watch.lines.append("(the first request)")
    watch.send({1: keys}).read(1)
    first = t.put(b"w/")
    t.together("/etcdserverpb.Lease/LeaseGrant", [{1: 600, 2: lease} for lease in range(1, 12)])
    t.together(PUT, [{1: b"w/%d" % lease, 3: lease} for lease in range(1, 11)])
    t.together("/etcdserverpb.Lease/LeaseRevoke", [{1: lease} for lease in range(1, 11)])
    t.together("/etcdserverpb.KV/Txn", [{2: [{2: {1: b"w/a"}}, {2: {1: b"w/b"}}]}] * 2)
    t.put(b"w/", 40_000)
    t.put(b"unrelated")
    watch.read(26).send({3: {}}).read(1).send({2: {1: 0}}).read(1).send({1: {1: b"z", 2: b"a"}}).read(1)
    watch.send(ends=True).drain()
    replay = Grpc(t, "grpc replay", WATCH, {1: {**keys, 3: first}}, ends=False).read(27)
    two = Grpc(t, "grpc two watches", WATCH, {1: {**keys, 7: 1}}, {1: {**keys, 7: 2}}, ends=False).read(2)
    t.put(b"w/")
    two.read(2)
    t.together(PUT, [{1: b"w/"}] * 3)
    replay.read(4)
    fragments = Grpc(t, "grpc fragments", WATCH, {1: {1: b"f/", 2: b"f0", 6: 1, 8: 1}}, ends=False).read(1)
    for index in range(5):
        t.put(b"f/%d" % index, 600_000)
        fragments.read(1)
    t.together("/etcdserverpb.KV/DeleteRange", [{1: b"f/", 2: b"f0"}])
    fragments.read(5)
    Grpc(t, "grpc renewals", RENEW, {1: 11}, {1: 11}, {1: 99}, ends=False).read(3).send(ends=True).finish()
    Grpc(t, "grpc no renewal", RENEW).finish()
    leader = {1: b"e", 2: b"e/b", 3: t.put(b"unrelated") + 1, 4: 11}
    Grpc(t, "grpc campaign", "/v3electionpb.Election/Campaign", {1: b"e", 2: 11}).finish()
    observer = Grpc(t, "grpc observe", "/v3electionpb.Election/Observe", {1: b"e"}).read(1)
    for count in (1, 6):
        t.together("/v3electionpb.Election/Proclaim", [{1: leader, 2: b"v"}] * count)
        observer.read(count)
    Grpc(t, "grpc compaction", "/etcdserverpb.KV/Compact", {1: first}).finish()
    Grpc(t, "grpc compacted watch", WATCH, {1: {**keys, 3: 1}}, ends=False).read(2)


def json_calls(t):
    for name in (b"a", b"medium", b"large", b""):
        Rest(t, f"http get {name.decode() or 'error'}", "/v3/kv/range", {"key": b64(name)}).finish()
    small = {"key": b64(b"a")}
    Rest(t, "http 1.0", "/v3/kv/range", small, line="POST {} HTTP/1.0").finish()
    for name, value in (("TE", "trailers"), ("Connection", "close"), ("Accept-Encoding", "gzip"),
                        ("Origin", "http://localhost")):
        Rest(t, f"http {name}", "/v3/kv/range", small, headers={name: value}).finish()
    Rest(t, "http OPTIONS", "/v3/kv/range", line="OPTIONS {} HTTP/1.1").finish()
    for path in ("/version", "/health", "/livez", "/unknown", "/v3/unknown", "/v3/kv/range"):
        Rest(t, f"http GET {path}", path, line="GET {} HTTP/1.1").finish()
    Rest(t, "http renewals", "/v3/lease/keepalive", {"ID": 11}, {"ID": 99}).finish()
    Rest(t, "http observe", "/v3/election/observe", {"name": b64(b"e")}).read(1)
    Rest(t, "http stream error", "/v3/election/observe", {}, headers={"Grpc-Timeout": "1n"}).finish()


def json_streams(t):
    create = {"create_request": {"key": b64(b"j")}}
    watches = Rest(t, "http watch", "/v3/watch", create).read(1), Socket(t, "ws watch", "/v3/watch", create).read(1)
    t.together(PUT, [{1: b"j"}] * 10)
    for watch in watches:
        watch.read(10)
    for size in (3000, 8200, 100_000, 1_000_000):
        t.put(b"j", size)
        for watch in watches:
            watch.read(1)
    for opcode, payload in ((9, b"ping"), (8, (1001).to_bytes(2, "big"))):
        watches[1].socket.send(opcode, payload)
        watches[1].read_piece()
    Socket(t, "ws renewal", "/v3/lease/keepalive", {"ID": 11}, {"Sec-WebSocket-Protocol": "Bearer, token"}).read(1)


def differences(expected, actual):
    for name in expected | actual:
        for line in difflib.ndiff(expected.get(name, []), actual.get(name, [])):
            if line[0] in "+-":
                yield f"{name} | {'ours' if line[0] == '+' else 'etcd'} | {line[2:]}"


def main(binary, option=None):
    with Member(binary, ["--cors=*"]) as member:  # etcd's default
        transcript = Transcript(member.port)
        transcript.put(b"medium", 40_000)
        transcript.put(b"large", 400_000)
        transcript.together(PUT, [{1: b"list/%d" % index} for index in range(100)])
        for script in (grpc_calls, grpc_streams, json_calls, json_streams):
            script(transcript)
    actual = {name: runs(lines) for name, lines in transcript.cases.items()}
    recording = HERE / "testdata/wire.txt"
    if option == "--record":
        recording.write_text("\n\n".join("\n".join([name, *lines]) for name, lines in actual.items()) + "\n")
        return 0
    expected = {name: lines for name, *lines in map(str.splitlines, recording.read_text().split("\n\n"))}
    listed = (HERE / "testdata/wire-differences.txt").read_text().splitlines()
    rules = [r" \| ".join(f"({part})" for part in line.split(" | ")) for line in listed if line and line[0] != "#"]
    found = list(differences(expected, actual))
    problems = [line for line in found if not any(re.fullmatch(rule, line) for rule in rules)]
    problems += [f"unused rule: {rule}" for rule in rules if not any(re.fullmatch(rule, line) for line in found)]
    print(*problems, f"{len(actual)} cases, {len(problems)} problems", sep="\n")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
