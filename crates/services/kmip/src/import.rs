//! Stores an object of another server under the identifier that it has there.

use keystead_crypto::constant_time_eq;
use keystead_kmip_wire::codes::State;
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_state_machine::View;
use keystead_state_machine::limits::STORED_KEY_ID_BYTES;
use keystead_state_machine::proto::{ChangeStoredKeys, NewStoredKey};
use keystead_stored_keys::{KV_VERSION_MARK, Scope, Step, Use, action, update_of};
use keystead_types::KeyId;

use crate::attributes::{Attributes, read_all};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::key_block::Frame;
use crate::object::{self, Object};
use crate::operations::names_to_reserve;

const EVENT_NAME: &str = "ImportStoredKey";
/// Keystead derives these from the object. A server that has given out a key in clear, as PyKMIP's does,
/// has not enforced Sensitive and Extractable, and its client needs the key.
const DERIVED: [u32; 8] = [
    tags::UNIQUE_IDENTIFIER,
    tags::OBJECT_TYPE,
    tags::DIGEST,
    tags::DESTROY_DATE,
    tags::ALWAYS_SENSITIVE,
    tags::NEVER_EXTRACTABLE,
    tags::SENSITIVE,
    tags::EXTRACTABLE,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Imported {
    New,
    NewWithSharedName,
    /// The scope has these bytes under this identifier.
    Existing,
    /// The object is here already, but its state or its names differ from those on the other server.
    ExistingWithOtherAttributes,
}

/// `source` has the fields of the other server's responses to Get and to Get Attributes.
pub async fn import(scope: &Scope<'_>, source: Item) -> Result<Imported, Fault> {
    let now = scope.now().seconds().cast_signed();
    let (id, object, secret) = read(source, now)?;
    object.frame.check_cluster_version(&scope.own_view())?;
    let step = |action| Step { event_name: EVENT_NAME, action, id: &id };
    let known = scope
        .read(step(action::LIST), &|view| {
            Ok::<_, Fault>(view.stored_keys().get(scope.key, &id).cloned())
        })
        .await?;
    match known {
        None => {
            let new = object.to_new_record(&id, &scope.encrypt(&id, &secret).await?);
            scope.change(step(action::CREATE), &|view| Ok(addition(view, scope.key, &new))).await
        }
        Some(known) if known.is_destroyed() => Err(Fault::invalid("It was destroyed here.")),
        Some(_) => {
            let own = scope
                .fetch((&id, Use::Fetch), &|view| object::find_live(view, scope.key, &id).cloned())
                .await?;
            if !constant_time_eq(&own.secret, &secret) {
                return Err(Fault::invalid(
                    "Another stored key has this identifier here. Each server needs a KMS key of its own.",
                ));
            }
            let is_same = Object::of(&own.record)?.state(now) == object.state(now)
                && own.record.names == object.attributes.names();
            Ok(if is_same { Imported::Existing } else { Imported::ExistingWithOtherAttributes })
        }
    }
}

/// Other servers let objects share a name. The new object then hides the one that Locate has found so
/// far, so the change includes that one, and needs the permission to change it.
fn addition(view: &View, key: KeyId, new: &NewStoredKey) -> (ChangeStoredKeys, Imported) {
    let mut change = ChangeStoredKeys { added: vec![new.clone()], ..Default::default() };
    for name in names_to_reserve(&new.names, &[]) {
        match view.stored_keys().named(key, &name).next().filter(|one| !one.is_destroyed()) {
            None => change.free_names.push(name),
            Some(holder) if change.updated.iter().any(|one| one.id == holder.id) => {}
            Some(holder) => change.updated.push(update_of(holder)),
        }
    }
    let imported =
        if change.updated.is_empty() { Imported::New } else { Imported::NewWithSharedName };
    (change, imported)
}

/// Returns the identifier, the object and its secret.
fn read(source: Item, now: i64) -> Result<(String, Object, Vec<u8>), Fault> {
    let mut source = Fields::of(source)?;
    let id = source.required(tags::UNIQUE_IDENTIFIER, Fields::text)?;
    if !(1..=STORED_KEY_ID_BYTES).contains(&id.len()) {
        return Err(Fault::invalid(format!("An identifier has 1 to {STORED_KEY_ID_BYTES} bytes.")));
    }
    if id.contains(KV_VERSION_MARK) {
        return Err(Fault::invalid(format!(
            "Only the keys of a KV mount have {KV_VERSION_MARK} in their id."
        )));
    }
    let (frame, secret) = Frame::split(&mut source)?;
    let mut attributes = Attributes::default();
    for attribute in read_all(&mut source)? {
        if !DERIVED.iter().any(|tag| attribute.is(*tag)) {
            attributes.add_unless_repeated(attribute)?;
        }
    }
    source.finish()?;
    let state =
        attributes.get(tags::STATE).map(|state| state.as_enumeration().and_then(State::from_code));
    if matches!(state, Some(None | Some(State::Destroyed | State::DestroyedCompromised))) {
        return Err(Fault::invalid("The object is destroyed, or has an unknown state."));
    }
    // `Object::new` gives these the present time.
    let dates = [tags::INITIAL_DATE, tags::LAST_CHANGE_DATE].map(|tag| (tag, attributes.date(tag)));
    let mut object = Object::new(frame, &secret, attributes, now)?;
    for (tag, date) in dates {
        date.into_iter().for_each(|date| object.attributes.set(tag, Value::DateTime(date)));
    }
    object.attributes.check_limits()?;
    Ok((id, object, secret))
}
