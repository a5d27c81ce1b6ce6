"""The memory budget for requests. `scripts/long limited-memory` is the full size of these tests."""

import socket
import types

import pytest
import urllib3
from protocols.xks.test_xks import Xks
from server import largest, measure_memory, unfinished
from server.unfinished import MEBIBYTE, Crowd
from support import http2
from support.memory_limit import peak
from support.node import Node, eventually, serving
from support.walk_world import MAC, Account

NO_MEMORY = "ThrottlingException", "The node's memory for large requests is used up. Try again."


@pytest.fixture
def own_node():
    node = Node(["--ephemeral"]).start()
    yield node
    assert node.stop() == 0


@pytest.fixture
def own_server(tmp_path):
    with serving(tmp_path) as server:
        yield server


def metric(server, name):
    lines = urllib3.request("GET", f"{server.operations}/metrics").data.decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


@pytest.mark.matrix
@pytest.mark.parametrize("kind", ["JSON", "chunked forms", "gRPC streams", "gRPC health"])
def test_unfinished_bodies_hold_little_memory(own_node, kind):
    kms = own_node.client()
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    before = peak(own_node)
    with Crowd(own_node, *unfinished.kinds(400)[kind]) as crowd:
        assert crowd.connected == crowd.count
        assert own_node.client().encrypt(KeyId=key, Plaintext=bytes(4096))["CiphertextBlob"]
    assert peak(own_node) - before < 200


def test_the_xks_proxy_has_the_same_budget(own_node, tmp_path):
    key = Account(own_node).key(MAC).id
    with Xks(tmp_path, own_node, [key]) as proxy:
        host, _, port = proxy.address.partition(":")
        target = types.SimpleNamespace(host=host, port=int(port), authority=proxy.ca_file)
        before = peak(proxy)
        with Crowd(target, unfinished.calls(unfinished.STREAMS, 64 * 1024), 60) as crowd:
            assert crowd.connected == crowd.count
            assert proxy.pool.request("GET", f"https://{proxy.address}/healthz").status == 200
        assert peak(proxy) - before < 250


def test_large_requests_are_throttled_until_there_is_room(own_server):
    def large():
        return own_server.call("ListKeys", b"{}".ljust(MEBIBYTE))

    def is_throttled():
        # A crowd that has waited for two seconds gives way, so each attempt has a new one.
        with Crowd(own_server, unfinished.post(MEBIBYTE), 40):
            reply = large()
            assert own_server.call("ListKeys", b"{}".ljust(60_000)).status == 200
        return reply.status != 200 and (reply.code, reply.message) == NO_MEMORY

    eventually(is_throttled, 20, lambda: "no large request was throttled")
    assert metric(own_server, 'keystead_throttled_total{reason="memory"') > 0
    eventually(lambda: metric(own_server, "keystead_request_memory_bytes") == 0, 30, large)
    assert large().status == 200


def test_streams_without_bodies_are_evicted(own_server):
    with Crowd(own_server, unfinished.calls(unfinished.STREAMS, 6), 100):
        evicted = "keystead_connections_evicted_total"
        eventually(lambda: metric(own_server, evicted) > 0, 9, lambda: "none was evicted")
        limit = metric(own_server, "keystead_request_memory_limit_bytes")
        assert 0 < metric(own_server, "keystead_request_memory_bytes") <= limit == 128 * MEBIBYTE
        assert own_server.call("ListKeys").status == 200


def test_long_headers_count(own_server):
    with Crowd(own_server, unfinished.long_headers, 20):
        used = "keystead_request_memory_bytes"
        eventually(lambda: metric(own_server, used) > 20 * 63_000, 4, lambda: "they are free")


def test_a_response_counts_until_it_is_read(own_server):
    with http2.Connection(own_server) as connection:
        # SETTINGS_INITIAL_WINDOW_SIZE = 0: the node may send no data.
        connection.send(http2.SETTINGS, payload=(4).to_bytes(2) + bytes(4))
        connection.call(1, "/.well-known/jwks.json")
        connection.end(1)
        connection.receive(http2.HEADERS, stream=1)
        assert metric(own_server, "keystead_request_memory_bytes") > 0
    eventually(lambda: metric(own_server, "keystead_request_memory_bytes") == 0, 30, str)


def test_the_operations_listener_buffers_little(own_server):
    address = urllib3.util.parse_url(own_server.operations)
    with socket.create_connection((address.host, address.port), 30) as connection:
        connection.sendall(b"GET /healthz HTTP/1.1\r\nX: ".ljust(64 * 1024, b"x"))
        assert connection.recv(4096).startswith(b"HTTP/1.1 431")


@pytest.mark.matrix
@pytest.mark.parametrize("operation", largest.operations())
def test_the_largest_requests_of_an_operation(largest_node, operation):
    measure_memory.send_largest(largest_node, operation)
    assert peak(largest_node) < 1024


@pytest.fixture(scope="module")
def largest_node(tmp_path_factory):
    node = measure_memory.new_node(tmp_path_factory.mktemp("largest"), with_tls=False).start()
    yield node
    assert node.stop() == 0
