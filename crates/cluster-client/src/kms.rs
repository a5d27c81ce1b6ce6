//! Typed calls of KMS, with the messages that `keystead-api` generates from the protos.

use std::ops::Deref;

use anyhow::{Context, Result, anyhow};
use keystead_api::kms::{DescribeKeyRequest, KeyMetadata};
use keystead_api::{Message, Request, decode_response};
use keystead_aws_client::{Client, mark_unfinished};
use serde_json::Value;

/// A response, with the JSON in which it came. `--json` prints that JSON, because it may have
/// members that this release does not know.
pub struct Reply<M> {
    pub message: M,
    pub json: Value,
}

impl<M: Message> Reply<M> {
    pub fn read(json: Value) -> Result<Self> {
        let message = decode_response(&json).map_err(|error| anyhow!("{error}"));
        Ok(Self { message: message.with_context(|| format!("read {}", M::NAME))?, json })
    }
}

impl<M> Deref for Reply<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.message
    }
}

/// A way to reach KMS. An implementation only carries JSON, and gets the typed calls from here.
pub trait Kms: Sync {
    fn call_json(
        &self,
        operation: &'static str,
        input: &Value,
    ) -> impl Future<Output = Result<Value>> + Send;

    fn send<R: Request>(
        &self,
        request: &R,
    ) -> impl Future<Output = Result<Reply<R::Response>>> + Send {
        async {
            Reply::read(self.call_json(R::OPERATION, &serde_json::to_value(&*request)?).await?)
        }
    }

    /// Like [`Self::send`], for a change. Its error is `UnfinishedChange` if it may have been made.
    fn send_change<R: Request>(
        &self,
        request: &R,
    ) -> impl Future<Output = Result<Reply<R::Response>>> + Send {
        async {
            let answer = self.call_json(R::OPERATION, &serde_json::to_value(&*request)?).await;
            Reply::read(answer.map_err(|error| mark_unfinished(R::OPERATION, error))?)
        }
    }

    /// Returns the metadata of a key that is named by its id, its ARN or an alias.
    fn describe_key(&self, key: &str) -> impl Future<Output = Result<Reply<KeyMetadata>>> + Send {
        async {
            let request = DescribeKeyRequest { key_id: Some(key.to_owned()), ..Default::default() };
            let Reply { message, mut json } = self.send(&request).await?;
            let message = message.key_metadata.context("DescribeKey returned no key")?;
            Ok(Reply { message, json: json["KeyMetadata"].take() })
        }
    }
}

impl Kms for Client {
    async fn call_json(&self, operation: &'static str, input: &Value) -> Result<Value> {
        self.call(operation, input).await
    }
}
