"""The token's objects agree with GetPublicKey, with the certificates and with the standard."""

import pytest
from Crypto.Util.asn1 import DerInteger, DerObjectId, DerOctetString
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from protocols.pkcs11.conformance.library import SLOT, WORD, pack, unpack
from protocols.pkcs11.conformance.schemes import mechanisms_of
from protocols.pkcs11.conformance.standard import CKA, CKF_EC_F_P, CKF_SIGN, CKK, CKM, CKO, CKR
from protocols.pkcs11.conformance.tokens import QUICK_SPECS, Token
from support.outside import der

pytestmark = pytest.mark.dev("these answers of the module do not depend on replication")

TRUE = b"\1"
FALSE = b"\0"
CURVE_IDS = {
    "ECC_NIST_P256": "1.2.840.10045.3.1.7",
    "ECC_NIST_P384": "1.3.132.0.34",
    "ECC_NIST_P521": "1.3.132.0.35",
    "ECC_SECG_P256K1": "1.3.132.0.10",
}
# The standard lets a token name Ed25519 by its object identifier or by a PrintableString.
ED25519_NAMES = {DerObjectId("1.3.101.112").encode(), b"\x13\x0cedwards25519"}
PARAMETER_SETS = {"ML_DSA_44": 1, "ML_DSA_65": 2, "ML_DSA_87": 3}
SECRET_ATTRIBUTES = {
    CKK.RSA: [
        CKA.PRIVATE_EXPONENT,
        CKA.PRIME_1,
        CKA.PRIME_2,
        CKA.EXPONENT_1,
        CKA.EXPONENT_2,
        CKA.COEFFICIENT,
    ],
    CKK.EC: [CKA.VALUE],
    CKK.EC_EDWARDS: [CKA.VALUE],
    CKK.ML_DSA: [CKA.VALUE, CKA.SEED],
}
# A session sees these objects without a login, so none of them may call itself private.
STORAGE_ATTRIBUTES = {
    CKA.TOKEN: TRUE,
    CKA.PRIVATE: FALSE,
    CKA.MODIFIABLE: FALSE,
    CKA.COPYABLE: FALSE,
    CKA.DESTROYABLE: FALSE,
    CKA.VALUE_LEN: CKR.ATTRIBUTE_TYPE_INVALID,
}
# The standard gives the objects of a class these further attributes, and the token chooses the
# values. Each attribute has the lengths that its type allows.
DATE_LENGTHS = {CKA.START_DATE: {0, 8}, CKA.END_DATE: {0, 8}}
KEY_LENGTHS = DATE_LENGTHS | {CKA.LOCAL: {1}, CKA.KEY_GEN_MECHANISM: {WORD}}
PRIVATE_KEY_LENGTHS = KEY_LENGTHS | {
    CKA.ALWAYS_SENSITIVE: {1},
    CKA.NEVER_EXTRACTABLE: {1},
    CKA.WRAP_WITH_TRUSTED: {1},
}
PUBLIC_KEY_LENGTHS = KEY_LENGTHS | {CKA.VERIFY: {1}, CKA.TRUSTED: {1}}
CERTIFICATE_LENGTHS = DATE_LENGTHS | {CKA.TRUSTED: {1}, CKA.CERTIFICATE_CATEGORY: {WORD}}


def big_endian(number):
    return number.to_bytes((number.bit_length() + 7) // 8)


def check(attributes, values, lengths):
    assert {attribute: attributes[attribute] for attribute in values} == values
    for attribute, allowed in lengths.items():
        assert isinstance(attributes[attribute], bytes), attribute
        assert len(attributes[attribute]) in allowed, attribute


def attributes_of(session, object_class, key):
    return session.attributes(session.find_one(object_class, key.label))


def values_of_both_halves(key):
    values = STORAGE_ATTRIBUTES | {
        CKA.KEY_TYPE: pack(key.type),
        CKA.PUBLIC_KEY_INFO: key.public_der,
        CKA.SUBJECT: key.certificate.subject.public_bytes(),
        CKA.DERIVE: FALSE,
    }
    if key.type == CKK.RSA:
        values[CKA.MODULUS] = big_endian(key.public.public_numbers().n)
        values[CKA.PUBLIC_EXPONENT] = big_endian(key.public.public_numbers().e)
    else:
        values[CKA.MODULUS] = CKR.ATTRIBUTE_TYPE_INVALID
    if key.type == CKK.EC:
        values[CKA.EC_PARAMS] = DerObjectId(CURVE_IDS[key.spec]).encode()
    if key.type == CKK.ML_DSA:
        values[CKA.PARAMETER_SET] = pack(PARAMETER_SETS[key.spec])
    return values


def values_of_certificate(certificate):
    return STORAGE_ATTRIBUTES | {
        CKA.CERTIFICATE_TYPE: pack(0),
        CKA.VALUE: certificate.public_bytes(Encoding.DER),
        CKA.SUBJECT: certificate.subject.public_bytes(),
        CKA.ISSUER: certificate.issuer.public_bytes(),
        CKA.SERIAL_NUMBER: DerInteger(certificate.serial_number).encode(),
        CKA.KEY_TYPE: CKR.ATTRIBUTE_TYPE_INVALID,
    }


@pytest.mark.parametrize("spec", QUICK_SPECS)
def test_a_private_key_only_signs_and_hides_its_secrets(token, session, spec):
    key = token.keys[spec]
    attributes = attributes_of(session, CKO.PRIVATE_KEY, key)
    denied = [CKA.EXTRACTABLE, CKA.DECRYPT, CKA.UNWRAP, CKA.SIGN_RECOVER, CKA.DECAPSULATE]
    values = values_of_both_halves(key) | {CKA.SIGN: TRUE, CKA.SENSITIVE: TRUE}
    values |= dict.fromkeys([*denied, CKA.ALWAYS_AUTHENTICATE], FALSE)
    values |= dict.fromkeys(SECRET_ATTRIBUTES[key.type], CKR.ATTRIBUTE_SENSITIVE)
    check(attributes, values, PRIVATE_KEY_LENGTHS)
    assert sorted(unpack(attributes[CKA.ALLOWED_MECHANISMS])) == sorted(mechanisms_of(key.type))
    if key.type == CKK.EC_EDWARDS:
        assert attributes[CKA.EC_PARAMS] in ED25519_NAMES


@pytest.mark.parametrize("spec", QUICK_SPECS)
def test_a_public_key_is_that_of_the_cluster(token, session, spec):
    key = token.keys[spec]
    attributes = attributes_of(session, CKO.PUBLIC_KEY, key)
    values = values_of_both_halves(key) | {CKA.SIGN: CKR.ATTRIBUTE_TYPE_INVALID}
    values |= dict.fromkeys([CKA.ENCRYPT, CKA.WRAP, CKA.VERIFY_RECOVER, CKA.ENCAPSULATE], FALSE)
    match key.type:
        case CKK.RSA:
            values[CKA.MODULUS_BITS] = pack(key.public.key_size)
        case CKK.EC:
            point = key.public.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
            values[CKA.EC_POINT] = DerOctetString(point).encode()
        case CKK.EC_EDWARDS:
            # Version 3.0 wraps the point in DER, and the later versions do not.
            point = key.public.public_bytes_raw()
            assert attributes[CKA.EC_POINT] in {point, DerOctetString(point).encode()}
            assert attributes[CKA.EC_PARAMS] in ED25519_NAMES
        case CKK.ML_DSA:
            values[CKA.VALUE] = key.public.public_bytes_raw()
    check(attributes, values, PUBLIC_KEY_LENGTHS)


@pytest.mark.parametrize("spec", QUICK_SPECS)
def test_an_id_joins_a_key_and_its_certificate(token, session, spec):
    key = token.keys[spec]
    attributes = attributes_of(session, CKO.CERTIFICATE, key)
    check(attributes, values_of_certificate(key.certificate), CERTIFICATE_LENGTHS)
    assert attributes[CKA.PUBLIC_KEY_INFO] in {b"", key.public_der}
    expected = [session.find_one(object_class, key.label) for object_class in CKO]
    assert sorted(session.find({CKA.ID: attributes[CKA.ID]})) == sorted(expected)


def test_each_issuer_is_there_once_with_an_id_of_its_own(token, session):
    for issuer in token.issuers:
        [handle] = session.find({CKA.SUBJECT: issuer.name.public_bytes()})
        attributes = session.attributes(handle)
        check(attributes, values_of_certificate(issuer.certificate), CERTIFICATE_LENGTHS)
        assert attributes[CKA.PUBLIC_KEY_INFO] in {b"", der(issuer.key.public_key())}
        assert session.find({CKA.ID: attributes[CKA.ID]}) == [handle]


def test_each_object_has_a_unique_id(token, session):
    handles = [
        handle for object_class in CKO for handle in session.find({CKA.CLASS: pack(object_class)})
    ]
    assert len(handles) == 3 * len(token.keys) + len(token.issuers)
    for handle in handles:
        unique_id = session.attribute(handle, CKA.UNIQUE_ID)
        assert isinstance(unique_id, bytes)
        assert session.find({CKA.UNIQUE_ID: unique_id}) == [handle]


@pytest.mark.parametrize(
    ("spec", "size"),
    [
        ("RSA_2048", 2048),
        ("ECC_NIST_P384", 384),
        ("ECC_NIST_EDWARDS25519", 255),
        # The standard counts the bytes of the public key for ML-DSA, and bits for the others.
        ("ML_DSA_65", 1952),
    ],
)
def test_a_token_offers_only_the_mechanisms_of_its_keys(node, tmp_path, driver, spec, size):
    token = Token(node, tmp_path, driver, [spec])
    key_type = token.keys[spec].type
    with token.session() as session:
        library = session.library
        listed = library.space(len(CKM) * WORD)
        count = library.put_numbers(len(CKM))
        library.succeed("C_GetMechanismList", SLOT, listed, count)
        offered = library.read_numbers(listed, library.read_number(count))
        assert sorted(offered) == sorted(mechanisms_of(key_type))
        for mechanism in CKM:
            info = library.space(3 * WORD)
            result = library.call("C_GetMechanismInfo", SLOT, mechanism, info)
            assert result == (CKR.OK if mechanism in offered else CKR.MECHANISM_INVALID)
            if result == CKR.OK:
                least_size, greatest_size, flags = library.read_numbers(info, 3)
                assert least_size <= size <= greatest_size
                # The flags from CKF_EC_F_P upwards describe curves, and the lower ones functions.
                assert flags % CKF_EC_F_P == CKF_SIGN
                assert flags & CKF_EC_F_P or key_type != CKK.EC
        assert session.find({CKA.CLASS: pack(CKO.CERTIFICATE)}) == []
