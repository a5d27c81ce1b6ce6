//! Finds what a command did to keys without a request that says so, for the audit trail.

use crate::model::{Key, Material};
use crate::proto::command::Operation;
use crate::proto::key_event::Kind;
use crate::proto::outcome::Result as OutcomeResult;
use crate::proto::{KeyEvent, KeyRef};
use crate::view::View;

/// Finds the events of one key in its old and its new version.
type Compare<'a> = dyn Fn(Option<&Key>, Option<&Key>) -> Vec<KeyEvent> + 'a;

/// Compares the Views before and after a command that has the flag `CausesKeyEvents`.
pub fn key_events(
    (before, after): (&View, &View),
    operation: &Operation,
    result: &OutcomeResult,
) -> Vec<KeyEvent> {
    let mut events = Vec::new();
    let mut add = |keys: &[KeyRef], find: &Compare<'_>| {
        for id in keys.iter().filter_map(KeyRef::key_id) {
            events
                .extend(find(before.key(&id).map(|key| &**key), after.key(&id).map(|key| &**key)));
        }
    };
    let each = |kind| {
        move |_: Option<&Key>, new: Option<&Key>| Vec::from_iter(new.map(|key| event(kind, key)))
    };
    match (operation, result) {
        (Operation::DeleteDueKeys(op), _) => add(&op.keys, &|old, new| {
            Vec::from_iter(old.filter(|_| new.is_none()).map(|key| event(Kind::Deleted, key)))
        }),
        (Operation::ExpireMaterials(op), _) => add(&op.keys, &expiries),
        (Operation::RotateKey(op), _) => {
            add(op.key.as_slice(), &|old, new| rotation(Kind::RotatedOnDemand, old, new));
        }
        (_, OutcomeResult::KeysRotated(rotated)) => {
            add(&rotated.keys, &|old, new| rotation(Kind::Rotated, old, new));
        }
        (_, OutcomeResult::KeyCreated(created)) => add(created.key.as_slice(), &|old, new| {
            each(Kind::Created)(None, new.filter(|_| old.is_none()))
        }),
        (_, OutcomeResult::FailedOver(over)) => add(&over.promoted, &each(Kind::BecamePrimary)),
        (_, OutcomeResult::MessagesReceived(received)) => {
            add(&received.created, &each(Kind::Created));
            add(&received.primaries, &each(Kind::BecamePrimary));
            add(&received.synchronised, &each(Kind::Synchronised));
            for refused in &received.refused {
                add(refused.key.as_slice(), &|_, new| Vec::from_iter(new.and_then(refusal)));
            }
        }
        _ => {}
    }
    events
}

fn event(kind: Kind, key: &Key) -> KeyEvent {
    KeyEvent {
        kind: kind.into(),
        key: Some(key.id.into()),
        account: key.account.number(),
        origin: key.origin.code().into(),
        ..KeyEvent::default()
    }
}

fn material_id(material: Option<&Material>) -> Vec<u8> {
    material.map(|material| material.id.bytes().to_vec()).unwrap_or_default()
}

fn expiries(old: Option<&Key>, new: Option<&Key>) -> Vec<KeyEvent> {
    let Some((old, new)) = old.zip(new) else { return Vec::new() };
    let stays = |gone: &Material| new.materials.iter().any(|m| m.id == gone.id && m.is_present());
    let expired = old.materials.iter().filter(|material| material.is_present() && !stays(material));
    let to_event = |material| KeyEvent {
        material_id: material_id(Some(material)),
        ..event(Kind::MaterialExpired, new)
    };
    expired.map(to_event).collect()
}

/// The new material of a multi-Region key is pending until all related keys have it.
fn rotation(kind: Kind, old: Option<&Key>, new: Option<&Key>) -> Vec<KeyEvent> {
    let Some((old, new)) = old.zip(new) else { return Vec::new() };
    let has_changed = old.current_material != new.current_material;
    let rotated_to = if has_changed { new.current_material() } else { new.materials.last() };
    vec![KeyEvent {
        material_id: material_id(rotated_to),
        previous_material_id: material_id(old.current_material()),
        ..event(kind, new)
    }]
}

fn refusal(key: &Key) -> Option<KeyEvent> {
    let offer = key.multi_region.as_ref()?.refused_offers.last()?;
    Some(KeyEvent {
        refusing_region: offer.region.to_string(),
        refusal: offer.reason.into(),
        ..event(Kind::ReplicaRefused, key)
    })
}
