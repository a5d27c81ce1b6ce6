//! A worker that uses a key until the right to do so is revoked, and a few more times afterwards.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use fastrand::Rng;
use keystead_api::{ErrorCode, Message, kms};
use tokio::sync::watch;

use super::clock::Clock;
use crate::checkers::race::{KeyUse, UseOutcome};
use crate::checks::revocation::keys::root_arn;
use crate::kms::{ApiResponse, KmsClient};
use crate::node::ACCOUNT;

/// The number of uses, per node, after the revocation is acknowledged.
const USES_AFTER_REVOCATION: usize = 2;
/// The longest pause between two uses before the revocation, in milliseconds.
const MAX_PAUSE_MS: u64 = 12;

/// The errors that mean that the caller has no right to use the key.
const REJECTION_CODES: [ErrorCode; 3] = [
    ErrorCode::AccessDeniedException,
    ErrorCode::DisabledException,
    ErrorCode::UnrecognizedClientException,
];

/// The mutating operation that a worker calls.
#[derive(Debug, Clone, Copy)]
pub(super) enum Mutation {
    /// Creates a grant for another principal.
    CreateGrant,
    TagResource,
}

/// A client that repeatedly uses one key through one node.
pub(super) struct Worker<'a> {
    pub(super) node: usize,
    pub(super) client: &'a mut KmsClient,
    pub(super) clock: Clock,
    pub(super) rng: Rng,
    pub(super) key: &'a str,
    /// The ciphertext of the latest successful Encrypt, as input for Decrypt.
    pub(super) ciphertext: Option<Bytes>,
    pub(super) mutation: Mutation,
    pub(super) log: UseLog,
}

#[derive(Debug, Default)]
pub(super) struct UseLog {
    pub(super) uses: Vec<KeyUse>,
    /// Errors that neither an injected fault nor the revocation explains, with their counts.
    pub(super) unexpected_errors: BTreeMap<String, usize>,
}

impl Worker<'_> {
    /// Uses the key until the revocation is acknowledged, then `USES_AFTER_REVOCATION` more times.
    pub(super) async fn run(mut self, mut revoked: watch::Receiver<bool>) -> UseLog {
        let mut left = USES_AFTER_REVOCATION;
        while left > 0 {
            let after = *revoked.borrow_and_update();
            self.use_key().await;
            if after {
                left -= 1;
                continue;
            }
            let pause = Duration::from_millis(self.rng.u64(..=MAX_PAUSE_MS));
            // Wake when the revocation is acknowledged: a node is most likely to lag just then.
            let _ = tokio::time::timeout(pause, revoked.changed()).await;
        }
        self.log
    }

    async fn use_key(&mut self) {
        match self.rng.u8(..10) {
            0..3 => self.encrypt().await,
            3..6 => self.decrypt().await,
            6..8 => self.generate_data_key().await,
            _ => self.mutate().await,
        }
    }

    /// Encrypts a fixed plaintext and keeps the ciphertext.
    pub(super) async fn encrypt(&mut self) {
        let input = kms::EncryptRequest {
            key_id: Some(self.key.to_owned()),
            plaintext: Some(Bytes::from_static(b"raced for")),
            ..Default::default()
        };
        let output = self.call_once::<_, kms::EncryptResponse>("Encrypt", false, &input).await;
        self.ciphertext =
            output.and_then(|output| output.ciphertext_blob).or(self.ciphertext.take());
    }

    async fn decrypt(&mut self) {
        let input =
            kms::DecryptRequest { ciphertext_blob: self.ciphertext.clone(), ..Default::default() };
        self.call_once::<_, kms::DecryptResponse>("Decrypt", false, &input).await;
    }

    async fn generate_data_key(&mut self) {
        let input = kms::GenerateDataKeyRequest {
            key_id: Some(self.key.to_owned()),
            number_of_bytes: Some(32),
            ..Default::default()
        };
        self.call_once::<_, kms::GenerateDataKeyResponse>("GenerateDataKey", false, &input).await;
    }

    async fn mutate(&mut self) {
        match self.mutation {
            Mutation::CreateGrant => {
                let input = kms::CreateGrantRequest {
                    key_id: Some(self.key.to_owned()),
                    // Grant to root: a grant to the calling user would outlast the revocation.
                    grantee_principal: Some(root_arn(ACCOUNT)),
                    operations: vec![kms::GrantOperation::Encrypt.into()],
                    ..Default::default()
                };
                self.call_once::<_, kms::CreateGrantResponse>("CreateGrant", true, &input).await;
            }
            Mutation::TagResource => {
                let (tag_key, tag_value) = (Some("node".into()), Some(self.node.to_string()));
                let key_id = Some(self.key.to_owned());
                let tags = vec![kms::Tag { tag_key, tag_value }];
                let input = kms::TagResourceRequest { key_id, tags };
                self.call_once::<_, kms::TagResourceResponse>("TagResource", true, &input).await;
            }
        }
    }

    /// Sends a request once and records its outcome.
    async fn call_once<I: Message, O: Message>(
        &mut self,
        operation: &'static str,
        mutation: bool,
        input: &I,
    ) -> Option<O> {
        let invocation = format!("{:032x}", self.rng.u128(..));
        let invoked = self.clock.elapsed_nanos();
        let answer = self.client.call::<I, O>(input, &invocation).await;
        let (node, returned) = (self.node, self.clock.elapsed_nanos());
        let (outcome, index, output) = self.classify(operation, answer);
        self.log.uses.push(KeyUse {
            operation,
            is_mutation: mutation,
            node,
            invoked_at: invoked,
            returned_at: returned,
            outcome,
            index,
        });
        if outcome == UseOutcome::Unknown {
            // Back off, so that a node that is down is not called in a tight loop.
            tokio::time::sleep(Duration::from_millis(MAX_PAUSE_MS)).await;
        }
        output
    }

    fn classify<O>(
        &mut self,
        operation: &str,
        answer: Result<ApiResponse<O>>,
    ) -> (UseOutcome, Option<u64>, Option<O>) {
        let Ok(ApiResponse { result, log_index }) = answer else {
            return (UseOutcome::Unknown, None, None);
        };
        let refusal = match result {
            Ok(output) => return (UseOutcome::Succeeded, log_index, Some(output)),
            Err(refusal) => refusal,
        };
        if REJECTION_CODES.iter().any(|code| refusal.has_code(*code)) {
            return (UseOutcome::Refused, log_index, None);
        }
        if !refusal.transient {
            let what = format!("{operation}: {}", refusal.code);
            *self.log.unexpected_errors.entry(what).or_default() += 1;
        }
        (UseOutcome::Unknown, None, None)
    }
}

impl UseLog {
    pub(super) fn merge(&mut self, other: Self) {
        self.uses.extend(other.uses);
        for (what, times) in other.unexpected_errors {
            *self.unexpected_errors.entry(what).or_default() += times;
        }
    }
}
