//! The plugin's operations: Status, Encrypt and Decrypt.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_api::kms;
use keystead_crypto::blob::ParsedBlob;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::service::Routes;
use tonic::{Code, Request, Response, Status};
use v2::key_management_service_server::{KeyManagementService, KeyManagementServiceServer};

use super::failover_client::FailoverClient;
use crate::monitoring::{Gateway, Outcome, Readiness};

#[allow(clippy::all, unused_qualifications, reason = "generated")]
mod v2 {
    tonic::include_proto!("v2");
}

/// Kubernetes' limit for a ciphertext and for a key id.
const MAX_FIELD_BYTES: usize = 1024;
/// Keeps ciphertexts below `MAX_FIELD_BYTES` for every key spec. Kubernetes sends only 32 bytes.
const MAX_PLAINTEXT_BYTES: usize = 768;
/// The size limit of a request, with room for the 32 kB of annotations that Kubernetes allows.
const MAX_REQUEST_BYTES: usize = 64 * 1024;
/// The encryption context key for `--cluster`. It keeps the plugin from decrypting others' data.
const CLUSTER_CONTEXT_KEY: &str = "kubernetes-cluster";
/// Separates the key's ARN from the key material id in a Kubernetes key id.
const KEY_ID_SEPARATOR: char = '#';

pub struct Plugin {
    client: FailoverClient,
    kms_key: String,
    context: BTreeMap<String, String>,
    timeout: Duration,
    /// The key id that the last probe returned, or `None` if it failed. Used to log only changes.
    healthy_key_id: Mutex<Option<String>>,
    readiness: Readiness,
}

impl Gateway for Plugin {
    fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    fn check_cluster(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.probe().await.is_ok() })
    }
}

impl Plugin {
    pub fn new(nodes: FailoverClient, kms_key: String, cluster: String, timeout: Duration) -> Self {
        let context = BTreeMap::from([(CLUSTER_CONTEXT_KEY.to_owned(), cluster)]);
        Self {
            client: nodes,
            kms_key,
            context,
            timeout,
            healthy_key_id: Mutex::default(),
            readiness: Readiness::default(),
        }
    }

    pub fn into_service(self: Arc<Self>) -> Routes {
        Routes::new(
            KeyManagementServiceServer::from_arc(self).max_decoding_message_size(MAX_REQUEST_BYTES),
        )
    }

    /// Encrypts and decrypts a test value, and returns the current key id. Decryption is tested
    /// too, or an API server might write objects that it cannot read after a restart.
    pub async fn probe(&self) -> Result<String, Status> {
        let deadline = self.deadline();
        let probing = async {
            let request = v2::EncryptRequest { plaintext: b"status".into(), uid: "status".into() };
            let v2::EncryptResponse { ciphertext, key_id } =
                self.wrap_key(request, deadline).await?;
            let request =
                v2::DecryptRequest { ciphertext, key_id: key_id.clone(), uid: "status".into() };
            self.unwrap_key(request, deadline).await.map(|_| key_id)
        };
        let result = probing.await;
        let mut healthy_key_id = self.healthy_key_id.lock();
        if let Some(key_id) = result.as_ref().ok().filter(|id| healthy_key_id.as_ref() != Some(id))
        {
            tracing::info!(key_id, "the key works");
        }
        *healthy_key_id = result.as_ref().ok().cloned();
        result
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }

    async fn wrap_key(
        &self,
        v2::EncryptRequest { plaintext, uid }: v2::EncryptRequest,
        deadline: Instant,
    ) -> Result<v2::EncryptResponse, Status> {
        check_length("plaintext", plaintext.len(), MAX_PLAINTEXT_BYTES)?;
        let input = kms::EncryptRequest {
            key_id: Some(self.kms_key.clone()),
            plaintext: Some(plaintext.into()),
            encryption_context: self.context.clone(),
            ..Default::default()
        };
        let log_failure = |status| log_failure("kms:Encrypt", &self.kms_key, &uid, &status);
        let output: kms::EncryptResponse =
            self.client.call(&input, deadline).await.map_err(log_failure)?;
        // The key material id comes from the ciphertext, so it is correct even during a rotation.
        let blob = ParsedBlob::parse(output.ciphertext_blob())
            .map_err(|_| log_failure(Status::internal("the endpoint is not Keystead")))?;
        let material = hex::encode(blob.material_id_prefix());
        let key_id = format!("{}{KEY_ID_SEPARATOR}{material}", output.key_id());
        Ok(v2::EncryptResponse { ciphertext: output.ciphertext_blob().to_vec(), key_id })
    }

    /// Decrypts with the key that the ciphertext names. Objects thus stay readable after `--key` is
    /// changed, or after the alias in `--key` is pointed at another key.
    async fn unwrap_key(
        &self,
        v2::DecryptRequest { ciphertext, key_id, uid }: v2::DecryptRequest,
        deadline: Instant,
    ) -> Result<v2::DecryptResponse, Status> {
        check_length("ciphertext", ciphertext.len(), MAX_FIELD_BYTES)?;
        check_length("key id", key_id.len(), MAX_FIELD_BYTES)?;
        let input = kms::DecryptRequest {
            ciphertext_blob: Some(ciphertext.into()),
            encryption_context: self.context.clone(),
            ..Default::default()
        };
        let key = key_id.split(KEY_ID_SEPARATOR).next().unwrap_or_default();
        let output =
            self.client.call(&input, deadline).await.map_err(|status| match status.code() {
                Code::InvalidArgument => Status::invalid_argument(format!(
                    "{} Check that this plugin wrote it, with the same --cluster.",
                    status.message()
                )),
                _ => status,
            });
        let output: kms::DecryptResponse =
            output.map_err(|status| log_failure("kms:Decrypt", key, &uid, &status))?;
        Ok(v2::DecryptResponse { plaintext: output.plaintext().to_vec() })
    }
}

#[tonic::async_trait]
impl KeyManagementService for Plugin {
    async fn status(
        &self,
        _: Request<v2::StatusRequest>,
    ) -> Result<Response<v2::StatusResponse>, Status> {
        let key_id = counted(self.probe().await)?;
        Ok(Response::new(v2::StatusResponse { version: "v2".into(), healthz: "ok".into(), key_id }))
    }

    async fn encrypt(
        &self,
        request: Request<v2::EncryptRequest>,
    ) -> Result<Response<v2::EncryptResponse>, Status> {
        counted(self.wrap_key(request.into_inner(), self.deadline()).await).map(Response::new)
    }

    async fn decrypt(
        &self,
        request: Request<v2::DecryptRequest>,
    ) -> Result<Response<v2::DecryptResponse>, Status> {
        counted(self.unwrap_key(request.into_inner(), self.deadline()).await).map(Response::new)
    }
}

fn counted<T>(result: Result<T, Status>) -> Result<T, Status> {
    let outcome = match result.as_ref().map_err(Status::code) {
        Ok(_) => Outcome::Served,
        Err(Code::Unavailable | Code::Unauthenticated | Code::Internal) => Outcome::Failed,
        Err(_) => Outcome::Refused,
    };
    outcome.count();
    result
}

fn check_length(what: &str, length: usize, most: usize) -> Result<(), Status> {
    if (1..=most).contains(&length) {
        return Ok(());
    }
    Err(Status::invalid_argument(format!("the {what} has {length} bytes; expected 1 to {most}")))
}

/// Logs a failure, and returns a status that names the action and key for the API server's log.
fn log_failure(action: &str, key: &str, uid: &str, cause: &Status) -> Status {
    let hint = match cause.code() {
        Code::PermissionDenied => " (a key that does not exist gives the same error)",
        Code::Unauthenticated => " (check the credentials, AWS_REGION and the clock)",
        _ => "",
    };
    let error = format!("{action} with the key {key} failed: {}{hint}", cause.message());
    tracing::warn!(error, uid, "the Kubernetes plugin cannot use a key");
    Status::new(cause.code(), error)
}
