"""Connections that prove nothing keep nobody out, on any port."""

import contextlib
import socket
import ssl

import pytest
from cluster import running
from node import eventually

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
