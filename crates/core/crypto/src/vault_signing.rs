//! Versions of a signing key of Vault's or OpenBao's transit engine, on their way to Keystead.
//!
//! ```text
//! bundle = for each version: creation in Unix seconds u64 ‖ version u32 ‖ length u16 ‖ private key
//! ```
//! The private key is what Vault exports, without PEM or base64: SEC 1, PKCS#1, or for Ed25519 the
//! seed and the public key.

use keystead_types::KeySpec;
use zeroize::Zeroizing;

use crate::error::MaterialError;
use crate::key_types::{EcKey, Ed25519Key, RsaKey};
use crate::material::KeyMaterial;
use crate::secret::Key32;

const HEADER_LEN: usize = 14;

pub struct SigningVersion {
    pub created: u64,
    pub number: u32,
    pub private_key: Zeroizing<Vec<u8>>,
}

impl SigningVersion {
    pub fn encoded_len(&self) -> usize {
        HEADER_LEN + self.private_key.len()
    }

    /// Validates the private key.
    pub fn to_material(&self, spec: KeySpec) -> Result<KeyMaterial, MaterialError> {
        let bytes = &self.private_key[..];
        match spec {
            KeySpec::EccNistP256 | KeySpec::EccNistP384 | KeySpec::EccNistP521 => {
                EcKey::from_pkcs8_or_sec1(spec, bytes).map(KeyMaterial::Ec)
            }
            KeySpec::Rsa2048 | KeySpec::Rsa3072 | KeySpec::Rsa4096 => {
                KeyMaterial::import(spec, &RsaKey::pkcs1_to_pkcs8(bytes)?)
            }
            KeySpec::EccNistEdwards25519 => {
                let (seed, public) = bytes.split_first_chunk().ok_or(MaterialError::Malformed)?;
                let key = Ed25519Key::from_seed(Key32::from_bytes(seed)?)?;
                let is_pair = public.len() == 32 && key.public_key().der().ends_with(public);
                is_pair.then_some(KeyMaterial::Ed25519(key)).ok_or(MaterialError::Malformed)
            }
            _ => Err(MaterialError::Unsupported(spec)),
        }
    }
}

/// The result is not encrypted.
pub fn encode_bundle(versions: &[SigningVersion]) -> Result<Zeroizing<Vec<u8>>, MaterialError> {
    // Reallocation would leave a copy in memory.
    let len = versions.iter().map(SigningVersion::encoded_len).sum();
    let mut bundle = Zeroizing::new(Vec::with_capacity(len));
    for SigningVersion { created, number, private_key } in versions {
        let key_len = u16::try_from(private_key.len()).map_err(|_| MaterialError::Malformed)?;
        bundle.extend_from_slice(&created.to_be_bytes());
        bundle.extend_from_slice(&number.to_be_bytes());
        bundle.extend_from_slice(&key_len.to_be_bytes());
        bundle.extend_from_slice(private_key);
    }
    Ok(bundle)
}

/// Returns `None` unless the bundle has at least one version, and nothing else.
pub fn decode_bundle(mut bundle: &[u8]) -> Option<Vec<SigningVersion>> {
    let mut versions = Vec::new();
    while versions.is_empty() || !bundle.is_empty() {
        let (created, rest) = bundle.split_first_chunk()?;
        let (number, rest) = rest.split_first_chunk()?;
        let (key_len, rest) = rest.split_first_chunk()?;
        let (private_key, rest) = rest.split_at_checked(u16::from_be_bytes(*key_len).into())?;
        versions.push(SigningVersion {
            created: u64::from_be_bytes(*created),
            number: Some(u32::from_be_bytes(*number)).filter(|number| *number > 0)?,
            private_key: Zeroizing::new(private_key.to_vec()),
        });
        bundle = rest;
    }
    Some(versions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_bundle_decodes() {
        let version =
            |number| SigningVersion { created: 7, number, private_key: vec![1; 64].into() };
        let bundle = encode_bundle(&[version(2), version(1)]).unwrap();
        let numbers =
            |bytes| decode_bundle(bytes).map(|all| all.iter().map(|it| it.number).collect());
        assert_eq!(numbers(&bundle[..]), Some(vec![2, 1]));
        for len in (0..bundle.len()).filter(|len| *len != bundle.len() / 2) {
            assert_eq!(numbers(&bundle[..len]), None, "{len}");
        }
        assert!(decode_bundle(&encode_bundle(&[version(0)]).unwrap()).is_none());
        // The second half is not the public key of the first.
        assert!(version(1).to_material(KeySpec::EccNistEdwards25519).is_err());
    }
}
