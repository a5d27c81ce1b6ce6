//! Changes some fields of a record, and copies the others without parsing them.

use memchr::memmem::Finder;
use serde::de::{Deserialize, IgnoredAny};
use serde_json::Value;

use crate::json::push_line;

/// Enough for what a member adds to a record.
const SPARE_BYTES: usize = 128;

/// A JSON object without white space, as [`push_line`] writes it.
pub(crate) struct PatchedObject<'a> {
    /// The text before the name of the first of `fields`, and the text after the last.
    before: &'a [u8],
    after: &'a [u8],
    fields: Vec<Field<'a>>,
}

struct Field<'a> {
    name: &'a str,
    text: &'a [u8],
    /// Replaces `text`.
    value: Option<Value>,
}

impl<'a> PatchedObject<'a> {
    /// Reads at least the fields from one whose name `first` finds to the one that is named `last`. The
    /// object must have the first. If an inner object has that name too, this reads from the start.
    pub fn parse(text: &'a [u8], first: &Finder<'_>, last: &str) -> Option<Self> {
        let (mut fields, mut places) = (Vec::new(), first.find_iter(text));
        let comma = places.next().filter(|_| places.next().is_none());
        let (before, mut rest) = text.split_at_checked(comma.unwrap_or(0) + 1)?;
        loop {
            let (name, after_name) = split_first::<&str>(rest)?;
            let value = after_name.strip_prefix(b":")?;
            let (IgnoredAny, after) = split_first(value)?;
            fields.push(Field { name, text: &value[..value.len() - after.len()], value: None });
            match after.split_first()? {
                (b',', more) if name != last => rest = more,
                _ => return Some(Self { before, after: after.trim_ascii_end(), fields }),
            }
        }
    }

    /// Returns a field that is an object or `null`.
    pub fn field(&mut self, name: &str) -> Option<&mut Value> {
        let field = self.fields.iter_mut().find(|field| field.name == name)?;
        if field.value.is_none() {
            field.value = serde_json::from_slice(field.text).ok();
        }
        field.value.as_mut().filter(|value| value.is_object() || value.is_null())
    }

    pub fn set(&mut self, object: &str, name: &str, value: Value) {
        if let Some(object) = self.field(object) {
            object[name] = value;
        }
    }

    pub fn to_line(&self) -> Vec<u8> {
        let length: usize =
            self.fields.iter().map(|field| field.name.len() + field.text.len() + 4).sum();
        let mut line =
            Vec::with_capacity(self.before.len() + length + self.after.len() + SPARE_BYTES);
        line.extend_from_slice(self.before);
        for Field { name, text, value } in &self.fields {
            [b"\"", name.as_bytes(), b"\":"].iter().for_each(|part| line.extend_from_slice(part));
            match value {
                Some(value) => {
                    push_line(&mut line, value);
                    line.pop();
                }
                None => line.extend_from_slice(text),
            }
            line.push(b',');
        }
        line.pop();
        line.extend_from_slice(self.after);
        line.push(b'\n');
        line
    }
}

/// Returns the JSON value at the start of `text`, and what follows it.
pub(crate) fn split_first<'a, T: Deserialize<'a>>(text: &'a [u8]) -> Option<(T, &'a [u8])> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter();
    Some((values.next()?.ok()?, &text[values.byte_offset()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_field_of_the_outer_object_changes() {
        let parse_from = Finder::new(r#","b":"#);
        for inner in [r#"{"a":"\",\"b\":{}"}"#, r#"{"a":1,"b":{}}"#] {
            let start = format!(r#"{{"z":{inner},"n":1,"t":true,"b":"#);
            let record = format!("{start}null,\"last\":[2]}}\n");
            let mut object = PatchedObject::parse(record.as_bytes(), &parse_from, "b").unwrap();
            assert_eq!(object.to_line(), record.as_bytes());
            object.set("b", "new", "\u{202e}".into());
            let patched = format!("{start}{{\"new\":\"\\u202e\"}},\"last\":[2]}}\n");
            assert_eq!(String::from_utf8(object.to_line()).unwrap(), patched);
            assert!(PatchedObject::parse(&record.as_bytes()[..10], &parse_from, "b").is_none());
        }
    }
}
