"""Independent verifiers accept the module's signatures, and the module keeps its stated limits."""

import itertools
import os
import random

import pytest
from protocols.pkcs11.conformance.library import CallError
from protocols.pkcs11.conformance.schemes import (
    DIGEST_INFO_PREFIXES,
    SCHEME_NAMED,
    SCHEMES,
    UNKNOWN_MECHANISMS,
    WRONG_PARAMETERS,
    halves,
    mechanisms_of,
    schemes_of,
)
from protocols.pkcs11.conformance.standard import CKK, CKO, CKR
from protocols.pkcs11.conformance.tokens import QUICK_SPECS, SLOW_SPECS, SPECS, Token
from support.node import serving
from support.plugins.sample import seed

pytestmark = pytest.mark.dev("these answers of the module do not depend on replication")

SIGNATURES = int(os.environ.get("KEYSTEAD_PKCS11_SIGNATURES", "20"))
# The cluster takes a whole message of 1 to 4,096 bytes.
MESSAGE_SIZES = [0, 1, 4096, 4097]
P256 = "ECC_NIST_P256"
P384 = "ECC_NIST_P384"
P521 = "ECC_NIST_P521"
ED25519 = "ECC_NIST_EDWARDS25519"
SHA1_PREFIX = bytes.fromhex("3021300906052b0e03021a05000414")


@pytest.fixture
def rng(request):
    return random.Random(f"{seed()} {request.node.name}")


def split(data, rng):
    """Cuts data into parts, some of which may be empty."""
    cuts = sorted(rng.randint(0, len(data)) for _ in range(rng.randrange(4)))
    return [data[start:end] for start, end in itertools.pairwise([0, *cuts, len(data)])]


class Signer:
    def __init__(self, session, key):
        self.session = session
        self.key = key
        self.handle = session.find_one(CKO.PRIVATE_KEY, key.label)

    def verified(self, scheme, data, parts=None):
        """Returns a signature that the scheme's verifier has accepted."""
        if parts is None:
            signature = self.session.sign(scheme.mechanism, self.handle, data)
        else:
            signature = self.session.sign_in_parts(scheme.mechanism, self.handle, parts)
        assert scheme.accepts(self.key, data, signature), (scheme, len(data), signature.hex())
        return signature

    def refusals(self, scheme, data):
        """Returns the errors of signing in one part and in two. Both must fail."""
        middle = len(data) // 2
        with pytest.raises(CallError) as whole:
            self.verified(scheme, data)
        with pytest.raises(CallError) as in_parts:
            self.verified(scheme, data, [data[:middle], data[middle:]])
        return {whole.value.result, in_parts.value.result}

    def sign_with_every_scheme(self, sizes, rng):
        for scheme, size in itertools.product(schemes_of(self.key.type), sizes):
            data = scheme.data_for(rng.randbytes(size))
            if errors := scheme.errors_for(self.key, data):
                assert self.refusals(scheme, data) <= errors
            else:
                self.verified(scheme, data)
                self.verified(scheme, data, split(data, rng))


@pytest.mark.parametrize("spec", QUICK_SPECS)
def test_every_mechanism_signs_in_one_part_and_in_several(token, session, rng, spec):
    Signer(session, token.keys[spec]).sign_with_every_scheme(MESSAGE_SIZES, rng)


@pytest.mark.slow
@pytest.mark.parametrize("spec", SLOW_SPECS)
def test_large_rsa_keys_sign_with_every_mechanism(node, tmp_path, driver, rng, spec):
    token = Token(node, tmp_path, driver, [spec])
    with token.session() as session:
        Signer(session, token.keys[spec]).sign_with_every_scheme(MESSAGE_SIZES, rng)


@pytest.mark.slow
@pytest.mark.parametrize("spec", QUICK_SPECS)
def test_every_mechanism_signs_large_messages(token, session, rng, spec):
    Signer(session, token.keys[spec]).sign_with_every_scheme([100_000, 5_000_001], rng)


@pytest.mark.parametrize(
    "spec",
    [pytest.param(spec, marks=[] if spec == P256 else pytest.mark.slow) for spec in QUICK_SPECS],
)
def test_many_signatures_are_accepted(token, session, rng, spec):
    signer = Signer(session, token.keys[spec])
    is_ecdsa = signer.key.type == CKK.EC
    schemes = itertools.cycle(schemes_of(signer.key.type))
    accepted = 0
    padded = 0
    # In one of 128 signatures, r or s begins with a zero byte, which the cluster's DER leaves out.
    while accepted < SIGNATURES or (is_ecdsa and not padded):
        assert accepted < SIGNATURES + 5000, "no r or s begins with a zero byte"
        scheme = next(schemes)
        data = scheme.data_for(rng.randbytes(rng.randint(1, 4096)))
        signature = signer.verified(scheme, data, rng.choice([None, split(data, rng)]))
        accepted += 1
        padded += any(half[0] == 0 for half in halves(signature))
    note = f", {padded} with r or s that begins with a zero byte" if is_ecdsa else ""
    print(f"\n{spec}: {accepted} signatures accepted{note}")


@pytest.mark.parametrize("scheme", SCHEMES, ids=repr)
def test_the_verifier_refuses_a_signature_of_other_data(token, session, scheme):
    key = next(key for key in token.keys.values() if key.type == scheme.key_type)
    signature = Signer(session, key).verified(scheme, scheme.data_for(b"message"))
    assert not scheme.accepts(key, scheme.data_for(b"another message"), signature)


@pytest.mark.parametrize("spec", [spec for spec in SPECS if SPECS[spec][0] == CKK.EC])
def test_ecdsa_takes_digests_of_other_lengths_but_none_of_sha1(token, session, rng, spec):
    signer = Signer(session, token.keys[spec])
    scheme = SCHEME_NAMED["ECDSA-of-SHA256"]
    for size in [0, 20, 27, 28, 31, 33, 47, 49, 63, 65, 66, 128]:
        digest = rng.randbytes(size)
        if scheme.errors_for(signer.key, digest):
            assert signer.refusals(scheme, digest) == {CKR.DATA_LEN_RANGE}
        else:
            signer.verified(scheme, digest)
    # This number is greater than the order of the curve, unless that is P-521.
    signer.verified(scheme, b"\xff" * 64)
    signer.verified(scheme, bytes(31) + b"\1")


@pytest.mark.parametrize(
    ("spec", "scheme_name", "data"),
    [
        pytest.param("RSA_2048", "RSA_PKCS-of-SHA256", SHA1_PREFIX + bytes(20), id="SHA-1"),
        pytest.param("RSA_2048", "RSA_PKCS-of-SHA256", bytes(36), id="MD5 and SHA-1"),
        pytest.param("RSA_2048", "RSA_PKCS-of-SHA256", bytes(32), id="no DigestInfo"),
        pytest.param(
            "RSA_2048", "RSA_PKCS-of-SHA256", DIGEST_INFO_PREFIXES[256] + bytes(48), id="surplus"
        ),
        pytest.param("RSA_2048", "RSA_PKCS-of-SHA256", bytes(246), id="beyond the modulus"),
        pytest.param("RSA_2048", "RSA_PKCS_PSS-of-SHA256", bytes(48), id="PSS of another hash"),
        pytest.param(ED25519, "EDDSA", bytes(4097), id="4,097 bytes for Ed25519"),
    ],
)
def test_unfit_data_is_refused(token, session, spec, scheme_name, data):
    signer = Signer(session, token.keys[spec])
    scheme = SCHEME_NAMED[scheme_name]
    assert signer.refusals(scheme, data) <= scheme.errors_for(signer.key, data)


def test_sha1_and_other_unlisted_mechanisms_are_refused(token, session):
    for key in token.keys.values():
        handle = session.find_one(CKO.PRIVATE_KEY, key.label)
        for mechanism in UNKNOWN_MECHANISMS:
            with pytest.raises(CallError) as refusal:
                session.start_signing(mechanism, handle)
            assert refusal.value.result == CKR.MECHANISM_INVALID, mechanism


@pytest.mark.parametrize("mechanism", WRONG_PARAMETERS, ids=lambda mechanism: mechanism.type.name)
def test_a_parameter_that_the_cluster_cannot_follow_is_refused(token, session, mechanism):
    key = next(key for key in token.keys.values() if mechanism.type in mechanisms_of(key.type))
    handle = session.find_one(CKO.PRIVATE_KEY, key.label)
    with pytest.raises(CallError) as refusal:
        session.sign(mechanism, handle, bytes(32))
    assert refusal.value.function == "C_SignInit"
    assert refusal.value.result == CKR.MECHANISM_PARAM_INVALID


def test_a_node_that_refuses_unapproved_requests_signs_no_digest(tmp_path, driver, rng):
    rsa_schemes = [f"SHA{bits}_RSA_PKCS{pss}" for bits in (256, 384, 512) for pss in ("", "_PSS")]
    # These schemes send a message of 1 to 4,096 bytes whole.
    whole_message_schemes = {
        "RSA_2048": rsa_schemes,
        P256: ["ECDSA_SHA256"],
        P384: ["ECDSA_SHA384"],
        P521: ["ECDSA_SHA512"],
    }
    always_approved = [ED25519, "ML_DSA_44"]
    with serving(tmp_path / "server", {"fips": {"refuse_unapproved": True}}) as server:
        token = Token(server, tmp_path, driver, [*whole_message_schemes, *always_approved])
        with token.session() as session:
            for spec, approved in whole_message_schemes.items():
                signer = Signer(session, token.keys[spec])
                for scheme, size in itertools.product(schemes_of(signer.key.type), MESSAGE_SIZES):
                    data = scheme.data_for(rng.randbytes(size))
                    if scheme.name in approved and 1 <= size <= 4096:
                        signer.verified(scheme, data, split(data, rng))
                    else:
                        assert signer.refusals(scheme, data) == {CKR.FUNCTION_REJECTED}, scheme
            for spec in always_approved:
                Signer(session, token.keys[spec]).sign_with_every_scheme(MESSAGE_SIZES, rng)
