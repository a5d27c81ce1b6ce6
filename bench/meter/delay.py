"""A relay that delays TCP in both directions. Unlike `tc netem`, it needs no root and no module."""

import multiprocessing
import socket
import threading
import time
from contextlib import ExitStack, suppress
from queue import SimpleQueue

from .system import HOST


def delayed_port(stack: ExitStack, target: int, round_trip_seconds: float) -> int:
    """Returns a port that leads to `target` until `stack` ends."""
    with socket.create_server((HOST, 0)) as server:
        # In a process of its own, a relay never waits for the interpreter's lock of another.
        relay = multiprocessing.get_context("fork").Process(
            target=serve, args=(server, target, round_trip_seconds / 2), daemon=True
        )
        relay.start()
        stack.callback(relay.kill)
        return int(server.getsockname()[1])


def serve(server: socket.socket, target: int, seconds: float) -> None:
    while True:
        near, _ = server.accept()
        try:
            far = socket.create_connection((HOST, target))
        except OSError:
            near.close()
            continue
        for source, sink in (near, far), (far, near):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_flight: SimpleQueue[tuple[float, bytes]] = SimpleQueue()
            threading.Thread(target=receive, args=(source, in_flight, seconds)).start()
            threading.Thread(target=deliver, args=(in_flight, sink)).start()


def receive(
    source: socket.socket, in_flight: SimpleQueue[tuple[float, bytes]], seconds: float
) -> None:
    with suppress(OSError):
        while data := source.recv(1 << 16):
            in_flight.put((time.monotonic() + seconds, data))
    in_flight.put((0, b""))


def deliver(in_flight: SimpleQueue[tuple[float, bytes]], sink: socket.socket) -> None:
    with suppress(OSError):
        for due, data in iter(in_flight.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
