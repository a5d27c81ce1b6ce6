//! Public keys of token issuers, which verify the RSA and ECDSA signatures of JSON Web Algorithms
//! (RFC 7518). In that RFC, an ECDSA signature is `r ‖ s` at fixed width.

use std::fmt;

use aws_lc_rs::signature::{
    self, EcdsaVerificationAlgorithm, ParsedPublicKey, RsaParameters, RsaPublicKeyComponents,
};

use crate::fips::{self, Service};

/// The accepted modulus lengths, in bytes. aws-lc-rs supports moduli of 2048 to 8192 bits.
const MODULUS_LEN: std::ops::RangeInclusive<usize> = 256..=1024;
/// The maximum length of a public exponent, in bytes. A larger one would only slow verification.
const MAX_EXPONENT_LEN: usize = 4;
const UNCOMPRESSED_POINT_TAG: u8 = 4;

/// The signature algorithms that tokens may use. Algorithms with a shared secret are excluded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JwsAlgorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Es256,
    Es384,
    Es512,
}

impl JwsAlgorithm {
    /// Parses an `alg` value, which is case-sensitive.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "RS256" => Some(Self::Rs256),
            "RS384" => Some(Self::Rs384),
            "RS512" => Some(Self::Rs512),
            "PS256" => Some(Self::Ps256),
            "ES256" => Some(Self::Es256),
            "ES384" => Some(Self::Es384),
            "ES512" => Some(Self::Es512),
            _ => None,
        }
    }

    fn rsa_parameters(self) -> Option<&'static RsaParameters> {
        match self {
            Self::Rs256 => Some(&signature::RSA_PKCS1_2048_8192_SHA256),
            Self::Rs384 => Some(&signature::RSA_PKCS1_2048_8192_SHA384),
            Self::Rs512 => Some(&signature::RSA_PKCS1_2048_8192_SHA512),
            Self::Ps256 => Some(&signature::RSA_PSS_2048_8192_SHA256),
            Self::Es256 | Self::Es384 | Self::Es512 => None,
        }
    }
}

/// The public key of an issuer.
pub struct JwsKey(Kind);

enum Kind {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Ec { algorithm: JwsAlgorithm, key: ParsedPublicKey },
}

impl JwsKey {
    /// Creates an RSA key from its big-endian modulus and public exponent. Returns `None` if the
    /// modulus is even or not 256 to 1024 bytes long, or if the exponent is invalid.
    pub fn rsa(modulus: &[u8], exponent: &[u8]) -> Option<Self> {
        let (modulus, exponent) = (strip_leading_zeros(modulus), strip_leading_zeros(exponent));
        let odd = |number: &[u8]| number.last().is_some_and(|byte| byte & 1 == 1);
        let sound = MODULUS_LEN.contains(&modulus.len())
            && (1..=MAX_EXPONENT_LEN).contains(&exponent.len())
            && exponent != [1]
            && odd(modulus)
            && odd(exponent);
        let (modulus, exponent) = (modulus.to_vec(), exponent.to_vec());
        sound.then_some(Self(Kind::Rsa { modulus, exponent }))
    }

    /// Creates a `P-256`, `P-384` or `P-521` key from the full-width coordinates of its point.
    /// Returns `None` for other curves, other widths, and points that are not on the curve.
    pub fn ec(curve: &str, x: &[u8], y: &[u8]) -> Option<Self> {
        let (algorithm, verification, width): (_, &EcdsaVerificationAlgorithm, _) = match curve {
            "P-256" => (JwsAlgorithm::Es256, &signature::ECDSA_P256_SHA256_FIXED, 32),
            "P-384" => (JwsAlgorithm::Es384, &signature::ECDSA_P384_SHA384_FIXED, 48),
            "P-521" => (JwsAlgorithm::Es512, &signature::ECDSA_P521_SHA512_FIXED, 66),
            _ => return None,
        };
        if (x.len(), y.len()) != (width, width) {
            return None;
        }
        let point = [&[UNCOMPRESSED_POINT_TAG], x, y].concat();
        let key = ParsedPublicKey::new(verification, point).ok()?;
        Some(Self(Kind::Ec { algorithm, key }))
    }

    pub fn supports(&self, algorithm: JwsAlgorithm) -> bool {
        match &self.0 {
            Kind::Rsa { .. } => algorithm.rsa_parameters().is_some(),
            Kind::Ec { algorithm: own, .. } => *own == algorithm,
        }
    }

    pub fn is_valid_signature(
        &self,
        algorithm: JwsAlgorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        match &self.0 {
            Kind::Rsa { modulus, exponent } => {
                algorithm.rsa_parameters().is_some_and(|parameters| {
                    let key = RsaPublicKeyComponents { n: modulus, e: exponent };
                    fips::verify(Service::Rsa, || {
                        key.verify(parameters, message, signature).is_ok()
                    })
                })
            }
            Kind::Ec { algorithm: own, key } => {
                *own == algorithm
                    && fips::verify(Service::Ecdsa, || key.verify_sig(message, signature).is_ok())
            }
        }
    }
}

impl fmt::Debug for JwsKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match &self.0 {
            Kind::Rsa { .. } => "JwsKey(RSA)",
            Kind::Ec { .. } => "JwsKey(EC)",
        })
    }
}

fn strip_leading_zeros(number: &[u8]) -> &[u8] {
    let zeros = number.iter().take_while(|byte| **byte == 0).count();
    &number[zeros..]
}

#[cfg(test)]
mod tests {
    use keystead_types::{KeySpec, MessageType, SigningAlgorithm};

    use super::*;
    use crate::der;
    use crate::material::KeyMaterial;

    /// Modulus and exponent of a SubjectPublicKeyInfo.
    fn rsa_components(spki: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let (_, info, _) = der::parse_element(spki).unwrap();
        let (_, _algorithm, rest) = der::parse_element(info).unwrap();
        let (_, bits, _) = der::parse_element(rest).unwrap();
        let (_, key, _) = der::parse_element(&bits[1..]).unwrap();
        let (_, modulus, rest) = der::parse_element(key).unwrap();
        (modulus.to_vec(), der::parse_element(rest).unwrap().1.to_vec())
    }

    #[test]
    fn rsa_verifies_only_the_signed_message_and_algorithm() {
        let material = KeyMaterial::generate(KeySpec::Rsa2048).unwrap();
        let (modulus, exponent) = rsa_components(material.public_key().unwrap().der());
        let key = JwsKey::rsa(&modulus, &exponent).unwrap();
        let all = [
            (JwsAlgorithm::Rs256, SigningAlgorithm::RsassaPkcs1V15Sha256),
            (JwsAlgorithm::Rs384, SigningAlgorithm::RsassaPkcs1V15Sha384),
            (JwsAlgorithm::Rs512, SigningAlgorithm::RsassaPkcs1V15Sha512),
            (JwsAlgorithm::Ps256, SigningAlgorithm::RsassaPssSha256),
        ];
        for (name, algorithm) in all {
            let signature = material.sign(algorithm, MessageType::Raw, b"message").unwrap();
            for (other, _) in all {
                assert!(key.supports(other));
                assert_eq!(key.is_valid_signature(other, b"message", &signature), other == name);
            }
            assert!(!key.is_valid_signature(name, b"massage", &signature));
            assert!(!key.is_valid_signature(name, b"message", &signature[1..]));
            assert!(!key.is_valid_signature(JwsAlgorithm::Es256, b"message", &signature));
        }
        assert!(!key.supports(JwsAlgorithm::Es256));
    }

    #[test]
    fn invalid_rsa_keys_are_rejected() {
        let modulus = [0xc5; 256];
        assert!(JwsKey::rsa(&modulus, &[1, 0, 1]).is_some());
        assert!(JwsKey::rsa(&[&[0, 0], &modulus[..]].concat(), &[0, 1, 0, 1]).is_some());
        for (modulus, exponent) in [
            (&modulus[1..], &[1, 0, 1][..]),
            (&[0xc5; 1025], &[1, 0, 1]),
            (&[], &[1, 0, 1]),
            (&[0xc4; 256], &[1, 0, 1]),
            (&modulus, &[]),
            (&modulus, &[0, 1]),
            (&modulus, &[2]),
            (&modulus, &[1, 0, 0, 0, 1]),
        ] {
            assert!(JwsKey::rsa(modulus, exponent).is_none());
        }
    }

    #[test]
    fn ec_rejects_off_curve_points_and_wrong_lengths() {
        for (spec, curve, width) in
            [(KeySpec::EccNistP256, "P-256", 32), (KeySpec::EccNistP384, "P-384", 48)]
        {
            let material = KeyMaterial::generate(spec).unwrap();
            let der = material.public_key().unwrap().der();
            let (x, y) = der[der.len() - 2 * width..].split_at(width);
            assert!(JwsKey::ec(curve, x, y).is_some());
            assert!(JwsKey::ec(curve, y, x).is_none());
            assert!(JwsKey::ec(curve, &x[1..], y).is_none());
            assert!(JwsKey::ec(curve, &[&[0], x].concat(), y).is_none());
            assert!(JwsKey::ec("P-521", x, y).is_none());
            assert!(JwsKey::ec("secp256k1", x, y).is_none());
        }
    }
}
