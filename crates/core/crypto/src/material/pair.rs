//! Data key pairs, which are returned to clients.

use std::fmt;

use keystead_types::KeySpec;
use zeroize::Zeroizing;

use super::{KeyMaterial, MaterialError};
use crate::error::CryptoError;
use crate::spec;

/// A generated key pair in the formats that AWS returns.
pub struct DataKeyPair {
    /// SubjectPublicKeyInfo (RFC 5280), in DER.
    pub public_key: Vec<u8>,
    /// PKCS#8 (RFC 5208), in DER; for ML-DSA and ML-KEM in the seed forms of RFC 9881 and 9935.
    pub private_key: Zeroizing<Vec<u8>>,
}

impl DataKeyPair {
    /// Generates a key pair. RSA takes from tenths of a second to seconds of CPU time.
    ///
    /// # Errors
    /// [`MaterialError::Unsupported`] if `key_spec` is not allowed for data key pairs;
    /// [`MaterialError::Crypto`] if generation fails.
    pub fn generate(key_spec: KeySpec) -> Result<Self, MaterialError> {
        let unsupported = MaterialError::Unsupported(key_spec);
        if !spec::lookup(key_spec).allows_data_key_pair {
            return Err(unsupported);
        }
        let material = KeyMaterial::generate(key_spec)?;
        let public_key = material.public_key().ok_or(unsupported)?.der().to_vec();
        let private_key = material.pkcs8()?.ok_or(unsupported)?;
        Ok(Self { public_key, private_key })
    }
}

impl fmt::Debug for DataKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DataKeyPair(..)")
    }
}

impl KeyMaterial {
    /// Returns the private key as PKCS#8, or `None` for kinds that have no data key pairs.
    pub(super) fn pkcs8(&self) -> Result<Option<Zeroizing<Vec<u8>>>, CryptoError> {
        match self {
            Self::Rsa(_) | Self::Ec(_) => Ok(Some(Zeroizing::new(self.secret().to_vec()))),
            Self::Ed25519(key) => key.pkcs8().map(Some),
            Self::MlKem(key) => key.pkcs8().map(Some),
            Self::MlDsa(key) => key.pkcs8().map(Some),
            Self::Symmetric(_) | Self::Hmac(_) | Self::Vault(_) => Ok(None),
        }
    }
}
