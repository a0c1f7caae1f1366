"""HTTP/2, HTTP/1.1 and WebSocket clients that hide no frame, chunk or header."""
import socket
import struct

import hpack

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """A protobuf message from a map of field numbers to integers, bytes, maps, or lists of those."""
    out = b""
    for number, values in fields.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(number << 3) + varint(value)
            else:
                body = encode(value) if isinstance(value, dict) else value
                out += varint(number << 3 | 2) + varint(len(body)) + body
    return out


def decode(data):
    """The fields of a protobuf message in their order, as pairs of number and value."""
    fields, at = [], 0

    def take_varint():
        nonlocal at
        at += 1
        byte = data[at - 1]
        return byte if byte < 128 else byte & 127 | take_varint() << 7

    while at < len(data):
        tag, value = take_varint(), take_varint()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        fields.append((tag >> 3, value))
    return fields


class Connection:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")


class Http2(Connection):
    """Its windows never close, so that they cut no frame."""

    def __init__(self, port):
        super().__init__(port)
        self.encoder, self.decoder, self.next_stream = hpack.Encoder(), hpack.Decoder(), 1
        self.settings = {}
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
                            + self.frame(SETTINGS, 0, 0, struct.pack(">HI", 4, 1 << 30))
                            + self.frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))

    @staticmethod
    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload

    def request(self, path, body, ends, headers):
        """Returns the frames of a new stream."""
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost",
                  "content-type": "application/grpc", "te": "trailers", **headers}
        return (self.frame(HEADERS, END_HEADERS, stream, self.encoder.encode(fields))
                + self.frame(DATA, END_STREAM if ends else 0, stream, body))

    def read(self):
        """The type, flags and payload of the next frame that does not just maintain the connection."""
        while True:
            head = self.input.read(9)
            kind, flags, payload = head[3], head[4], self.input.read(int.from_bytes(head[:3], "big"))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.settings.update(struct.iter_unpack(">HI", payload) if kind == SETTINGS else ())
                self.socket.sendall(self.frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind not in (SETTINGS, WINDOW_UPDATE):
                return kind, flags, self.decoder.decode(payload) if kind == HEADERS else payload


class Http1(Connection):
    def __init__(self, port, line, headers, body=b""):
        super().__init__(port)
        fields = "".join(f"{name}: {value}\r\n" for name, value in {"Host": "localhost", **headers}.items())
        self.socket.sendall(f"{line}\r\n{fields}\r\n".encode() + body)
        self.status, *self.headers = self.read_lines()

    def read_lines(self):
        return list(iter(lambda: self.input.readline().decode().removesuffix("\r\n"), ""))

    def read_chunk(self):
        size = int(self.input.readline(), 16)
        return self.input.read(size + 2)[:-2] if size else b""


class WebSocket(Http1):
    def __init__(self, port, path, headers):
        super().__init__(port, f"GET {path} HTTP/1.1", {
            "Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "MDEyMzQ1Njc4OWFiY2RlZg==", **headers})

    def send(self, opcode, payload):
        self.socket.sendall(bytes([128 | opcode, 128 | len(payload), 0, 0, 0, 0]) + payload)

    def read(self):
        """The first byte and the payload of a frame. None: the connection was closed."""
        if not (head := self.input.read(2)):
            return None
        size = head[1] if head[1] < 126 else int.from_bytes(self.input.read(2 if head[1] == 126 else 8), "big")
        return head[0], self.input.read(size)
