//! The driver for seals whose key another KMS encrypts.

use std::error::Error;
use std::thread;
use std::time::Duration;

use aws_config::Region;
use aws_config::timeout::TimeoutConfig;
use aws_sdk_kms::Client;
use aws_sdk_kms::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_kms::primitives::Blob;
use keystead_lifecycle::seals::{KmsDriver, KmsKey};
use keystead_net::cause::root_cause;
use tokio::runtime::Builder;
use tracing::subscriber::{NoSubscriber, with_default};
use zeroize::Zeroizing;

use crate::aws_defaults::aws_defaults;

/// The encryption context entry that holds the seal's id, so that the other KMS logs the id.
const ENCRYPTION_CONTEXT_KEY: &str = "keystead:seal";
/// The timeout for a call to the other KMS, including retries.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct SdkDriver;

impl KmsDriver for SdkDriver {
    fn encrypt(&self, key: &KmsKey, plaintext: &[u8], seal_id: &str) -> Result<Vec<u8>, String> {
        let plaintext = Blob::new(plaintext);
        let encrypted = block_on(async {
            let call = client(key).await.encrypt().key_id(&key.key_id).plaintext(plaintext);
            call.encryption_context(ENCRYPTION_CONTEXT_KEY, seal_id).send().await
        })?;
        encrypted.ciphertext_blob.map(Blob::into_inner).ok_or_else(|| "no ciphertext".to_owned())
    }

    fn decrypt(
        &self,
        key: &KmsKey,
        ciphertext: &[u8],
        seal_id: &str,
    ) -> Result<Zeroizing<Vec<u8>>, String> {
        let ciphertext = Blob::new(ciphertext);
        let decrypted = block_on(async {
            let call = client(key).await.decrypt().key_id(&key.key_id).ciphertext_blob(ciphertext);
            call.encryption_context(ENCRYPTION_CONTEXT_KEY, seal_id).send().await
        })?;
        Ok(Zeroizing::new(decrypted.plaintext.map(Blob::into_inner).unwrap_or_default()))
    }
}

async fn client(key: &KmsKey) -> Client {
    let timeouts = TimeoutConfig::builder().operation_timeout(OPERATION_TIMEOUT).build();
    let found = aws_defaults().region(Region::new(key.region.clone())).timeout_config(timeouts);
    let mut config = aws_sdk_kms::config::Builder::from(&found.load().await);
    // Always set this, even to `None`: an endpoint from the environment may be this cluster.
    config.set_endpoint_url(key.endpoint.clone());
    Client::from_conf(config.build())
}

/// Blocks on `call` in a new thread: the caller may be in a runtime, and runtimes cannot nest.
fn block_on<T, E>(call: impl Future<Output = Result<T, SdkError<E>>> + Send) -> Result<T, String>
where
    T: Send,
    E: Error + ProvideErrorMetadata + 'static,
{
    let waiting = || {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| error.to_string())?;
        let answer = runtime.block_on(call);
        // Otherwise dropping the runtime would wait for a DNS lookup that hangs.
        runtime.shutdown_background();
        answer.map_err(|error| error_message(&error))
    };
    // Disable logging, because the SDK may log a whole request, which contains the seal's key.
    let waiting = || with_default(NoSubscriber::default(), waiting);
    let answered = thread::scope(|scope| scope.spawn(waiting).join());
    answered.unwrap_or_else(|_| Err("the call ended early".to_owned()))
}

/// Returns the KMS's error message or the root cause. The full error could include a plaintext key.
fn error_message<E: Error + ProvideErrorMetadata + 'static>(error: &SdkError<E>) -> String {
    if let (Some(code), Some(message)) = (error.code(), error.message()) {
        return format!("{code}: {message}");
    }
    let cause = root_cause(error).map(|cause| format!(": {cause}"));
    format!("{error}{}", cause.unwrap_or_default())
}
