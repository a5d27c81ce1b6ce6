//! A managed object, as the details of a stored key have it: its frame, followed by its attributes.

use std::sync::Arc;

use keystead_kmip_wire::codes::{Reason, State};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Value, decode_all, encode_all};
use keystead_state_machine::View;
use keystead_state_machine::proto::{
    NewStoredKey, StoredKeyProtocol, StoredKeyRecord, StoredKeyUpdate,
};
use keystead_stored_keys::update_of;
use keystead_types::KeyId;

use crate::attributes::{Attribute, Attributes};
use crate::fault::Fault;
use crate::key_block::Frame;

#[derive(Clone)]
pub(crate) struct Object {
    pub frame: Frame,
    /// Without those that [`Self::visible_attributes`] derives.
    pub attributes: Attributes,
}

/// Returns the record of an object that is not erased. It may be destroyed.
pub(crate) fn find<'v>(
    view: &'v View,
    key: KeyId,
    id: &str,
) -> Result<&'v Arc<StoredKeyRecord>, Fault> {
    let found = view.stored_keys().get(key, id).filter(|one| is_object(one) && !one.is_erased());
    found
        .ok_or_else(|| Fault::new(Reason::ItemNotFound, "There is no object with this identifier."))
}

/// Like [`find`], for an object that is not destroyed.
pub(crate) fn find_live<'v>(
    view: &'v View,
    key: KeyId,
    id: &str,
) -> Result<&'v Arc<StoredKeyRecord>, Fault> {
    Some(find(view, key, id)?).filter(|record| !record.is_destroyed()).ok_or_else(|| {
        let text = "The object is destroyed. For now, `keystead stored-key restore` can undo that.";
        Fault::new(Reason::ItemNotFound, text)
    })
}

pub fn is_object(record: &StoredKeyRecord) -> bool {
    record.protocol() == StoredKeyProtocol::Kmip
}

impl Object {
    /// Returns a new object. `now` is in seconds, here and below.
    pub fn new(
        frame: Frame,
        secret: &[u8],
        mut attributes: Attributes,
        now: i64,
    ) -> Result<Self, Fault> {
        frame.describe(secret, &mut attributes)?;
        attributes.set(tags::INITIAL_DATE, Value::DateTime(now));
        let mut object = Self { frame, attributes };
        object.note_change(now);
        Ok(object)
    }

    pub fn of(record: &StoredKeyRecord) -> Result<Self, Fault> {
        let mut items = decode_all(&record.details).map_err(|_| Fault::internal())?.into_iter();
        let frame = items.next().and_then(Frame::from_stored).ok_or_else(Fault::internal)?;
        let mut attributes =
            Attributes(items.map(Attribute::from_stored).collect::<Result<_, _>>()?);
        // A salvage takes a name from the record alone, because it does not read the details.
        let has_name = |name: &str| record.names.iter().any(|own| own == name);
        attributes.0.retain(|attribute| attribute.name_value().is_none_or(has_name));
        Ok(Self { frame, attributes })
    }

    fn details(&self) -> Vec<u8> {
        let attributes = self.attributes.0.iter().map(Attribute::to_stored);
        encode_all(&Vec::from_iter([self.frame.to_stored()].into_iter().chain(attributes)))
    }

    pub fn to_new_record(&self, id: &str, ciphertext: &[u8]) -> NewStoredKey {
        NewStoredKey {
            id: id.to_owned(),
            protocol: StoredKeyProtocol::Kmip.into(),
            ciphertext: ciphertext.to_vec(),
            names: self.attributes.names(),
            details: self.details(),
        }
    }

    pub fn to_update(&self, record: &StoredKeyRecord) -> StoredKeyUpdate {
        StoredKeyUpdate {
            names: self.attributes.names(),
            details: self.details(),
            ..update_of(record)
        }
    }

    /// Stores the state that the dates have led to, so that a node whose clock is behind agrees.
    pub fn note_change(&mut self, now: i64) {
        self.set_state(self.state(now));
        self.attributes.set(tags::LAST_CHANGE_DATE, Value::DateTime(now));
    }

    pub fn set_state(&mut self, state: State) {
        self.attributes.set(tags::STATE, Value::Enumeration(state.code()));
    }

    pub fn has_reached(&self, date: u32, now: i64) -> bool {
        self.attributes.date(date).is_some_and(|date| date <= now)
    }

    /// Returns the state apart from a destruction: the stored one, or a later one that a date has brought.
    pub fn state(&self, now: i64) -> State {
        let stored = self.attributes.get(tags::STATE).and_then(Value::as_enumeration);
        let state = match stored.and_then(State::from_code).unwrap_or(State::PreActive) {
            State::PreActive if self.has_reached(tags::ACTIVATION_DATE, now) => State::Active,
            state => state,
        };
        match state {
            State::Active if self.has_reached(tags::DEACTIVATION_DATE, now) => State::Deactivated,
            state => state,
        }
    }

    fn visible_state(&self, record: &StoredKeyRecord, now: i64) -> State {
        match (record.is_destroyed(), self.state(now)) {
            (false, state) => state,
            (true, State::Compromised) => State::DestroyedCompromised,
            (true, _) => State::Destroyed,
        }
    }

    /// Sensitive and Extractable never change, so what they always were is what they are.
    pub fn flag(&self, tag: u32, default: bool) -> bool {
        self.attributes.get(tag).map_or(default, |value| *value == Value::Boolean(true))
    }

    /// Returns all attributes, as a client of version 1.4 sees them.
    pub fn visible_attributes(self, record: &StoredKeyRecord, now: i64) -> Attributes {
        let state = self.visible_state(record, now);
        let (is_sensitive, is_extractable) =
            (self.flag(tags::SENSITIVE, false), self.flag(tags::EXTRACTABLE, true));
        let mut all = Attributes(vec![
            Attribute::standard(tags::UNIQUE_IDENTIFIER, Value::Text(record.id.clone())),
            Attribute::standard(
                tags::OBJECT_TYPE,
                Value::Enumeration(self.frame.object_type.code()),
            ),
        ]);
        all.0.extend(self.attributes.0);
        all.set(tags::STATE, Value::Enumeration(state.code()));
        if record.is_destroyed() {
            all.set(
                tags::DESTROY_DATE,
                Value::DateTime((record.destroyed_ms / 1000).cast_signed()),
            );
        }
        for (tag, flag) in [
            (tags::SENSITIVE, is_sensitive),
            (tags::ALWAYS_SENSITIVE, is_sensitive),
            (tags::EXTRACTABLE, is_extractable),
            (tags::NEVER_EXTRACTABLE, !is_extractable),
        ] {
            all.set(tag, Value::Boolean(flag));
        }
        all
    }
}

/// What a list for people shows of an object.
pub struct Summary {
    pub object_type: &'static str,
    pub state: &'static str,
    pub bits: Option<i32>,
}

impl Summary {
    /// Returns `None` for a stored key of another protocol. `now` is in seconds.
    pub fn of(record: &StoredKeyRecord, now: i64) -> Option<Self> {
        let object = Object::of(record).ok().filter(|_| is_object(record))?;
        Some(Self {
            object_type: object.frame.object_type.name(),
            state: object.visible_state(record, now).name(),
            bits: object.attributes.get(tags::CRYPTOGRAPHIC_LENGTH).and_then(Value::as_integer),
        })
    }
}
