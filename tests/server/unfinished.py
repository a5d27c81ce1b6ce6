"""Clients that begin requests to a test's own node and never finish them."""

import asyncio
import contextlib
import resource
import socket
import ssl
import threading
import time

from support import http2
from support.protos import SERVICE

MEBIBYTE = 1024 * 1024
FRAME, STREAMS, PING, WINDOW_UPDATE = 16 * 1024, 128, 6, 8
FILLING = b" " * (4 * FRAME)
SECONDS = 300
WAIT = None
# After one request, a connection may be idle for minutes.
OPENING = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"


class Crowd:
    """Runs `count` clients of one kind in a thread. They hold their connections until the block
    ends. The block begins when each has sent all it has, or was sent away.

    A client yields bytes. It yields WAIT when it has opened its connection, and again when it has
    begun its request. There it waits for all others, so that the requests are unfinished at the
    same time."""

    def __init__(self, node, kind, count):
        assert node.host in ("127.0.0.1", "localhost"), "only a node of the test is put under load"
        self.host, self.port, self.kind, self.count = node.host, node.port, kind, count
        self.tls = ssl.create_default_context(cafile=node.authority) if node.authority else None
        self.connected = self.sent = self.settled = 0
        self.leave = threading.Event()
        self.thread = threading.Thread(target=asyncio.run, args=[self.run()])

    def __enter__(self):
        _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.thread.start()
        deadline = time.monotonic() + SECONDS
        try:
            while self.settled < self.count and time.monotonic() < deadline:
                time.sleep(0.05)
        except KeyboardInterrupt:
            self.__exit__()
            raise
        return self

    def __exit__(self, *error):
        self.leave.set()
        self.thread.join()

    async def run(self):
        # More at a time would overflow the listener's backlog.
        self.connecting, self.together = asyncio.Semaphore(64), asyncio.Barrier(self.count)
        clients = [asyncio.create_task(self.client()) for _ in range(self.count)]
        await asyncio.to_thread(self.leave.wait)
        for client in clients:
            client.cancel()
        await asyncio.wait(clients)

    async def client(self):
        with contextlib.ExitStack() as stack:
            pieces = None
            with contextlib.suppress(OSError):
                async with self.connecting:
                    name = self.tls and self.host
                    reader, writer = await asyncio.open_connection(
                        "127.0.0.1", self.port, ssl=self.tls, server_hostname=name
                    )
                    stack.callback(writer.transport.abort)
                    # The kernel would otherwise buffer gigabytes for these clients.
                    own = writer.get_extra_info("socket")
                    own.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, len(FILLING))
                    pieces = self.kind(reader, writer)
                    if await self.send(pieces, writer):
                        self.connected += 1
            for _ in range(2):
                await self.together.wait()
                if pieces and not await self.send(pieces, writer):
                    pieces = None
            self.settled += 1
            await asyncio.Event().wait()

    async def send(self, pieces, writer):
        """Sends up to the next WAIT, and returns whether the node took all of it."""
        try:
            while (data := await anext(pieces, WAIT)) is not WAIT:
                writer.write(data)
                await writer.drain()
                self.sent += len(data)
                # `drain` does not yield while the socket takes data, nor after TLS has lost it.
                await asyncio.sleep(0)
        except (OSError, EOFError):
            return False
        return True


def post(length, content_type="application/x-amz-json-1.1", chunked=False):
    """An unsigned POST that stops one byte short of this length."""
    framing = "Transfer-Encoding: chunked" if chunked else f"Content-Length: {length}"
    head = f"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: {content_type}\r\n"
    head += f"{framing}\r\n\r\n" + (f"{length:x}\r\n" if chunked else "")

    async def client(*_):
        yield OPENING
        yield WAIT
        yield head.encode()
        yield WAIT
        for at in range(1, length, len(FILLING)):
            yield FILLING[: length - at]

    return client


async def long_headers(*_):
    """Headers that stop short of their limit."""
    yield OPENING
    yield WAIT
    yield b"POST / HTTP/1.1\r\nHost: localhost\r\nX: "
    yield WAIT
    yield b"x" * 63_000


def calls(streams, length, path=f"/{SERVICE}/Encrypt"):
    """gRPC calls on one connection, each of which stops one byte short of this length."""
    fields = {":method": "POST", ":scheme": "http", ":path": path, ":authority": "localhost"}
    fields["content-type"] = "application/grpc"
    block = b"".join(b"\0" + http2.text(name) + http2.text(text) for name, text in fields.items())
    numbers = range(1, 2 * streams, 2)
    start = b"\0" + (length - 5).to_bytes(4)

    async def client(reader, writer):
        yield http2.PREFACE + frame(http2.SETTINGS)
        window = Window(reader, writer)
        await window.changed.wait()
        yield WAIT
        yield b"".join(frame(http2.HEADERS, http2.END_HEADERS, each, block) for each in numbers)
        yield WAIT
        for at in range(1, length, FRAME):
            data = ((start if at == 1 else b"") + FILLING)[: min(FRAME, length - at)]
            for stream in numbers:
                await window.take(len(data))
                yield frame(http2.DATA, 0, stream, data)

    return client


def frame(kind, flags=0, stream=0, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


class Window:
    """Reads the frames of a node: answers its pings, and counts the bytes that it may be sent."""

    def __init__(self, reader, writer):
        self.bytes, self.changed = 65_535, asyncio.Event()
        self.reading = asyncio.create_task(self.read(reader, writer))

    async def read(self, reader, writer):
        with contextlib.suppress(OSError, EOFError):
            while True:
                head = await reader.readexactly(9)
                payload = await reader.readexactly(int.from_bytes(head[:3]))
                if head[3] == PING:
                    writer.write(frame(PING, http2.ACK, 0, payload))
                elif head[3] == http2.SETTINGS and not head[4] & http2.ACK:
                    writer.write(frame(http2.SETTINGS, http2.ACK))
                elif head[3] == WINDOW_UPDATE and not any(head[5:]):
                    self.bytes += int.from_bytes(payload)
                self.changed.set()
        self.changed.set()

    async def take(self, length):
        while self.bytes < length:
            if self.reading.done():
                raise EOFError
            self.changed.clear()
            await self.changed.wait()
        self.bytes -= length


def kinds(bodies):
    """Each way to leave this many requests unfinished: the client, and its connections."""
    shared = -(-bodies // STREAMS)
    return {
        "JSON": (post(MEBIBYTE), bodies),
        "chunked forms": (post(MEBIBYTE, "application/x-www-form-urlencoded", True), bodies),
        "small JSON": (post(60_000), bodies),
        "headers": (long_headers, bodies),
        "gRPC connections": (calls(1, MEBIBYTE), bodies),
        "gRPC streams": (calls(STREAMS, MEBIBYTE), shared),
        "gRPC health": (calls(STREAMS, MEBIBYTE, "/grpc.health.v1.Health/Check"), shared),
        "empty gRPC streams": (calls(STREAMS, 6), bodies // 10),
    }
