//! Validation and auditing of the tags in a request.

use std::collections::BTreeMap;

use keystead_api::{Error, kms, messages};
use serde_json::{Value, json};

use super::{Call, key_overrides};

pub(super) type Tags = BTreeMap<String, String>;

/// Collects tags. Rejects reserved keys, invalid characters and duplicates.
pub(super) fn parse(tags: &[kms::Tag]) -> Result<Tags, Error> {
    let mut map = BTreeMap::new();
    for tag in tags {
        reject_reserved_tag_key(tag.tag_key())?;
        if ![tag.tag_key(), tag.tag_value()].into_iter().all(is_tag_text) {
            return Err(messages::invalid_tag_characters());
        }
        if map.insert(tag.tag_key().to_owned(), tag.tag_value().to_owned()).is_some() {
            return Err(messages::duplicate_tags());
        }
    }
    Ok(map)
}

/// Rejects more tags than a key may have.
pub(super) fn check_count(call: &Call<'_>, tags: &Tags) -> Result<(), Error> {
    let most = call.region.settings.quotas.resources.tags_per_key;
    if tags.len() > most { Err(messages::too_many_tags()) } else { Ok(()) }
}

fn is_tag_text(text: &str) -> bool {
    // Without a branch, the compiler checks many of the usual characters at once.
    let is_usual = |byte: u8| byte.is_ascii_alphanumeric() | (byte == b'-') | (byte == b'_');
    text.bytes().fold(true, |all, byte| all & is_usual(byte)) || text.chars().all(is_tag_char)
}

/// Returns whether AWS allows this character in tags. The rule is the same for all services.
fn is_tag_char(c: char) -> bool {
    c.is_alphanumeric() || (c.is_whitespace() && !c.is_control()) || "+-=._:/@".contains(c)
}

/// Rejects tag keys that begin with `aws:`, ignoring case.
pub(super) fn reject_reserved_tag_key(name: &str) -> Result<(), Error> {
    let reserved = name.get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:"));
    if reserved { Err(messages::reserved_tag()) } else { Ok(()) }
}

/// Converts tags for the audit record.
pub(super) fn audit_parameters(tags: &[kms::Tag]) -> Vec<Value> {
    let recorded = |tag: &kms::Tag| {
        let value = recorded_value(tag.tag_key(), tag.tag_value());
        json!({ "tagKey": tag.tag_key(), "tagValue": value })
    };
    tags.iter().map(recorded).collect()
}

/// Hides the value of `MATERIAL_TAG`, which is key material.
pub(crate) fn recorded_value<'a>(key: &str, value: &'a str) -> &'a str {
    if key == key_overrides::MATERIAL_TAG { "(hidden)" } else { value }
}
