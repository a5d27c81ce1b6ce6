//! LookupEvents: returns the records of the caller's account, newest first.

use std::sync::Arc;

use keystead_api::{Error, ErrorCode};
use keystead_audit_api::{Searched, Wanted};
use keystead_audit_store::{ACCESS_KEY_TYPE, Field, Query, Record, Term};
use keystead_region::paging::Paginator;
use keystead_types::{AccountId, UnixMillis};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::gap_events::{self, Token};
use crate::questions::Reader;
use crate::service::CloudTrail;
use keystead_auth::json_service::Fault;

const MAX_RESULTS: i64 = 50;
const MAX_VALUE_CHARS: usize = 2000;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct LookupEvents {
    #[serde(skip_serializing_if = "Option::is_none")]
    lookup_attributes: Option<Vec<Attribute>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    start_time: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    end_time: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    event_category: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_results: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Attribute {
    attribute_key: String,
    attribute_value: String,
}

pub(super) async fn respond(
    service: &Arc<CloudTrail>,
    account: AccountId,
    input: &LookupEvents,
) -> Result<Value, Fault> {
    let mut query = query(input, account)?;
    match input.event_category.as_deref() {
        None => {}
        // Keystead has no Insights events.
        Some("insight") => return Ok(json!({ "Events": [] })),
        Some(_) => {
            return Err(Fault::new(
                "InvalidEventCategoryException",
                "EventCategory must be insight.",
            ));
        }
    }
    let asked = json!([query.conditions, query.since, query.until]).to_string();
    let paginator =
        Paginator::new(service.region.keyring(), "LookupEvents", account, &[Some(&asked)]);
    let token = paginator.decode_marker::<Token>(input.next_token.as_deref()).map_err(|_| {
        Fault::new(
            "InvalidNextTokenException",
            "The token is not of a request with these parameters.",
        )
    })?;
    query.after = token.as_ref().map(|token| token.after);
    let Searched { page, failures, .. } =
        service.search(query.clone(), Reader::Account, Wanted::Records).await;
    if !failures.is_empty() {
        let text = format!("The answer would lack records. {}", failures.join("; "));
        return Err(Error::new(ErrorCode::ServiceUnavailableException, text).into());
    }
    let (lines, next) =
        gap_events::insert(page, &query, token.unwrap_or_default(), service.region.name());
    let mut events: Vec<_> = lines.iter().filter_map(|line| to_event(line)).collect();
    events.sort_by_key(|event| std::cmp::Reverse(event["EventTime"].as_u64()));
    let mut output = json!({ "Events": events });
    if let Some(next) = next {
        output["NextToken"] = json!(paginator.encode_marker(&next.to_string())?);
    }
    Ok(output)
}

fn query(input: &LookupEvents, account: AccountId) -> Result<Query, Fault> {
    let limit = input.max_results.unwrap_or(MAX_RESULTS);
    if !(1..=MAX_RESULTS).contains(&limit) {
        return Err(Fault::new(
            "InvalidMaxResultsException",
            "MaxResults must be between 1 and 50.",
        ));
    }
    if input.start_time.zip(input.end_time).is_some_and(|(start, end)| start > end) {
        return Err(Fault::new(
            "InvalidTimeRangeException",
            "StartTime must not be after EndTime.",
        ));
    }
    let mut conditions = vec![vec![Term(Field::Account, account.to_string())]];
    match input.lookup_attributes.as_deref().unwrap_or_default() {
        [] => {}
        [attribute] => conditions.insert(0, vec![term(attribute)?]),
        _ => return Err(invalid_attribute("You cannot pass more than one lookup attribute.")),
    }
    // Records have whole seconds, so a fraction must not exclude those of the first second.
    let [since, until] =
        [input.start_time, input.end_time].map(|time| time.map(|time| time as u64));
    Ok(Query { conditions, since, until, limit: limit as usize, ..Query::default() })
}

fn term(Attribute { attribute_key, attribute_value: value }: &Attribute) -> Result<Term, Fault> {
    if !(1..=MAX_VALUE_CHARS).contains(&value.chars().count()) {
        return Err(invalid_attribute("AttributeValue must have 1 to 2000 characters."));
    }
    let field = match attribute_key.as_str() {
        "EventId" => Field::EventId,
        "EventName" => Field::EventName,
        "ReadOnly" => return Ok(Term(Field::ReadOnly, value.to_ascii_lowercase())),
        "Username" => Field::Username,
        "ResourceType" => Field::ResourceType,
        "ResourceName" => Field::Resource,
        "EventSource" => Field::EventSource,
        "AccessKeyId" => Field::AccessKeyId,
        _ => {
            return Err(invalid_attribute(
                "AttributeKey must be EventId, EventName, ReadOnly, Username, ResourceType, \
                 ResourceName, EventSource or AccessKeyId.",
            ));
        }
    };
    Ok(Term(field, value.clone()))
}

fn invalid_attribute(text: &str) -> Fault {
    Fault::new("InvalidLookupAttributesException", text)
}

fn to_event(line: &str) -> Option<Value> {
    let record = Record::parse(line.as_bytes())?;
    let access_keys = record.access_key_resources();
    let resources = record
        .resources()
        .chain(access_keys.iter().map(|id| (ACCESS_KEY_TYPE, id.as_str())))
        .map(|(kind, name)| json!({ "ResourceType": kind, "ResourceName": name }));
    let mut event = json!({
        "EventId": record.event_id,
        "EventName": record.event_name,
        "ReadOnly": (record.read_only == Some(true)).to_string(),
        "AccessKeyId": record.user_identity.access_key_id,
        "EventTime": record.event_time.parse::<UnixMillis>().ok()?.seconds(),
        "EventSource": record.event_source,
        "Username": record.username(),
        "Resources": resources.collect::<Vec<_>>(),
        "CloudTrailEvent": line,
    });
    event.as_object_mut()?.retain(|_, value| value != "");
    Some(event)
}
