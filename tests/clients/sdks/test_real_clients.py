"""What real clients, balancers and proxies send and look for."""

import json
import socket
import time

import pytest
from support.expect import refused
from support.keep_alive import Connection
from support.node import ACCOUNT, OTHER_ACCOUNT
from support.people import new_user
from support.policies import allow

BARE = pytest.mark.dev("it writes to a connection without TLS")


@pytest.fixture(scope="module")
def root(node):
    return node.client()


@BARE
def test_numbers_in_an_encryption_context(node):
    """They stand for their texts, whoever decrypts."""
    with Connection(node, *node.credentials(ACCOUNT)) as connection:
        key = node.client().create_key()["KeyMetadata"]["KeyId"]
        context = {"customer": 42, "share": 1.5, "paid": True}
        made = connection.call(
            "Encrypt", {"KeyId": key, "Plaintext": "eA==", "EncryptionContext": context}
        )
        blob = json.loads(made.body)["CiphertextBlob"]
        texts = {"customer": "42", "share": "1.5", "paid": "true"}
        for context, code in ((texts, "OK"), ({"customer": 42}, "InvalidCiphertextException")):
            body = {"CiphertextBlob": blob, "EncryptionContext": context}
            assert connection.call("Decrypt", body).code == code


@BARE
def test_headers_as_they_are_written(node):
    """MongoDB's encryption of single fields looks for `Content-Length`, not for its meaning."""
    with Connection(node, *node.credentials(ACCOUNT)) as connection:
        head = connection.call("ListKeys", {}).head
    assert b"\r\nContent-Length: " in head
    assert b"\r\nContent-Type: application/x-amz-json-1.1" in head


def raw(node):
    """A plain connection to a node."""
    return socket.create_connection((node.host, node.port), timeout=20)


@pytest.mark.slow
@BARE
def test_a_connection_may_be_idle(node):
    """Balancers keep theirs for a minute and more, and send the next request by them."""
    with Connection(node, *node.credentials(ACCOUNT)) as connection:
        assert connection.call("ListKeys", {}).code == "OK"
        time.sleep(6)
        assert connection.call("ListKeys", {}).code == "OK"


@pytest.mark.slow
@BARE
def test_headers_that_do_not_end(node):
    """Who begins a request and does not go on is not waited for, the first time or later."""
    whole = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
    for before in (b"", whole):
        with raw(node) as connection:
            if before:
                connection.sendall(before)
                assert connection.recv(4096).startswith(b"HTTP/1.1 404")
            connection.sendall(b"POST / HTTP/1.1\r\nHost: x\r\nContent-")
            begun = time.monotonic()
            rest = connection.recv(4096)
            assert rest == b"" or rest.startswith(b"HTTP/1.1 4")
            assert 4 < time.monotonic() - begun < 10


def test_whose_keys_are_listed(root):
    key = root.create_key()["KeyMetadata"]["KeyId"]

    def listed(*owners):
        pages = root.get_paginator("list_keys").paginate(ResourceOwners=list(owners))
        return {entry["KeyId"] for page in pages for entry in page["Keys"]}

    assert key in listed("SELF", "OTHER_ACCOUNTS_VIA_RAM")
    assert key in listed("SELF")
    assert listed("OTHER_ACCOUNTS_VIA_RAM") == set()


def test_aliases_of_a_key_whose_policy_is_not_asked(node, root):
    key = root.create_key()["KeyMetadata"]
    name = f"alias/of-{key['KeyId']}"
    root.create_alias(AliasName=name, TargetKeyId=key["KeyId"])
    user = new_user(node, {**allow("kms:ListAliases"), "Resource": "*"}).client()
    for reference in (key["KeyId"], key["Arn"]):
        assert [each["AliasName"] for each in user.list_aliases(KeyId=reference)["Aliases"]] == [
            name
        ]
    other = node.client(account=OTHER_ACCOUNT).create_key()["KeyMetadata"]["Arn"]
    for absent in (other, other[:-4] + "0000"):
        with refused("NotFoundException", f"Key '{absent}' does not exist"):
            user.list_aliases(KeyId=absent)
    with refused("AccessDeniedException"):
        new_user(node, allow("kms:DescribeKey")).client().list_aliases(KeyId=key["KeyId"])


def test_aliases_that_every_account_has(node):
    """Terraform finds the key of a service by its alias, whether or not it was ever used."""
    kms = node.client(account=OTHER_ACCOUNT)
    pages = kms.get_paginator("list_aliases").paginate(PaginationConfig={"PageSize": 7})
    aliases = [alias for page in pages for alias in page["Aliases"]]
    names = [alias["AliasName"] for alias in aliases]
    assert names == sorted(set(names))
    [of_mail] = [alias for alias in aliases if alias["AliasName"] == "alias/aws/workmail"]
    assert "TargetKeyId" not in of_mail
    key = kms.describe_key(KeyId="alias/aws/workmail")["KeyMetadata"]["KeyId"]
    [of_mail] = [
        alias for alias in kms.list_aliases()["Aliases"] if alias.get("TargetKeyId") == key
    ]
    assert of_mail["AliasName"] == "alias/aws/workmail"


def test_there_are_no_custom_key_stores(other_account):
    root = other_account
    assert root.describe_custom_key_stores()["CustomKeyStores"] == []
    with refused("CustomKeyStoreNotFoundException"):
        root.describe_custom_key_stores(CustomKeyStoreName="mine")
