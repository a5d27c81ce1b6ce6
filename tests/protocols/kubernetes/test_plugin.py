"""The plugin API, against three nodes. test_api_server.py has a real API server as the client."""

import contextlib
import socket
import stat
import subprocess

import grpc
import pytest
from protocols.kubernetes.plugin import Plugin, messages
from support import http2
from support.certificates import DAY
from support.cluster import running
from support.node import clean_environment, eventually
from support.people import iam_of

SEED = bytes(range(32))


@pytest.fixture(scope="module")
def cluster():
    with running() as cluster:
        yield cluster


@pytest.fixture
def prepared(cluster):
    with Plugin(cluster) as plugin:
        # An election on a busy machine may take longer than the default.
        plugin.options["timeout"] = "30s"
        yield plugin


@pytest.fixture(params=["access key", "certificate"])
def plugin(prepared, request):
    if request.param == "certificate":
        prepared.use_certificate()
    return prepared.start()


@contextlib.contextmanager
def failing(code, *words):
    with pytest.raises(grpc.RpcError) as caught:
        yield
    assert caught.value.code().name == code, caught.value.details()
    for word in words:
        assert word in caught.value.details()


def encrypt(plugin, plaintext=SEED):
    return plugin.ask("Encrypt", plaintext=plaintext)


def decrypt(plugin, encrypted):
    return plugin.ask("Decrypt", ciphertext=encrypted.ciphertext, key_id=encrypted.key_id).plaintext


def test_the_key_id_changes_with_the_key_and_its_material_only(plugin):
    status, first = plugin.ask("Status"), encrypt(plugin)
    assert (status.version, status.healthz, status.key_id) == ("v2", "ok", first.key_id)
    material = plugin.kms.describe_key(KeyId=plugin.key)["KeyMetadata"]["CurrentKeyMaterialId"]
    assert first.key_id == f"{plugin.key}#{material[:32]}"
    plugin.restart()
    assert plugin.ask("Status") == status
    plugin.kms.rotate_key_on_demand(KeyId=plugin.key)
    second = encrypt(plugin)
    assert plugin.ask("Status").key_id == second.key_id != first.key_id
    other = plugin.kms.create_key()["KeyMetadata"]["Arn"]
    plugin.kms.update_alias(AliasName=plugin.alias, TargetKeyId=other)
    assert plugin.ask("Status").key_id.startswith(other)
    assert decrypt(plugin, first) == decrypt(plugin, second) == SEED


def test_an_alias_needs_no_prefix(prepared):
    prepared.options["key"] = prepared.alias.removeprefix("alias/")
    assert encrypt(prepared.start()).key_id.startswith(prepared.key)


def test_errors_name_the_key_and_the_permission(plugin):
    encrypted = encrypt(plugin)
    plugin.allow("kms:Encrypt")
    with failing("PERMISSION_DENIED", f"kms:Decrypt with the key {plugin.key} ", plugin.user.arn):
        plugin.ask("Status")
    plugin.allow("kms:Decrypt")
    with failing("PERMISSION_DENIED", f"kms:Encrypt with the key {plugin.alias} "):
        plugin.ask("Status")
    assert decrypt(plugin, encrypted) == SEED
    plugin.kms.disable_key(KeyId=plugin.key)
    with failing("FAILED_PRECONDITION", f"DisabledException: {plugin.key} is disabled"):
        decrypt(plugin, encrypted)
    eventually(lambda: "DisabledException" in plugin.output(), 30, plugin.output)
    assert plugin.user.access_key[1] not in plugin.output()


def test_the_socket_is_private_and_opens_only_this_clusters_data(prepared):
    encrypted = encrypt(prepared.start())
    assert stat.S_IMODE(prepared.socket.stat().st_mode) == 0o600
    prepared.restart(cluster="another")
    foreign = prepared.kms.encrypt(KeyId=prepared.key, Plaintext=SEED)["CiphertextBlob"]
    for ciphertext in (encrypted.ciphertext, foreign, b"nonsense"):
        with failing("INVALID_ARGUMENT", "InvalidCiphertextException", "--cluster"):
            prepared.ask("Decrypt", ciphertext=ciphertext, key_id=encrypted.key_id)


def test_limits(prepared):
    largest = encrypt(prepared.start(), bytes(768))
    assert len(largest.ciphertext) < 1000 and len(largest.key_id) < 1000
    assert decrypt(prepared, largest) == bytes(768)
    for length in (0, 769):
        with failing("INVALID_ARGUMENT", "1 to 768"):
            encrypt(prepared, bytes(length))
    with failing("INVALID_ARGUMENT", "1 to 1024"):
        prepared.ask("Decrypt", ciphertext=bytes(1025), key_id=largest.key_id)


def test_nodes_that_hang_or_are_dead(cluster, plugin):
    encrypted = encrypt(plugin)
    for node in cluster.nodes:
        node.pause()
        try:
            assert decrypt(plugin, encrypted) == SEED
        finally:
            node.resume()
    cluster.nodes[0].kill()
    plugin.restart()
    assert decrypt(plugin, encrypted) == SEED
    cluster.start()


def test_it_starts_before_keystead_and_its_credentials(cluster, prepared):
    cluster.kill()
    prepared.file.unlink()
    prepared.options["timeout"] = "2s"
    prepared.start()
    with failing("UNAVAILABLE", "no credentials", str(prepared.file)):
        prepared.ask("Status")
    prepared.write_credentials(*prepared.user.access_key)
    with failing("UNAVAILABLE", *(f"connect to {node.endpoint}" for node in cluster.nodes)):
        prepared.ask("Status")
    cluster.start()
    assert prepared.ask("Status").healthz == "ok"


def test_new_credentials_need_no_restart(prepared):
    encrypted, iam, name = encrypt(prepared.start()), iam_of(prepared.node), prepared.user.name
    iam.delete_access_key(UserName=name, AccessKeyId=prepared.user.access_key[0])
    with failing("UNAUTHENTICATED", "UnrecognizedClientException"):
        decrypt(prepared, encrypted)
    new = iam.create_access_key(UserName=name)["AccessKey"]
    prepared.write_credentials(new["AccessKeyId"], new["SecretAccessKey"])
    assert decrypt(prepared, encrypted) == SEED
    prepared.use_certificate(begins=-2 * DAY, ends=-DAY)
    prepared.restart(timeout="2s")
    with failing("UNAVAILABLE", "tls.crt is valid"):
        decrypt(prepared, encrypted)
    prepared.use_certificate()
    assert decrypt(prepared, encrypted) == SEED


STATUS = "/v2.KeyManagementService/Status"


def test_the_authority_may_be_the_path_of_the_socket(prepared):
    """Kubernetes before 1.32 sends the path; newer versions of grpc-go encode its slashes."""
    prepared.start()
    path = str(prepared.socket)
    for authority in (path, path.replace("/", "%2F"), "/a" * 200):
        options = [("grpc.default_authority", authority), ("grpc.use_local_subchannel_pool", 1)]
        with grpc.insecure_channel(f"unix://{path}", options) as channel:
            # Later calls refer to earlier headers. The metadata pushes these out of the table.
            for number in range(12):
                metadata = [("filler", f"{number}" * 300)]
                reply = channel.unary_unary(STATUS)(b"", timeout=60, metadata=metadata)
                assert messages()["v2.StatusResponse"].FromString(reply).healthz == "ok"


def test_an_authority_as_go_encodes_it(prepared):
    """Go names `:authority` by its index, and refers to the whole field in later requests."""
    prepared.start()
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(60)
        client.connect(str(prepared.socket))
        with http2.Connection(None, client) as connection:
            start = b"\x83\x86\x04" + http2.text(STATUS)
            end = b"\0" + http2.text("content-type") + http2.text("application/grpc")
            path = b"\x41" + http2.text("%2Frun%2Fkeystead-kms%2Fkms.sock")
            for stream, authority in [(1, path), (3, b"\xbe")]:
                connection.send(http2.HEADERS, http2.END_HEADERS, stream, start + authority + end)
                connection.end(stream)
                reply = connection.receive(http2.DATA, http2.RST_STREAM, stream=stream)
                assert prepared.key.encode() in reply.payload


def test_mistakes_stop_the_start_and_disturb_nothing(prepared):
    prepared.start()
    certificate = {"tls-certificate": "a", "tls-key": "b"}
    for options, words in [
        ({}, "another process listens there"),
        ({"socket": prepared.file}, "is no socket"),
        ({"socket": "unix:///@kms"}, "abstract socket"),
        ({"socket": "x" * 108}, "at most 107 bytes"),
        ({"key": "not a name"}, "alias/NAME"),
        ({"timeout": "0s"}, "100ms to 60s"),
        ({"endpoint-url": "http://kms.example"}, "only on the loopback address"),
        ({"endpoint-url": f"http://127.0.0.1:{prepared.node.port}", **certificate}, "needs https"),
    ]:
        how = {"env": clean_environment(**prepared.environment), "text": True, "timeout": 60}
        done = subprocess.run(prepared.command(**options), capture_output=True, **how)
        assert done.returncode != 0 and words in done.stderr, options
    assert prepared.ask("Status").healthz == "ok"
