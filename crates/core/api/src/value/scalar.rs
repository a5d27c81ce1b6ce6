//! Strings, booleans, integers, and the enumerations that protobuf keeps as integers.

use std::fmt;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Value;
use crate::json_text;
use crate::query::Xml;
use crate::shape::{EnumShape, Kind, ValueShape};
use crate::violations::Violations;

/// The placeholder for an unknown enumeration name. No handler sees it, because the unknown name
/// is also recorded as a violation, which fails the request.
const UNKNOWN_ENUM_NUMBER: i32 = -1;

impl Value for String {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        _: &mut Violations,
    ) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize(serializer)
    }

    fn push_json(&self, _: &ValueShape, json: &mut Vec<u8>) {
        json_text::push_string(json, self);
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        xml.push_escaped(self);
    }

    fn check(&self, shape: &ValueShape, violations: &mut Violations) {
        if shape.min.is_some() || shape.max.is_some() {
            violations.check_length(shape, self.chars().count(), Some(self));
        }
        violations.check_pattern(shape, self);
    }

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Value for bool {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        _: &'static ValueShape,
        _: &mut Violations,
    ) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }

    fn write<S: Serializer>(&self, _: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize(serializer)
    }

    fn write_xml(&self, _: &ValueShape, xml: &mut Xml) {
        xml.push_escaped(if *self { "true" } else { "false" });
    }

    fn check(&self, _: &ValueShape, _: &mut Violations) {}

    fn fmt_debug(&self, _: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Value for i32 {
    fn read<'de, D: Deserializer<'de>>(
        deserializer: D,
        shape: &'static ValueShape,
        violations: &mut Violations,
    ) -> Result<Self, D::Error> {
        match shape.kind {
            Kind::Enum(of) => deserializer.deserialize_str(EnumVisitor { shape: of(), violations }),
            _ => Self::deserialize(deserializer),
        }
    }

    fn write<S: Serializer>(&self, shape: &ValueShape, serializer: S) -> Result<S::Ok, S::Error> {
        match shape.kind {
            Kind::Enum(of) => of().name_of(*self).unwrap_or_default().serialize(serializer),
            _ => self.serialize(serializer),
        }
    }

    fn write_xml(&self, shape: &ValueShape, xml: &mut Xml) {
        match shape.kind {
            Kind::Enum(of) => xml.push_escaped(of().name_of(*self).unwrap_or_default()),
            _ => xml.push_escaped(&self.to_string()),
        }
    }

    fn check(&self, shape: &ValueShape, violations: &mut Violations) {
        match shape.kind {
            Kind::Enum(of) if of().name_of(*self).is_none() => {
                violations.record_unknown_enum_number(of(), *self);
            }
            Kind::Enum(_) => {}
            _ => violations.check_range(shape, *self),
        }
    }

    fn fmt_debug(&self, shape: &ValueShape, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match shape.kind {
            Kind::Enum(of) => match of().name_of(*self) {
                Some(text) => f.write_str(text),
                None => fmt::Debug::fmt(self, f),
            },
            _ => fmt::Debug::fmt(self, f),
        }
    }

    fn normalise(&mut self, shape: &ValueShape) -> bool {
        !matches!(shape.kind, Kind::Enum(_)) || *self != 0
    }
}

/// Reads the text of an enumeration as its number.
struct EnumVisitor<'a> {
    shape: &'static EnumShape,
    violations: &'a mut Violations,
}

impl Visitor<'_> for EnumVisitor<'_> {
    type Value = i32;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<i32, E> {
        Ok(self.shape.number_of(text).unwrap_or_else(|| {
            self.violations.record_unknown_enum_name(self.shape, text);
            UNKNOWN_ENUM_NUMBER
        }))
    }
}
