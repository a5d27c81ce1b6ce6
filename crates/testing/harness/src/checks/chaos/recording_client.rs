//! A client that records its operations and their responses in a history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use fastrand::Rng;
use keystead_api::{ErrorCode, Message, Wire, kms};

use crate::cluster::Cluster;
use crate::history::{KeyState, ObservedResult, Operation, OperationKind};
use crate::kms::{ApiResponse, KmsClient, ServiceError};

/// The longest pause between two attempts of one call, in milliseconds.
const MAX_PAUSE_MS: u64 = 100;

/// A client that sends each attempt to a random one of its nodes.
pub(super) struct RecordingClient {
    client_id: usize,
    rng: Rng,
    run_start: Instant,
    nodes: Vec<(usize, KmsClient)>,
    retry_timeout: Duration,
    pub(super) log: ClientLog,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ClientSettings {
    pub(super) wire: Wire,
    /// How long the client waits for one response.
    pub(super) request_timeout: Duration,
    /// How long the client keeps retrying a call that gets no definite response.
    pub(super) retry_timeout: Duration,
}

/// The operations, ciphertexts and errors that one or more clients recorded.
#[derive(Default)]
pub(super) struct ClientLog {
    pub(super) history: Vec<Operation>,
    /// Every ciphertext that Encrypt returned.
    pub(super) ciphertexts: Vec<Arc<Ciphertext>>,
    /// The count of each error that is not explained by an injected fault or by the key's state.
    pub(super) unexpected_errors: BTreeMap<String, usize>,
}

/// A ciphertext and its expected plaintext.
pub(super) struct Ciphertext {
    pub(super) key: Arc<str>,
    pub(super) blob: Bytes,
    pub(super) plaintext: Bytes,
}

impl ClientLog {
    pub(super) fn merge(&mut self, other: Self) {
        self.history.extend(other.history);
        self.ciphertexts.extend(other.ciphertexts);
        for (what, times) in other.unexpected_errors {
            *self.unexpected_errors.entry(what).or_default() += times;
        }
    }
}

impl RecordingClient {
    /// Creates a client that calls `nodes`. `client_id` identifies the client in the history. All
    /// clients measure time from `run_start`.
    pub(super) fn new(
        cluster: &Cluster,
        nodes: impl IntoIterator<Item = usize>,
        client_id: usize,
        settings: ClientSettings,
        run_start: Instant,
        rng: Rng,
    ) -> Self {
        let ClientSettings { wire, request_timeout, retry_timeout } = settings;
        let client =
            |node| (node, KmsClient::new(cluster.target(node, wire), wire, request_timeout));
        let nodes = nodes.into_iter().map(client).collect();
        Self { client_id, rng, run_start, nodes, retry_timeout, log: ClientLog::default() }
    }

    pub(super) fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Creates a key and returns its id.
    pub(super) async fn create_key(&mut self, description: &str) -> Option<Arc<str>> {
        let input = kms::CreateKeyRequest {
            description: Some(description.to_owned()),
            ..Default::default()
        };
        let (mut operation, output) = self
            .call_with_retries::<_, kms::CreateKeyResponse>(
                OperationKind::Create,
                &description.into(),
                &input,
            )
            .await;
        let id = output.and_then(|output| Some(Arc::from(output.key_metadata?.key_id?)));
        if let Some(id) = &id {
            operation.key = Arc::clone(id);
        }
        self.log.history.push(operation);
        id
    }

    /// Enables a key and returns whether the request was acknowledged.
    pub(super) async fn enable(&mut self, key: &Arc<str>) -> bool {
        let input = kms::EnableKeyRequest { key_id: Some(key.to_string()) };
        let (operation, output) = self
            .call_with_retries::<_, kms::EnableKeyResponse>(OperationKind::Enable, key, &input)
            .await;
        self.log.history.push(operation);
        output.is_some()
    }

    /// Disables a key and returns whether the request was acknowledged.
    pub(super) async fn disable(&mut self, key: &Arc<str>) -> bool {
        let input = kms::DisableKeyRequest { key_id: Some(key.to_string()) };
        let (operation, output) = self
            .call_with_retries::<_, kms::DisableKeyResponse>(OperationKind::Disable, key, &input)
            .await;
        self.log.history.push(operation);
        output.is_some()
    }

    /// Encrypts a random plaintext.
    pub(super) async fn encrypt(&mut self, key: &Arc<str>) -> Option<Arc<Ciphertext>> {
        let plaintext: Bytes = (0..32).map(|_| self.rng.u8(..)).collect();
        let input = kms::EncryptRequest {
            key_id: Some(key.to_string()),
            plaintext: Some(plaintext.clone()),
            ..Default::default()
        };
        let (operation, output) =
            self.call_once::<_, kms::EncryptResponse>(OperationKind::Encrypt, key, &input).await;
        self.log.history.push(operation);
        let blob = output?.ciphertext_blob?;
        let encrypted = Arc::new(Ciphertext { key: key.clone(), blob, plaintext });
        self.log.ciphertexts.push(encrypted.clone());
        Some(encrypted)
    }

    /// Decrypts a ciphertext, without retries.
    pub(super) async fn decrypt(&mut self, encrypted: &Ciphertext) {
        let input = Self::decrypt_request(encrypted);
        let (operation, output) =
            self.call_once(OperationKind::Decrypt, &encrypted.key, &input).await;
        self.record_decrypt(operation, output, encrypted);
    }

    /// Decrypts a ciphertext, with retries, and returns whether the plaintext was correct.
    pub(super) async fn decrypt_with_retries(&mut self, encrypted: &Ciphertext) -> bool {
        let input = Self::decrypt_request(encrypted);
        let (operation, output) =
            self.call_with_retries(OperationKind::Decrypt, &encrypted.key, &input).await;
        self.record_decrypt(operation, output, encrypted)
    }

    fn decrypt_request(encrypted: &Ciphertext) -> kms::DecryptRequest {
        kms::DecryptRequest { ciphertext_blob: Some(encrypted.blob.clone()), ..Default::default() }
    }

    fn record_decrypt(
        &mut self,
        operation: Operation,
        output: Option<kms::DecryptResponse>,
        encrypted: &Ciphertext,
    ) -> bool {
        self.log.history.push(operation);
        let Some(output) = output else { return false };
        let same = output.plaintext.as_ref() == Some(&encrypted.plaintext);
        if !same {
            self.record_unexpected("Decrypt: opened to something else");
        }
        same
    }

    /// Reads a key's state, without retries.
    pub(super) async fn describe(&mut self, key: &Arc<str>) {
        let input = Self::describe_request(key);
        let (operation, output) = self.call_once(OperationKind::Describe, key, &input).await;
        self.record_describe(operation, output);
    }

    /// Reads a key's state, with retries, and returns the key's description.
    pub(super) async fn describe_with_retries(&mut self, key: &Arc<str>) -> Option<String> {
        let input = Self::describe_request(key);
        let (operation, output) =
            self.call_with_retries(OperationKind::Describe, key, &input).await;
        self.record_describe(operation, output)?.description
    }

    fn describe_request(key: &Arc<str>) -> kms::DescribeKeyRequest {
        kms::DescribeKeyRequest { key_id: Some(key.to_string()), ..Default::default() }
    }

    fn record_describe(
        &mut self,
        mut operation: Operation,
        output: Option<kms::DescribeKeyResponse>,
    ) -> Option<kms::KeyMetadata> {
        let metadata = output.and_then(|output| output.key_metadata);
        match metadata.as_ref().map(kms::KeyMetadata::key_state) {
            Some(kms::KeyState::Enabled) => {
                operation.observed = ObservedResult::State(KeyState::Enabled)
            }
            Some(kms::KeyState::Disabled) => {
                operation.observed = ObservedResult::State(KeyState::Disabled)
            }
            Some(other) => self.record_unexpected(&format!("Describe: {other:?}")),
            None if operation.observed == ObservedResult::Success => {
                self.record_unexpected("Describe: no metadata")
            }
            None => {}
        }
        self.log.history.push(operation);
        metadata
    }

    /// Lists all keys of the account. Returns `None` if the listing fails.
    pub(super) async fn list_keys(&mut self) -> Option<Vec<Arc<str>>> {
        let mut keys = Vec::new();
        let mut input = kms::ListKeysRequest { limit: Some(1000), ..Default::default() };
        loop {
            let (_, output) = self
                .call_with_retries::<_, kms::ListKeysResponse>(
                    OperationKind::Describe,
                    &"all keys".into(),
                    &input,
                )
                .await;
            let output = output?;
            keys.extend(output.keys.into_iter().filter_map(|key| key.key_id).map(Arc::from));
            input.marker = output.next_marker;
            if input.marker.is_none() {
                return Some(keys);
            }
        }
    }

    async fn call_once<I: Message, O: Message>(
        &mut self,
        kind: OperationKind,
        key: &Arc<str>,
        input: &I,
    ) -> (Operation, Option<O>) {
        self.call_retrying_for(kind, key, input, Duration::ZERO).await
    }

    /// Retries a call, as SDKs do, until there is a definite response or the retry timeout passes.
    async fn call_with_retries<I: Message, O: Message>(
        &mut self,
        kind: OperationKind,
        key: &Arc<str>,
        input: &I,
    ) -> (Operation, Option<O>) {
        self.call_retrying_for(kind, key, input, self.retry_timeout).await
    }

    async fn call_retrying_for<I: Message, O: Message>(
        &mut self,
        kind: OperationKind,
        key: &Arc<str>,
        input: &I,
        retry_timeout: Duration,
    ) -> (Operation, Option<O>) {
        let invocation = format!("{:032x}", self.rng.u128(..));
        let (start, invoked) = (Instant::now(), self.elapsed_nanos());
        let mut attempts = 0;
        let (node, observed, log_index, output) = loop {
            attempts += 1;
            let at = self.rng.usize(..self.nodes.len());
            let (node, client) = &mut self.nodes[at];
            let node = *node;
            match client.call(input, &invocation).await {
                Ok(ApiResponse { result: Ok(output), log_index }) => {
                    break (node, ObservedResult::Success, log_index, Some(output));
                }
                Ok(ApiResponse { result: Err(refusal), log_index }) if !refusal.transient => {
                    break (node, self.classify_error(kind, &refusal), log_index, None);
                }
                Ok(_) | Err(_) if start.elapsed() >= retry_timeout => {
                    break (node, ObservedResult::Unknown, None, None);
                }
                Ok(_) | Err(_) => {
                    let pause = Duration::from_millis(self.rng.u64(..MAX_PAUSE_MS));
                    tokio::time::sleep(pause).await;
                }
            }
        };
        let (client, returned, key) = (self.client_id, self.elapsed_nanos(), key.clone());
        let operation = Operation {
            client,
            node,
            kind,
            key,
            invoked_at: invoked,
            returned_at: returned,
            observed,
            log_index,
            attempts,
        };
        (operation, output)
    }

    /// Maps an error to the key state that it implies, or records it as unexpected.
    fn classify_error(&mut self, kind: OperationKind, refusal: &ServiceError) -> ObservedResult {
        if refusal.has_code(ErrorCode::NotFoundException) {
            ObservedResult::State(KeyState::Absent)
        } else if kind.uses_key_material() && refusal.has_code(ErrorCode::DisabledException) {
            ObservedResult::State(KeyState::Disabled)
        } else {
            self.record_unexpected(&format!("{kind:?}: {}", refusal.code));
            ObservedResult::Unknown
        }
    }

    fn record_unexpected(&mut self, unexpected: &str) {
        *self.log.unexpected_errors.entry(unexpected.to_owned()).or_default() += 1;
    }

    fn elapsed_nanos(&self) -> u64 {
        u64::try_from(self.run_start.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }
}
