"""A test suite as people write it for moto's server. Only KMS_ENDPOINT says what serves it."""

import json
import os

import boto3
import pytest
import requests
from botocore.exceptions import ClientError

ENDPOINT = os.environ["KMS_ENDPOINT"]


@pytest.fixture(autouse=True)
def fresh_server(monkeypatch):
    for name in ("ACCESS_KEY_ID", "SECRET_ACCESS_KEY", "SECURITY_TOKEN", "SESSION_TOKEN"):
        monkeypatch.setenv(f"AWS_{name}", "testing")
    requests.post(f"{ENDPOINT}/moto-api/reset", timeout=30).raise_for_status()


def client(service, region="eu-west-2"):
    return boto3.client(service, region_name=region, endpoint_url=ENDPOINT)


@pytest.mark.parametrize("region", ["us-east-1", "eu-west-2", "eu-west-2"])
def test_each_test_starts_empty(region):
    kms = client("kms", region)
    assert kms.list_keys()["Keys"] == []
    assert f":{region}:" in kms.create_key()["KeyMetadata"]["Arn"]


def test_a_data_key_under_an_alias():
    kms, context = client("kms"), {"tenant": "a"}
    kms.create_alias(AliasName="alias/app", TargetKeyId=kms.create_key()["KeyMetadata"]["KeyId"])
    made = kms.generate_data_key(KeyId="alias/app", KeySpec="AES_256", EncryptionContext=context)
    opened = kms.decrypt(CiphertextBlob=made["CiphertextBlob"], EncryptionContext=context)
    assert opened["Plaintext"] == made["Plaintext"]
    with pytest.raises(ClientError, match="InvalidCiphertextException"):
        kms.decrypt(CiphertextBlob=made["CiphertextBlob"])


def test_keys_by_tag():
    kms = client("kms")
    kms.create_key()
    arn = kms.create_key(Tags=[{"TagKey": "team", "TagValue": "a"}])["KeyMetadata"]["Arn"]
    found = client("resourcegroupstaggingapi").get_resources(
        ResourceTypeFilters=["kms"], TagFilters=[{"Key": "team", "Values": ["a"]}]
    )
    assert [key["ResourceARN"] for key in found["ResourceTagMappingList"]] == [arn]


def test_a_grant_for_a_role():
    principal = {"Service": "lambda.amazonaws.com"}
    statement = {"Effect": "Allow", "Principal": principal, "Action": "sts:AssumeRole"}
    trust = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
    role = client("iam", "us-east-1").create_role(RoleName="app", AssumeRolePolicyDocument=trust)
    kms = client("kms")
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    kms.create_grant(KeyId=key, GranteePrincipal=role["Role"]["Arn"], Operations=["Decrypt"])
    assert len(kms.list_grants(KeyId=key)["Grants"]) == 1


def test_a_signature():
    kms = client("kms")
    key = kms.create_key(KeySpec="ECC_NIST_P256", KeyUsage="SIGN_VERIFY")["KeyMetadata"]["KeyId"]
    message = {"KeyId": key, "Message": b"hello", "SigningAlgorithm": "ECDSA_SHA_256"}
    assert kms.verify(**message, Signature=kms.sign(**message)["Signature"])["SignatureValid"]
