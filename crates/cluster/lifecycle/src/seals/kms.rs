//! The `kms` seal: another KMS (a Keystead Region or AWS KMS) encrypts the seal's own key. Only a
//! node that may call that KMS can decrypt the seal's key, and with it the root key.

use std::sync::OnceLock;

use keystead_crypto::seal::SealError;
use zeroize::Zeroizing;

const ABSENT: &str =
    "this program was built without the feature `kms-seal`, and cannot call another KMS";

/// A client of another KMS. Its calls block, and an error is the cause for people to read.
pub trait KmsDriver: Sync {
    fn encrypt(&self, key: &KmsKey, plaintext: &[u8], seal_id: &str) -> Result<Vec<u8>, String>;

    fn decrypt(
        &self,
        key: &KmsKey,
        ciphertext: &[u8],
        seal_id: &str,
    ) -> Result<Zeroizing<Vec<u8>>, String>;
}

static DRIVER: OnceLock<&dyn KmsDriver> = OnceLock::new();

/// Sets the driver, which the binary takes from `keystead-aws-drivers`. Only the first call has an effect.
pub fn install_kms_driver(driver: &'static dyn KmsDriver) {
    DRIVER.get_or_init(|| driver);
}

/// A key in another KMS. Credentials come from the default chain of the AWS SDKs: the environment,
/// a profile or a workload's token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KmsKey {
    /// The key id or ARN.
    pub key_id: String,
    pub region: String,
    /// The endpoint of the Region; `None` for AWS itself.
    pub endpoint: Option<String>,
}

impl KmsKey {
    /// Creates a reference to a key from its id or ARN, its Region and the Region's endpoint.
    ///
    /// # Errors
    /// Fails if this program has no driver.
    pub fn new(
        key: String,
        region: String,
        endpoint: Option<String>,
    ) -> Result<Self, &'static str> {
        DRIVER.get().ok_or(ABSENT)?;
        Ok(Self { key_id: key, region, endpoint })
    }

    /// Encrypts the key of a seal.
    pub(super) fn encrypt(&self, key: &[u8; 32], seal_id: &str) -> Result<Vec<u8>, SealError> {
        self.driver()?.encrypt(self, key, seal_id).map_err(|cause| self.seal_error(&cause))
    }

    /// Decrypts the key of a seal.
    pub(super) fn decrypt(
        &self,
        ciphertext: &[u8],
        seal_id: &str,
    ) -> Result<Zeroizing<[u8; 32]>, SealError> {
        let plaintext = self
            .driver()?
            .decrypt(self, ciphertext, seal_id)
            .map_err(|cause| self.seal_error(&cause))?;
        let key = plaintext.as_slice().try_into().map(Zeroizing::new);
        key.map_err(|_| self.seal_error("this is no key of a seal"))
    }

    fn driver(&self) -> Result<&'static dyn KmsDriver, SealError> {
        DRIVER.get().copied().ok_or_else(|| self.seal_error(ABSENT))
    }

    fn seal_error(&self, why: &str) -> SealError {
        let Self { key_id: key, region, endpoint } = self;
        let place = endpoint.as_deref().unwrap_or("AWS");
        SealError::External(format!("key {key} in Region {region} of {place}: {why}"))
    }
}
