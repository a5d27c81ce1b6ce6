//! A strict JSON parser. It rejects duplicate field names in an object, at any depth, because two
//! parsers could disagree about which value counts.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

pub(super) type ObjectMembers = BTreeMap<String, Json>;

/// From 2^53 on, two integers can have one `f64`.
const EXACT_NUMBERS_END: f64 = 9_007_199_254_740_992.0;

/// A JSON value.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Json {
    Number(f64),
    Text(String),
    List(Vec<Json>),
    Object(ObjectMembers),
    Bool(bool),
    Null,
}

#[derive(Debug)]
pub(super) enum JsonError {
    NotAnObject,
    RepeatedName(String),
}

impl Json {
    /// Parses a JSON object. Returns `None` for anything else, or if a field name is duplicated.
    pub(super) fn parse_object(text: &[u8]) -> Option<ObjectMembers> {
        Self::try_parse_object(text).ok()
    }

    /// Like [`Self::parse_object`], but says what is wrong.
    pub(super) fn try_parse_object(text: &[u8]) -> Result<ObjectMembers, JsonError> {
        let repeated_name = Cell::new(None);
        let mut parser = serde_json::Deserializer::from_slice(text);
        let parsed = JsonVisitor { repeated_name: &repeated_name }.deserialize(&mut parser);
        if let Some(name) = repeated_name.take() {
            return Err(JsonError::RepeatedName(name));
        }
        match parsed {
            Ok(Self::Object(members)) if parser.end().is_ok() => Ok(members),
            _ => Err(JsonError::NotAnObject),
        }
    }

    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns a string, boolean or number as text, or all those of a list. `null` has no value.
    /// Returns `None` if any value has no exact text.
    pub(super) fn to_texts(&self) -> Option<Vec<String>> {
        let items = match self {
            Self::List(items) => items.as_slice(),
            one => std::slice::from_ref(one),
        };
        let values = items.iter().filter(|item| **item != Self::Null);
        let texts = values.map(|item| match item {
            Self::Text(text) => Some(text.clone()),
            Self::Bool(value) => Some(value.to_string()),
            Self::Number(number) if number.abs() < EXACT_NUMBERS_END => Some(number.to_string()),
            _ => None,
        });
        texts.collect()
    }

    /// Returns the strings if the value is a string or a list of only strings.
    pub(super) fn as_strings(&self) -> Option<Vec<&str>> {
        match self {
            Self::Text(text) => Some(vec![text]),
            Self::List(items) => items.iter().map(Self::as_str).collect(),
            _ => None,
        }
    }
}

#[derive(Clone, Copy)]
struct JsonVisitor<'a> {
    /// Receives the name that ends the parsing, because serde's errors can only carry a message.
    repeated_name: &'a Cell<Option<String>>,
}

impl<'de> DeserializeSeed<'de> for JsonVisitor<'_> {
    type Value = Json;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Json, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for JsonVisitor<'_> {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    #[expect(clippy::cast_precision_loss, reason = "times are far below 2^53")]
    fn visit_u64<E>(self, number: u64) -> Result<Json, E> {
        Ok(Json::Number(number as f64))
    }

    #[expect(clippy::cast_precision_loss, reason = "times are far below 2^53")]
    fn visit_i64<E>(self, number: i64) -> Result<Json, E> {
        Ok(Json::Number(number as f64))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Json, E> {
        Ok(Json::Number(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Json, E> {
        Ok(Json::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element_seed(self)? {
            list.push(item);
        }
        Ok(Json::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Json, A::Error> {
        let mut members = ObjectMembers::new();
        while let Some(name) = entries.next_key::<String>()? {
            if members.contains_key(&name) {
                self.repeated_name.set(Some(name));
                return Err(A::Error::custom("a member comes twice"));
            }
            members.insert(name, entries.next_value_seed(self)?);
        }
        Ok(Json::Object(members))
    }
}
