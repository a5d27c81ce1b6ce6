"""Encrypts each line of standard input, decrypts it again, and prints it."""

import hmac
import os
import pathlib
import sys
import time
from collections.abc import Callable

import grpc
from keystead.kms.v1 import cryptography_pb2, service_pb2_grpc


def variable(name: str) -> str:
    """Returns a variable without the line end that a value from a file often has."""
    return os.environ[name].strip()


def timed_token() -> str:
    """Returns a token that proves the access key for the next five minutes."""
    now = int(time.time())
    message = f"keystead timed token\n{variable('AWS_REGION')}\n{now}"
    proof = hmac.new(variable("AWS_SECRET_ACCESS_KEY").encode(), message.encode(), "sha256")
    return f"kt.{variable('AWS_ACCESS_KEY_ID')}.{now}.{proof.hexdigest()}"


def connect(get_token: Callable[[], str]) -> grpc.Channel:
    """Returns a channel to all nodes, which asks for a token before each call."""

    def add_token(_: grpc.AuthMetadataContext, done: grpc.AuthMetadataPluginCallback) -> None:
        done([("authorization", f"Bearer {get_token()}")], None)

    credentials = grpc.composite_channel_credentials(
        grpc.ssl_channel_credentials(pathlib.Path(variable("AWS_CA_BUNDLE")).read_bytes()),
        grpc.metadata_call_credentials(add_token),
    )
    options = [
        ("grpc.service_config", pathlib.Path("service-config.json").read_text()),
        # Pings find a node that hangs, so that its calls move to another one.
        ("grpc.keepalive_time_ms", 10_000),
        ("grpc.http2.ping_timeout_ms", 5_000),
        ("grpc.http2.max_pings_without_data", 0),
        # By default, a node that returns may stay unused for two minutes.
        ("grpc.max_reconnect_backoff_ms", 2_000),
    ]
    return grpc.secure_channel(variable("KEYSTEAD_TARGET"), credentials, options)


def echo_lines(channel: grpc.Channel) -> None:
    kms = service_pb2_grpc.KeyManagementServiceStub(channel)
    context = {"purpose": "example"}
    for line in sys.stdin:
        encrypt = cryptography_pb2.EncryptRequest(
            key_id="alias/first", plaintext=line.rstrip("\n").encode(), encryption_context=context
        )
        decrypt = cryptography_pb2.DecryptRequest(
            ciphertext_blob=kms.Encrypt(encrypt).ciphertext_blob, encryption_context=context
        )
        print(kms.Decrypt(decrypt).plaintext.decode(), flush=True)


if __name__ == "__main__":
    echo_lines(connect(timed_token))
