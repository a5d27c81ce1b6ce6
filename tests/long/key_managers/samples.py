"""Keys and certificates in the forms in which users store them."""

import functools

import trustme
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

RSA_SIZES = (2048, 3072, 4096)


@functools.cache
def rsa_key(bits):
    return rsa.generate_private_key(65537, bits)


def private_pem(key):
    form = serialization.PrivateFormat.PKCS8
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())


def public_pem(key):
    form = serialization.PublicFormat.SubjectPublicKeyInfo
    return key.public_key().public_bytes(serialization.Encoding.PEM, form)


def certificate_pem():
    issued = trustme.CA(key_type=trustme.KeyType.RSA).issue_cert("www.example.com")
    return issued.cert_chain_pems[0].bytes()


def assert_is_pair(private, public, bits):
    """The two texts in PEM are the halves of one RSA key of this size."""
    key = serialization.load_pem_private_key(private, password=None)
    assert key.key_size == bits
    assert public_pem(key) == public
