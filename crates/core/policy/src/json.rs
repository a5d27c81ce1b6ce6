//! A JSON tree whose objects keep their order and duplicate keys, so that the policy parser can
//! report the position of a duplicate. `serde_json` limits the nesting depth.

use std::fmt;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::error::{JsonPath, PolicyError, Reason};

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Json {
    Null,
    Bool(bool),
    /// Kept as text, because conditions compare it as text.
    Number(String),
    Text(String),
    List(Vec<Json>),
    Object(Vec<(String, Json)>),
}

impl Json {
    pub(crate) fn parse(text: &str) -> Result<Self, PolicyError> {
        serde_json::from_str(text)
            .map_err(|error| JsonPath::Root.error(Reason::InvalidJson(error.to_string())))
    }

    pub(crate) fn as_text(&self, at: &JsonPath<'_>) -> Result<&str, PolicyError> {
        match self {
            Self::Text(text) => Ok(text),
            _ => at.reject(Reason::WrongType("a string")),
        }
    }

    /// Returns an object's fields. Fails if two fields have the same name.
    pub(crate) fn as_object(&self, at: &JsonPath<'_>) -> Result<&[(String, Self)], PolicyError> {
        let Self::Object(fields) = self else {
            return at.reject(Reason::WrongType("an object"));
        };
        let mut names: Vec<_> = fields.iter().map(|(name, _)| name.as_str()).collect();
        names.sort_unstable();
        match names.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => at.field(pair[0]).reject(Reason::DuplicateElement),
            None => Ok(fields),
        }
    }

    /// Calls `read` on each item of a list, or on this value if it is not a list.
    pub(crate) fn read_one_or_many<T>(
        &self,
        at: &JsonPath<'_>,
        read: impl Fn(&Self, &JsonPath<'_>) -> Result<T, PolicyError>,
    ) -> Result<Vec<T>, PolicyError> {
        match self {
            Self::List(items) if items.is_empty() => at.reject(Reason::EmptyList),
            Self::List(items) => {
                let read = |(index, item)| read(item, &at.item(index));
                items.iter().enumerate().map(read).collect()
            }
            one => Ok(vec![read(one, at)?]),
        }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = Json;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Json, E> {
        Ok(Json::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Json, E> {
        Ok(Json::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Json, E> {
        Ok(Json::Number(value.to_string()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Json, E> {
        Ok(Json::Number(value.to_string()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<Json, E> {
        Ok(Json::Number(value.to_string()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Json, E> {
        Ok(Json::Text(value.to_owned()))
    }

    fn visit_string<E>(self, value: String) -> Result<Json, E> {
        Ok(Json::Text(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Json, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            list.push(item);
        }
        Ok(Json::List(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Json, A::Error> {
        let mut object = Vec::new();
        while let Some(field) = fields.next_entry()? {
            object.push(field);
        }
        Ok(Json::Object(object))
    }
}
