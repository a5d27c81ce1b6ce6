"""Commands, KMIP clients and gateways find a node that serves, or say that there is none."""

import contextlib
import functools
import http.server
import json
import os
import socket
import ssl
import threading

import hvac
import pytest
import urllib3
from grpc_health.v1 import health_pb2, health_pb2_grpc
from kmip.pie.client import ProxyKmipClient
from protocols.kmip.kmip_site import enrol
from protocols.kmip.ttlv import Refusal
from protocols.kubernetes.plugin import Plugin
from protocols.tang.tang_site import gateway_of
from protocols.xks.test_xks import Xks
from support import http2, ports
from support.audit_answers import console, tailing
from support.audit_trail import keystead, output
from support.cluster import running
from support.node import ACCOUNT, clean_environment, eventually
from support.vault_api import is_listening

# PyKMIP takes several hosts, but only one port.
KMIP_HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"]


@pytest.fixture(scope="module")
def cluster():
    [port], hosts = ports.take(1), iter(KMIP_HOSTS)

    def with_kmip(node):
        node.kmip_port = port
        node.own["kmip"] = {"listen": f"{next(hosts)}:{port}", "account": ACCOUNT}
        return contextlib.nullcontext()

    with running({"transit": {"account": ACCOUNT}}, within=with_kmip) as cluster:
        yield cluster


def write_profile(folder, cluster, machines):
    """Writes a folder as `cluster prepare` does. Returns a function that runs commands with it."""
    (host, clients, operators), (key, secret) = machines[0], cluster.accounts[ACCOUNT]
    (folder / "aws-config").write_text(
        f"[profile admin]\nendpoint_url = https://{host}:{clients}\nregion = {cluster.region}\n"
        f"aws_access_key_id = {key}\naws_secret_access_key = {secret}\n"
    )
    (folder / "ca.pem").write_bytes(cluster.authority.pem)
    cluster.operators.issue(dns=["admin"]).write(folder / "operator.crt", folder / "operator.key")
    (folder / "operator-address").write_text(f"{host}:{operators}\n")
    (folder / "machine-addresses").write_text("".join("{} {} {}\n".format(*it) for it in machines))
    return lambda *arguments: keystead(*arguments, "--profile", str(folder))


def machines_of(cluster):
    return [("127.0.0.1", it.ports["clients"], it.ports["operators"]) for it in cluster.nodes]


def count_keys(node):
    return len(node.client().list_keys()["Keys"])


@contextlib.contextmanager
def dead(node):
    node.kill()
    try:
        yield
    finally:
        node.launch()


@contextlib.contextmanager
def silent(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


@contextlib.contextmanager
def sealed(node):
    node.done("seal", "now")
    eventually(lambda: "sealed" in node.run("status").stdout.lower(), 60, node.last_words)
    try:
        yield
    finally:
        node.done("unseal", "--automatic")


@pytest.mark.parametrize("fault", [dead, silent, sealed])
def test_commands_pass_over_the_first_machine(cluster, tmp_path, fault):
    first, second, _ = cluster.settle().nodes
    second.lead()
    run, before = write_profile(tmp_path, cluster, machines_of(cluster)), count_keys(second)
    with fault(first):
        assert second.name in output(run("cluster", "status"))
        output(run("key", "create"))
        assert count_keys(second) == before + 1
        if fault is dead:
            assert "CreateKey" in run("audit", "search", "--operation", "CreateKey").stdout
            assert "SYMMETRIC_DEFAULT" in run("inventory", "--output", "json").stdout
            assert "about one node" in run("seal", "now").stderr
            assert "about one node" in run("backup", "create", "--local", tmp_path / "b").stderr
            assert run("key", "list", "--endpoint-url", first.endpoint).returncode == 1
            address = f"127.0.0.1:{first.ports['operators']}"
            assert run("cluster", "status", "--address", address).returncode == 1


@pytest.mark.parametrize("command", ["cluster status", "cluster report"])
def test_a_status_does_not_wait_for_the_health_of_a_hanging_member(cluster, command):
    """The reason tells that the node has waited only for its short request for the version."""
    first, second, third = cluster.settle().nodes
    first.lead()

    def has_given_up_early():
        health = json.loads(first.done(*command.split(), "--json"))["Health"]
        reasons = {one["Member"]: one["Reason"] for one in health["NotAsked"]}
        return second.name in health["Asked"] and "its version" in reasons[third.name]

    with silent(third):
        # On a busy machine, a second member may be slow too.
        eventually(has_given_up_early, 30, first.last_words)


def test_running_commands_outlast_their_machine(cluster, tmp_path):
    first, second, _ = cluster.settle().nodes
    second.lead()
    write_profile(tmp_path, cluster, machines_of(cluster))
    with (
        console(clean_environment(), "--profile", tmp_path) as get,
        tailing(first, "--operation", "CreateKey", profile=tmp_path) as printed,
        dead(first),
    ):
        key = second.client().create_key()["KeyMetadata"]["KeyId"]
        assert key in get("keys")
        assert second.name in get("cluster")
        eventually(lambda: key in printed(), 60, printed)


@contextlib.contextmanager
def failing_node(cluster, outcome):
    """Gives the port of a server that fails each call, and states this outcome."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["Content-Length"]))
            body = json.dumps({"__type": "KMSInternalException", "keysteadOutcome": outcome})
            self.send_response(500)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*cluster.tls)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


@pytest.mark.parametrize(("outcome", "status", "new_keys"), [("NOT_DONE", 0, 1), ("UNKNOWN", 4, 0)])
def test_a_change_moves_on_only_if_it_was_not_made(cluster, tmp_path, outcome, status, new_keys):
    node = cluster.settle().nodes[0]
    before = count_keys(node)
    with failing_node(cluster, outcome) as port:
        # Each entry has a head start, so a busy processor does not let the real node overtake.
        failing = [(host, port, port) for host in ("127.0.0.1", "localhost")]
        run = write_profile(tmp_path, cluster, failing + machines_of(cluster))
        assert run("key", "create").returncode == status
        assert count_keys(node) == before + new_keys
        output(run("key", "list"))


def test_a_profile_follows_the_members(cluster, tmp_path):
    member = machines_of(cluster.settle())[0]
    listed = tmp_path / "machine-addresses"
    run = write_profile(tmp_path, cluster, [member])
    listed.unlink()
    output(run("cluster", "status"))
    assert f"\n127.0.0.1 9470 {member[2]}\n" in listed.read_text()

    [port] = ports.take(1)
    run = write_profile(tmp_path, cluster, [("localhost", port, port), member])
    assert "localhost has left" in run("cluster", "status").stderr
    assert f"localhost {port} {port} removed" in listed.read_text()
    assert f"https://127.0.0.1:{member[1]}\n" in (tmp_path / "aws-config").read_text()
    assert "about one node" in run("status").stderr


def test_a_node_without_a_quorum_turns_its_clients_away(cluster, tmp_path):
    first, second, third = cluster.settle().nodes
    client, port = enrol(first, "database"), first.kmip_port
    run = write_profile(tmp_path, cluster, machines_of(cluster))
    vault = hvac.Client(first.endpoint, verify=first.authority)

    def pykmip(*hosts):
        return ProxyKmipClient(",".join(hosts), port, *client.files, config_file=os.devnull)

    with client.connect(first) as busy:
        key = busy.create()
        with dead(second), dead(third), first.channel() as channel:
            eventually(lambda: not first.is_ready, 60, first.last_words)
            assert vault.sys.read_health_status().status_code == 503
            answer = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest())
            assert answer.status == answer.NOT_SERVING
            assert first.name in output(run("cluster", "status"))
            eventually(lambda: not is_listening(port), 60, first.last_words)
            with pytest.raises(Refusal, match="GENERAL_FAILURE"):
                busy.get(key)
            assert busy.reader.read(1) == b""
            first.pause()
    # The pause keeps the first node in its outage while the others recover.
    try:
        eventually(lambda: second.is_ready and third.is_ready, 60, cluster.last_words)
        eventually(functools.partial(fetches, pykmip(*KMIP_HOSTS), key), 60, cluster.last_words)
    finally:
        first.resume()
    eventually(functools.partial(fetches, pykmip(KMIP_HOSTS[0]), key), 60, first.last_words)


def test_an_idle_kmip_connection_outlasts_a_time_without_a_quorum(cluster):
    """Ceph's gateway never connects again."""
    first, second, third = cluster.settle().nodes
    with enrol(first, "gateway").connect(first) as idle:
        key = idle.create()
        with silent(second), silent(third):
            eventually(lambda: not is_listening(first.kmip_port), 60, first.last_words)
        cluster.settle()
        eventually(lambda: is_listening(first.kmip_port), 60, first.last_words)
        assert len(idle.get(key)) == 32


def fetches(client, key):
    with contextlib.suppress(ConnectionError), client:
        return len(client.get(key).value) == 32


def test_gateways_are_ready_while_any_node_serves(cluster, tmp_path):
    first, second, _ = cluster.settle().nodes
    addresses = of_tang, of_xks, of_plugin = [f"127.0.0.1:{port}" for port in ports.take(3)]
    key = first.client().create_key(KeySpec="HMAC_256", KeyUsage="GENERATE_VERIFY_MAC")
    xks = Xks(tmp_path, first, [key["KeyMetadata"]["KeyId"]], KEYSTEAD_OPERATIONS_LISTEN=of_xks)
    xks.arguments += [f"--endpoint-url={node.endpoint}" for node in cluster.nodes]

    def get(address, page):
        return urllib3.request("GET", f"http://{address}/{page}", timeout=60)

    def await_all(status, gauge):
        def have_it():
            return tang.request("GET", "/readyz").status == status and all(
                get(address, "readyz").status == status
                and f"keystead_gateway_ready {gauge}" in get(address, "metrics").data.decode()
                for address in addresses
            )

        eventually(have_it, 90, cluster.last_words)

    with (
        gateway_of(cluster.nodes, tmp_path, f"--operations-listen={of_tang}") as tang,
        Plugin(cluster) as plugin,
        xks,
    ):
        plugin.options["operations-listen"] = of_plugin
        plugin.start()
        with dead(first):
            await_all(200, 1)
            assert tang.request("GET", "/nobody/adv").status == 404
            assert b'requests_total{outcome="refused"} 1' in get(of_tang, "metrics").data
            with dead(second):
                await_all(503, 0)
                assert {get(address, "healthz").status for address in addresses} == {200}
            await_all(200, 1)
    cluster.settle()


def test_a_grpc_client_is_sent_away_without_a_quorum_and_keeps_its_watch(cluster, tmp_path):
    first, second, third = cluster.settle().nodes
    token = output(write_profile(tmp_path, cluster, machines_of(cluster))("token")).strip()
    tls = ssl.create_default_context(cafile=first.authority)
    tls.set_alpn_protocols(["h2"])
    plain = socket.create_connection((first.host, first.port), 30)
    with http2.Connection(first, tls.wrap_socket(plain, server_hostname="localhost")) as client:

        def is_serving():
            message = client.receive(http2.DATA, stream=1).payload[5:]
            answer = health_pb2.HealthCheckResponse.FromString(message)
            return answer.status == answer.SERVING

        with dead(second), dead(third):
            eventually(lambda: not first.is_ready, 60, first.last_words)
            client.call(1, "/grpc.health.v1.Health/Watch")
            client.end(1)
            while is_serving():
                pass
            metadata = [("authorization", f"Bearer {token}")]
            client.call(3, "/keystead.kms.v1.KeyManagementService/CreateKey", metadata)
            client.end(3)
            assert client.receive(http2.GOAWAY).payload[4:8] == bytes(4)
            client.send(http2.PING, http2.ACK, payload=client.receive(http2.PING).payload)
        assert is_serving()
