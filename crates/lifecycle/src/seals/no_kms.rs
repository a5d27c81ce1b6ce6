//! A stub for the `kms` module in builds without the AWS SDK.

use keystead_crypto::seal::SealError;
use zeroize::Zeroizing;

/// A key in another KMS. The enum has no variants, because this build cannot call another KMS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KmsKey {}

impl KmsKey {
    pub fn new(
        _key: String,
        _region: String,
        _endpoint: Option<String>,
    ) -> Result<Self, &'static str> {
        Err("this program was built without the feature `kms-seal`, and cannot call another KMS")
    }

    pub(super) fn encrypt(&self, _key: &[u8; 32], _seal_id: &str) -> Result<Vec<u8>, SealError> {
        match *self {}
    }

    pub(super) fn decrypt(
        &self,
        _ciphertext: &[u8],
        _seal_id: &str,
    ) -> Result<Zeroizing<[u8; 32]>, SealError> {
        match *self {}
    }
}
