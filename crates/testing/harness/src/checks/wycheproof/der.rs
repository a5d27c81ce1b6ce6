//! Encodes the raw elliptic curve keys of the test vectors in DER.

use keystead_types::KeySpec;

const ID_EC_PUBLIC_KEY: &[u8] = &[0x06, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
const SEQUENCE: u8 = 0x30;

pub(super) struct Curve {
    pub(super) spec: KeySpec,
    field_len: usize,
    oid: &'static [u8],
}

pub(super) const P256: Curve = Curve {
    spec: KeySpec::EccNistP256,
    field_len: 32,
    oid: &[0x06, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7],
};

pub(super) const P384: Curve =
    Curve { spec: KeySpec::EccNistP384, field_len: 48, oid: &[0x06, 5, 0x2b, 0x81, 4, 0, 0x22] };

pub(super) const P521: Curve =
    Curve { spec: KeySpec::EccNistP521, field_len: 66, oid: &[0x06, 5, 0x2b, 0x81, 4, 0, 0x23] };

impl Curve {
    /// Encodes a private key in PKCS#8, without the public key. `number` may have leading zeros.
    pub(super) fn encode_pkcs8(&self, number: &[u8]) -> Vec<u8> {
        let zeros = number.iter().take_while(|&&byte| byte == 0).count();
        let number = &number[zeros..];
        let padded = [&vec![0; self.field_len.saturating_sub(number.len())][..], number].concat();
        let key = sequence(&[&[0x02, 1, 1][..], &encode_tlv(OCTET_STRING, &padded)].concat());
        let key = encode_tlv(OCTET_STRING, &key);
        sequence(&[&[0x02, 1, 0][..], &self.algorithm_id(), &key].concat())
    }

    pub(super) fn encode_spki(&self, point: &[u8]) -> Vec<u8> {
        let bits = encode_tlv(BIT_STRING, &[&[0], point].concat());
        sequence(&[self.algorithm_id(), bits].concat())
    }

    fn algorithm_id(&self) -> Vec<u8> {
        sequence(&[ID_EC_PUBLIC_KEY, self.oid].concat())
    }
}

fn sequence(contents: &[u8]) -> Vec<u8> {
    encode_tlv(SEQUENCE, contents)
}

fn encode_tlv(tag: u8, contents: &[u8]) -> Vec<u8> {
    let header = match contents.len().to_be_bytes() {
        [.., 0, len @ 0..=0x7f] => vec![tag, len],
        [.., 0, len] => vec![tag, 0x81, len],
        [.., high, low] => vec![tag, 0x82, high, low],
    };
    [&header, contents].concat()
}
