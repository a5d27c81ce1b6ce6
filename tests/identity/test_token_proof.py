"""A session token is a bearer token only together with the proof of its secret."""

import contextlib
import hmac
import subprocess
import urllib.parse

import grpc
import pytest
from support.certificates import Authority
from support.node import Server, binary
from support.security import STRICT, last_warning, unsafe_uses
from support.sessions import keys_of

KIND = "token_without_proof"


@contextlib.contextmanager
def with_tls(folder, environment, settings=None):
    authority = Authority("servers")
    certificate, key = authority.issue(dns=["localhost"]).write(folder / "c.pem", folder / "c.key")
    (folder / "ca.pem").write_bytes(authority.pem)
    settings = {"tls": {"certificate": certificate, "key": key}} | (settings or {})
    server = Server(folder, settings, environment)
    server.authority = str(folder / "ca.pem")
    server.initialise().start()
    credentials = grpc.ssl_channel_credentials(authority.pem)
    try:
        with grpc.secure_channel(f"localhost:{server.port}", credentials) as server.channel:
            yield server
    finally:
        assert server.stop() == 0


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    with with_tls(tmp_path_factory.mktemp("strict"), STRICT) as server:
        yield server


@pytest.fixture(scope="module")
def lenient(tmp_path_factory):
    with with_tls(tmp_path_factory.mktemp("lenient"), {}) as server:
        yield server


def call(server, token, proof=None, method="kms.v1.KeyManagementService/ListKeys"):
    """Calls with an empty message: "OK", or the text of the refusal."""
    metadata = [("authorization", f"Bearer {token}")]
    metadata += [("keystead-token-proof", proof)] if proof is not None else []
    try:
        server.channel.unary_unary(f"/keystead.{method}")(b"", metadata=metadata, timeout=30)
    except grpc.RpcError as error:
        assert error.code() == grpc.StatusCode.UNAUTHENTICATED
        return error.details()
    return "OK"


def proof_of(secret):
    """As docs/guarantees/cryptography.md#bearer-tokens says."""
    return hmac.new(secret.encode(), b"keystead bearer token", "sha256").hexdigest()


def session(server, **more):
    return keys_of(server.client("sts").get_session_token(**more))


def token_command(server, credentials=(), **more):
    names = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")
    more |= dict(zip(names, credentials, strict=False))
    environment = server.shell(AWS_CA_BUNDLE=server.authority, **more)
    return subprocess.run(
        [binary(), "token"], env=environment, capture_output=True, text=True, check=True
    )


def test_a_leaked_session_token_is_refused(strict):
    sts = strict.client("sts", credentials=session(strict))
    url = sts.generate_presigned_url("get_caller_identity", HttpMethod="GET")
    query = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(url).query))
    token = query["X-Amz-Security-Token"]
    assert "needs the proof" in call(strict, token)
    assert "needs the proof" in call(strict, token, method="sts.v1.SecurityTokenService/AssumeRole")
    assert "does not match" in call(strict, f"{token}~{query['X-Amz-Signature']}")
    assert unsafe_uses(strict, KIND) == 0


@pytest.mark.parametrize("which", ["strict", "lenient"])
def test_only_the_proof_of_the_same_session_counts(request, which):
    server = request.getfixturevalue(which)
    # This size pads the token.
    _, secret, token = session(server, MinimumSessionTokenSize=1000)
    proof = proof_of(secret)
    assert call(server, f"{token}~{proof}") == call(server, token, proof) == "OK"
    for wrong in ("", proof[:-1], secret, proof_of(session(server)[1])):
        assert "does not match" in call(server, f"{token}~{wrong}")
        assert "does not match" in call(server, token, wrong)
    assert proof not in (server.folder / "audit.json").read_text() + server.output()


def test_without_the_setting_it_is_counted(lenient):
    before = unsafe_uses(lenient, KIND)
    _, secret, token = session(lenient)
    assert call(lenient, token) == "OK"
    assert "no proof" in last_warning(lenient)
    assert call(lenient, f"{token}~{proof_of(secret)}") == "OK"
    assert last_warning(lenient) == ""
    assert call(lenient, token[:-8]) != "OK"
    assert unsafe_uses(lenient, KIND) == before + 1


@pytest.mark.parametrize("which", ["strict", "lenient"])
def test_the_command_prints_a_proof(request, which):
    server = request.getfixturevalue(which)
    _, secret, token = keys = session(server)
    for done in (token_command(server), token_command(server, keys)):
        assert "~" in done.stdout and done.stderr == ""
        assert call(server, done.stdout.strip()) == "OK"
    assert done.stdout == f"{token}~{proof_of(secret)}\n"


def test_the_token_of_a_session_needs_no_answer(strict):
    # The port for operations is no STS.
    done = token_command(strict, session(strict), AWS_ENDPOINT_URL_STS=strict.operations)
    assert "cannot check the token" in done.stderr
    assert call(strict, done.stdout.strip()) == "OK"
