"""A client of gRPC computes its token from an access key. A captured token is of little use."""

import datetime
import hmac
import importlib
import json
import time

import grpc
import pytest
from support.audit_trail import in_file
from support.cluster import running
from support.node import ACCOUNT, REGION
from support.people import iam_of, new_user
from support.policies import allow
from support.protos import PACKAGE, generated, message  # noqa: F401
from support.sessions import assume, keys_of, new_role
from support.vault_api import Vault, lasting_token

pytestmark = pytest.mark.usefixtures("generated")

TRANSIT = {"transit": {"account": ACCOUNT}}
UNAUTHENTICATED = "UNAUTHENTICATED"
STS = "keystead.sts.v1"


def timed_token(access_key, region=REGION, age=0):
    (key_id, secret), seconds = access_key, int(time.time()) - age
    text = f"keystead timed token\n{region}\n{seconds}"
    return f"kt.{key_id}.{seconds}.{hmac.new(secret.encode(), text.encode(), 'sha256').hexdigest()}"


def call(node, token, operation="ListKeys", **fields):
    """Returns the status, and the text of the error. An operation of STS has the prefix `sts:`."""
    service, _, operation = operation.rpartition(":")
    with open(node.authority, "rb") as file:
        tls = grpc.ssl_channel_credentials(file.read())
    with grpc.secure_channel(f"localhost:{node.port}", tls) as channel:
        if service:
            stub = importlib.import_module(f"{STS}.service_pb2_grpc").SecurityTokenServiceStub
            request = getattr(importlib.import_module(f"{STS}.service_pb2"), f"{operation}Request")
        else:
            stub = importlib.import_module(f"{PACKAGE}.service_pb2_grpc").KeyManagementServiceStub
            request = message(f"{operation}Request")
        metadata = [("authorization", f"Bearer {token}")]
        try:
            getattr(stub(channel), operation)(request(**fields), metadata=metadata, timeout=30)
        except grpc.RpcError as error:
            return error.code().name, error.details()
    return "OK", ""


@pytest.fixture(scope="module")
def node():
    with running(TRANSIT, {"KEYSTEAD_LOG": "debug"}, size=1) as cluster:
        yield cluster.nodes[0]


@pytest.fixture
def user(node):
    return new_user(node, allow(["kms:ListKeys", "kms:GenerateRandom", "sts:*"]))


def test_a_token_has_the_rights_of_its_access_key_until_that_is_deactivated(node, user):
    token, key_id = timed_token(user.access_key), user.access_key[0]
    assert call(node, token)[0] == "OK"
    assert call(node, token, "ListAliases")[0] == "PERMISSION_DENIED"
    iam_of(node).update_access_key(UserName=user.name, AccessKeyId=key_id, Status="Inactive")
    assert call(node, token)[0] == UNAUTHENTICATED
    records = [one for one in in_file(node) if one["userIdentity"].get("accessKeyId") == key_id]
    assert [one["eventName"] for one in records] == ["ListKeys", "ListAliases", "ListKeys"]
    assert token[-64:] not in json.dumps(in_file(node)) + node.output()


def test_a_captured_token_fails_after_five_minutes(clock):
    with running(TRANSIT, {"KEYSTEAD_TEST_CLOCK": str(clock.file)}, size=1) as cluster:
        [node] = cluster.nodes
        token = timed_token(node.credentials(ACCOUNT))
        clock.set(datetime.timedelta(seconds=270))
        assert call(node, token)[0] == "OK"
        clock.set(datetime.timedelta(seconds=301))
        status, cause = call(node, token)
        assert status == UNAUTHENTICATED and "lasts five minutes" in cause


def test_a_captured_token_works_in_no_other_region_or_protocol(node, user):
    # STS accepts signatures for aws-global.
    for region in "eu-north-1", "aws-global":
        for operation in "ListKeys", "sts:GetCallerIdentity":
            status, cause = call(node, timed_token(user.access_key, region), operation)
            assert status == UNAUTHENTICATED and REGION in cause
    token = timed_token(user.access_key)
    vault = Vault(node.endpoint, token, node.authority)
    assert "only over gRPC" in vault.error("random/8")
    proof = token.rpartition(".")[2]
    assert vault.with_token(f"ks.{user.access_key[0]}.{proof}").status("random/8") == 403
    assert vault.status("/auth/approle/login", role_id=user.access_key[0], secret_id=token) == 400


def test_only_a_role_gives_a_longer_session(node, user):
    token, role = timed_token(user.access_key), new_role(node, allow("kms:ListKeys"))
    assert call(node, token, "sts:GetSessionToken")[0] == "PERMISSION_DENIED"
    assert "with a timed token" in call(node, token, "sts:GetFederationToken", name="guest")[1]
    session = {"role_arn": role["Arn"], "role_session_name": "app"}
    assert call(node, token, "sts:AssumeRole", **session)[0] == "OK"


def test_each_refusal_names_its_cause_and_no_secret(node, user):
    key_id, secret = user.access_key
    token = timed_token(user.access_key)
    _, _, seconds, proof = token.split(".")
    session = keys_of(assume(user.client("sts"), new_role(node)))
    for wrong, cause in [
        (
            lasting_token(node, user),
            "non-expiring token works only in Vault's API. For gRPC, compute",
        ),
        (f"{key_id}:{secret}", "ACCESS_KEY_ID:SECRET. For gRPC, compute"),
        (timed_token((key_id, secret[::-1])), "Check the secret access key"),
        (timed_token(session[:2]), "needs a long-term access key"),
        (timed_token(user.access_key, age=-400), "ahead of the node's clock"),
        (f"kt.{key_id}.{seconds}000.{proof}", "seconds since 1970"),
        (f"kt.{key_id}.{int(seconds) + 1}.{proof}", "does not match"),
        (f"kt.{key_id}.{seconds}.", "does not match"),
        (f"kt.{key_id}.0{seconds}.{proof}", "kt.ACCESS_KEY_ID.TIME.PROOF"),
        (f"kt.{key_id}.{proof}", "kt.ACCESS_KEY_ID.TIME.PROOF"),
        (f"kt.{secret}.{seconds}.{proof}", "invalid"),
    ]:
        status, text = call(node, wrong)
        assert status == UNAUTHENTICATED and cause in text, text
        assert secret not in text and proof not in text
    assert secret not in json.dumps(in_file(node)) + node.output()


def test_a_token_needs_tls(server):
    stub = importlib.import_module(f"{PACKAGE}.service_pb2_grpc").KeyManagementServiceStub
    metadata = [("authorization", f"Bearer {timed_token(server.credentials())}")]
    channel = grpc.insecure_channel(f"localhost:{server.port}")
    with channel, pytest.raises(grpc.RpcError, match="need TLS"):
        stub(channel).ListKeys(message("ListKeysRequest")(), metadata=metadata, timeout=30)
