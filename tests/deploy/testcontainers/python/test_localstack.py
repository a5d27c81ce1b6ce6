"""A test suite for LocalStack. Only the image's name refers to Keystead."""

import json
import urllib.request

import pytest
from testcontainers.community.localstack import LocalStackContainer


@pytest.fixture(scope="module")
def stack():
    with LocalStackContainer("keystead-localstack:latest").with_services("kms", "iam") as stack:
        yield stack


def test_health(stack):
    with urllib.request.urlopen(f"{stack.get_url()}/_localstack/health") as answer:
        assert json.load(answer)["services"]["kms"] == "running"


def test_a_data_key(stack):
    kms = stack.get_client("kms")
    arn = kms.create_key()["KeyMetadata"]["Arn"]
    assert ":us-west-1:000000000000:" in arn
    made = kms.generate_data_key(KeyId=arn, KeySpec="AES_256")
    assert kms.decrypt(CiphertextBlob=made["CiphertextBlob"])["Plaintext"] == made["Plaintext"]


def test_a_user_in_another_region(stack):
    iam = stack.get_client("iam")
    arn = iam.create_user(UserName="ada")["User"]["Arn"]
    key = iam.create_access_key(UserName="ada")["AccessKey"]
    sts = stack.get_client(
        "sts",
        region_name="ap-south-1",
        aws_access_key_id=key["AccessKeyId"],
        aws_secret_access_key=key["SecretAccessKey"],
    )
    assert sts.get_caller_identity()["Arn"] == arn
