//! JSON whose numbers keep their digits.
//!
//! `serde_json` rounds a number that fits neither 64 bits nor a float. Its feature against that would
//! change how every other part of the program reads numbers, including the state machine.

use std::collections::BTreeMap;

use serde_json::{Deserializer, Value};

/// It may hold a secret, so it has neither `Debug` nor `Display`.
pub enum ExactJson {
    Object(BTreeMap<String, ExactJson>),
    Array(Vec<ExactJson>),
    /// The JSON of any other value.
    Scalar(String),
}

impl ExactJson {
    /// Accepts what `serde_json` accepts. A repeated name has its last value.
    pub fn parse(mut text: &[u8]) -> Option<Self> {
        // This checks the syntax and limits the depth, so the second pass need not.
        serde_json::from_slice::<Value>(text).ok()?;
        read_value(&mut text)
    }

    /// Returns a member of this object, if that is an object too.
    pub fn into_object_at(self, name: &str) -> Option<Self> {
        let Self::Object(mut members) = self else { return None };
        members.remove(name).filter(|member| matches!(member, Self::Object(_)))
    }

    /// Returns JSON without spaces, and with sorted members.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        self.append_to(&mut text);
        text
    }

    fn append_to(&self, text: &mut String) {
        let separator = |position: usize| if position == 0 { "" } else { "," };
        match self {
            Self::Scalar(scalar) => text.push_str(scalar),
            Self::Array(items) => {
                text.push('[');
                for (position, item) in items.iter().enumerate() {
                    text.push_str(separator(position));
                    item.append_to(text);
                }
                text.push(']');
            }
            Self::Object(members) => {
                text.push('{');
                for (position, (name, value)) in members.iter().enumerate() {
                    let name = Value::from(name.as_str()).to_string();
                    text.extend([separator(position), name.as_str(), ":"]);
                    value.append_to(text);
                }
                text.push('}');
            }
        }
    }
}

fn read_value(rest: &mut &[u8]) -> Option<ExactJson> {
    if skip(rest, b'{') {
        let mut members = BTreeMap::new();
        while !skip(rest, b'}') {
            let (name, _) = read_scalar(rest)?;
            skip(rest, b':');
            members.insert(name.as_str()?.to_owned(), read_value(rest)?);
            skip(rest, b',');
        }
        return Some(ExactJson::Object(members));
    }
    if skip(rest, b'[') {
        let mut items = Vec::new();
        while !skip(rest, b']') {
            items.push(read_value(rest)?);
            skip(rest, b',');
        }
        return Some(ExactJson::Array(items));
    }
    Some(ExactJson::Scalar(match read_scalar(rest)? {
        (Value::Number(_), digits) => String::from_utf8_lossy(digits).into_owned(),
        (other, _) => other.to_string(),
    }))
}

/// Returns the next value, and its text.
fn read_scalar<'t>(rest: &mut &'t [u8]) -> Option<(Value, &'t [u8])> {
    let whole: &'t [u8] = rest;
    let mut values = Deserializer::from_slice(whole).into_iter::<Value>();
    let value = values.next()?.ok()?;
    let (text, after) = whole.split_at_checked(values.byte_offset())?;
    *rest = after;
    Some((value, text.trim_ascii()))
}

/// Skips a character if it is the next one after any spaces, and returns whether it was.
fn skip(rest: &mut &[u8], character: u8) -> bool {
    match rest.trim_ascii_start() {
        [first, after @ ..] if *first == character => {
            *rest = after;
            true
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits_and_all_else_is_normalised() {
        let text =
            br#" {"b" : [ 18446744073709551617 ,-0.10,1E2,{},[]], "\u0061":"\u00e4 \"}","c":null}"#;
        let expected = r#"{"a":"ä \"}","b":[18446744073709551617,-0.10,1E2,{},[]],"c":null}"#;
        assert_eq!(ExactJson::parse(text).unwrap().to_text(), expected);
        assert!((0..text.len()).all(|end| ExactJson::parse(&text[..end]).is_none()));
        assert!(ExactJson::parse(("[".repeat(9000) + &"]".repeat(9000)).as_bytes()).is_none());
    }
}
