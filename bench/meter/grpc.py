"""As much of gRPC and HTTP/2 as one Encrypt at a time needs."""

import struct

from .cluster import Cluster
from .system import HOST, MeterError

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
# The length and the type share the first word. The flags and the stream follow.
FRAME_HEAD = struct.Struct(">IBI")
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
# Of HPACK.
ADD_TO_TABLE, INDEXED, FIRST_DYNAMIC_INDEX = b"\x40", 0x80, 62
REQUEST_HEADERS = {
    ":method": "POST",
    ":scheme": "https",
    ":path": "/keystead.kms.v1.KeyManagementService/Encrypt",
    ":authority": HOST,
    "content-type": "application/grpc",
    "te": "trailers",
    "user-agent": "cost/1.0",
}


class GrpcConnection:
    def __init__(self, cluster: Cluster) -> None:
        self.socket, self.next_stream = cluster.connect("h2"), 1
        self.file = cluster.stack.enter_context(self.socket.makefile("rb"))
        window = frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30))
        self.socket.sendall(PREFACE + frame(SETTINGS, 0, 0, b"") + window)

    def send(self, request: bytes) -> None:
        stream = self.next_stream
        self.next_stream += 2
        headers = literal_headers() if stream == 1 else indexed_headers()
        body = struct.pack(">BI", 0, len(request)) + request
        self.socket.sendall(
            frame(HEADERS, END_HEADERS, stream, headers) + frame(DATA, END_STREAM, stream, body)
        )

    def receive(self) -> bytes:
        """Returns the body of a reply, which must be a success."""
        body = b""
        while head := self.file.read(FRAME_HEAD.size):
            word, flags, _ = FRAME_HEAD.unpack(head)
            kind, payload = word & 255, self.file.read(word >> 8)
            if kind in (RST_STREAM, GOAWAY):
                raise MeterError("the node reset a gRPC call")
            if kind == DATA:
                body += payload
            elif kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind == HEADERS and flags & END_STREAM:
                if not body:
                    raise MeterError("the node refused a gRPC call")
                return body
        raise MeterError("the node closed a connection")


def encrypt_request(key: str, plaintext: bytes, context: dict[str, str]) -> bytes:
    pairs = (field(1, name.encode()) + field(2, value.encode()) for name, value in context.items())
    return field(1, key.encode()) + field(2, plaintext) + b"".join(field(3, pair) for pair in pairs)


def field(number: int, data: bytes) -> bytes:
    return bytes([number << 3 | 2]) + with_length(data)


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return FRAME_HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def literal_headers() -> bytes:
    return b"".join(
        ADD_TO_TABLE + with_length(name.encode()) + with_length(value.encode())
        for name, value in REQUEST_HEADERS.items()
    )


def indexed_headers() -> bytes:
    """The header that was added last has the lowest index."""
    first = INDEXED + FIRST_DYNAMIC_INDEX
    return bytes(reversed(range(first, first + len(REQUEST_HEADERS))))


def with_length(data: bytes) -> bytes:
    """HPACK and protobuf write a length below 127 in the same way."""
    return bytes([len(data)]) + data
