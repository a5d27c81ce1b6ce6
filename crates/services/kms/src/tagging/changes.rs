//! TagResources and UntagResources. They call TagResource or UntagResource of KMS for each key, so
//! each key has the authorisation, the quota and the audit record of that call.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::marker::PhantomData;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use keystead_api::{Error, kms};
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::condition_values::ConditionValues;
use keystead_auth::json_service::{self, Fault, JsonRequest, Responder};
use keystead_auth::pipeline::{Failure, Reply};
use keystead_policy::{Action, action};
use keystead_state_machine::View;
use keystead_types::{JsonOperation, KeyArn};
use serde::de::{self, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use super::{SERVICE, invalid};
use crate::operations::tag_resource::TagResource;
use crate::operations::untag_resource::UntagResource;
use crate::operations::{Operation, tags};
use crate::service::Kms;

/// Enough for the longest tags, even if JSON escapes each of their characters.
const MAX_BODY_KIB: usize = 256;
const RESOURCE_COUNT: RangeInclusive<usize> = 1..=20;
const TAG_COUNT: RangeInclusive<usize> = 1..=50;
const MAX_ARN_CHARS: usize = 1011;
const TAG_KEY_CHARS: RangeInclusive<usize> = 1..=128;
const MAX_TAG_VALUE_CHARS: usize = 256;

/// The input of an operation that makes the same change to the tags of several keys.
pub(super) trait TagChange: JsonOperation + Send + Sync {
    /// The operation of KMS that changes one key.
    type OnKey: Operation;
    const ACTION: Action;

    fn resource_arns(&self) -> &[String];

    /// Checks the limits of the tagging API. KMS checks its own rules for each key.
    fn check_tags(&self) -> Result<(), Fault>;

    fn condition_values(&self) -> ConditionValues<'_>;

    fn add_audit_parameters(&self, parameters: Parameters) -> Parameters;

    fn input_for(&self, key: KeyArn) -> <Self::OnKey as Operation>::Input;
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct TagResources {
    #[serde(rename = "ResourceARNList")]
    resource_arns: Vec<String>,
    #[serde(deserialize_with = "read_distinct_tags")]
    tags: BTreeMap<String, String>,
}

impl TagChange for TagResources {
    type OnKey = TagResource;
    const ACTION: Action = action!("tag:TagResources");

    fn resource_arns(&self) -> &[String] {
        &self.resource_arns
    }

    fn check_tags(&self) -> Result<(), Fault> {
        check_tag_keys("Tags", self.tags.keys())?;
        if self.tags.values().any(|value| value.chars().count() > MAX_TAG_VALUE_CHARS) {
            return Err(invalid("A tag's value can have at most 256 characters."));
        }
        Ok(())
    }

    fn condition_values(&self) -> ConditionValues<'_> {
        let mut values = ConditionValues::default();
        values.set_tags(self.tags.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        values
    }

    fn add_audit_parameters(&self, parameters: Parameters) -> Parameters {
        let recorded: BTreeMap<String, String> = self
            .tags
            .iter()
            .map(|(key, value)| (key.clone(), tags::recorded_value(key, value).to_owned()))
            .collect();
        parameters.map("tags", &recorded)
    }

    fn input_for(&self, key: KeyArn) -> kms::TagResourceRequest {
        let tags = self.tags.iter().map(|(key, value)| kms::Tag {
            tag_key: Some(key.clone()),
            tag_value: Some(value.clone()),
        });
        kms::TagResourceRequest { key_id: Some(key.to_string()), tags: tags.collect() }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct UntagResources {
    #[serde(rename = "ResourceARNList")]
    resource_arns: Vec<String>,
    tag_keys: Vec<String>,
}

impl TagChange for UntagResources {
    type OnKey = UntagResource;
    const ACTION: Action = action!("tag:UntagResources");

    fn resource_arns(&self) -> &[String] {
        &self.resource_arns
    }

    fn check_tags(&self) -> Result<(), Fault> {
        check_tag_keys("TagKeys", self.tag_keys.iter())
    }

    fn condition_values(&self) -> ConditionValues<'_> {
        let mut values = ConditionValues::default();
        values.set_removed_tag_keys(&self.tag_keys);
        values
    }

    fn add_audit_parameters(&self, parameters: Parameters) -> Parameters {
        parameters.text_list("tagKeys", &self.tag_keys)
    }

    fn input_for(&self, key: KeyArn) -> kms::UntagResourceRequest {
        kms::UntagResourceRequest { key_id: Some(key.to_string()), tag_keys: self.tag_keys.clone() }
    }
}

/// Why one resource was not changed.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct FailureInfo {
    status_code: u16,
    error_code: &'static str,
    error_message: String,
}

impl From<Error> for FailureInfo {
    fn from(error: Error) -> Self {
        let status_code = error.http_status();
        let error_code =
            if status_code >= 500 { "InternalServiceException" } else { error.code().as_str() };
        Self { status_code, error_code, error_message: error.message_or_fallback().to_owned() }
    }
}

pub(super) fn run<'a, C: TagChange + 'a>(
    kms: &'a Kms,
    request: JsonRequest<'a>,
    body: Bytes,
) -> BoxFuture<'a, Reply<Bytes, Fault>> {
    Box::pin(async move {
        let handler = Handler::<C> { kms, request, body, change: PhantomData };
        request.change_in_parts(C::DECLARATION, &handler).await
    })
}

struct Handler<'a, C> {
    kms: &'a Kms,
    request: JsonRequest<'a>,
    body: Bytes,
    change: PhantomData<C>,
}

impl<C: TagChange> Responder for Handler<'_, C> {
    const RUNS_OTHER_REQUESTS: bool = true;

    async fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> Result<Bytes, Failure<Fault>> {
        let input = self.admit(&view, &caller, event)?;
        drop(view);

        let arns: BTreeSet<&str> = input.resource_arns().iter().map(String::as_str).collect();
        let mut changes = Vec::new();
        for arn in &arns {
            changes.push(self.change_resource(&input, arn));
        }
        let results = join_all(changes).await;

        let mut failures = BTreeMap::new();
        let mut error_codes = BTreeMap::new();
        for (arn, result) in arns.into_iter().zip(results) {
            if let Err(failure) = result {
                error_codes.insert(arn.to_owned(), failure.error_code.to_owned());
                failures.insert(arn, failure);
            }
        }
        event.set_response(Parameters::new().map("failedResourcesMap", &error_codes));
        Ok(json!({ "FailedResourcesMap": failures }).to_string().into())
    }
}

impl<C: TagChange> Handler<'_, C> {
    /// Decodes, checks, records and authorises the request as a whole.
    fn admit(&self, view: &View, caller: &Caller, event: &mut Event) -> Result<C, Fault> {
        let JsonRequest { region, context, .. } = self.request;
        let input: C = json_service::decode_request(context, &self.body, MAX_BODY_KIB)?;
        check_arns(input.resource_arns())?;
        input.check_tags()?;
        let parameters = Parameters::new().text_list("resourceARNList", input.resource_arns());
        event.set_parameters(input.add_audit_parameters(parameters));
        json_service::authorise_with_values(
            (region, view),
            (context, caller),
            C::ACTION,
            input.condition_values(),
            event,
        )?;
        Ok(input)
    }

    fn change_resource<'a>(
        &'a self,
        input: &'a C,
        arn: &'a str,
    ) -> BoxFuture<'a, Result<(), FailureInfo>> {
        Box::pin(async move {
            let key: KeyArn = arn.parse().map_err(|_| FailureInfo {
                status_code: 400,
                error_code: "InvalidParameterException",
                error_message: "This is not the ARN of a KMS key. The tagging API of Keystead changes only keys.".to_owned(),
            })?;
            let context = self.request.context_for_part(arn)?;
            let input = input.input_for(key);
            let reply =
                self.kms.invoke_signed_for::<C::OnKey>(SERVICE.signing_name, &context, input).await;
            reply.result.map(drop).map_err(FailureInfo::from)
        })
    }
}

fn check_arns(arns: &[String]) -> Result<(), Fault> {
    if !RESOURCE_COUNT.contains(&arns.len()) {
        return Err(invalid("ResourceARNList must have 1 to 20 ARNs."));
    }
    let is_arn = |text: &String| {
        text.starts_with("arn:aws:")
            && text.split(':').count() >= 6
            && text.chars().count() <= MAX_ARN_CHARS
    };
    match arns.iter().position(|text| !is_arn(text)) {
        Some(index) => Err(invalid(&format!(
            "Item {} of ResourceARNList is not an ARN such as arn:aws:kms:REGION:ACCOUNT:key/KEY_ID.",
            index + 1
        ))),
        None => Ok(()),
    }
}

fn check_tag_keys<'a>(
    member: &str,
    mut keys: impl ExactSizeIterator<Item = &'a String>,
) -> Result<(), Fault> {
    if !TAG_COUNT.contains(&keys.len()) {
        return Err(invalid(&format!("{member} must have 1 to 50 items.")));
    }
    if !keys.all(|key| TAG_KEY_CHARS.contains(&key.chars().count())) {
        return Err(invalid("A tag's key must have 1 to 128 characters."));
    }
    Ok(())
}

/// Refuses a repeated key, of which an ordinary map would keep only the last value.
fn read_distinct_tags<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    struct DistinctTags;

    impl<'de> Visitor<'de> for DistinctTags {
        type Value = BTreeMap<String, String>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a map of tags")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
            let mut tags = BTreeMap::new();
            while let Some((key, value)) = entries.next_entry()? {
                if tags.insert(key, value).is_some() {
                    return Err(de::Error::custom("Tags has the same key twice"));
                }
            }
            Ok(tags)
        }
    }

    deserializer.deserialize_map(DistinctTags)
}
