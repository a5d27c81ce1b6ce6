"""docs/start/moving.md in both directions: moto in the place of AWS KMS and LocalStack, OpenBao in
that of both transit engines."""

import json

import pytest
from manual.machine import eventually
from support.pages import blocks

PAGE = "docs/start/moving.md"
ACCOUNT = "123456789012"
AWS = "From AWS KMS or LocalStack"

# `aws` takes a second to start.
SETUP_SECONDS = 900


def as_pasted(block):
    """A block in a shell that goes on after an error, as a user's does."""
    return f"set +euo pipefail\n{block}[ $? = 0 ] || exit 1"


def assert_failure_changes_nothing(node, block, source):
    """The block gets a ciphertext that it cannot decrypt."""
    node.run(f"cp {source} good && echo d3Jvbmc= >{source}")
    before = node.run("sha256sum secret secret.old")
    try:
        node.run(as_pasted(block), status=1)
    finally:
        assert node.run("sha256sum secret secret.old") == before
    node.run(f"mv good {source}")


@pytest.fixture(scope="module")
def node(configured):
    [machine] = configured("kms-0")
    machine.environment["KEYSTEAD_TRANSIT_ACCOUNT"] = ACCOUNT
    machine.follow(f"keystead cluster init --account {ACCOUNT}\nkeystead server")
    machine.environment |= machine.exports() | {
        "AWS_ENDPOINT_URL_KMS": "https://kms-0.example:9470",
        "AWS_REGION": "eu-central-1",
        "AWS_DEFAULT_REGION": "eu-central-1",
        "AWS_CA_BUNDLE": "ca.pem",
    }
    return machine


@pytest.fixture(scope="module")
def old(node):
    """The node, with the old service and its profile."""
    node.serve("moto_server --port 4566")
    eventually(
        lambda: "ok" in node.run("curl --silent http://localhost:4566/moto-api/ && echo ok || true")
    )
    [profile] = blocks(PAGE)[AWS]
    node.run(profile.replace("AKIA…", "AKIAOLD").replace("…", "secret"))
    node.run(
        """
        new() {
          id=$(old create-key "${@:2}" --query KeyMetadata.KeyId --output text)
          old create-alias --alias-name "alias/$1" --target-key-id $id
        }
        new payroll --description "wages of all" --tags TagKey=team,TagValue=pay \
          --key-usage ENCRYPT_DECRYPT
        new tickets --key-spec HMAC_256 --key-usage GENERATE_VERIFY_MAC --multi-region
        old create-alias --alias-name alias/vouchers --target-key-id $id
        old disable-key --key-id $id
        new former --key-usage ENCRYPT_DECRYPT
        old schedule-key-deletion --key-id $id --pending-window-in-days 7
        """,
        seconds=SETUP_SECONDS,
    )
    return node


@pytest.mark.runs(PAGE, AWS, "Copy the keys")
def test_copy_keeps_state_aliases_and_kind(old, text):
    def keys():
        listed = json.loads(old.run("keystead key list --output json"))
        return {" ".join(sorted(key["Aliases"])): key for key in listed}

    [copy] = text(PAGE, "Copy the keys")
    assert "Key material does not come along" in old.run(copy)
    copied = keys()
    facts = ("KeyState", "KeySpec", "MultiRegion")
    assert {names: [key[fact] for fact in facts] for names, key in copied.items()} == {
        "alias/payroll": ["Enabled", "SYMMETRIC_DEFAULT", False],
        "alias/tickets alias/vouchers": ["Disabled", "HMAC_256", True],
        "alias/former": ["PendingDeletion", "SYMMETRIC_DEFAULT", False],
    }
    payroll = copied["alias/payroll"]
    assert payroll["Description"] == "wages of all"
    assert '"pay"' in old.run(f"aws kms list-resource-tags --key-id {payroll['KeyId']}")
    assert "There is nothing to copy." in old.run(copy)
    assert keys() == copied


@pytest.mark.runs(PAGE, "Re-encrypt data")
def test_from_aws(old, text):
    old.run("""
        keystead key describe alias/payroll || keystead key create --alias payroll
        printf hello >plaintext
        old encrypt --key-id alias/payroll --plaintext fileb://plaintext --query CiphertextBlob \
          --output text | base64 --decode >secret.old
    """)
    there, back = text(PAGE, "Re-encrypt data")
    old.run(f"{there}\nrm secret.old")
    assert old.run("keystead key decrypt <secret") == "hello"
    old.run(back)
    decrypt = "old decrypt --ciphertext-blob fileb://secret.old --query Plaintext --output text"
    assert old.run(f"{decrypt} | base64 --decode") == "hello"
    assert_failure_changes_nothing(old, back, "secret")
    assert_failure_changes_nothing(old, there, "secret.old")


@pytest.mark.runs(PAGE, "Move transit keys", "Retire old versions")
@pytest.mark.runs(PAGE, "Re-encrypt data from transit", "Take signing and HMAC keys along")
def test_from_transit(node, text):
    node.environment |= {"BAO_ADDR": "http://127.0.0.1:8200", "BAO_TOKEN": "root"}
    node.serve("bao server -dev -dev-root-token-id=root")
    eventually(lambda: "Initialized" in node.run("bao status || true"))
    node.run("""
        bao secrets enable transit
        bao write -force transit/keys/payroll
        bao write transit/keys/receipts type=ecdsa-p256 exportable=true
        bao write transit/keys/tickets type=hmac key_size=32 exportable=true
        text=$(printf hello | base64)
        bao write -field=ciphertext transit/encrypt/payroll plaintext=$text >secret.old
        bao write -field=signature transit/sign/receipts input=$text >signature.old
        bao write -field=hmac transit/hmac/tickets input=$text >mac.old
        aws kms delete-alias --alias-name alias/payroll || true
        bao write -field=ciphertext transit/encrypt/orders plaintext=$text >order.old
    """)
    node.run(*text(PAGE, "Move transit keys"))
    here = "BAO_ADDR=$AWS_ENDPOINT_URL_KMS BAO_CACERT=ca.pem"
    here += " BAO_TOKEN=$(keystead credentials token)"
    decrypt = "bao write -field=plaintext transit/decrypt/orders ciphertext=@order.old"
    assert node.run(f"{here} {decrypt} | base64 --decode") == "hello"
    [retire] = text(PAGE, "Retire old versions")
    node.run(f"(export {here}\n{retire}\n)")
    assert "is retired" in node.run(f"{here} {decrypt} 2>&1 || true")
    there, back = text(PAGE, "Re-encrypt data from transit")
    node.run(f"{there}\nrm secret.old")
    assert node.run("keystead key decrypt <secret") == "hello"
    node.run(back)
    decrypt = "bao write -field=plaintext transit/decrypt/payroll ciphertext=$(cat secret.old)"
    assert node.run(f"{decrypt} | base64 --decode") == "hello"
    assert_failure_changes_nothing(node, back, "secret")
    node.run("aws kms delete-alias --alias-name alias/payroll")
    assert_failure_changes_nothing(node, there, "secret.old")
    signing, authenticating = text(PAGE, "Take signing and HMAC keys along")
    node.run(f"""{signing}
        cut -d: -f3 signature.old | base64 --decode >signature
        printf hello >message
        aws kms verify --key-id $id --signing-algorithm ECDSA_SHA_256 --message fileb://message \
          --signature fileb://signature
    """)
    node.run(f"""{authenticating}
        cut -d: -f3 mac.old | base64 --decode >mac
        aws kms verify-mac --key-id $id --mac-algorithm HMAC_SHA_256 --message fileb://message \
          --mac fileb://mac
    """)
