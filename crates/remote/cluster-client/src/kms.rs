//! Typed calls of KMS, with the messages that `keystead-api` generates from the protos.

use std::collections::BTreeMap;
use std::ops::Deref;

use anyhow::{Context, Result, anyhow};
use keystead_api::kms::{
    AliasListEntry, CreateAliasRequest, CreateKeyRequest, DeleteAliasRequest, DescribeKeyRequest,
    DisableKeyRequest, GetPublicKeyRequest, GetPublicKeyResponse, KeyListEntry, KeyMetadata,
    ListAliasesRequest, ListKeysRequest, ScheduleKeyDeletionRequest,
};
use keystead_api::{Message, Request, Timestamp, decode_response};
use keystead_aws_client::{Client, UnfinishedChange, mark_unfinished};
use keystead_types::UnixMillis;
use serde_json::Value;

use crate::pager;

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

/// Converts a time of the API. One before 1970 becomes the start of that year.
pub fn to_millis(time: Timestamp) -> UnixMillis {
    let millis = time.seconds.saturating_mul(1000).saturating_add((time.nanos / 1_000_000).into());
    UnixMillis(millis.try_into().unwrap_or_default())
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
        async { self.send_json::<R>(&serde_json::to_value(&*request)?).await }
    }

    /// Like [`Self::send`], for a change. Its error is `UnfinishedChange` if it may have been made.
    fn send_change<R: Request>(
        &self,
        request: &R,
    ) -> impl Future<Output = Result<Reply<R::Response>>> + Send {
        async { self.send_json_change::<R>(&serde_json::to_value(&*request)?).await }
    }

    /// Like [`Self::send`], for a request that `R` cannot hold. It may have a user's own text for an
    /// enumeration or for base64, which only the server judges, because a later release knows more
    /// values. Or it may also travel inside a rehearsal, which carries JSON.
    fn send_json<R: Request>(
        &self,
        input: &Value,
    ) -> impl Future<Output = Result<Reply<R::Response>>> + Send {
        async { Reply::read(self.call_json(R::OPERATION, input).await?) }
    }

    /// Like [`Self::send_json`], for a change.
    fn send_json_change<R: Request>(
        &self,
        input: &Value,
    ) -> impl Future<Output = Result<Reply<R::Response>>> + Send {
        async {
            let answer = self.call_json(R::OPERATION, input).await;
            let answer = answer.map_err(|error| mark_unfinished(R::OPERATION, error))?;
            Reply::read(answer).context(UnfinishedChange::Done(R::OPERATION))
        }
    }

    /// Returns the metadata of a key that is named by its id, its ARN or an alias.
    fn describe_key(&self, key: &str) -> impl Future<Output = Result<Reply<KeyMetadata>>> + Send {
        async {
            let request = DescribeKeyRequest { key_id: Some(key.to_owned()), ..Default::default() };
            let Reply { message, json } = self.send(&request).await?;
            only_metadata(message.key_metadata, json)
        }
    }

    /// Takes JSON, for the reasons of [`Self::send_json`].
    fn create_key(&self, input: &Value) -> impl Future<Output = Result<Reply<KeyMetadata>>> + Send {
        async {
            let Reply { message, json } = self.send_json_change::<CreateKeyRequest>(input).await?;
            only_metadata(message.key_metadata, json)
        }
    }

    fn public_key(
        &self,
        key: &str,
    ) -> impl Future<Output = Result<Reply<GetPublicKeyResponse>>> + Send {
        let request = GetPublicKeyRequest { key_id: Some(key.to_owned()), ..Default::default() };
        async move { self.send(&request).await }
    }

    fn disable_key(&self, key: &str) -> impl Future<Output = Result<()>> + Send {
        let request = DisableKeyRequest { key_id: Some(key.to_owned()) };
        async move { self.send_change(&request).await.map(drop) }
    }

    /// Schedules the deletion of a key, with the default waiting period.
    fn schedule_deletion(&self, key: &str) -> impl Future<Output = Result<()>> + Send {
        let request =
            ScheduleKeyDeletionRequest { key_id: Some(key.to_owned()), ..Default::default() };
        async move { self.send_change(&request).await.map(drop) }
    }

    fn create_alias(&self, alias: &str, key: &str) -> impl Future<Output = Result<()>> + Send {
        let request = CreateAliasRequest {
            alias_name: Some(alias.to_owned()),
            target_key_id: Some(key.to_owned()),
        };
        async move { self.send_change(&request).await.map(drop) }
    }

    fn delete_alias(&self, alias: &str) -> impl Future<Output = Result<()>> + Send {
        let request = DeleteAliasRequest { alias_name: Some(alias.to_owned()) };
        async move { self.send_change(&request).await.map(drop) }
    }

    fn list_keys(&self) -> impl Future<Output = Result<Vec<KeyListEntry>>> + Send {
        pager::all(ListKeysRequest::OPERATION, move |marker| async move {
            let page = self.send(&ListKeysRequest { marker, ..Default::default() }).await?.message;
            Ok((page.keys, page.next_marker))
        })
    }

    fn list_aliases(&self) -> impl Future<Output = Result<Vec<AliasListEntry>>> + Send {
        pager::all(ListAliasesRequest::OPERATION, move |marker| async move {
            let page =
                self.send(&ListAliasesRequest { marker, ..Default::default() }).await?.message;
            Ok((page.aliases, page.next_marker))
        })
    }

    /// Returns the names of all aliases, by the ids of their keys.
    fn aliases_by_key(&self) -> impl Future<Output = Result<BTreeMap<String, Vec<String>>>> + Send {
        async {
            let mut aliases = BTreeMap::<String, Vec<String>>::new();
            for alias in self.list_aliases().await? {
                let target = alias.target_key_id().to_owned();
                aliases.entry(target).or_default().push(alias.alias_name().to_owned());
            }
            Ok(aliases)
        }
    }
}

fn only_metadata(metadata: Option<KeyMetadata>, mut json: Value) -> Result<Reply<KeyMetadata>> {
    let message = metadata.context("the answer describes no key")?;
    Ok(Reply { message, json: json["KeyMetadata"].take() })
}

impl Kms for Client {
    async fn call_json(&self, operation: &'static str, input: &Value) -> Result<Value> {
        self.call(operation, input).await
    }
}
