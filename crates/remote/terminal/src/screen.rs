//! What differs if standard output is a terminal: it has a width, and it can show colours.
//!
//! No variable turns either on for a pipe or a file, because scripts read that output.

use std::io::{IsTerminal, stdout};

use console::{Color, Term, style};

/// The columns and members whose values are states.
const STATE_COLUMNS: [&str; 6] = ["Answers", "InMajority", "KeyState", "Result", "State", "Status"];

pub fn is_terminal() -> bool {
    stdout().is_terminal()
}

/// Returns the number of columns, unless standard output is no terminal or has no known size.
pub(crate) fn width() -> Option<usize> {
    let (_rows, columns) = Term::stdout().size_checked()?;
    Some(columns.into())
}

fn has_colours() -> bool {
    let is_unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let is_capable = std::env::var_os("TERM").is_some_and(|name| name != "dumb");
    is_terminal() && is_capable && !is_unwanted
}

/// What a state means for the reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tone {
    Good,
    Doubtful,
    Bad,
}

impl Tone {
    /// Returns the tone of a value, if its column has states.
    pub(crate) fn of(column: &str, value: &str) -> Option<Self> {
        if !STATE_COLUMNS.contains(&column) {
            return None;
        }
        match value.to_ascii_lowercase().as_str() {
            "active" | "enabled" | "success" | "true" => Some(Self::Good),
            "creating" | "pendingimport" | "preactive" | "updating" => Some(Self::Doubtful),
            "compromised"
            | "deactivated"
            | "destroyed"
            | "disabled"
            | "expired"
            | "false"
            | "inactive"
            | "pendingdeletion"
            | "pendingreplicadeletion"
            | "revoked"
            | "suspended"
            | "unavailable" => Some(Self::Bad),
            // Every other result of a request is an error code.
            _ => (column == "Result").then_some(Self::Bad),
        }
    }
}

/// Gives text the colour of its tone, if the screen shows colours. The text must be escaped already.
pub(crate) fn paint(text: &str, tone: Option<Tone>) -> String {
    let colour = match tone.filter(|_| !text.is_empty() && has_colours()) {
        None => return text.to_owned(),
        Some(Tone::Good) => Color::Green,
        Some(Tone::Doubtful) => Color::Yellow,
        Some(Tone::Bad) => Color::Red,
    };
    style(text).fg(colour).force_styling(true).to_string()
}
