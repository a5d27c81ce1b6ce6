//! Generic decoding, encoding, validation and `Debug` output of messages. A "member" is a field.

use std::convert::Infallible;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, DeserializeSeed, IgnoredAny, MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserializer, Serializer};

use super::collection::SerializeValue;
use super::{DebugValue, Field, MemberVisitor, MemberVisitorMut, Members, Value};
use crate::json_text;
use crate::query::Xml;
use crate::shape::{MemberShape, ValueShape};
use crate::violations::Violations;

/// Reads a message from a JSON object.
pub(crate) fn read_object<'de, M: Members, D: Deserializer<'de>>(
    deserializer: D,
    violations: &mut Violations,
) -> Result<M, D::Error> {
    deserializer.deserialize_map(ObjectVisitor { violations, marker: PhantomData })
}

/// Writes a message as a JSON object.
pub(crate) fn write_object<M: Members, S: Serializer>(
    message: &M,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let mut writer = JsonWriter(serializer.serialize_map(None)?);
    message.visit(&mut writer)?;
    writer.0.end()
}

/// Appends the same JSON as [`write_object`].
pub(crate) fn push_object<M: Members>(message: &M, json: &mut Vec<u8>) {
    json.push(b'{');
    let Ok(()) = message.visit(&mut JsonAppender(json));
    json.pop_if(|last| *last == b',');
    json.push(b'}');
}

/// Writes each member of a message as an XML element.
pub(crate) fn write_xml_elements<M: Members>(message: &M, xml: &mut Xml) {
    let Ok(()) = message.visit(&mut XmlElementWriter(xml));
}

pub(crate) fn validate<M: Members>(message: &M, violations: &mut Violations) {
    let Ok(()) = message.visit(&mut Validator(violations));
}

/// Normalises a protobuf message to match JSON decoding: an enum value of 0 becomes absent.
pub(crate) fn normalise<M: Members>(message: &mut M) {
    for index in 0..M::shape().members.len() {
        let Ok(()) = message.visit_member_mut(index, Normaliser);
    }
}

/// Formats the members that are set, for `Debug`.
pub(crate) fn debug_object<M: Members>(message: &M, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut shower = DebugWriter(f.debug_struct(M::shape().name));
    let Ok(()) = message.visit(&mut shower);
    shower.0.finish()
}

impl<M: Members> Value for M {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        read_object(deserializer, violations)
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        write_object(self, serializer)
    }

    fn push_json(&self, _: &ValueShape, json: &mut Vec<u8>) {
        push_object(self, json);
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        write_xml_elements(self, xml);
    }

    fn check(&self, _: &ValueShape, violations: &mut Violations) {
        validate(self, violations);
    }

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        debug_object(self, f)
    }

    fn normalise(&mut self, _: &ValueShape) -> bool {
        normalise(self);
        true
    }
}

struct JsonWriter<S>(S);

impl<S: SerializeMap> MemberVisitor for JsonWriter<S> {
    type Error = S::Error;

    fn member<F: Field>(&mut self, shape: &'static MemberShape, field: &F) -> Result<(), S::Error> {
        let empty = field.collection_even_if_empty().filter(|_| shape.emit_empty || shape.required);
        match field.get().or(empty) {
            Some(value) => self.0.serialize_entry(shape.name, &SerializeValue(value, &shape.value)),
            None => Ok(()),
        }
    }
}

struct JsonAppender<'a>(&'a mut Vec<u8>);

impl MemberVisitor for JsonAppender<'_> {
    type Error = Infallible;

    fn member<F: Field>(
        &mut self,
        shape: &'static MemberShape,
        field: &F,
    ) -> Result<(), Infallible> {
        let empty = field.collection_even_if_empty().filter(|_| shape.emit_empty || shape.required);
        if let Some(value) = field.get().or(empty) {
            json_text::push_plain(self.0, shape.name.as_bytes());
            self.0.push(b':');
            value.push_json(&shape.value, self.0);
            self.0.push(b',');
        }
        Ok(())
    }
}

struct XmlElementWriter<'a>(&'a mut Xml);

impl MemberVisitor for XmlElementWriter<'_> {
    type Error = Infallible;

    fn member<F: Field>(
        &mut self,
        shape: &'static MemberShape,
        field: &F,
    ) -> Result<(), Infallible> {
        let empty = if shape.emit_empty { field.collection_even_if_empty() } else { None };
        if let Some(value) = field.get().or(empty) {
            self.0.element(shape.name, |xml| value.write_xml(&shape.value, xml));
        }
        Ok(())
    }
}

struct Validator<'a>(&'a mut Violations);

impl MemberVisitor for Validator<'_> {
    type Error = Infallible;

    fn member<F: Field>(
        &mut self,
        shape: &'static MemberShape,
        field: &F,
    ) -> Result<(), Infallible> {
        self.0.enter_member(shape.name_in_errors);
        match field.get() {
            Some(value) => value.check(&shape.value, self.0),
            None if shape.required => self.0.record_missing(),
            None => {}
        }
        self.0.leave();
        Ok(())
    }
}

struct DebugWriter<'a, 'b>(fmt::DebugStruct<'a, 'b>);

impl MemberVisitor for DebugWriter<'_, '_> {
    type Error = Infallible;

    fn member<F: Field>(
        &mut self,
        shape: &'static MemberShape,
        field: &F,
    ) -> Result<(), Infallible> {
        if let Some(value) = field.get() {
            self.0.field(shape.name, &DebugValue(value, &shape.value));
        }
        Ok(())
    }
}

struct Normaliser;

impl MemberVisitorMut for Normaliser {
    type Error = Infallible;

    fn member<F: Field>(
        self,
        shape: &'static MemberShape,
        field: &mut F,
    ) -> Result<(), Infallible> {
        field.normalise(&shape.value);
        Ok(())
    }

    fn unknown_member(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Reads the members of a JSON object into a message.
struct ObjectVisitor<'a, M> {
    violations: &'a mut Violations,
    marker: PhantomData<M>,
}

impl<'de, M: Members> Visitor<'de> for ObjectVisitor<'_, M> {
    type Value = M;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<M, A::Error> {
        let members = M::shape().members;
        let mut message = M::default();
        let mut seen = 0_u64;
        while let Some(index) = map.next_key_seed(MemberIndexReader(members))? {
            let bit = if index < members.len() { 1 << index } else { 0 };
            if seen & bit != 0 {
                self.violations.enter_member(members[index].name_in_errors);
                return Err(self.violations.fail_decoding("Duplicate member"));
            }
            seen |= bit;
            let reader =
                MemberReader { map: &mut map, violations: self.violations, marker: PhantomData };
            message.visit_member_mut(index, reader)?;
        }
        Ok(message)
    }
}

/// Reads a member's name and returns its index in the slice, or the slice's length if unknown.
struct MemberIndexReader(&'static [MemberShape]);

impl<'de> DeserializeSeed<'de> for MemberIndexReader {
    type Value = usize;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<usize, D::Error> {
        deserializer.deserialize_identifier(self)
    }
}

impl Visitor<'_> for MemberIndexReader {
    type Value = usize;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a member")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<usize, E> {
        let index = self.0.iter().position(|member| member.name == name);
        Ok(index.unwrap_or(self.0.len()))
    }
}

/// Reads the value of the member whose name was just read.
struct MemberReader<'a, 'de, A> {
    map: &'a mut A,
    violations: &'a mut Violations,
    marker: PhantomData<&'de ()>,
}

impl<'de, A: MapAccess<'de>> MemberVisitorMut for MemberReader<'_, 'de, A> {
    type Error = A::Error;

    fn member<F: Field>(self, shape: &'static MemberShape, field: &mut F) -> Result<(), A::Error> {
        // `leave` is called only on success, so that an error reports the member's path.
        self.violations.enter_member(shape.name_in_errors);
        let value = NullableReader {
            shape: &shape.value,
            violations: &mut *self.violations,
            marker: PhantomData,
        };
        let value = self.map.next_value_seed(value)?;
        let is_sent = value.is_some();
        field.set(value);
        if is_sent && field.get().is_none() && shape.required {
            self.violations.note_empty_list();
        }
        self.violations.leave();
        Ok(())
    }

    fn unknown_member(self) -> Result<(), A::Error> {
        self.map.next_value::<IgnoredAny>().map(|_| ())
    }
}

/// Reads a value, or `null` as an absent value.
struct NullableReader<'a, V> {
    shape: &'static ValueShape,
    violations: &'a mut Violations,
    marker: PhantomData<V>,
}

impl<'de, V: Value> DeserializeSeed<'de> for NullableReader<'_, V> {
    type Value = Option<V>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<V>, D::Error> {
        deserializer.deserialize_option(self)
    }
}

impl<'de, V: Value> Visitor<'de> for NullableReader<'_, V> {
    type Value = Option<V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value or null")
    }

    fn visit_none<E: de::Error>(self) -> Result<Option<V>, E> {
        Ok(None)
    }

    fn visit_unit<E: de::Error>(self) -> Result<Option<V>, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Option<V>, D::Error> {
        V::read(deserializer, self.shape, self.violations).map(Some)
    }
}
