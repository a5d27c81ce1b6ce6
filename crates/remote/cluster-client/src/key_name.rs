//! The names by which people give a key to a command. The APIs take no alias without `alias/`.

use std::convert::Infallible;

use keystead_types::{AliasName, KeyId};

/// Whether a text is the id, the ARN or an alias of a key, as the APIs take them.
pub fn is_complete(text: &str) -> bool {
    text.starts_with("alias/") || text.starts_with("arn:") || text.parse::<KeyId>().is_ok()
}

/// Puts `alias/` before the name of an alias, unless it is there.
pub fn with_alias_prefix(name: &str) -> String {
    format!("alias/{}", name.strip_prefix("alias/").unwrap_or(name))
}

/// Returns the name for the APIs. An id stays an id, even if an alias has the same name. A text that
/// can be no alias stays too, so that the error quotes what was typed.
pub fn complete(text: &str) -> String {
    let alias = with_alias_prefix(text);
    if is_complete(text) || alias.parse::<AliasName>().is_err() { text.to_owned() } else { alias }
}

/// [`complete`], as the parser of an argument.
pub fn parse(text: &str) -> Result<String, Infallible> {
    Ok(complete(text))
}
