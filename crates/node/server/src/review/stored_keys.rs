//! Lists the stored keys of a KMS key, and the certificates of KMIP clients.

use std::sync::Arc;

use keystead_api::messages;
use keystead_auth::json_service::Fault;
use keystead_kmip::Summary;
use keystead_review_api::StoredKeysInUse;
use keystead_review_api::action::LIST_PRINCIPALS;
use keystead_review_api::stored_keys as api;
use keystead_state_machine::Key;
use keystead_state_machine::proto::{KmipClientRecord, StoredKeyRecord};
use keystead_stored_keys::action;
use keystead_types::{KeyArn, KeyId, lower_hex};

use super::reviewer::Reviewer;

const MAX_PAGE_KEYS: usize = 1000;

pub(super) fn list(
    reviewer: &mut Reviewer<'_>,
    input: &api::ListStoredKeys,
) -> Result<api::StoredKeyPage, Fault> {
    let key = reviewer.require_on_key(action::LIST, &input.key_id)?;
    let first = match input.marker.as_str() {
        "" => None,
        id => Some(
            &**reviewer.view.stored_keys().get(key.id, id).ok_or_else(messages::invalid_marker)?,
        ),
    };
    Ok(page(reviewer, key.id, first, MAX_PAGE_KEYS))
}

pub(super) fn page(
    reviewer: &Reviewer<'_>,
    key: KeyId,
    first: Option<&StoredKeyRecord>,
    most: usize,
) -> api::StoredKeyPage {
    let (stored, now) = (reviewer.view.stored_keys(), reviewer.now().seconds().cast_signed());
    let mut records = stored.listed_from(key, first).filter(|record| !record.is_erased());
    let mut stored_keys = Vec::new();
    for record in records.by_ref() {
        stored_keys.push(reviewer.count(describe(record, now)));
        if stored_keys.len() >= most || reviewer.is_at_limit() {
            break;
        }
    }
    let next_marker = records.next().map(|record| record.id.clone());
    api::StoredKeyPage { count: stored.amount_of(key).count, stored_keys, next_marker }
}

/// Returns `None` if stored keys may be hidden from the caller. A rotation of the KMS key renews none.
pub(super) fn in_use(reviewer: &Reviewer<'_>, key: &Arc<Key>) -> Option<StoredKeysInUse> {
    // Without stored keys, the right to see the age of the key material must give the whole answer.
    let count = reviewer.view.stored_keys().amount_of(key.id).count;
    let is_visible = reviewer.may(action::LIST, key)
        || (count == 0 && reviewer.may(keystead_policy::action!("kms:ListKeyRotations"), key));
    if !is_visible {
        return None;
    }
    let (stored, now) = (reviewer.view.stored_keys(), reviewer.now().seconds().cast_signed());
    let is_in_use = |record: &StoredKeyRecord| match Summary::of(record, now) {
        Some(object) => !matches!(object.state, "Deactivated" | "Compromised"),
        // The versions of a KV path share its name.
        None => record.names.iter().all(|path| {
            stored.named(key.id, path).next().is_some_and(|latest| latest.id == record.id)
        }),
    };
    let newest_first = Vec::from_iter(stored.live(key.id));
    let oldest = newest_first.into_iter().rfind(|record| is_in_use(record));
    Some(StoredKeysInUse { count, oldest: oldest.map(|record| record.created_ms) })
}

fn describe(record: &StoredKeyRecord, now: i64) -> api::StoredKey {
    let state = match (record.is_destroyed(), record.kv_details().hidden_ms) {
        (true, _) => "Destroyed",
        (false, 0) => "Active",
        (false, _) => "Hidden",
    };
    let summary =
        Summary::of(record, now).unwrap_or(Summary { object_type: "KvVersion", state, bits: None });
    api::StoredKey {
        id: record.id.clone(),
        names: record.names.clone(),
        kind: summary.object_type.to_owned(),
        bits: summary.bits,
        state: summary.state.to_owned(),
        created: record.created_ms,
        restorable_until: record.is_destroyed().then_some(record.due_ms),
    }
}

/// A certificate is a credential, like the access keys that ListPrincipals shows.
pub(super) fn certificates(
    reviewer: &mut Reviewer<'_>,
    _: &api::ListKmipCertificates,
) -> Result<api::KmipCertificates, Fault> {
    reviewer.require(LIST_PRINCIPALS, "*")?;
    let all = reviewer.view.kmip_clients_of(reviewer.account);
    Ok(api::KmipCertificates {
        certificates: all.filter_map(|client| describe_certificate(reviewer, client)).collect(),
        gaps: Vec::new(),
    })
}

fn describe_certificate(
    reviewer: &Reviewer<'_>,
    client: &KmipClientRecord,
) -> Option<api::KmipCertificate> {
    let (region, id) = (reviewer.region.name().clone(), client.key.as_ref()?.key_id()?);
    Some(api::KmipCertificate {
        fingerprint: lower_hex(&client.fingerprint),
        role_name: reviewer.view.role(&client.role_id.parse().ok()?)?.name.to_string(),
        key_arn: KeyArn { region, account: reviewer.account, id }.to_string(),
        subject: client.subject.clone(),
        enrolled: client.created_ms,
        expires: Some(client.expires_ms).filter(|time| *time > 0),
        last_used: None,
    })
}
