"""Attested recipients: which documents count, and what policies can ask about them.

The walk has the five operations.
"""

import base64
import os
import random
import re
import subprocess
import time

import cbor2
import pytest
from api.test_walk import audit_line
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID
from support.expect import refused, refused_saying
from support.key_stores import Store, encrypt
from support.nitro import MODULE, PCRS, Certified, Nitro, enclave_key, opened, public_der, recipient
from support.people import new_user
from support.policies import allow

pytestmark = pytest.mark.one_node


@pytest.fixture
def enclave(backends):
    return backends.nitro.enclave


@pytest.fixture
def blob(kms, key):
    return encrypt(kms, key)


def deliver(kms, blob, document):
    reply = kms.decrypt(CiphertextBlob=blob, Recipient=recipient(document))
    assert "Plaintext" not in reply
    return reply["CiphertextForRecipient"]


@pytest.mark.parametrize("bits, length", [(2048, 1), (3072, 128), (4096, 4096)])
def test_openssl_opens_the_reply(kms, key, enclave, bits, length):
    text, document = os.urandom(length), enclave.document(public_key=public_der(enclave_key(bits)))
    enveloped = deliver(kms, encrypt(kms, key, text), document)
    assert opened(enveloped, bits) == text
    assert len(enveloped) <= 6144


def test_the_reply_has_the_lengths_that_the_enclave_sdk_needs(kms, blob, enclave):
    """Its parser steps into elements of indefinite length, and over all others."""
    command = ["openssl", "asn1parse", "-inform", "DER"]
    listing = subprocess.check_output(command, input=deliver(kms, blob, enclave.document()))
    assert re.findall(rb"d=(\d) .* l=inf", listing) == [b"0", b"1", b"2", b"3", b"4"]
    assert re.findall(rb"INTEGER +:(\d+)", listing) == [b"02", b"02"]
    names = b"pkcs7-envelopedData rsaesOaep sha256 mgf1 sha256 pkcs7-data aes-256-cbc"
    assert re.findall(rb"OBJECT +:(\S+)", listing) == names.split()


def test_the_forms_that_nitro_writes(kms, blob, enclave):
    for document in [
        b"\xd2" + enclave.document(),
        enclave.sign(cbor2.dumps(enclave.fields(), indefinite_containers=True)),
        enclave.document(user_data=b"data", nonce=b"nonce", a_later_field=[{1: 2}]),
        enclave.document(timestamp=int(time.time() - 240) * 1000),
    ]:
        assert opened(deliver(kms, blob, document)) == b"secret"


@pytest.mark.parametrize("ahead", [20, 240, -240])
def test_the_tolerance_for_clocks_covers_the_certificates(kms, blob, backends, ahead):
    """The enclave's clock is `ahead` seconds ahead. The chain is not valid at the node's time."""

    def document(seconds):
        hours = ((seconds - 3) / 3600, (seconds + 60) / 3600)
        instance = Certified("instance", backends.nitro.root, 0, hours=hours)
        enclave = Certified("enclave", instance, hours=hours)
        return enclave.document(timestamp=int(time.time() + seconds) * 1000)

    enclave_key(2048)  # Its creation takes time.
    assert opened(deliver(kms, blob, document(ahead))) == b"secret"
    with refused_saying("ValidationException", "five minutes"):
        deliver(kms, blob, document(ahead * 30))


def test_signed_documents_that_do_not_count(kms, blob, backends, enclave):
    instance, now = backends.nitro.instance, int(time.time() * 1000)
    expired_ca = Certified("expired", backends.nitro.root, 0, hours=(-2, -1))
    for_tls = Certified("server", instance, purpose=ExtendedKeyUsageOID.SERVER_AUTH)
    for words, document in [
        ("lead to a CA", Nitro().enclave.document()),
        ("lead to a CA", Nitro().enclave.document(cabundle=enclave.bundle)),
        ("lead to a CA", enclave.document(cabundle=enclave.bundle[:-1])),
        ("lead to a CA", Certified("issued by no CA", enclave).document()),
        ("lead to a CA", Certified("too deep", Certified("CA", instance, 0)).document()),
        ("lead to a CA", for_tls.document()),
        ("expired", Certified("old", instance, hours=(-2, -1)).document()),
        ("expired", Certified("early", instance, hours=(1, 2)).document()),
        ("expired", Certified("orphan", expired_ca).document()),
        ("signature", Certified("thief", instance).document(certificate=enclave.der)),
        ("signature", Certified("weak", instance, curve=ec.SECP256R1()).document()),
        ("five minutes", enclave.document(timestamp=now - 301_000)),
        ("five minutes", enclave.document(timestamp=now + 360_000)),
        ("five minutes", enclave.document(without="timestamp")),
        ("public_key", enclave.document(public_key=None)),
        ("public_key", enclave.document(public_key=public_der(enclave_key(1024)))),
        ("public_key", enclave.document(public_key=public_der(enclave.key))),
        ("ES384", enclave.sign(cbor2.dumps(enclave.fields()), cbor2.dumps({1: -7}))),
        ("SHA384", enclave.document(digest="SHA256")),
        ("twice", enclave.document(nitrotpm_pcrs={20: bytes(48)})),
        ("PCR", enclave.document(pcrs={32: bytes(48)})),
        ("PCR", enclave.document(pcrs={0: b""})),
        ("16384", enclave.document(user_data=bytes(250_000))),
        ("cabundle", enclave.document(cabundle=enclave.bundle * 2)),
        ("malformed", enclave.sign(b"\xa1\x61x" + b"\x81" * 16_000)),
        ("malformed", enclave.sign(b"\xbb" + b"\xff" * 8)),
        *((name, enclave.document(without=name)) for name in ("module_id", "digest", "pcrs")),
    ]:
        with refused_saying("ValidationException", words):
            deliver(kms, blob, document)
    with refused_saying("ValidationException", "attestationDocument"):
        kms.decrypt(CiphertextBlob=blob, Recipient={})


def test_a_thousand_altered_documents(kms, blob, enclave):
    document, chance = enclave.document(), random.Random(35)

    def flipped(at, bit):
        return document[:at] + bytes([document[at] ^ 1 << bit]) + document[at + 1 :]

    # The signature does not cover the frame: every bit of it.
    frame = [*range(10), len(document) - 98, len(document) - 97]
    altered = {flipped(at, bit) for at in frame for bit in range(8)} | {document + b"\0"}
    while len(altered) < 1000:
        at = chance.randrange(1, len(document))
        head, tail = document[:at], document[at:]
        resized = [head, head + tail[1:], head + chance.randbytes(1) + tail]
        altered.add(chance.choice([flipped(at, chance.randrange(8))] * 9 + resized))
    for wrong in altered:
        with refused_saying("ValidationException", "The attestation document is not valid"):
            deliver(kms, blob, wrong)
    assert opened(deliver(kms, blob, document)) == b"secret"


@pytest.mark.parametrize("name, index", [("ImageSha384", 0), ("PCR8", 8), ("NitroTPMPCR4", 4)])
def test_conditions(node, blob, enclave, name, index):
    measured = {f"kms:RecipientAttestation:{name}": PCRS[index].hex()}
    user = new_user(node, allow("kms:*", Condition={"StringEquals": measured})).client()
    field, other = ("nitrotpm_pcrs", "pcrs") if "TPM" in name else ("pcrs", "nitrotpm_pcrs")
    right = enclave.document(without=other, **{field: PCRS})
    assert opened(deliver(user, blob, right)) == b"secret"
    assert user.generate_random(NumberOfBytes=1, Recipient=recipient(right))
    for document in [
        enclave.document(without=other, **{field: PCRS | {index: bytes(48)}}),
        enclave.document(without=field, **{other: PCRS}),
    ]:
        with refused("AccessDeniedException"):
            deliver(user, blob, document)
    with refused("AccessDeniedException"):
        user.decrypt(CiphertextBlob=blob)
    with refused("ValidationException"):
        deliver(user, blob, Nitro().enclave.document(without=other, **{field: PCRS}))


def test_the_audit_trail_names_the_enclave(node, kms, enclave):
    reply = kms.generate_random(NumberOfBytes=1, Recipient=recipient(enclave.document()))
    event = audit_line(node, reply["ResponseMetadata"]["RequestId"])
    told = event["additionalEventData"]["recipient"]
    assert told["attestationDocumentModuleId"] == MODULE
    assert base64.b64decode(told["attestationDocumentEnclaveImageDigest"]) == PCRS[0]


def test_with_a_key_in_a_store(store_node, enclave):
    kms = store_node.client()
    blob = encrypt(kms, Store(kms).connect().key())
    assert opened(deliver(kms, blob, enclave.document())) == b"secret"


def test_a_node_that_trusts_no_authority(server, enclave):
    with refused_saying("UnsupportedOperationException", "attestation.ca_file"):
        server.client().generate_random(NumberOfBytes=1, Recipient=recipient(enclave.document()))
