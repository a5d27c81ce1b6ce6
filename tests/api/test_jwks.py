"""Published keys: tokens that are signed here verify with PyJWT, which has no credentials."""

import json
import uuid

import jwt
import pytest
import urllib3
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from jwt.utils import base64url_encode
from support.expect import refused
from support.node import ACCOUNT, OTHER_ACCOUNT, serving
from support.people import new_user

PATH = "/.well-known/jwks.json"
PREFIX = "alias/well-known/jwks/"


@pytest.fixture
def kms(kms):
    """Withdraws a test's keys. A set has at most 100, and a cluster gets each test four times."""
    yield kms
    for alias in kms.get_paginator("list_aliases").paginate().build_full_result()["Aliases"]:
        if alias["AliasName"].startswith(PREFIX):
            kms.delete_alias(AliasName=alias["AliasName"])


def get(node, prefix=f"/{ACCOUNT}", method="GET", **how):
    with urllib3.PoolManager(ca_certs=node.authority) as pool:
        return pool.request(method, f"{node.endpoint}{prefix}{PATH}", retries=False, **how)


def published(node, *prefix):
    return [key["kid"] for key in get(node, *prefix).json()["keys"]]


def publish(kms, spec="ECC_NIST_P256", usage="SIGN_VERIFY", alias=None):
    key = kms.create_key(KeySpec=spec, KeyUsage=usage)["KeyMetadata"]["KeyId"]
    kms.create_alias(AliasName=alias or PREFIX + key, TargetKeyId=key)
    return key


@pytest.mark.parametrize(
    ("spec", "algorithm", "alg", "width"),
    [
        ("RSA_2048", "RSASSA_PKCS1_V1_5_SHA_256", "RS256", None),
        ("RSA_3072", "RSASSA_PSS_SHA_384", "PS384", None),
        ("ECC_NIST_P256", "ECDSA_SHA_256", "ES256", 32),
        ("ECC_NIST_P384", "ECDSA_SHA_384", "ES384", 48),
        ("ECC_NIST_P521", "ECDSA_SHA_512", "ES512", 66),
        ("ECC_SECG_P256K1", "ECDSA_SHA_256", "ES256K", 32),
        ("ECC_NIST_EDWARDS25519", "ED25519_SHA_512", "EdDSA", None),
    ],
)
def test_a_token_verifies(node, kms, spec, algorithm, alg, width):
    key = publish(kms, spec)
    parts = [{"alg": alg, "kid": key}, {"sub": "alice"}]
    signed = b".".join(base64url_encode(json.dumps(part).encode()) for part in parts)
    signature = kms.sign(KeyId=key, Message=signed, SigningAlgorithm=algorithm)["Signature"]
    if width:
        signature = b"".join(half.to_bytes(width) for half in decode_dss_signature(signature))
    [jwk] = [each for each in get(node).json()["keys"] if each["kid"] == key]
    assert jwk.keys() <= {"kid", "use", "kty", "alg", "crv", "x", "y", "n", "e"}
    assert jwk.get("alg", alg) == alg and not jwk.get("n", "").startswith("A"), "no leading zero"
    token = signed + b"." + base64url_encode(signature)
    assert jwt.decode(token, jwt.PyJWK(jwk).key, [alg]) == {"sub": "alice"}


def jwk_of(node, key):
    [jwk] = [each for each in get(node).json()["keys"] if each["kid"] == key]
    return jwk


@pytest.mark.parametrize("bits", [256, 384, 512])
@pytest.mark.parametrize(("family", "padding"), [("PS", "PSS"), ("RS", "PKCS1_V1_5")])
def test_an_alias_chooses_the_algorithm(node, kms, family, padding, bits):
    """PyJWT binds a key to its `alg`, and takes RS256 for an RSA key that has none."""
    alg = f"{family}{bits}"
    key = publish(kms, "RSA_2048", alias=f"{PREFIX}alg/{alg}/{uuid.uuid4()}")
    parts = [{"alg": alg, "kid": key}, {"sub": "alice"}]
    signed = b".".join(base64url_encode(json.dumps(part).encode()) for part in parts)
    reply = kms.sign(KeyId=key, Message=signed, SigningAlgorithm=f"RSASSA_{padding}_SHA_{bits}")
    token = signed + b"." + base64url_encode(reply["Signature"])
    jwk = jwk_of(node, key)
    assert jwk["alg"] == alg
    assert jwt.decode(token, jwt.PyJWK(jwk), [alg]) == {"sub": "alice"}


def test_only_one_fitting_choice_counts(node, kms):
    key = publish(kms, "RSA_2048")
    for name, alg in [
        ("PS256", None),
        ("alg/ES256", None),
        ("alg/none", None),
        ("alg/PS256", "PS256"),
        ("alg/PS256/again", "PS256"),
        ("alg/RS256", None),
    ]:
        kms.create_alias(AliasName=f"{PREFIX}{name}/{key}", TargetKeyId=key)
        assert jwk_of(node, key).get("alg") == alg, name
    curve = publish(kms, alias=f"{PREFIX}alg/PS256/{uuid.uuid4()}")
    assert jwk_of(node, curve)["alg"] == "ES256"


def test_a_key_is_withdrawn_at_once(node, kms):
    disabled, doomed, unnamed, kept = keys = [publish(kms) for _ in range(4)]
    assert set(keys) <= set(published(node))
    kms.disable_key(KeyId=disabled)
    kms.schedule_key_deletion(KeyId=doomed)
    kms.delete_alias(AliasName=PREFIX + unnamed)
    kms.create_alias(AliasName=f"{PREFIX}{kept}-again", TargetKeyId=kept)
    assert [key for key in published(node) if key in keys] == [kept]


def test_other_keys_stay_private(node, kms):
    keys = {
        publish(kms, "SYMMETRIC_DEFAULT", "ENCRYPT_DECRYPT"),
        publish(kms, "HMAC_256", "GENERATE_VERIFY_MAC"),
        publish(kms, usage="KEY_AGREEMENT"),
        publish(kms, "ML_DSA_44"),
        *(publish(kms, alias=f"{PREFIX[:-1]}{end}{uuid.uuid4()}") for end in "-x"),
    }
    assert keys.isdisjoint(published(node))


def test_each_account_has_its_own_set(node, other_account):
    key = publish(other_account)
    assert key in published(node, f"/{OTHER_ACCOUNT}")
    assert key not in published(node)
    assert key not in get(node, "").data.decode()
    assert published(node, "/123456789012") == []


def test_a_policy_can_forbid_publishing(node):
    names = f"arn:aws:kms:*:*:{PREFIX}*"
    kms = new_user(
        node,
        {"Effect": "Allow", "Action": "kms:*", "Resource": "*"},
        {"Effect": "Deny", "Action": "kms:*Alias", "Resource": names},
    ).client()
    key = publish(kms, alias=f"alias/{uuid.uuid4()}")
    with refused("AccessDeniedException"):
        kms.create_alias(AliasName=PREFIX + key, TargetKeyId=key)
    with refused("AccessDeniedException"):
        kms.update_alias(AliasName=PREFIX + publish(node.client()), TargetKeyId=key)


def test_browsers_caches_and_mistakes(node):
    reply = get(node, headers={"Origin": "https://app.example"})
    assert (reply.status, reply.headers["Access-Control-Allow-Origin"]) == (200, "*")
    assert reply.headers["Cache-Control"] == "public, max-age=60"
    assert [get(node, method=method).status for method in ("HEAD", "POST")] == [200, 405]
    assert {get(node, prefix).status for prefix in ("/1", "/%ff", f"/{ACCOUNT}/x")} == {404}


def test_the_short_path_needs_a_setting(server, tmp_path):
    assert b"jwks.account" in get(server, "").data
    with serving(tmp_path, {"jwks": {"account": ACCOUNT}}) as own:
        kms = own.client()
        keys = [publish(kms, alias=f"{PREFIX}{number:03}") for number in range(101)]
        assert set(published(own, "")) == set(keys[:100])


def test_a_suspended_account_publishes_nothing(tmp_path):
    with serving(tmp_path, {}) as own:
        key = publish(own.client())
        for change, expected in ("suspend", []), ("resume", [key]):
            assert own.run("account", change, ACCOUNT).returncode == 0
            assert published(own) == expected
