//! Converts RSA keys between PKCS #1 and the containers PKCS #8 and SubjectPublicKeyInfo.

use zeroize::Zeroizing;

use crate::der::{encode_element, parse_element, parse_sequence};

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const VERSION_0: &[u8] = &[0x02, 0x01, 0x00];
/// The AlgorithmIdentifier `rsaEncryption`.
const RSA: &[u8] = b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";

/// Returns `None` unless the bytes hold an RSA key.
pub fn pkcs1_of_pkcs8(der: &[u8]) -> Option<&[u8]> {
    let rest = parse_sequence(der)?.strip_prefix(VERSION_0)?.strip_prefix(RSA)?;
    parse_element(rest).filter(|(tag, ..)| *tag == OCTET_STRING).map(|(_, key, _)| key)
}

/// Returns `None` unless the bytes hold an RSA key.
pub fn pkcs1_of_spki(der: &[u8]) -> Option<&[u8]> {
    let (tag, bits, _) = parse_element(parse_sequence(der)?.strip_prefix(RSA)?)?;
    bits.strip_prefix(&[0]).filter(|_| tag == BIT_STRING)
}

pub fn pkcs8_of_pkcs1(der: &[u8]) -> Zeroizing<Vec<u8>> {
    let key = Zeroizing::new(encode_element(OCTET_STRING, &[der]));
    Zeroizing::new(encode_element(SEQUENCE, &[VERSION_0, RSA, &key]))
}

pub fn spki_of_pkcs1(der: &[u8]) -> Vec<u8> {
    encode_element(SEQUENCE, &[RSA, &encode_element(BIT_STRING, &[&[0], der])])
}

#[cfg(test)]
mod tests {
    use keystead_types::KeySpec;

    use super::*;
    use crate::material::DataKeyPair;

    #[test]
    fn the_containers_are_those_of_aws_lc() {
        let pair = DataKeyPair::generate(KeySpec::Rsa2048).unwrap();
        assert_eq!(pkcs8_of_pkcs1(pkcs1_of_pkcs8(&pair.private_key).unwrap()), pair.private_key);
        assert_eq!(spki_of_pkcs1(pkcs1_of_spki(&pair.public_key).unwrap()), pair.public_key);
        let other = DataKeyPair::generate(KeySpec::EccNistP256).unwrap();
        assert_eq!(pkcs1_of_pkcs8(&other.private_key), None);
        assert_eq!(pkcs1_of_spki(&other.public_key), None);
    }
}
