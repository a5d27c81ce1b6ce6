"""What the example does not show. This file runs in a copy of the example project."""

import os
import time

import boto3
import pytest
from keystead_testcontainers import KeysteadContainer, KeysteadError
from testcontainers.community.localstack import LocalStackContainer


@pytest.fixture(scope="module")
def keystead():
    with KeysteadContainer().with_region("eu-west-2").with_seed(os.environ["PRIVATE_SEED"]) as node:
        yield node


@pytest.fixture
def kms(keystead):
    return boto3.client("kms", **keystead.get_client_config())


def test_a_private_yaml_seed_in_another_region(kms):
    assert ":eu-west-2:" in kms.describe_key(KeyId="alias/yaml")["KeyMetadata"]["Arn"]


def test_a_delay(keystead, kms):
    keystead.add_fault("*", delay_ms=500, times=1)
    start = time.monotonic()
    kms.list_keys()
    assert time.monotonic() - start >= 0.5


def test_a_refusal_has_the_reason(keystead):
    with pytest.raises(KeysteadError, match=r"400: .*delay_ms"):
        keystead.add_fault("Decrypt")


def test_a_failed_start_has_the_reason(tmp_path):
    seed = tmp_path / "seed.toml"
    seed.write_text("misspelt = 1")
    with pytest.raises(KeysteadError, match="misspelt"), KeysteadContainer().with_seed(seed):
        pass


def test_the_localstack_module_with_an_entry_point():
    with LocalStackContainer("keystead:latest", entrypoint="docker-entrypoint.sh") as stack:
        assert ":us-west-1:" in stack.get_client("kms").create_key()["KeyMetadata"]["Arn"]
