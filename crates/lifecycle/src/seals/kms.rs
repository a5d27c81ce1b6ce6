//! The `kms` seal: another KMS (a Keystead Region or AWS KMS) encrypts the seal's own key. Only a
//! node that may call that KMS can decrypt the seal's key, and with it the root key.

use std::error::Error;
use std::fmt::Display;
use std::thread;
use std::time::Duration;

use aws_config::Region;
use aws_config::timeout::TimeoutConfig;
use aws_sdk_kms::Client;
use aws_sdk_kms::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_kms::primitives::Blob;
use keystead_crypto::seal::SealError;
use keystead_net::cause::root_cause;
use tokio::runtime::Builder;
use tracing::subscriber::{NoSubscriber, with_default};
use zeroize::Zeroizing;

use keystead_storage::aws_defaults::aws_defaults;

/// The encryption context entry that holds the seal's id, so that the other KMS logs the id.
const ENCRYPTION_CONTEXT_KEY: &str = "keystead:seal";
/// The timeout for a call to the other KMS, including retries.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(5);

/// A key in another KMS. Credentials come from the default chain of the AWS SDKs: the environment,
/// a profile or a workload's token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KmsKey {
    /// The key id or ARN.
    key_id: String,
    region: String,
    /// The endpoint of the Region; `None` for AWS itself.
    endpoint: Option<String>,
}

impl KmsKey {
    /// Creates a reference to a key from its id or ARN, its Region and the Region's endpoint.
    ///
    /// # Errors
    /// Never fails. The `Result` matches the stub in builds without the feature `kms-seal`.
    pub fn new(
        key: String,
        region: String,
        endpoint: Option<String>,
    ) -> Result<Self, &'static str> {
        Ok(Self { key_id: key, region, endpoint })
    }

    /// Encrypts the key of a seal.
    pub(super) fn encrypt(&self, key: &[u8; 32], seal_id: &str) -> Result<Vec<u8>, SealError> {
        let plaintext = Blob::new(key.to_vec());
        let encrypted = self.block_on(async {
            let call = self.client().await.encrypt().key_id(&self.key_id).plaintext(plaintext);
            call.encryption_context(ENCRYPTION_CONTEXT_KEY, seal_id).send().await
        })?;
        encrypted
            .ciphertext_blob
            .map(Blob::into_inner)
            .ok_or_else(|| self.seal_error("no ciphertext"))
    }

    /// Decrypts the key of a seal.
    pub(super) fn decrypt(
        &self,
        ciphertext: &[u8],
        seal_id: &str,
    ) -> Result<Zeroizing<[u8; 32]>, SealError> {
        let ciphertext = Blob::new(ciphertext);
        let decrypted = self.block_on(async {
            let call =
                self.client().await.decrypt().key_id(&self.key_id).ciphertext_blob(ciphertext);
            call.encryption_context(ENCRYPTION_CONTEXT_KEY, seal_id).send().await
        })?;
        let plaintext = decrypted.plaintext.map(Blob::into_inner).map(Zeroizing::new);
        let key = plaintext.and_then(|bytes| bytes.as_slice().try_into().ok());
        key.map(Zeroizing::new).ok_or_else(|| self.seal_error("this is no key of a seal"))
    }

    async fn client(&self) -> Client {
        let timeouts = TimeoutConfig::builder().operation_timeout(OPERATION_TIMEOUT).build();
        let found =
            aws_defaults().region(Region::new(self.region.clone())).timeout_config(timeouts);
        let mut config = aws_sdk_kms::config::Builder::from(&found.load().await);
        // Always set this, even to `None`: an endpoint from the environment may be this cluster.
        config.set_endpoint_url(self.endpoint.clone());
        Client::from_conf(config.build())
    }

    /// Blocks on `call` in a new thread: the caller may be in a runtime, and runtimes cannot nest.
    fn block_on<T, E>(
        &self,
        call: impl Future<Output = Result<T, SdkError<E>>> + Send,
    ) -> Result<T, SealError>
    where
        T: Send,
        E: Error + ProvideErrorMetadata + 'static,
    {
        let waiting = || {
            let runtime = Builder::new_current_thread().enable_all().build();
            let runtime = runtime.map_err(|error| self.seal_error(error))?;
            let answer = runtime.block_on(call);
            // Otherwise dropping the runtime would wait for a DNS lookup that hangs.
            runtime.shutdown_background();
            answer.map_err(|error| self.seal_error(error_message(&error)))
        };
        // Disable logging, because the SDK may log a whole request, which contains the seal's key.
        let waiting = || with_default(NoSubscriber::default(), waiting);
        let answered = thread::scope(|scope| scope.spawn(waiting).join());
        answered.unwrap_or_else(|_| Err(self.seal_error("the call ended early")))
    }

    fn seal_error(&self, why: impl Display) -> SealError {
        let Self { key_id: key, region, endpoint } = self;
        let place = endpoint.as_deref().unwrap_or("AWS");
        SealError::External(format!("key {key} in Region {region} of {place}: {why}"))
    }
}

/// Returns the KMS's error message or the root cause. The full error could include a plaintext key.
fn error_message<E: Error + ProvideErrorMetadata + 'static>(error: &SdkError<E>) -> String {
    if let (Some(code), Some(message)) = (error.code(), error.message()) {
        return format!("{code}: {message}");
    }
    let cause = root_cause(error).map(|cause| format!(": {cause}"));
    format!("{error}{}", cause.unwrap_or_default())
}
