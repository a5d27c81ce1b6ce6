"""Headers that affect a decision are honoured or refused, and bearer secrets need TLS."""

import contextlib
import hmac
import http.client
import json

import grpc
import pytest
from support.node import ACCOUNT, serving
from support.protos import SERVICE
from support.security import last_warning, report, unsafe_uses

SETTINGS = {
    "transit": {"account": ACCOUNT},
    "proxies": {"trusted": ["127.0.0.1"], "forwarded": True},
}
RANDOM = "/v1/transit/random"
FORM = ("Content-Type", "application/x-www-form-urlencoded")
ROLE = f"arn:aws:iam::{ACCOUNT}:role/web"


@pytest.fixture(scope="module")
def proxied(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("proxied"), SETTINGS) as server:
        yield server


@pytest.fixture(scope="module")
def strict(tmp_path_factory):
    variables = {"KEYSTEAD_SECURITY_REQUIRE_TLS_FOR_SECRETS": "true"}
    with serving(tmp_path_factory.mktemp("strict"), SETTINGS, variables) as server:
        yield server


def post(server, path, headers, body="{}"):
    """Returns the text of the response. `headers` may repeat a name."""
    with contextlib.closing(http.client.HTTPConnection(server.host, server.port, 30)) as connection:
        connection.putrequest("POST", path)
        for name, value in [*headers, ("Content-Length", len(body))]:
            connection.putheader(name, value)
        connection.endheaders(body.encode())
        return connection.getresponse().read().decode()


def token_header(server):
    key_id, secret = server.credentials()
    proof = hmac.new(secret.encode(), b"keystead transit token", "sha256").hexdigest()
    return ("X-Vault-Token", f"ks.{key_id}.{proof}")


@pytest.mark.parametrize(
    "name",
    ["x-amz-target", "x-amz-source-arn", "x-keystead-if-policy", "amz-sdk-invocation-id"],
)
def test_two_values_in_aws_json(proxied, name):
    assert f"'{name}' is repeated" in post(proxied, "/", [(name, "a"), (name, "b")])


@pytest.mark.parametrize(
    "name", ["x-vault-token", "authorization", "x-vault-namespace", "x-vault-wrap-ttl"]
)
def test_two_values_in_transit(proxied, name):
    headers = [token_header(proxied), (name, ""), (name, "b")]
    assert f"'{name}' is repeated" in post(proxied, RANDOM, headers)


def test_the_same_value_twice(proxied):
    assert "random_bytes" in post(proxied, RANDOM, [token_header(proxied)] * 2)


@pytest.mark.parametrize("name", ["x-amz-source-arn", "x-keystead-if-policy"])
def test_a_value_that_is_not_ascii(proxied, name):
    assert f"'{name}' must be ASCII" in post(proxied, "/", [(name, "é")])


@pytest.mark.parametrize(
    "more",
    [
        [("authorization", "Bearer other")],
        [("keystead-region", "us-east-1"), ("keystead-region", "eu-west-1")],
        [("keystead-role-arn", ROLE)],
    ],
    ids=lambda more: more[0][0],
)
def test_metadata_that_contradicts_the_rest(proxied, more):
    token = proxied.client("sts").get_session_token()["Credentials"]["SessionToken"]
    metadata = [("authorization", f"Bearer {token}"), ("x-forwarded-proto", "https")]
    with grpc.insecure_channel(f"127.0.0.1:{proxied.port}") as channel:
        list_keys = channel.unary_unary(f"/{SERVICE}/ListKeys")
        list_keys(b"", metadata=metadata, timeout=30)
        with pytest.raises(grpc.RpcError, match=more[0][0]):
            list_keys(b"", metadata=metadata + more, timeout=30)


def send_secret(server, kind, *headers):
    key_id, secret = server.credentials()
    path, own_headers, body = {
        "token": (RANDOM, [token_header(server)], "{}"),
        "secret_id": ("/v1/auth/a/login", [], json.dumps({"role_id": key_id, "secret_id": secret})),
        "jwt": ("/v1/auth/a/login", [], json.dumps({"role": ROLE, "jwt": "a.b.c"})),
        "sts": ("/", [FORM], "Action=AssumeRoleWithWebIdentity&WebIdentityToken=a.b.c"),
    }[kind]
    return post(server, path, [*own_headers, *headers], body)


@pytest.mark.parametrize("kind", ["token", "secret_id", "jwt", "sts"])
def test_secrets_over_plain_http(proxied, strict, kind):
    secure = ("X-Forwarded-Proto", "https")
    remote = ("X-Forwarded-For", "192.0.2.1")
    for headers, is_in_clear in [
        ([("X-Forwarded-Proto", "http")], True),
        ([secure, ("X-Forwarded-Proto", "é, http")], True),
        ([remote], True),
        ([remote, secure], False),
        ([], False),
    ]:
        assert ("need TLS" in send_secret(strict, kind, *headers)) == is_in_clear
        before = unsafe_uses(proxied, "secret_without_tls")
        assert "need TLS" not in send_secret(proxied, kind, *headers)
        assert unsafe_uses(proxied, "secret_without_tls") == before + is_in_clear
        assert ("without TLS" in last_warning(proxied)) == is_in_clear


def test_a_signature_needs_no_tls(strict):
    assert strict.call("ListKeys", headers={"X-Forwarded-Proto": "http"}).status == 200


def test_the_start_and_the_report_name_the_setting(proxied, strict):
    for server in proxied, strict:
        for text in server.output(), str(report(server)["UnsafeSettings"]):
            assert ("security.require_tls_for_secrets" in text) == (server is proxied)
