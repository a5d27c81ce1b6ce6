"""The mechanisms with their parameters, the data that each takes, and its independent verifier.

OpenSSL verifies, through `cryptography`. That library lacks Ed25519ph, which PyCryptodome verifies.
"""

import hashlib
import math
from dataclasses import dataclass

from Crypto.Hash import SHA512
from Crypto.Signature import eddsa
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed, encode_dss_signature
from protocols.pkcs11.conformance.library import pack
from protocols.pkcs11.conformance.standard import CKG, CKH, CKK, CKM, CKR, NULL
from support.outside import HASHES, pss

# The beginning of a DigestInfo, from section 9.2 of RFC 8017.
DIGEST_INFO_PREFIXES = {
    256: bytes.fromhex("3031300d060960864801650304020105000420"),
    384: bytes.fromhex("3041300d060960864801650304020205000430"),
    512: bytes.fromhex("3051300d060960864801650304020305000440"),
}
# The bytes after a CK_BBOOL in a structure are padding, which a C program need not clear.
PADDING = b"\xa5" * 7


def digest_of(message, bits):
    return hashlib.new(f"sha{bits}", message).digest()


@dataclass(frozen=True)
class Mechanism:
    """A CK_MECHANISM whose parameter has no pointer."""

    type: int
    parameter: bytes | None = None

    def put_parameter(self, library):
        return self.parameter

    def put(self, library):
        parameter = self.put_parameter(library)
        if parameter is None:
            return library.put_numbers(self.type, NULL, 0)
        return library.put_numbers(self.type, library.put(parameter), len(parameter))


@dataclass(frozen=True)
class EdDsaMechanism(Mechanism):
    type: int = CKM.EDDSA
    prehash: bool = False
    context: bytes = b""

    def put_parameter(self, library):
        context = library.put(self.context) if self.context else NULL
        return bytes([self.prehash]) + PADDING + pack(len(self.context), context)


@dataclass(frozen=True)
class MlDsaMechanism(Mechanism):
    type: int = CKM.ML_DSA
    hedge: int = CKH.HEDGE_PREFERRED
    context: bytes = b""

    def put_parameter(self, library):
        context = library.put(self.context) if self.context else NULL
        return pack(self.hedge, context, len(self.context))


def pss_parameter(bits):
    return pack(CKM[f"SHA{bits}"], CKG[f"MGF1_SHA{bits}"], bits // 8)


class Scheme:
    """A mechanism that the module offers. Unless a subclass says otherwise, it takes any data."""

    def __init__(self, name, mechanism, bits=None):
        self.name = name
        self.mechanism = mechanism
        self.bits = bits

    def __repr__(self):
        return self.name

    def data_for(self, message):
        """Returns what a caller passes to the module to sign a message."""
        return message

    def lengths(self, key):
        """Returns the least and the greatest length of the data."""
        return 0, math.inf

    def errors_for(self, key, data):
        """Returns the values with which the module may refuse the data; none if it must sign."""
        least, greatest = self.lengths(key)
        return set() if least <= len(data) <= greatest else {CKR.DATA_LEN_RANGE}

    def accepts(self, key, data, signature):
        try:
            self.verify(key.public, data, signature)
        except InvalidSignature, ValueError:
            return False
        return len(signature) == key.signature_size


class RsaPkcs1(Scheme):
    key_type = CKK.RSA

    def verify(self, public, data, signature):
        public.verify(signature, data, padding.PKCS1v15(), HASHES[self.bits])


class RsaPkcs1OfDigestInfo(Scheme):
    key_type = CKK.RSA

    def data_for(self, message):
        return DIGEST_INFO_PREFIXES[self.bits] + digest_of(message, self.bits)

    def lengths(self, key):
        return 19 + 32, 19 + 64

    def errors_for(self, key, data):
        if len(data) > key.signature_size - 11:
            return {CKR.DATA_LEN_RANGE}
        for bits, prefix in DIGEST_INFO_PREFIXES.items():
            if data.startswith(prefix) and len(data) == len(prefix) + bits // 8:
                return set()
        return {CKR.DATA_INVALID, CKR.DATA_LEN_RANGE}

    def verify(self, public, data, signature):
        if public.recover_data_from_signature(signature, padding.PKCS1v15(), None) != data:
            raise InvalidSignature


class RsaPss(Scheme):
    key_type = CKK.RSA

    def verify(self, public, data, signature):
        public.verify(signature, data, pss(self.bits), HASHES[self.bits])


class RsaPssOfDigest(Scheme):
    key_type = CKK.RSA

    def data_for(self, message):
        return digest_of(message, self.bits)

    def lengths(self, key):
        return self.bits // 8, self.bits // 8

    def verify(self, public, data, signature):
        public.verify(signature, data, pss(self.bits), Prehashed(HASHES[self.bits]))


def halves(signature):
    """Returns r and s of an ECDSA signature."""
    middle = len(signature) // 2
    return signature[:middle], signature[middle:]


class Ecdsa(Scheme):
    key_type = CKK.EC

    def hash_for(self, data):
        return HASHES[self.bits]

    def verify(self, public, data, signature):
        encoded = encode_dss_signature(*map(int.from_bytes, halves(signature)))
        public.verify(encoded, data, ec.ECDSA(self.hash_for(data)))


class EcdsaOfDigest(Ecdsa):
    def data_for(self, message):
        return digest_of(message, self.bits)

    def lengths(self, key):
        # The standard lets a token refuse a digest of more than 128 bytes.
        return 28, 64 if key.spec == "ECC_NIST_P521" else 4096

    def hash_for(self, data):
        # Only the length of a prehashed digest matters, and SHAKE has every length.
        return Prehashed(hashes.SHAKE256(len(data)))


class Ed25519(Scheme):
    key_type = CKK.EC_EDWARDS

    def lengths(self, key):
        return 1, 4096

    def verify(self, public, data, signature):
        public.verify(signature, data)


class Ed25519ph(Scheme):
    key_type = CKK.EC_EDWARDS

    def verify(self, public, data, signature):
        verifier = eddsa.new(eddsa.import_public_key(public.public_bytes_raw()), "rfc8032")
        verifier.verify(SHA512.new(data), signature)


class MlDsa(Scheme):
    key_type = CKK.ML_DSA

    def verify(self, public, data, signature):
        public.verify(signature, data, getattr(self.mechanism, "context", b""))


def schemes_with_hash(bits):
    def hashing(scheme_class, name, parameter=None):
        return scheme_class(name, Mechanism(CKM[name], parameter), bits)

    def of_digest(scheme_class, name, parameter=None):
        return scheme_class(f"{name}-of-SHA{bits}", Mechanism(CKM[name], parameter), bits)

    return [
        hashing(RsaPkcs1, f"SHA{bits}_RSA_PKCS"),
        hashing(RsaPss, f"SHA{bits}_RSA_PKCS_PSS", pss_parameter(bits)),
        hashing(Ecdsa, f"ECDSA_SHA{bits}"),
        of_digest(RsaPkcs1OfDigestInfo, "RSA_PKCS"),
        of_digest(RsaPssOfDigest, "RSA_PKCS_PSS", pss_parameter(bits)),
        of_digest(EcdsaOfDigest, "ECDSA"),
    ]


SCHEMES = [
    *(scheme for bits in HASHES for scheme in schemes_with_hash(bits)),
    Ed25519("EDDSA", Mechanism(CKM.EDDSA)),
    # The standard would call this Ed25519ctx, but RFC 8032 advises against that with an empty
    # context, and callers mean Ed25519.
    Ed25519("EDDSA-empty-parameter", EdDsaMechanism()),
    Ed25519ph("EDDSA-prehash", EdDsaMechanism(prehash=True)),
    MlDsa("ML_DSA", Mechanism(CKM.ML_DSA)),
    MlDsa("ML_DSA-hedged", MlDsaMechanism(hedge=CKH.HEDGE_REQUIRED)),
    MlDsa("ML_DSA-context", MlDsaMechanism(context=b"firmware")),
    MlDsa("ML_DSA-longest-context", MlDsaMechanism(context=bytes(range(255)))),
]
SCHEME_NAMED = {scheme.name: scheme for scheme in SCHEMES}


def schemes_of(key_type):
    return [scheme for scheme in SCHEMES if scheme.key_type == key_type]


def mechanisms_of(key_type):
    return {scheme.mechanism.type for scheme in schemes_of(key_type)}


UNKNOWN_MECHANISMS = [
    Mechanism(CKM.SHA1_RSA_PKCS),
    Mechanism(CKM.SHA1_RSA_PKCS_PSS, pack(CKM.SHA_1, CKG.MGF1_SHA1, 20)),
    Mechanism(CKM.ECDSA_SHA1),
    Mechanism(CKM.SHA224_RSA_PKCS),
    Mechanism(CKM.RSA_X_509),
    Mechanism(CKM.HASH_ML_DSA_SHA512),
    Mechanism(CKM.SHA256),
    # A module that keeps only 32 bits would take this for CKM_ECDSA.
    Mechanism(2**32 + CKM.ECDSA),
]
WRONG_PARAMETERS = [
    Mechanism(CKM.RSA_PKCS_PSS),
    Mechanism(CKM.SHA256_RSA_PKCS_PSS),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA_1, CKG.MGF1_SHA1, 20)),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA256, CKG.MGF1_SHA1, 32)),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA256, CKG.MGF1_SHA384, 32)),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA256, CKG.MGF1_SHA256, 0)),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA256, CKG.MGF1_SHA256, 222)),
    Mechanism(CKM.RSA_PKCS_PSS, pack(CKM.SHA256, CKG.MGF1_SHA256, 2**32 + 32)),
    Mechanism(CKM.RSA_PKCS_PSS, pss_parameter(256)[:-1]),
    Mechanism(CKM.RSA_PKCS_PSS, pss_parameter(256) + b"\0"),
    Mechanism(CKM.SHA256_RSA_PKCS_PSS, pss_parameter(384)),
    Mechanism(CKM.SHA256_RSA_PKCS, pss_parameter(256)),
    Mechanism(CKM.ECDSA, b"\1"),
    Mechanism(CKM.EDDSA, b"\1"),
    EdDsaMechanism(context=b"context"),
    EdDsaMechanism(prehash=True, context=b"context"),
    Mechanism(CKM.ML_DSA, pack(CKH.HEDGE_PREFERRED)),
    Mechanism(CKM.ML_DSA, pack(CKH.HEDGE_PREFERRED, NULL, 5)),
    MlDsaMechanism(hedge=CKH.DETERMINISTIC_REQUIRED),
    MlDsaMechanism(hedge=3),
    MlDsaMechanism(context=bytes(256)),
]
