"""The certificates of members and of other Regions end on open connections. Renewals do no harm."""

import contextlib
import datetime
import importlib
import pathlib
import queue
import uuid

import grpc
import pytest
from cluster.machine_clock import MachineClock, needs_libfaketime
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from support import regions
from support.certificates import Authority
from support.cluster import running
from support.node import ACCOUNT, eventually
from support.protos import SERVICE, generated  # noqa: F401

pytestmark = [needs_libfaketime, pytest.mark.usefixtures("generated")]

HOUR = datetime.timedelta(hours=1)
TIMEOUT = 60


@pytest.fixture
def clock(tmp_path):
    return MachineClock(tmp_path)


def identity_file(node, name):
    return (node.data / "peer" / name).read_bytes()


def channel(caller, node, address):
    """Connects to a node, with a copy of the certificate that the caller has now."""
    credentials = grpc.ssl_channel_credentials(
        identity_file(node, "authority.crt"),
        identity_file(caller, "node.key"),
        identity_file(caller, "node.crt"),
    )
    name = f"member.{node.status()['ClusterId']}.keystead.internal"
    return grpc.secure_channel(address, credentials, [("grpc.ssl_target_name_override", name)])


@contextlib.contextmanager
def open_stream(caller, node):
    """Gives a function that tells whether a question is answered, always on the same stream."""
    messages = importlib.import_module("keystead.peer.v1.peer_pb2")
    questions = queue.SimpleQueue()
    with channel(caller, node, node.peers) as opened:
        ask = opened.stream_stream("/keystead.peer.v1.Peer/Ask")
        answers = ask(iter(questions.get, None), timeout=5 * TIMEOUT)

        def is_answered():
            questions.put(messages.Question(testify={}).SerializeToString())
            try:
                return not messages.Answer.FromString(next(answers)).refused
            except grpc.RpcError:
                return False

        yield is_answered
        questions.put(None)


@pytest.mark.parametrize("end", ["expiry", "new authority", "removal"])
def test_a_member(clock, end):
    with running(environment=clock.environment, size=3 if end == "removal" else 1) as cluster:
        node = cluster.await_leader()
        caller = cluster.followers[0] if end == "removal" else node
        with open_stream(caller, node) as is_answered:
            assert is_answered()
            if end == "expiry":
                clock.advance(23 * HOUR)
                assert is_answered()
                clock.advance(2 * HOUR)
            elif end == "new authority":
                node.done("cluster", "rotate-authority")
            else:
                assert caller.stop() == 0
                node.done("cluster", "remove", caller.name)
                eventually(lambda: len(node.polled_members()) == 2, TIMEOUT, node.last_words)
            assert not is_answered()


@pytest.mark.parametrize("end", ["expiry", "new authority", "removal"])
def test_another_region(clock, end):
    with regions.connected(size=1, environment=clock.environment) as both:
        [node], [caller] = both.here.nodes, both.there.nodes
        # A message that has only its first field, the sender.
        unsigned = b"\x0a\x10" + uuid.UUID(caller.status()["ClusterId"]).bytes
        with channel(caller, node, node.regions) as opened:
            greet = opened.unary_unary("/keystead.region.v1.RegionPeers/Greet")

            def reaches_the_check_of_signatures():
                return "does not hold" in greet.future(unsigned, timeout=TIMEOUT).details()

            eventually(reaches_the_check_of_signatures, TIMEOUT, node.last_words)
            if end == "expiry":
                clock.advance(25 * HOUR)
            elif end == "new authority":
                caller.done("cluster", "rotate-authority")
                regions.add(both.here, both.there)
            else:
                regions.remove(both.here, both.there)
            assert not reaches_the_check_of_signatures()


def connections_to(node):
    """The addresses from which connections to the node's port for members are established."""
    rows = (line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines())
    port = f":{node.ports['peers']:04X}"
    return {row[2] for row in rows if row[1].endswith(port) and row[3] == "01"}


def test_no_call_fails_while_members_renew_their_certificates(clock):
    with running(environment=clock.environment) as cluster, contextlib.ExitStack() as stack:
        authority = cluster.client_authorities[ACCOUNT]
        root = f"arn:aws:iam::{ACCOUNT}:root"
        cluster.callers[ACCOUNT] = authority.issue(uris=[root], ends=100 * HOUR)
        channels = [stack.enter_context(node.channel()) for node in cluster.nodes]

        def call_all():
            for opened in channels:
                opened.unary_unary(f"/{SERVICE}/CreateKey")(b"", timeout=TIMEOUT)

        def await_renewal(node, certificate, connections):
            def is_renewed():
                call_all()
                has_new_certificate = identity_file(node, "node.crt") != certificate
                return has_new_certificate and connections - connections_to(node)

            eventually(is_renewed, TIMEOUT, cluster.last_words)

        # The second jump passes the expiry of the first certificates.
        for _ in range(2):
            call_all()
            before = [
                (node, identity_file(node, "node.crt"), connections_to(node))
                for node in cluster.nodes
            ]
            clock.advance(13 * HOUR)
            for of_node in before:
                await_renewal(*of_node)


def sign_externally(node, authority, end):
    own = x509.load_pem_x509_certificate(identity_file(node, "node.crt"))
    builder = x509.CertificateBuilder().subject_name(own.subject).issuer_name(authority.name)
    builder = builder.public_key(own.public_key()).serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(own.not_valid_before_utc).not_valid_after(end)
    for extension in own.extensions:
        if not isinstance(extension.value, x509.AuthorityKeyIdentifier):
            builder = builder.add_extension(extension.value, extension.critical)
    signed = builder.sign(authority.key, hashes.SHA256())
    (node.data / "peer/node.crt").write_bytes(signed.public_bytes(serialization.Encoding.PEM))
    (node.data / "peer/authority.crt").write_bytes(authority.pem)


def test_a_member_loads_the_certificate_that_an_external_ca_has_renewed(clock):
    with running(environment=clock.environment, size=1) as cluster:
        [node], authority = cluster.nodes, Authority("external")
        assert node.stop() == 0
        sign_externally(node, authority, clock.now() - HOUR / 3600)
        node.start()

        def is_accepted():
            with open_stream(node, node) as is_answered:
                return is_answered()

        sign_externally(node, authority, clock.now() + HOUR)
        eventually(is_accepted, TIMEOUT, node.last_words)
