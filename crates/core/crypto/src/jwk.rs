//! Converts a public key to the fields of a JSON Web Key (RFC 7518, RFC 8037 and RFC 8812).

use keystead_types::KeySpec;

use crate::der;
use crate::public_key::PublicKey;

/// The JSON members (fields) of a JWK that are derived from the public key.
#[derive(Debug)]
pub struct Jwk<'a> {
    /// `kty`, plus `crv` and `alg` for elliptic curves. RSA keys omit `alg`, as several would fit.
    pub string_members: Vec<(&'static str, &'static str)>,
    /// The binary members, which the caller must encode in base64url.
    pub binary_members: Vec<(&'static str, &'a [u8])>,
}

impl<'a> Jwk<'a> {
    /// Returns the JWK members of a key, or `None` for ML-DSA and ML-KEM.
    pub fn from_public_key(key: &'a PublicKey) -> Option<Self> {
        let (_, _algorithm, rest) = der::parse_element(der::parse_sequence(key.der())?)?;
        // A BIT STRING starts with the number of its unused bits.
        let bits = der::parse_element(rest)?.1.get(1..)?;
        match key.spec() {
            KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 => Self::rsa(bits),
            KeySpec::EccNistP256 => Self::ec("P-256", "ES256", bits),
            KeySpec::EccNistP384 => Self::ec("P-384", "ES384", bits),
            KeySpec::EccNistP521 => Self::ec("P-521", "ES512", bits),
            KeySpec::EccSecgP256k1 => Self::ec("secp256k1", "ES256K", bits),
            KeySpec::EccNistEdwards25519 => Some(Self {
                string_members: vec![("kty", "OKP"), ("crv", "Ed25519"), ("alg", "EdDSA")],
                binary_members: vec![("x", bits)],
            }),
            _ => None,
        }
    }

    fn rsa(sequence: &'a [u8]) -> Option<Self> {
        let (_, n, rest) = der::parse_element(der::parse_sequence(sequence)?)?;
        let (_, e, _) = der::parse_element(rest)?;
        let unsigned = |integer: &'a [u8]| integer.strip_prefix(&[0]).unwrap_or(integer);
        let binary_members = vec![("n", unsigned(n)), ("e", unsigned(e))];
        Some(Self { string_members: vec![("kty", "RSA")], binary_members })
    }

    fn ec(curve: &'static str, algorithm: &'static str, uncompressed: &'a [u8]) -> Option<Self> {
        let (x, y) = uncompressed.get(1..)?.split_at(uncompressed.len() / 2);
        let string_members = vec![("kty", "EC"), ("crv", curve), ("alg", algorithm)];
        Some(Self { string_members, binary_members: vec![("x", x), ("y", y)] })
    }
}
