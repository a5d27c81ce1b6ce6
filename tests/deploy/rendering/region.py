"""The nodes of a deployment, as their clients see them."""

import boto3
import botocore.config

REGION = "eu-central-1"
PLAINTEXT = b"known only to those who may"


def client(endpoint, credentials, authority=None, region=REGION, **config):
    """A boto3 client with its default settings, but for those in `config`."""
    key, secret = credentials
    return boto3.session.Session().client(
        "kms",
        region_name=region,
        endpoint_url=endpoint,
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        verify=authority,
        config=botocore.config.Config(**config),
    )


def seal(kms):
    """A ciphertext of `PLAINTEXT` under a key of its own."""
    key = kms.create_key()["KeyMetadata"]["KeyId"]
    return kms.encrypt(KeyId=key, Plaintext=PLAINTEXT)["CiphertextBlob"]


def opens(kms, blob):
    return kms.decrypt(CiphertextBlob=blob)["Plaintext"] == PLAINTEXT
