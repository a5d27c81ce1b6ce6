//! Parses JSON, and notices an object that gives one name two different values.

use std::cell::Cell;
use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::map::Entry;
use serde_json::{Map, Value};

/// Tells whether any route has a parameter of this name.
pub(crate) type IsKnown = fn(&str) -> bool;

pub(crate) struct Parsed {
    /// A repeated name has its last value here.
    pub value: Value,
    /// A name that has lost a value in this way, at any depth.
    pub repeated_name: Option<String>,
}

/// An error names a position, and nothing of the input.
pub(crate) fn parse(text: &[u8]) -> serde_json::Result<Parsed> {
    parse_as(Content::Data, text)
}

/// Like [`parse`], but a parameter that no route knows may have several values.
pub(crate) fn parse_body(text: &[u8], is_known: IsKnown) -> serde_json::Result<Parsed> {
    // Hardly any body repeats a name, so the first pass looks up none.
    if let parsed @ Parsed { repeated_name: None, .. } = parse(text)? {
        return Ok(parsed);
    }
    parse_as(Content::Parameters(is_known), text)
}

fn parse_as(content: Content, text: &[u8]) -> serde_json::Result<Parsed> {
    let repeated_name = Cell::new(None);
    let mut deserializer = serde_json::Deserializer::from_slice(text);
    let value =
        ValueReader { content, repeated_name: &repeated_name }.deserialize(&mut deserializer)?;
    deserializer.end()?;
    Ok(Parsed { value, repeated_name: repeated_name.take() })
}

#[derive(Clone, Copy)]
enum Content {
    /// A body, or the items of its batch.
    Parameters(IsKnown),
    /// A value in which every name counts.
    Data,
    /// The value of an unknown parameter.
    Ignored,
}

impl Content {
    fn of_member(self, name: &str) -> Self {
        match self {
            Self::Parameters(_) if name == "batch_input" => self,
            Self::Parameters(is_known) if is_known(name) => Self::Data,
            Self::Parameters(_) | Self::Ignored => Self::Ignored,
            Self::Data => Self::Data,
        }
    }
}

#[derive(Clone, Copy)]
struct ValueReader<'a> {
    content: Content,
    repeated_name: &'a Cell<Option<String>>,
}

impl<'de> DeserializeSeed<'de> for ValueReader<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ValueReader<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Value, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = source.next_element_seed(self)? {
            items.push(item);
        }
        Ok(items.into())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut source: A) -> Result<Value, A::Error> {
        let mut members = Map::new();
        while let Some(name) = source.next_key::<String>()? {
            let content = self.content.of_member(&name);
            let value = source.next_value_seed(Self { content, ..self })?;
            match members.entry(name) {
                Entry::Vacant(entry) => {
                    entry.insert(value);
                }
                Entry::Occupied(mut entry) => {
                    if !matches!(content, Content::Ignored) && *entry.get() != value {
                        self.repeated_name.set(Some(entry.key().clone()));
                    }
                    entry.insert(value);
                }
            }
        }
        Ok(members.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_repeated_only_if_it_loses_a_value() {
        for (text, expected) in [
            (r#"{"a":[null,true,-1,1,1.5,"\n"],"b":{"a":2},"A":3}"#, None),
            (r#"{"a":"x","a":"x"}"#, None),
            (r#"{"a":"x","\u0061":null}"#, Some("a")),
            (r#"{"items":[{},{"a":1,"a":2,"a":1}]}"#, Some("a")),
        ] {
            let parsed = parse(text.as_bytes()).unwrap();
            assert_eq!(parsed.repeated_name.as_deref(), expected, "{text}");
            assert_eq!(parsed.value, serde_json::from_str::<Value>(text).unwrap());
        }
    }

    #[test]
    fn a_body_may_repeat_only_what_no_route_reads() {
        for (text, expected) in [
            (r#"{"via":1,"via":{"context":1,"context":2}}"#, None),
            (r#"{"batch_input":[{"via":1,"via":2}]}"#, None),
            (r#"{"type":1,"type":2,"via":1,"via":2}"#, Some("type")),
            (r#"{"batch_input":[{"context":1,"context":2}]}"#, Some("context")),
            (r#"{"batch_input":[],"batch_input":[{}]}"#, Some("batch_input")),
            (r#"{"data":{"via":1,"via":2}}"#, Some("via")),
        ] {
            let parsed = parse_body(text.as_bytes(), |name| name != "via").unwrap();
            assert_eq!(parsed.repeated_name.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn a_second_value_and_deep_nesting_are_errors() {
        assert!(parse(b"{} {}").is_err());
        assert!(parse(("[".repeat(9000) + &"]".repeat(9000)).as_bytes()).is_err());
    }
}
