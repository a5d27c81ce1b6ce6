//! The parameters of ML-KEM (FIPS 203), with the ASN.1 forms of RFC 9935.

use aws_lc_rs::kem::{self, AlgorithmId, EncapsulationKey};
use keystead_types::KeySpec;
use zeroize::Zeroizing;

/// The length in bytes of the seed, FIPS 203's `d ‖ z`.
pub(crate) const SEED_LEN: usize = 64;

/// An ML-KEM parameter set. The key lengths are in bytes, from table 3 of FIPS 203.
#[derive(Clone, Copy)]
pub(crate) struct Parameters {
    pub(crate) algorithm: &'static kem::Algorithm<AlgorithmId>,
    /// The last byte of the object identifier 2.16.840.1.101.3.4.4.x.
    oid_suffix: u8,
    pub(crate) encapsulation_key_len: usize,
    pub(crate) decapsulation_key_len: usize,
}

/// Returns the parameters of an ML-KEM spec, or `None` for other specs.
pub(crate) fn parameters(spec: KeySpec) -> Option<Parameters> {
    let (algorithm, oid_suffix, encapsulation_key_len, decapsulation_key_len) = match spec {
        KeySpec::MlKem512 => (&kem::ML_KEM_512, 1, 800, 1632),
        KeySpec::MlKem768 => (&kem::ML_KEM_768, 2, 1184, 2400),
        KeySpec::MlKem1024 => (&kem::ML_KEM_1024, 3, 1568, 3168),
        _ => return None,
    };
    Some(Parameters { algorithm, oid_suffix, encapsulation_key_len, decapsulation_key_len })
}

impl Parameters {
    /// Parses the encapsulation key from a SubjectPublicKeyInfo.
    pub(crate) fn parse_spki(self, der: &[u8]) -> Option<EncapsulationKey> {
        let raw = der.strip_prefix(self.spki(&[]).as_slice())?;
        EncapsulationKey::new(self.algorithm, raw).ok()
    }

    /// Encodes a SubjectPublicKeyInfo (RFC 9935, section 4). The DER length fields always assume a
    /// full-size key, so an empty `raw` yields the prefix that all keys of this size share.
    pub(crate) fn spki(self, raw: &[u8]) -> Vec<u8> {
        let bits = self.encapsulation_key_len + 1;
        let all = bits + 4 + self.algorithm_identifier().len();
        let [_, .., all_high, all_low] = all.to_be_bytes();
        let [_, .., bits_high, bits_low] = bits.to_be_bytes();
        let mut der = vec![0x30, 0x82, all_high, all_low];
        der.extend_from_slice(&self.algorithm_identifier());
        der.extend_from_slice(&[0x03, 0x82, bits_high, bits_low, 0]);
        der.extend_from_slice(raw);
        der
    }

    /// RFC 9935, section 6: `SEQUENCE { 0, SEQUENCE { OID }, OCTET STRING { [0] seed } }`.
    pub(crate) fn pkcs8(self, seed: &[u8; SEED_LEN]) -> Zeroizing<Vec<u8>> {
        let mut der = Zeroizing::new(Vec::with_capacity(86));
        der.extend_from_slice(&[0x30, 84, 0x02, 1, 0]);
        der.extend_from_slice(&self.algorithm_identifier());
        der.extend_from_slice(&[0x04, 66, 0x80, 64]);
        der.extend_from_slice(seed);
        der
    }

    fn algorithm_identifier(self) -> [u8; 13] {
        [0x30, 11, 0x06, 9, 0x60, 0x86, 0x48, 0x01, 0x65, 3, 4, 4, self.oid_suffix]
    }
}
