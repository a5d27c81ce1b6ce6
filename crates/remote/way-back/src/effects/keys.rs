//! The changes of keys, aliases, grants, stored keys and key stores.

use serde_json::{Value, json};

use crate::documents;
use crate::event::{Event, account_of, items, region_of, text};
use crate::ledger::Ledger;
use crate::setting::{KeyPart, Setting, Switch};

const DEFAULT_ROTATION_DAYS: u64 = 365;

pub(crate) fn create(event: &Event, ledger: &mut Ledger) {
    // The record of a replica's arrival has none of its settings.
    if !event.parameters().is_null() {
        create_with_settings(event, ledger, &event.key(), "Key");
    }
}

pub(crate) fn replicate(event: &Event, ledger: &mut Ledger) {
    let primary = event.key();
    let region = format!(":{}:", event.parameter("replicaRegion"));
    let replica = primary.replacen(&format!(":{}:", region_of(&primary)), &region, 1);
    // This trail lacks the later changes of a replica.
    if ledger.is_intruder {
        create_with_settings(event, ledger, &replica, "Replica");
    }
}

/// The intruder's key should have the default policy. It is not deleted, because it may have encrypted.
fn create_with_settings(event: &Event, ledger: &mut Ledger, key: &str, kind: &str) {
    ledger.create(KeyPart::Existence.of(key), kind);
    let default_policy = documents::default_policy(account_of(key));
    let policy = event.parameters()["policy"].as_str().map(documents::parse);
    ledger.reveal(KeyPart::Policy.of(key), Some(default_policy.clone()));
    ledger.set(KeyPart::Policy.of(key), policy.unwrap_or(default_policy));
    // A replica decrypts the primary's data, in a Region where other people have rights.
    let state = if kind == "Replica" { "Disabled" } else { "Enabled" };
    ledger.reveal(KeyPart::State.of(key), Some(state.into()));
    ledger.set(KeyPart::State.of(key), "Enabled");
    ledger.reveal(KeyPart::Description.of(key), Some(event.parameter("description").into()));
    set_tags(event, ledger, key);
}

pub(crate) fn delete(event: &Event, ledger: &mut Ledger) {
    let key = event.key();
    // The deletion is the intruder's if its schedule was.
    let schedule = ledger.changed(&KeyPart::State.of(&key)).cloned();
    let existence = KeyPart::Existence.of(&key);
    let is_loss = !ledger.is_made_by_intruder(&existence);
    ledger.delete(existence.clone());
    if let Some(schedule) = schedule.filter(|_| is_loss) {
        let entry = ledger.entries.entry(existence).or_default();
        entry.wanted = Some("Key".into());
        entry.changes = schedule.changes;
    }
}

pub(crate) fn put_policy(event: &Event, ledger: &mut Ledger) {
    ledger.set(KeyPart::Policy.of(&event.key()), documents::parse(event.parameter("policy")));
}

pub(crate) fn set_state(event: &Event, ledger: &mut Ledger) {
    let state = KeyPart::State.of(&event.key());
    match event.operation() {
        "EnableKey" => ledger.set(state, "Enabled"),
        "DisableKey" => ledger.set(state, "Disabled"),
        "ScheduleKeyDeletion" => ledger.set(state, "PendingDeletion"),
        _ => {
            ledger.reveal(state.clone(), Some("PendingDeletion".into()));
            ledger.set_in_passing(state, "Disabled");
        }
    }
}

pub(crate) fn set_description(event: &Event, ledger: &mut Ledger) {
    ledger.set(KeyPart::Description.of(&event.key()), event.parameter("description"));
}

pub(crate) fn set_rotation(event: &Event, ledger: &mut Ledger) {
    let days = event.parameters()["rotationPeriodInDays"].as_u64().unwrap_or(DEFAULT_ROTATION_DAYS);
    let is_on = event.operation() == "EnableKeyRotation";
    ledger.write(KeyPart::RotationDays.of(&event.key()), is_on.then_some(days.into()));
}

pub(crate) fn set_primary_region(event: &Event, ledger: &mut Ledger) {
    let setting = KeyPart::PrimaryRegion.of(&event.key());
    ledger.reveal(setting.clone(), Some(event.region().into()));
    // A key that becomes the primary has a record without parameters.
    ledger.set(setting, event.parameters()["primaryRegion"].as_str().unwrap_or(event.region()));
}

pub(crate) fn set_minimum_versions(event: &Event, ledger: &mut Ledger) {
    let minimums = ["minDecryptionVersion", "minEncryptionVersion"]
        .map(|name| event.response()[name].as_u64().unwrap_or_default());
    let is_set = minimums.iter().any(|version| *version > 1);
    ledger.write(KeyPart::MinimumVersions.of(&event.key()), is_set.then(|| json!(minimums)));
}

pub(crate) fn tag(event: &Event, ledger: &mut Ledger) {
    set_tags(event, ledger, &event.key());
}

fn set_tags(event: &Event, ledger: &mut Ledger, key: &str) {
    for tag in items(&event.parameters()["tags"]) {
        let name = text(&tag["tagKey"]).to_owned();
        ledger.set(KeyPart::Tag(name).of(key), text(&tag["tagValue"]));
    }
}

pub(crate) fn untag(event: &Event, ledger: &mut Ledger) {
    for name in items(&event.parameters()["tagKeys"]) {
        ledger.write(KeyPart::Tag(text(name).to_owned()).of(&event.key()), None);
    }
}

pub(crate) fn create_grant(event: &Event, ledger: &mut Ledger) {
    let mut grant = event.parameters().clone();
    if let Some(members) = grant.as_object_mut() {
        members.retain(|name, _| name != "keyId" && name != "dryRun");
    }
    let id = text(&event.response()["grantId"]).to_owned();
    ledger.add(KeyPart::Grant(id).of(&event.key()), grant);
}

pub(crate) fn end_grant(event: &Event, ledger: &mut Ledger) {
    let id = event.parameter("grantId").to_lowercase();
    let setting = KeyPart::Grant(id).of(&event.key());
    // The grant has existed, even if the trail lacks it, or the record has no id because of a token.
    ledger.assume(&setting, Some(Value::Null));
    ledger.write(setting, None);
}

pub(crate) fn change_alias(event: &Event, ledger: &mut Ledger) {
    let name = event.parameter("aliasName").to_owned();
    let alias = Setting::Alias { account: event.account().to_owned(), name };
    let target = event.parameters()["targetKeyId"].as_str().map(|name| event.key_named(name));
    // The resources have the earlier key too.
    let other = event.resources(":key/").find(|key| Some(*key) != target.as_deref());
    let earlier = match event.operation() {
        "CreateAlias" => None,
        _ => other.or(target.as_deref()),
    };
    ledger.reveal(alias.clone(), earlier.map(Value::from));
    if let Some((target, earlier)) = target.as_deref().zip(ledger.wanted(&alias).cloned()) {
        inherit_policy(ledger, target, text(&earlier));
    }
    match target {
        Some(target) => ledger.set(alias, target),
        None => ledger.write(alias, None),
    }
}

/// Applications may encrypt under the intruder's key through their alias. With the policy of the
/// alias's own key, they can still decrypt that data.
fn inherit_policy(ledger: &mut Ledger, key: &str, earlier_key: &str) {
    let policy = ledger.wanted(&KeyPart::Policy.of(earlier_key)).cloned();
    let is_doubtful = [KeyPart::Policy, KeyPart::Existence].into_iter().any(|part| {
        ledger.entries.get(&part.of(earlier_key)).is_some_and(|entry| entry.is_doubtful)
    });
    let is_trap = ledger.is_intruder && ledger.is_made_by_intruder(&KeyPart::Existence.of(key));
    if let Some(policy) = policy.filter(|policy| is_trap && policy.is_object())
        && let Some(entry) = ledger.entries.get_mut(&KeyPart::Policy.of(key))
    {
        entry.wanted = Some(documents::union(entry.wanted.as_ref(), &policy));
        if is_doubtful {
            entry.is_doubtful = true;
            entry.doubtful_additions.extend(documents::additions(None, Some(&policy)));
        }
    }
}

pub(crate) fn destroy_stored_key(event: &Event, ledger: &mut Ledger) {
    ledger.add(destroyed_stored_key(event), true);
}

pub(crate) fn destroy_kv_versions(event: &Event, ledger: &mut Ledger) {
    for id in items(&event.response()["otherStoredKeyIds"]) {
        ledger.add(KeyPart::DestroyedStoredKey(text(id).to_owned()).of(&event.key()), true);
    }
}

pub(crate) fn restore_stored_key(event: &Event, ledger: &mut Ledger) {
    let setting = destroyed_stored_key(event);
    ledger.assume(&setting, Some(true.into()));
    ledger.write(setting, None);
}

fn destroyed_stored_key(event: &Event) -> Setting {
    KeyPart::DestroyedStoredKey(event.parameter("storedKeyId").to_owned()).of(&event.key())
}

pub(crate) fn connect_key_store(event: &Event, ledger: &mut Ledger) {
    let id = event.parameter("customKeyStoreId").to_owned();
    let setting = Setting::Switch(Switch::KeyStoreIsConnected, id);
    let is_connected = event.operation() == "ConnectCustomKeyStore";
    ledger.assume(&setting, (!is_connected).then_some(true.into()));
    ledger.write(setting, is_connected.then_some(true.into()));
}
