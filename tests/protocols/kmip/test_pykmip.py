"""PyKMIP's client against three nodes, and against a development node."""

import os
import pathlib
import ssl

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from kmip.core import enums
from kmip.pie import objects
from kmip.pie.exceptions import KmipOperationFailure
from protocols.kmip import ttlv
from protocols.kmip.kmip_site import enrol, key_id, site
from protocols.kmip.ttlv import attribute, identifier, item
from support.audit_trail import development_node

AES = enums.CryptographicAlgorithm.AES
USES = [enums.CryptographicUsageMask.ENCRYPT, enums.CryptographicUsageMask.DECRYPT]
CBC = {
    "cryptographic_algorithm": AES,
    "block_cipher_mode": enums.BlockCipherMode.CBC,
    "padding_method": enums.PaddingMethod.PKCS5,
}


def test_keys_outlast_the_leader_but_not_their_kms_key():
    with site() as cluster:
        leader, (first, second) = cluster.await_leader(), cluster.followers
        client = enrol(first, "nas")
        with client.pykmip(leader.kmip_port) as kmip:
            key = kmip.create(AES, 256, name="disk", cryptographic_usage_mask=USES)
            value = kmip.get(key).value
            # TrueNAS registers its passphrases like this.
            passwords = [
                objects.SecretData(one, enums.SecretDataType.PASSWORD) for one in (b"a", b"b")
            ]
            registered = [kmip.register(password) for password in passwords]
            kmip.activate(key)
            ciphertext, _ = kmip.encrypt(b"text", key, CBC, bytes(16))
        leader.kill()
        with client.pykmip(first.kmip_port) as kmip:
            assert kmip.get(key).value == value and len(value) == 32
            assert [kmip.get(one).value for one in registered] == [b"a", b"b"]
            assert kmip.decrypt(ciphertext, key, CBC, bytes(16)) == b"text"
            assert kmip.locate() == [*reversed(registered), key]
            replacement = kmip.rekey(key)
            assert kmip.get(replacement).value != value
            second.client().disable_key(KeyId=key_id(second, client.alias))
            for use in lambda: kmip.get(key), kmip.locate, lambda: kmip.create(AES, 256):
                with pytest.raises(KmipOperationFailure, match=r"PERMISSION_DENIED.*disabled"):
                    use()


def test_certificates_are_stored_like_opaque_data(node, client):
    der = ssl.PEM_cert_to_DER_cert(pathlib.Path(client.files[0]).read_text())
    with client.pykmip(node.kmip_port) as kmip:
        # PyKMIP gives both the same name.
        first, second = (kmip.register(objects.X509Certificate(der)) for _ in range(2))
        fetched = kmip.get(first)
        assert (fetched.certificate_type, fetched.value) == (enums.CertificateType.X_509, der)
        [found] = kmip.get_attributes(first, ["Certificate Type"])[1]
        assert found.attribute_value.value == enums.CertificateType.X_509
        kmip.destroy(first)
        assert kmip.locate() == [second]


def test_both_halves_of_a_pair_come_in_either_format(node, client, wire):
    with client.pykmip(node.kmip_port) as kmip:
        public, private = kmip.create_key_pair(enums.CryptographicAlgorithm.RSA, 2048)
        key = serialization.load_der_private_key(kmip.get(private).value, None)
        assert serialization.load_der_public_key(kmip.get(public).value) == key.public_key()
    encoding, formats = serialization.Encoding.DER, enums.KeyFormatType
    pkcs8 = key.private_bytes(
        encoding, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    spki = key.public_key().public_bytes(encoding, serialization.PublicFormat.SubjectPublicKeyInfo)
    for uid, wanted, expected in (private, formats.PKCS_8, pkcs8), (public, formats.X_509, spki):
        managed = wire.call("GET", identifier(uid), item("KEY_FORMAT_TYPE", wanted)).value[-1]
        assert managed["KEY_BLOCK"]["KEY_VALUE"]["KEY_MATERIAL"] == expected


@pytest.mark.parametrize("minor", [2, 4])
def test_gcm_agrees_with_openssl(wire, minor):
    uid = wire.create(attribute("Activation Date", 1, ttlv.DATE))
    mode = [item("BLOCK_CIPHER_MODE", enums.BlockCipherMode.GCM), item("RANDOM_IV", True)]
    request = [identifier(uid), item("CRYPTOGRAPHIC_PARAMETERS", mode), item("DATA", b"text")]
    answer = wire.call("ENCRYPT", *request, version=(1, minor))
    tag = answer["AUTHENTICATED_ENCRYPTION_TAG"] if minor == 4 else b""
    assert (
        AESGCM(wire.get(uid)).decrypt(answer["IV_COUNTER_NONCE"], answer["DATA"] + tag, None)
        == b"text"
    )


def test_a_development_node_has_one_client_also_after_a_restart(tmp_path):
    secret, uid = os.urandom(32), None
    for _ in range(2):
        with development_node(f"--data-dir={tmp_path}", "--kmip-listen=127.0.0.1:0") as node:
            port = int(node.exports["KMIP_ENDPOINT"].rpartition(":")[2])
            files = [node.exports[name] for name in ("KMIP_CERT", "KMIP_KEY", "KMIP_CA")]
            with ttlv.Connection(port, *files) as wire:
                uid = uid or wire.register(secret)
                assert wire.get(uid) == secret
