//! Decoding, encoding, validation and `Debug` output for each type of value, one file per type. The
//! generated messages only pass their members, each with its shape, to this code.

mod blob;
mod collection;
mod scalar;
mod structure;
mod timestamp;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserializer, Serializer};

use crate::json_text;
use crate::query::Xml;
use crate::shape::{MemberShape, MessageShape, ValueShape};
use crate::violations::Violations;

pub(crate) use structure::{
    debug_object, normalise, push_object, read_object, validate, write_object, write_xml_elements,
};

/// Generic access to the members of a message. Implemented by the generated messages only.
pub trait Members: Sized + Default {
    /// Returns the description of the message, which lists its members.
    fn shape() -> &'static MessageShape;

    /// Calls the visitor for every member, in order.
    fn visit<V: MemberVisitor>(&self, visit: &mut V) -> Result<(), V::Error>;

    /// Calls the visitor with mutable access to the member at `index` in [`Self::shape`].
    fn visit_member_mut<A: MemberVisitorMut>(
        &mut self,
        index: usize,
        assign: A,
    ) -> Result<(), A::Error>;
}

/// A visitor that reads every member of a message.
pub trait MemberVisitor {
    type Error;

    fn member<F: Field>(
        &mut self,
        shape: &'static MemberShape,
        field: &F,
    ) -> Result<(), Self::Error>;
}

/// A visitor that changes one member of a message.
pub trait MemberVisitorMut: Sized {
    type Error;

    fn member<F: Field>(
        self,
        shape: &'static MemberShape,
        field: &mut F,
    ) -> Result<(), Self::Error>;

    /// Handles an index that matches no member.
    fn unknown_member(self) -> Result<(), Self::Error>;
}

/// The value of a member that is set, or an item of a list.
pub trait Value: Sized {
    /// Deserializes the value and records its violations.
    ///
    /// # Errors
    /// The error of the deserializer, if the value has another type.
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        shape: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error>;

    /// Serializes the value as JSON.
    fn write<S: Serializer>(&self, shape: &ValueShape, serializer: S) -> Result<S::Ok, S::Error>;

    /// Appends the same JSON as [`Self::write`]. The frequent types do that without serde.
    fn push_json(&self, shape: &ValueShape, json: &mut Vec<u8>) {
        json_text::push_with_serde(json, &collection::SerializeValue(self, shape));
    }

    /// Writes the value as the content of an XML element.
    fn write_xml(&self, shape: &ValueShape, xml: &mut Xml);

    /// Records the constraints of `shape` that the value violates.
    fn check(&self, shape: &ValueShape, violations: &mut Violations);

    /// Formats the value for `Debug`, with any secret inside it replaced by `***`.
    fn fmt_debug(&self, shape: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    /// Changes a value decoded from protobuf to what decoding JSON would have produced. Returns
    /// `false` if the value stands for an absent member, as an enum's 0 does.
    fn normalise(&mut self, _shape: &ValueShape) -> bool {
        true
    }
}

/// The Rust field that stores a member of a message: an `Option`, a list or a map.
pub trait Field {
    type Value: Value;

    /// The value, if it is set; lists and maps are set if they have items.
    fn get(&self) -> Option<&Self::Value>;

    /// Returns a list or map even if it is empty, and `None` for any other field.
    fn collection_even_if_empty(&self) -> Option<&Self::Value>;

    fn set(&mut self, value: Option<Self::Value>);

    /// See [`Value::normalise`].
    fn normalise(&mut self, shape: &ValueShape);
}

impl<V: Value> Field for Option<V> {
    type Value = V;

    fn get(&self) -> Option<&V> {
        self.as_ref()
    }

    fn collection_even_if_empty(&self) -> Option<&V> {
        None
    }

    fn set(&mut self, value: Option<V>) {
        *self = value;
    }

    fn normalise(&mut self, shape: &ValueShape) {
        if let Some(value) = self
            && !value.normalise(shape)
        {
            *self = None;
        }
    }
}

impl<V: Value> Field for Vec<V> {
    type Value = Self;

    fn get(&self) -> Option<&Self> {
        (!self.is_empty()).then_some(self)
    }

    fn collection_even_if_empty(&self) -> Option<&Self> {
        Some(self)
    }

    fn set(&mut self, value: Option<Self>) {
        *self = value.unwrap_or_default();
    }

    fn normalise(&mut self, shape: &ValueShape) {
        Value::normalise(self, shape);
    }
}

impl Field for BTreeMap<String, String> {
    type Value = Self;

    fn get(&self) -> Option<&Self> {
        (!self.is_empty()).then_some(self)
    }

    fn collection_even_if_empty(&self) -> Option<&Self> {
        Some(self)
    }

    fn set(&mut self, value: Option<Self>) {
        *self = value.unwrap_or_default();
    }

    fn normalise(&mut self, _: &ValueShape) {}
}

/// Formats a value for `Debug`, or writes `***` if its shape marks it as secret.
struct DebugValue<'a, V>(&'a V, &'a ValueShape);

impl<V: Value> fmt::Debug for DebugValue<'_, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.1.is_secret() { f.write_str("***") } else { self.0.fmt_debug(self.1, f) }
    }
}
