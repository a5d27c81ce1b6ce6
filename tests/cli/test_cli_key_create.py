"""The options of `keystead key create`."""

import json

import pytest
from support.commands import Shell
from support.people import new_user
from support.policies import ROOT, allow, deny, policy, statement


@pytest.fixture
def shell(node, tmp_path):
    return Shell(node, tmp_path)


def create(shell, *options):
    return json.loads(shell.output("key", "create", "--output=json", *options))


def test_tags_policy_origin_and_regions(shell, kms):
    document = policy(statement(Sid="Mine"))
    (shell.folder / "policy.json").write_text(
        json.dumps(document, indent=1), "utf-16", newline="\r\n"
    )
    options = "--tag a=b=c --tag d= --policy policy.json --origin EXTERNAL --multi-region"
    key = create(shell, *options.split())
    assert (key["KeyState"], key["MultiRegion"]) == ("PendingImport", True)
    assert json.loads(kms.get_key_policy(KeyId=key["KeyId"])["Policy"]) == document
    tags = kms.list_resource_tags(KeyId=key["KeyId"])["Tags"]
    assert {tag["TagKey"]: tag["TagValue"] for tag in tags} == {"a": "b=c", "d": ""}


@pytest.mark.parametrize(
    ("spec", "usage", "actions"),
    [
        ("SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT", "Encrypt Decrypt ReEncrypt* GenerateDataKey*"),
        ("RSA_2048", "ENCRYPT_DECRYPT", "Encrypt Decrypt ReEncrypt* GetPublicKey"),
        ("ECC_NIST_P256", "SIGN_VERIFY", "Sign Verify GetPublicKey"),
        ("ECC_NIST_P256", "KEY_AGREEMENT", "DeriveSharedSecret GetPublicKey"),
        ("HMAC_256", "GENERATE_VERIFY_MAC", "GenerateMac VerifyMac"),
        ("ML_KEM_768", "ENCAPSULATE_DECAPSULATE", "Encapsulate Decapsulate GetPublicKey"),
    ],
)
def test_key_users(shell, node, kms, spec, usage, actions):
    first, second = new_user(node), new_user(node)
    users = "--key-user", f"user/{first.name}", "--key-user", second.arn
    key = create(shell, "--spec", spec, "--usage", usage, *users)["KeyId"]
    default, added = json.loads(kms.get_key_policy(KeyId=key)["Policy"])["Statement"]
    assert (default["Principal"], default["Action"]) == ({"AWS": ROOT}, "kms:*")
    assert added["Action"] == [f"kms:{name}" for name in [*actions.split(), "DescribeKey"]]
    for user in first, second:
        assert user.client().describe_key(KeyId=key)["KeyMetadata"]["KeySpec"] == spec


@pytest.mark.parametrize(
    ("options", "document", "cause"),
    [
        ("--tag team", None, "expected NAME=VALUE"),
        ("--tag a=1,b=2", None, "repeat --tag"),
        ("--tag a=1 --tag a=2", None, "Duplicate"),
        ("--alias a.b", None, "an alias has"),
        ("--origin OTHER", None, "AWS_KMS, EXTERNAL"),
        ("--key-user *", None, "is not user/NAME"),
        ("--key-user role/absent", None, ":role/absent"),
        ("--key-user role/a --policy -", None, "cannot be used with"),
        ("--policy absent.json", None, "read absent.json"),
        ("--policy -", None, "is empty"),
        ("--policy -", policy(statement(Action="kms:Encrypt")), "update the key policy"),
        (
            "--policy - --alias unnamed",
            policy(statement(), deny("kms:CreateAlias", Principal="*")),
            "kms:CreateAlias",
        ),
    ],
)
def test_bad_input_creates_nothing(shell, kms, options, document, cause):
    def keys():
        return kms.get_paginator("list_keys").paginate().build_full_result()["Keys"]

    before, text = keys(), json.dumps(document) if document else ""
    done = shell.run("key", "create", *options.split(), stdin=text.encode())
    assert done.returncode != 0 and cause in done.stderr.decode()
    assert keys() == before


def test_no_key_is_created_if_its_alias_would_be_denied(shell, node):
    key, secret = new_user(node, allow("kms:CreateKey")).access_key
    credentials = {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret}
    assert "nothing was created" in shell.error("key", "create", "--alias=denied", **credentials)
