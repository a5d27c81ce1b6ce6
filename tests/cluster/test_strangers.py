"""Connections that prove nothing keep nobody out, on any port."""

import contextlib
import pathlib
import socket
import ssl

import pytest
from support.cluster import running
from support.node import eventually

PATIENCE_SECONDS = 60
WARNING = "too many connections are not authenticated"
HTTP2_OPENING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


@pytest.fixture(scope="module")
def pair():
    with running(size=2) as cluster:
        yield cluster


def connect(node, port):
    return socket.create_connection(("127.0.0.1", node.ports[port]), PATIENCE_SECONDS)


def silent_joiner(node):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2"])
    stream = context.wrap_socket(connect(node, "peers"), server_hostname="join.keystead.internal")
    stream.sendall(HTTP2_OPENING)
    return stream


def await_closed(stream):
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while stream.recv(4096):
            pass


def test_a_member_returns_past_silent_joiners(pair):
    node, returning = pair.nodes
    assert returning.stop() == 0
    with contextlib.ExitStack() as stack:
        crowd = [stack.enter_context(silent_joiner(node)) for _ in range(300)]
        returning.start()
        # The last one loses its slot to nobody: only the deadline closes it.
        await_closed(crowd[-1])
    assert "a connection of a peer was refused" in node.output()


@pytest.mark.parametrize("port", ["peers", "regions", "operators", "operations"])
def test_a_crowd_is_named_in_the_log(pair, port):
    node = pair.nodes[1]
    before = node.output().count(WARNING)
    with contextlib.ExitStack() as stack:
        for _ in range(600):
            stack.enter_context(connect(node, port))
        eventually(lambda: node.output().count(WARNING) > before, PATIENCE_SECONDS, node.last_words)
        assert node.get("healthz") == 200


def test_a_watch_over_http_1_ends_after_its_client(pair):
    node = pair.nodes[0]
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(connect(node, "clients")) as stream:
        stream.sendall(
            b"POST /grpc.health.v1.Health/Watch HTTP/1.1\r\nHost: x\r\n"
            b"Content-Type: application/grpc\r\nContent-Length: 5\r\n\r\n" + bytes(5)
        )
        with stream.makefile("rb") as lines:
            assert any(line.endswith(b"\x08\x01\r\n") for line in lines), "the node does not serve"
        ends = f":{node.ports['clients']:04X} 0100007F:{stream.getsockname()[1]:04X} "
        sockets = pathlib.Path("/proc/net/tcp")
        assert ends in sockets.read_text()
    eventually(lambda: ends not in sockets.read_text(), 30, lambda: "the node keeps its socket")
