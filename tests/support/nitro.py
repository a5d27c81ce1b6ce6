"""Attestation documents in the format of AWS Nitro, from an authority of the tests."""

import datetime
import functools
import hashlib
import subprocess
import tempfile
import time

import cbor2
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa, utils
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, PublicFormat

PCRS = {index: hashlib.sha384(bytes([index])).digest() for index in range(16)}
ES384 = cbor2.dumps({1: -35})
MODULE = "i-0123456789abcdef0-enc0123456789abcdef"


class Certified:
    """A key with its certificate. `below` is how many CAs may follow; None for no CA."""

    def __init__(
        self, name, issuer=None, below=None, hours=(-1, 24), curve=None, purpose=None, key=None
    ):
        self.key = key or ec.generate_private_key(curve or ec.SECP384R1())
        self.name = x509.Name.from_rfc4514_string(f"CN={name}")
        issuer, is_ca = issuer or self, below is not None
        now = datetime.datetime.now(datetime.UTC)
        start, end = (now + datetime.timedelta(hours=offset) for offset in hours)
        usage = x509.KeyUsage(True, not is_ca, False, False, False, is_ca, is_ca, False, False)
        builder = (
            x509.CertificateBuilder(issuer.name, self.name, self.key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(start)
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(is_ca, below), critical=True)
            .add_extension(usage, critical=is_ca)
        )
        if purpose:
            builder = builder.add_extension(x509.ExtendedKeyUsage([purpose]), critical=False)
        self.certificate = builder.sign(issuer.key, hashes.SHA384())
        self.der = self.certificate.public_bytes(Encoding.DER)
        # The root comes first.
        self.bundle = [] if issuer is self else [*issuer.bundle, issuer.der]

    def sign(self, payload, protected=ES384):
        signed = cbor2.dumps(["Signature1", protected, b"", payload])
        r, s = utils.decode_dss_signature(self.key.sign(signed, ec.ECDSA(hashes.SHA384())))
        return cbor2.dumps([protected, {}, payload, r.to_bytes(48) + s.to_bytes(48)])

    def fields(self, **changes):
        return {
            "module_id": MODULE,
            "digest": "SHA384",
            "timestamp": int(time.time() * 1000),
            "pcrs": PCRS,
            "certificate": self.der,
            "cabundle": self.bundle,
            "public_key": public_der(enclave_key(2048)),
            "user_data": None,
            "nonce": None,
        } | changes

    def document(self, without=None, **changes):
        fields = self.fields(**changes)
        fields.pop(without, None)
        return self.sign(cbor2.dumps(fields))


class Nitro:
    """A chain as long as AWS's."""

    def __init__(self):
        self.root = Certified("root", below=3)
        zone = Certified("zone", Certified("region", self.root, 2), 1)
        self.instance = Certified("instance", zone, 0)
        self.enclave = Certified("enclave", self.instance)
        self.pem = self.root.certificate.public_bytes(Encoding.PEM)


@functools.cache
def enclave_key(bits):
    return rsa.generate_private_key(65537, bits)


def public_der(key):
    return key.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def recipient(document):
    return {"KeyEncryptionAlgorithm": "RSAES_OAEP_SHA_256", "AttestationDocument": document}


def opened(enveloped, bits=2048):
    """What OpenSSL finds in a CiphertextForRecipient."""
    with tempfile.NamedTemporaryFile() as file:
        plain = (Encoding.PEM, PrivateFormat.PKCS8, serialization.NoEncryption())
        file.write(enclave_key(bits).private_bytes(*plain))
        file.flush()
        command = ["openssl", "cms", "-decrypt", "-binary", "-inform", "DER", "-inkey", file.name]
        return subprocess.run(command, input=enveloped, check=True, capture_output=True).stdout
