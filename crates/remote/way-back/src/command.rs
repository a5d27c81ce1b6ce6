//! Writes commands for `sh`. Their values are the intruder's text, which must stay text for the
//! shell, for the command's own parser and for the terminal.

use std::fmt::Write;

use keystead_types::shell::{is_plain, is_printable, quote};
use serde_json::{Value, json};

pub(crate) enum Command {
    Aws { service: &'static str, operation: String, input: Value },
    Keystead { words: &'static str, options: Vec<(&'static str, String)>, operands: Vec<String> },
}

impl Command {
    /// `input` has the members of the operation's request.
    pub fn kms(operation: &str, input: Value) -> Self {
        Self::Aws { service: "kms", operation: operation.to_owned(), input }
    }

    pub fn iam(operation: &str, input: Value) -> Self {
        Self::Aws { service: "iam", operation: operation.to_owned(), input }
    }

    /// `words` are the subcommand and its fixed flags.
    pub fn keystead(words: &'static str, operands: &[&str]) -> Self {
        let operands = operands.iter().map(|operand| (*operand).to_owned()).collect();
        Self::Keystead { words, options: Vec::new(), operands }
    }

    /// Adds an option to a command of Keystead, unless `value` is empty.
    pub fn with(mut self, option: &'static str, value: &str) -> Self {
        if let Self::Keystead { options, .. } = &mut self
            && !value.is_empty()
        {
            options.push((option, value.to_owned()));
        }
        self
    }

    /// Returns `None` if no word of a shell can hold one of the values.
    pub fn to_line(&self, region: Option<&str>) -> Option<String> {
        let mut line = Vec::new();
        match self {
            Self::Aws { service, operation, input } => {
                line.push(format!("aws {service} {}", with_hyphens(operation)));
                line.extend(aws_options(input)?);
                if let Some(region) = region {
                    line.push(option("region", region)?);
                }
            }
            Self::Keystead { words, options, operands } => {
                line.push(format!("keystead {words}"));
                // An account is the same in all Regions of a node.
                let region = region.filter(|_| !words.starts_with("account "));
                let options = options.iter().map(|(name, value)| option(name, value));
                let options = options.chain(region.map(|region| option("region", region)));
                let options = options.collect::<Option<Vec<_>>>()?;
                let quoted = operands.iter().map(|operand| quote(operand));
                let quoted = quoted.collect::<Option<Vec<_>>>()?;
                if operands.iter().any(|operand| operand.starts_with('-')) {
                    line.extend([options, vec!["--".to_owned()], quoted].concat());
                } else {
                    line.extend([quoted, options].concat());
                }
            }
        }
        Some(line.join(" "))
    }
}

fn option(name: &str, value: &str) -> Option<String> {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    Some(format!("--{name}{separator}{}", quote(value)?))
}

/// The AWS CLI reads a file or a URL that an option names, and parses lists in a syntax of its own.
/// It does neither within `--cli-input-json`.
fn aws_options(input: &Value) -> Option<Vec<String>> {
    let members = input.as_object()?;
    let as_option = |(name, value): (&String, &Value)| match value {
        Value::Bool(true) => Some(format!("--{}", with_hyphens(name))),
        Value::Number(number) => Some(format!("--{} {number}", with_hyphens(name))),
        Value::String(text) if is_plain(text) && !text.contains("://") => {
            option(&with_hyphens(name), text)
        }
        Value::String(text) if text.starts_with('{') && is_printable(text) => {
            option(&with_hyphens(name), text)
        }
        _ => None,
    };
    let options = members.iter().map(as_option).collect::<Option<Vec<_>>>();
    options.or_else(|| Some(vec![option("cli-input-json", &printable_json(input))?]))
}

/// Returns a policy as the text that a request has.
pub(crate) fn policy_text(policy: &Value) -> Value {
    json!(printable_json(policy))
}

/// Returns JSON of printable ASCII only.
fn printable_json(value: &Value) -> String {
    let mut escaped = String::new();
    for unit in value.to_string().encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => escaped.push(char::from(byte)),
            _ => _ = write!(escaped, "\\u{unit:04x}"),
        }
    }
    escaped
}

/// Turns `AddClientIDToProvider` into `add-client-id-to-provider`.
fn with_hyphens(name: &str) -> String {
    let letters = name.as_bytes();
    let mut words = String::new();
    for (place, letter) in letters.iter().enumerate() {
        let follows_lower = place > 0 && letters[place - 1].is_ascii_lowercase();
        let precedes_lower =
            place > 0 && letters.get(place + 1).is_some_and(u8::is_ascii_lowercase);
        if letter.is_ascii_uppercase() && (follows_lower || precedes_lower) {
            words.push('-');
        }
        words.push(char::from(letter.to_ascii_lowercase()));
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_becomes_an_option_or_a_file() {
        let line = |command: Command| command.to_line(Some("eu-west-1")).unwrap();
        assert_eq!(
            line(Command::keystead("user delete --yes", &["--help"])),
            "keystead user delete --yes --region eu-west-1 -- --help"
        );
        assert_eq!(
            line(Command::iam("DeleteRole", json!({ "RoleName": "-x" }))),
            "aws iam delete-role --role-name=-x --region eu-west-1"
        );
        assert_eq!(
            line(Command::iam("AddClientIDToIt", json!({ "ClientID": "file://x" }))),
            r#"aws iam add-client-id-to-it --cli-input-json '{"ClientID":"file://x"}' --region eu-west-1"#
        );
    }
}
