"""Refusals that depend on the key come before its use, and tell a stranger nothing about it."""

import base64
import json
import re

import pytest
from protocols.transit.documented_inputs import ANN, BOB_AND_ANN, FIRST
from protocols.transit.test_transit_guards import as_user, metadata, records
from support.audit_trail import lookup, records_in
from support.node import OTHER_ACCOUNT
from support.policies import allow, deny, policy, statement
from support.vault_api import migrate, openbao


@pytest.fixture(scope="module")
def of_vault(node, tmp_path_factory):
    """A ciphertext of OpenBao for each of two keys that were moved."""
    made = {}
    with openbao(tmp_path_factory.mktemp("openbao")) as bao:
        for name in ("plain", "derived"):
            bao.write(f"keys/{name}", derived=name == "derived", exportable=True)
            reply = bao.write(f"encrypt/{name}", plaintext=FIRST, context=BOB_AND_ANN)
            made[name] = reply["ciphertext"]
        done = migrate(bao, node.shell(), "--yes")
        assert done.returncode == 0, done.stderr
    return made


def test_what_vault_wrote_with_a_repeated_name_still_decrypts(root, of_vault):
    for name, text in of_vault.items():
        opened = root.write(f"decrypt/{name}", ciphertext=text, context=BOB_AND_ANN)
        assert opened["plaintext"] == FIRST
    assert root.status("decrypt/derived", ciphertext=of_vault["derived"], context=ANN) == 400


def test_a_refused_request_does_not_use_the_key(node, root, key):
    root.write("keys/rsa", type="rsa-2048")
    text = root.write(f"encrypt/{key}", plaintext=FIRST, context=ANN)["ciphertext"]
    body = {"plaintext": FIRST, "ciphertext": text, "context": ANN}
    for path, given, cause in [
        (f"encrypt/{key}", body | {"key_version": 2}, "key_version"),
        (f"rewrap/{key}", body | {"key_version": 2}, "key_version"),
        (f"datakey/plaintext/{key}", {"key_version": 2}, "key_version"),
        (f"datakey/wrapped/{key}", {"key_version": 2}, "key_version"),
        (f"decrypt/{key}", body | {"context": BOB_AND_ANN}, f"opens with the context {ANN}"),
        ("sign/rsa", {"input": FIRST, "salt_length": 20}, "salt_length"),
    ]:
        before = len(records(node))
        status, reply = root.send("POST", path, given)
        assert status == 400 and cause in reply["errors"][0]
        [record] = [one for one in records(node)[before:] if one["eventType"] == "AwsApiCall"]
        assert cause in record.get("errorMessage", "")


def test_unknown_names_in_the_query_and_in_items_give_a_warning(root, key):
    body = {"batch_input": [{"plaintext": FIRST, "contxt": ANN}] * 2, "a": 1}
    status, reply = root.send("POST", f"encrypt/{key}?b=1", body)
    assert status == 200 and reply["warnings"][0].endswith("[a b batch_input.contxt]")


def test_a_context_beside_a_batch_is_accepted_if_each_item_repeats_it(root, key):
    item = {"plaintext": FIRST, "context": ANN}
    for second, status in (item, 200), ({"plaintext": FIRST}, 400):
        assert root.status(f"encrypt/{key}", context=ANN, batch_input=[item, second]) == status


def test_a_default_in_the_query_is_accepted(root, key):
    path = f"encrypt/{key}?key_version=0&convergent_encryption=false"
    assert root.send("POST", path, {"plaintext": FIRST})[0] == 200
    for path in f"keys/{key}-2?type=aes256-gcm96", "random?bytes=32", "random/16?format=base64":
        assert root.send("POST", path, {})[0] == 200, path
    assert root.send("GET", "/sys/health?activecode=0&sealedcode=0")[0] == 200


@pytest.mark.parametrize(
    ("kind", "option", "is_signed"),
    [
        ("ecdsa-p256", {"signature_algorithm": "pkcs1v15"}, True),
        ("rsa-2048", {"signature_algorithm": "pkcs1v15"}, False),
        ("ed25519", {"hash_algorithm": "sha2-512"}, True),
        ("rsa-2048", {"hash_algorithm": "sha2-512"}, False),
        ("ed25519", {"prehashed": True}, True),
        ("ecdsa-p256", {"prehashed": True}, False),
    ],
)
def test_an_item_may_differ_in_an_option_that_does_not_apply(root, key, kind, option, is_signed):
    root.write(f"keys/{key}-signs", type=kind)
    reply = root.write(f"sign/{key}-signs", batch_input=[{"input": FIRST} | option])
    [result] = reply["batch_results"]
    assert "signature" in result if is_signed else next(iter(option)) in result["error"]


def test_a_context_that_policies_cannot_read_gives_a_warning_and_can_be_denied(node, root, key):
    hashed = {"Null": {"kms:EncryptionContext:transit:context": "false"}}
    _, guarded = as_user(node, allow("kms:*"), deny("kms:*", Condition=hashed))
    for pairs in {"n": 1}, {"transit:x": "y"}, {"long": "x" * 4096}:
        body = {
            "plaintext": FIRST,
            "context": base64.b64encode(json.dumps(pairs).encode()).decode(),
        }
        assert "Policies cannot test" in root.send("POST", f"encrypt/{key}", body)[1]["warnings"][0]
        assert guarded.send("POST", f"encrypt/{key}", body)[0] == 403
    body = {"plaintext": FIRST, "context": ANN}
    assert guarded.send("POST", f"encrypt/{key}", body)[1]["warnings"] is None


def test_a_denial_of_another_account_names_the_action_that_a_policy_can_allow(node, key):
    _, stranger = as_user(node, allow("kms:*"), account=OTHER_ACCOUNT)
    shared = statement(Principal={"AWS": OTHER_ACCOUNT}, Action="kms:DescribeKey")
    document = json.dumps(policy(statement(), shared))
    node.client().put_key_policy(KeyId=metadata(node, key)["KeyId"], Policy=document)
    status, reply = stranger.send("POST", f"keys/{key}/migration/retire", {"versions": [1]})
    assert status == 403 and "kms:DisableKey" in reply["errors"][0]


def without_name(value):
    return re.sub(r"alias/transit/\w+", "NAME", json.dumps(value))


@pytest.mark.parametrize("route", ["sign", "verify", "encrypt", "decrypt", "rewrap"])
def test_a_denial_of_another_account_is_the_same_for_every_key(node, root, of_vault, route):
    root.write("keys/ed", type="ed25519")
    root.write("keys/rsa", type="rsa-2048")
    tested = [{"kms:SigningAlgorithm": "ED25519_SHA_512"}, {"kms:EncryptionContext:user": "ann"}]
    denials = [deny("*", Condition={"StringEquals": one}) for one in tested]
    user, vault = as_user(node, allow("*"), *denials, account=OTHER_ACCOUNT)
    body = {"plaintext": FIRST, "ciphertext": of_vault["plain"], "context": ANN, "key_version": 1}
    if route in ("sign", "verify"):
        body = {"input": FIRST, "signature": f"vault:v1:{FIRST}", "prehashed": True}
    names = ["ed", "rsa", "plain", "derived", "absent"]
    replies = [vault.send("POST", f"{route}/{name}", body) for name in names]
    assert replies[0][0] == 403 and len({without_name(reply) for reply in replies}) == 1

    shown = []
    for record in records_in(lookup(user.client("cloudtrail"), "Username", user.name)):
        if record["eventSource"] == "kms.amazonaws.com":
            for unique in ("eventID", "eventTime", "requestID"):
                del record[unique]
            record["additionalEventData"].pop("keysteadIndex", None)
            shown.append(without_name(record))
    assert shown == [shown[0]] * len(names)
