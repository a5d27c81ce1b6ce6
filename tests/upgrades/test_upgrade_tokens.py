"""New gRPC clients call every member of a cluster before, during and after its upgrade."""

import subprocess

import grpc
import pytest
from support.node import binary, eventually, example
from support.releases import SECOND
from support.sealing import unformed
from support.sessions import keys_of

pytestmark = pytest.mark.release

PATIENCE_SECONDS = 60
VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN")


def tokens(node):
    """What `keystead token` prints with this endpoint: for an access key, and for a session."""
    session = dict(zip(VARIABLES, keys_of(node.client("sts").get_session_token()), strict=True))
    return [
        subprocess.check_output([binary(), "token"], env=node.shell(**more), text=True).strip()
        for more in ({}, session)
    ]


def call_all(cluster, token):
    credentials = grpc.ssl_channel_credentials(cluster.authority.pem)
    for node in cluster.nodes:
        with grpc.secure_channel(f"localhost:{node.port}", credentials) as channel:
            list_keys = channel.unary_unary("/keystead.kms.v1.KeyManagementService/ListKeys")
            list_keys(b"", metadata=[("authorization", f"Bearer {token}")], timeout=30)


def run_rust_client(cluster, token, folder):
    """The example, for which `keystead token` prints this token. It calls both members in turn."""
    (folder / "keystead").write_text(f"#!/bin/sh\necho '{token}'\n")
    (folder / "keystead").chmod(0o755)
    nodes = ",".join(node.endpoint for node in cluster.nodes)
    environment = cluster.nodes[0].shell(PATH=str(folder), KEYSTEAD_NODES=nodes)
    return subprocess.check_output([example("token_command")], env=environment, text=True)


def test_tokens_get_their_proof_when_all_members_know_it(tmp_path):
    with unformed(size=2) as cluster:
        for node in cluster.nodes:
            node.program = SECOND.program()
        first, second = cluster.form().nodes
        kms = first.client()
        key = kms.create_key()["KeyMetadata"]["KeyId"]
        kms.create_alias(AliasName="alias/first", TargetKeyId=key)

        first.program = None
        first.restart()
        cluster.settle()
        earlier = [*tokens(first), *tokens(second)]
        for token in earlier:
            call_all(cluster, token)
        # A member that requires proofs hands them out early, and the Rust client can use them.
        first.environment["KEYSTEAD_SECURITY_REQUIRE_TOKEN_PROOF"] = "true"
        first.restart()
        cluster.settle()
        proven = tokens(first)[0]
        assert "~" in proven
        assert run_rust_client(cluster, proven, tmp_path) == "hello\n"

        second.program = None
        second.restart()
        cluster.settle()
        eventually(lambda: "~" in tokens(second)[0], PATIENCE_SECONDS, cluster.describe)
        for token in tokens(second):
            call_all(cluster, token)
