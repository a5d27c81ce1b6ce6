"""Inputs that had no effect in 0.4.0, and cannot make a result wrong, are still accepted."""

import pytest
from protocols.transit.documented_inputs import FIRST, SECOND
from protocols.transit.test_transit_guards import as_user


def warned(vault, path, body, name):
    """Returns the reply to a request that succeeds with a warning about `name`."""
    status, reply = vault.send("POST", path, body)
    assert status == 200 and name in str(reply["warnings"]), reply
    return reply


def test_ed25519_signs_a_prehashed_input_as_it_is(root):
    root.write("keys/ed", type="ed25519")
    signature = root.write("sign/ed", input=FIRST)["signature"]
    reply = warned(root, "sign/ed", {"input": FIRST, "prehashed": True}, "prehashed")
    assert reply["data"]["signature"] == signature
    for text in FIRST, SECOND:
        verdict = root.write("verify/ed", input=text, signature=signature, prehashed=True)
        assert verdict["valid"] == (text == FIRST)


@pytest.mark.parametrize(
    ("query", "more", "name"),
    [
        ("key_version=1", {}, "key_version"),
        ("partial_failure_response_code=207", {}, "partial_failure_response_code"),
        ("via=a&via=b&type=chacha20-poly1305", {}, "[via]"),
        ("", {"iv": FIRST}, "[iv]"),
    ],
)
def test_an_encryption_names_the_input_that_had_no_effect(root, key, query, more, name):
    root.write(f"keys/{key}/rotate")
    data = warned(root, f"encrypt/{key}?{query}", {"plaintext": FIRST} | more, name)["data"]
    assert data["key_version"] == 2
    assert root.write(f"decrypt/{key}", ciphertext=data["ciphertext"])["plaintext"] == FIRST


@pytest.mark.parametrize(("query", "body"), [("", {"increment": "1w"}), ("increment=9h", {})])
def test_a_renewal_names_an_increment_that_had_no_effect(node, query, body):
    token = as_user(node)[1].child(ttl="10m")
    reply = warned(token, f"/auth/token/renew-self?{query}", body, "increment")
    assert reply["auth"]["lease_duration"] == 600


@pytest.mark.parametrize(
    ("option", "ignored_by", "refused_by"),
    [
        ("prehashed=true", "ed25519", "ecdsa-p256"),
        ("hash_algorithm=sha2-512", "ed25519", "ecdsa-p256"),
        ("signature_algorithm=pkcs1v15", "ecdsa-p256", "rsa-2048"),
    ],
)
def test_a_query_may_have_an_option_that_does_not_apply(root, option, ignored_by, refused_by):
    for kind in ignored_by, refused_by:
        root.write(f"keys/{kind}", type=kind)
    name, body = option.partition("=")[0], {"input": FIRST}
    body["signature"] = warned(root, f"sign/{ignored_by}?{option}", body, name)["data"]["signature"]
    assert warned(root, f"verify/{ignored_by}?{option}", body, name)["data"]["valid"]
    assert name in root.error(f"sign/{refused_by}?{option}", input=FIRST)


def test_the_options_for_signatures_do_not_apply_to_a_mac(root, key):
    item = {"input": FIRST, "marshaling_algorithm": "jws"} | root.write(f"hmac/{key}", input=FIRST)
    reply = warned(root, f"verify/{key}?prehashed=true", {"batch_input": [item]}, "prehashed")
    assert reply["data"]["batch_results"][0]["valid"]
    assert "algorithm must be in the body" in root.error(f"verify/{key}?algorithm=sha2-512", **item)
