//! Turns a replicated record of a change into its line. Every member gets the same line.

use std::sync::LazyLock;

use keystead_api::messages;
use keystead_audit_store::ChangeId;
use keystead_crypto::digest::sha256;
use keystead_state_machine::View;
use keystead_state_machine::proto::key_event::Kind;
use keystead_state_machine::proto::outcome::Result as OutcomeResult;
use keystead_state_machine::proto::{ChangeRecord, KeyEvent, Outcome, Reason};
use keystead_types::{AccountId, KeyArn, Origin, Region, RequestId, UnixMillis, lower_hex};
use memchr::memmem::Finder;
use prost::Message;
use serde_json::{Value, json};

use crate::json::push_line;
use crate::parameters::cloudtrail_date;
use crate::patched_object::PatchedObject;
use crate::{Event, EventType, Parameters, ids};

static RESPONSE_FIELD: LazyLock<Finder<'_>> =
    LazyLock::new(|| Finder::new(r#","responseElements":"#));

/// Returns the id of the change with this number.
pub(crate) fn change_id(view: &View, number: u64) -> ChangeId {
    let cluster = view.cluster_id().map(|id| *id.bytes()).unwrap_or_default();
    let stream = u64::from_be_bytes(std::array::from_fn(|at| cluster[at])) ^ view.incarnation().0;
    ChangeId { stream, number }
}

/// Returns the first change of each recovery that led to this state, oldest first.
pub fn first_changes(view: &View) -> Vec<ChangeId> {
    let cluster = change_id(view, 0).stream ^ view.incarnation().0;
    let starts = view.audit().incarnations().iter();
    starts
        .map(|start| ChangeId { stream: cluster ^ start.incarnation, number: start.first_change })
        .collect()
}

/// Returns the records in `view` that are new to a reader that has seen `last`.
pub(crate) fn changes_after(
    view: &View,
    last: Option<ChangeId>,
) -> impl Iterator<Item = &ChangeRecord> {
    let last = last.filter(|last| last.stream == change_id(view, 0).stream);
    view.audit().changes_after(last.map_or(0, |last| last.number))
}

/// Returns the line of a change, with its line feed.
pub fn change_line(view: &View, change: &ChangeRecord) -> Vec<u8> {
    let (id, time) = (change_id(view, change.number).to_string(), UnixMillis(change.time_ms));
    let mut line = Vec::new();
    if let Some((event, region)) = change.key_event.as_ref().zip(view.region()) {
        let hash = sha256(&change.encode_to_vec());
        // The greatest counter puts the event after the request that caused it.
        let event_id = ids::compose(time, u64::MAX, std::array::from_fn(|at| hash[at]));
        if let Some(mut event) = key_event(event, region, (event_id, time)) {
            event.set_log_index(change.index);
            event.additional_data_mut().keystead_change = Some(id);
            push_line(&mut line, &event);
        }
    } else if let Some(mut record) =
        PatchedObject::parse(&change.record, &RESPONSE_FIELD, "additionalEventData")
    {
        if let Some(data) = record.field("additionalEventData") {
            (data["keysteadIndex"], data["keysteadChange"]) = (json!(change.index), json!(id));
        }
        if let Some(response) = record.field("responseElements") {
            set_dates(response, time);
        }
        let outcome = Outcome::decode(&change.outcome[..]).unwrap_or_default();
        outcome.result.iter().for_each(|result| add_outcome(&mut record, result));
        line = record.to_line();
    }
    line
}

/// Returns the event that CloudTrail has for what happened to a key.
pub fn key_event(
    event: &KeyEvent,
    region: &Region,
    (id, time): (RequestId, UnixMillis),
) -> Option<Event> {
    let (key, account) = (event.key.as_ref()?.key_id()?, AccountId::from_number(event.account)?);
    let arn = KeyArn { region: region.clone(), account, id: key };
    let hex = |bytes: &[u8]| (!bytes.is_empty()).then(|| lower_hex(bytes));
    let details = Parameters::new().text("keyId", &Some(key.to_string()));
    let origin = event.origin.try_into().ok().and_then(Origin::from_code);
    let rotation = |kind| {
        let details = details.clone().enum_name("rotationType", kind);
        let details = details.enum_name("keyOrigin", origin.map_or("", Origin::as_str));
        let details = details.text("previousKeyMaterialId", &hex(&event.previous_material_id));
        Some(details.text("currentKeyMaterialId", &hex(&event.material_id)))
    };
    let (name, details) = match event.kind() {
        Kind::Unspecified => return None,
        Kind::Deleted => ("DeleteKey", Some(details)),
        Kind::MaterialExpired => (
            "DeleteExpiredKeyMaterial",
            Some(details.text("keyMaterialId", &hex(&event.material_id))),
        ),
        Kind::Rotated => ("RotateKey", rotation("AUTOMATIC")),
        Kind::RotatedOnDemand => ("RotateKey", rotation("ON_DEMAND")),
        Kind::Created => ("CreateKey", None),
        Kind::BecamePrimary => ("UpdatePrimaryRegion", None),
        Kind::Synchronised => ("SynchronizeMultiRegionKey", None),
        Kind::ReplicaRefused => ("ReplicateKey", None),
    };
    let mut made = Event::service_event(name, arn, id, time);
    if event.kind() == Kind::ReplicaRefused {
        let reason = Reason::try_from(event.refusal).unwrap_or_default();
        let error = messages::replica_refused(&event.refusing_region, reason);
        made.set_error(error.code().as_str(), error.message());
    } else if details.is_none() {
        made.event_type = EventType::AwsApiCall;
    }
    Some(Event { service_event_details: details, ..made })
}

/// Gives the dates in a response the time of the commit, which the proposer could only guess.
fn set_dates(response: &mut Value, time: UnixMillis) {
    for (name, value) in response.as_object_mut().into_iter().flatten() {
        match name.as_str() {
            "creationDate" | "createDate" | "updateDate" => *value = json!(date(time)),
            _ => set_dates(value, time),
        }
    }
}

fn date(time: UnixMillis) -> Option<String> {
    cloudtrail_date(i64::try_from(time.seconds()).ok()?)
}

/// Adds what only `apply` decides.
fn add_outcome(record: &mut PatchedObject<'_>, result: &OutcomeResult) {
    const RESPONSE: &str = "responseElements";
    match result {
        OutcomeResult::DeletionScheduled(scheduled) => {
            record.set(RESPONSE, "keyState", json!("PendingDeletion"));
            record.set(RESPONSE, "deletionDate", json!(date(UnixMillis(scheduled.deletion_ms))));
        }
        OutcomeResult::GrantCreated(grant) => {
            record.set(RESPONSE, "grantId", json!(lower_hex(&grant.grant_id)));
        }
        OutcomeResult::KeyStoreCreated(store) => {
            record.set(RESPONSE, "customKeyStoreId", json!(store.id));
        }
        OutcomeResult::PolicyVersionCreated(created) => {
            let version = record.field(RESPONSE).and_then(|all| all.get_mut("policyVersion"));
            if let Some(Value::Object(version)) = version {
                version.insert("versionId".into(), json!(format!("v{}", created.version)));
            }
        }
        OutcomeResult::MaterialImported(material) => set_material(record, &material.material_id),
        OutcomeResult::MaterialDeleted(material) => set_material(record, &material.material_id),
        _ => {}
    }
}

fn set_material(record: &mut PatchedObject<'_>, id: &[u8]) {
    if !id.is_empty() {
        record.set("additionalEventData", "keyMaterialId", json!(lower_hex(id)));
    }
}
