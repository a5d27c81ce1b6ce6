//! Writes the JSON of records without serde, which would escape every constant name and identifier.
//!
//! The bytes are those that serde writes. Builds with debug assertions compare them for each record.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::sync::Arc;

use keystead_api::json_text::{is_plain, push_plain};
use keystead_types::{
    AccessKeyId, AccountId, OidcProviderArn, Principal, Region, RequestId, UnixMillis,
};
use serde_json::Value;

use crate::AsText;
use crate::text::push_with_serde;

pub(crate) trait Json {
    fn push_to(&self, json: &mut Vec<u8>);
}

/// Implements [`Json`] for a struct. It must name each field; one with `if` is written only if that holds.
macro_rules! json_object {
    ($type:ty { $($name:literal: $field:ident $(if $is_set:expr)?,)* } $(without $($skipped:ident),*)?) => {
        impl $crate::json::Json for $type {
            fn push_to(&self, json: &mut Vec<u8>) {
                let Self { $($field,)* $($($skipped: _,)*)? } = self;
                let start = json.len();
                $($(if $is_set)? {
                    json.extend_from_slice(concat!(",\"", $name, "\":").as_bytes());
                    $crate::json::Json::push_to($field, json);
                })*
                $crate::json::enclose(json, start, *b"{}");
            }
        }
    };
}
pub(crate) use json_object;

/// Puts brackets around the items from `start` on, each of which begins with a separator.
#[inline]
pub(crate) fn enclose(json: &mut Vec<u8>, start: usize, [open, close]: [u8; 2]) {
    match json.get_mut(start) {
        Some(separator) => *separator = open,
        None => json.push(open),
    }
    json.push(close);
}

/// Appends a comma and the name of a field.
pub(crate) fn push_name(json: &mut Vec<u8>, name: &str) {
    json.push(b',');
    str::push_to(name, json);
    json.push(b':');
}

pub(crate) fn push_display(json: &mut Vec<u8>, value: &impl fmt::Display) {
    struct Unescaped<'a>(&'a mut Vec<u8>);
    impl Write for Unescaped<'_> {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.extend_from_slice(text.as_bytes());
            Ok(())
        }
    }
    let start = json.len();
    json.push(b'"');
    if write!(Unescaped(json), "{value}").is_ok() && is_plain(&json[start + 1..]) {
        return json.push(b'"');
    }
    json.truncate(start);
    push_with_serde(json, &value.to_string());
}

impl Json for str {
    fn push_to(&self, json: &mut Vec<u8>) {
        if is_plain(self.as_bytes()) {
            push_plain(json, self.as_bytes())
        } else {
            push_with_serde(json, &self)
        }
    }
}

macro_rules! json_values {
    ($(|$value:ident: $($type:ty),+; $json:ident| $push:expr;)*) => {$($(
        impl Json for $type {
            #[inline]
            fn push_to(&self, $json: &mut Vec<u8>) {
                let $value = self;
                $push;
            }
        }
    )+)*};
}

json_values! {
    |constant: &'static str; json| push_plain(json, constant.as_bytes());
    |text: String, Cow<'_, str>; json| str::push_to(text, json);
    |text: AsText<Arc<str>>; json| str::push_to(&text.0, json);
    |id: AsText<AccountId>, AsText<RequestId>, AsText<UnixMillis>; json| push_plain(json, id.0.text().as_bytes());
    |id: AsText<Region>, AsText<AccessKeyId>; json| push_plain(json, id.0.as_str().as_bytes());
    |name: AsText<Principal>, AsText<OidcProviderArn>; json| push_display(json, &name.0);
    |flag: bool; json| json.extend_from_slice(if *flag { b"true" } else { b"false" });
    |number: u8, i32, u64; json| json.extend_from_slice(itoa::Buffer::new().format(*number).as_bytes());
}

impl<T: Json> Json for Option<T> {
    #[inline]
    fn push_to(&self, json: &mut Vec<u8>) {
        match self {
            Some(value) => value.push_to(json),
            None => json.extend_from_slice(b"null"),
        }
    }
}

impl<T: Json> Json for Box<T> {
    fn push_to(&self, json: &mut Vec<u8>) {
        T::push_to(self, json);
    }
}

impl<T: Json> Json for Arc<T> {
    fn push_to(&self, json: &mut Vec<u8>) {
        T::push_to(self, json);
    }
}

impl<T: Json> Json for Vec<T> {
    fn push_to(&self, json: &mut Vec<u8>) {
        let start = json.len();
        for item in self {
            json.push(b',');
            item.push_to(json);
        }
        enclose(json, start, *b"[]");
    }
}

fn push_map<'a, T: Json + 'a>(
    json: &mut Vec<u8>,
    fields: impl IntoIterator<Item = (&'a String, &'a T)>,
) {
    let start = json.len();
    for (name, value) in fields {
        push_name(json, name);
        value.push_to(json);
    }
    enclose(json, start, *b"{}");
}

impl Json for BTreeMap<String, String> {
    fn push_to(&self, json: &mut Vec<u8>) {
        push_map(json, self);
    }
}

impl Json for Value {
    fn push_to(&self, json: &mut Vec<u8>) {
        match self {
            Self::String(text) => text.push_to(json),
            Self::Array(items) => items.push_to(json),
            Self::Object(fields) => push_map(json, fields),
            other => push_with_serde(json, other),
        }
    }
}

/// Appends `value` to `lines` as one line of JSON.
pub(crate) fn push_line(lines: &mut Vec<u8>, value: &(impl Json + serde::Serialize)) {
    let start = lines.len();
    value.push_to(lines);
    if cfg!(debug_assertions) {
        let mut reference = Vec::new();
        push_with_serde(&mut reference, value);
        // `Parameters` parses its own text for serde, which may change the last digit of a fraction.
        let is_inexact =
            || serde_json::from_slice(&lines[start..]).is_ok_and(|line| has_fraction(&line));
        assert!(
            lines[start..] == reference || is_inexact(),
            "a record differs from what serde writes"
        );
    }
    lines.push(b'\n');
}

fn has_fraction(value: &Value) -> bool {
    value.is_f64() || value.as_object().is_some_and(|fields| fields.values().any(has_fraction))
}
