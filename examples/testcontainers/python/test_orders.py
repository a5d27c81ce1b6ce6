"""One container serves all tests, and each test begins with a reset."""

from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest
from botocore.client import BaseClient
from keystead_testcontainers import KeysteadContainer


@pytest.fixture(scope="session")
def keystead() -> Iterator[KeysteadContainer]:
    with KeysteadContainer().with_seed(Path(__file__).with_name("seed.toml")) as container:
        yield container


@pytest.fixture
def kms(keystead: KeysteadContainer) -> BaseClient:
    keystead.reset()
    return boto3.client("kms", **keystead.get_client_config())


def encrypt(kms: BaseClient) -> bytes:
    return kms.encrypt(KeyId="alias/orders", Plaintext=b"order 17")["CiphertextBlob"]


def test_a_reset_keeps_only_the_seed(keystead: KeysteadContainer, kms: BaseClient) -> None:
    blob = encrypt(kms)
    kms.create_key()
    keystead.reset()
    assert len(kms.list_keys()["Keys"]) == 1
    assert kms.decrypt(CiphertextBlob=blob)["Plaintext"] == b"order 17"


def test_the_client_retries_throttled_calls(keystead: KeysteadContainer, kms: BaseClient) -> None:
    keystead.add_fault("Decrypt", error="ThrottlingException", times=1)
    kms.decrypt(CiphertextBlob=encrypt(kms))
    errors = [call.get("errorCode") for call in keystead.get_calls("Decrypt")]
    assert errors == ["ThrottlingException", None]


def test_a_fault_stays_until_it_is_cleared(keystead: KeysteadContainer, kms: BaseClient) -> None:
    keystead.add_fault("Encrypt", error="DisabledException")
    with pytest.raises(kms.exceptions.DisabledException):
        encrypt(kms)
    keystead.clear_faults()
    keystead.clear_calls()
    encrypt(kms)
    assert [call["eventName"] for call in keystead.get_calls()] == ["Encrypt"]
