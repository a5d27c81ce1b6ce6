//! Samples: non-secret check values made with key material. A sample can later verify another copy
//! of the key material, such as the one in a backup.

use keystead_types::{KeyId, MaterialId};

use crate::blob::{self, ParsedBlob};
use crate::context::CanonicalContext;
use crate::error::OperationError;
use crate::material::KeyMaterial;
use crate::public_key::PublicKey;
use crate::spec::{self, UsageAlgorithms};

/// The fixed message that is encrypted or MACed to make a sample.
const MESSAGE: [u8; 32] = *b"a sample of keystead, 32 bytes..";

impl KeyMaterial {
    /// Returns a sample of this key material: a ciphertext, a MAC, or the public key in DER.
    pub fn sample(&self, key: &KeyId, id: &MaterialId) -> Result<Vec<u8>, OperationError> {
        if let Some(public) = self.public_key() {
            return Ok(public.der().to_vec());
        }
        match spec::lookup(self.spec()).usages {
            [UsageAlgorithms::GenerateVerifyMac([mac, ..]), ..] => {
                self.mac(mac.algorithm, &MESSAGE)
            }
            _ => {
                let sealed = blob::encrypt(self, key, id, &CanonicalContext::empty(), &MESSAGE);
                sealed.map_err(|_| OperationError::Unsupported)
            }
        }
    }

    /// Whether `sample` was made from this key material: the material decrypts the ciphertext,
    /// verifies the MAC, or matches the public key.
    ///
    /// # Errors
    /// [`OperationError`] if the sample or the key material cannot be used at all.
    pub fn matches_sample(&self, sample: &[u8]) -> Result<bool, OperationError> {
        let spec = spec::lookup(self.spec());
        let public = || PublicKey::parse(self.spec(), sample);
        Ok(match spec.usages {
            [UsageAlgorithms::GenerateVerifyMac([mac, ..]), ..] => {
                self.verify_mac(mac.algorithm, &MESSAGE, sample).is_ok()
            }
            [UsageAlgorithms::SignVerify([signing, ..]), ..] => {
                let [message, ..] = signing.message_rules else { return Ok(false) };
                let (algorithm, kind) = (signing.algorithm, message.message_type);
                let text = vec![7; message.length.unwrap_or(MESSAGE.len())];
                let signature = self.sign(algorithm, kind, &text)?;
                public()?.verify(algorithm, kind, &text, &signature).is_ok()
            }
            [UsageAlgorithms::EncapsulateDecapsulate([kem, ..]), ..] => {
                let made = public()?.encapsulate(kem.algorithm)?;
                let found = self.decapsulate(kem.algorithm, &made.ciphertext)?;
                *found == *made.shared_secret
            }
            [UsageAlgorithms::EncryptDecrypt([encryption, ..]), ..] if spec.has_public_key => {
                let ciphertext = public()?.encrypt(encryption.algorithm, &MESSAGE)?;
                self.decrypt(encryption.algorithm, &ciphertext).is_ok_and(|text| *text == MESSAGE)
            }
            _ => {
                let blob =
                    ParsedBlob::parse(sample).map_err(|_| OperationError::InvalidCiphertext)?;
                let opened = blob::decrypt(self, &blob, &CanonicalContext::empty());
                opened.is_ok_and(|text| *text == MESSAGE)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use keystead_types::KeySpec;

    use super::*;

    #[test]
    fn key_material_matches_only_its_own_sample() {
        let (key, id) = (KeyId::new([1; 16], false), MaterialId::new([2; 32]));
        for spec in KeySpec::ALL.iter().copied().filter(|spec| spec::lookup(*spec).is_supported()) {
            let [own, other] = [(); 2].map(|()| KeyMaterial::generate(spec).unwrap());
            let sample = own.sample(&key, &id).unwrap();
            assert!(own.matches_sample(&sample).unwrap(), "{spec}");
            assert!(!other.matches_sample(&sample).unwrap(), "{spec}");
        }
    }
}
