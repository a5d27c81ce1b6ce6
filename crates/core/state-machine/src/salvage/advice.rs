//! The sources whose revocations a salvage has left, which health advises to repeat.

use keystead_types::shell::quote;

use crate::proto::LeftRevocations;
use crate::view::View;

impl View {
    /// Returns the sources whose revocations nobody has repeated or dismissed, the oldest first.
    pub fn left_revocations(&self) -> &[LeftRevocations] {
        self.revocation_advice.as_deref().map_or(&[], |record| &record.sources)
    }
}

impl LeftRevocations {
    /// The node that proposes this adds its name.
    pub fn new(source: &str, other: &View, count: usize) -> Self {
        Self {
            source: source.to_owned(),
            member: String::new(),
            count: count as u64,
            incarnation: other.incarnation().0,
            last_tenure: other.lineage().last_tenure().copied(),
            spared: Vec::new(),
        }
    }

    /// Whether `other` is the same state or a later one, and so has these revocations too.
    pub fn are_in(&self, other: &View) -> bool {
        match &self.last_tenure {
            Some(tenure) => other.lineage().includes(tenure),
            None => other.incarnation().0 == self.incarnation,
        }
    }
}

/// Returns the options that keep these credentials working.
pub fn spare_options(ids: &[impl ToString]) -> Vec<String> {
    ids.iter().flat_map(|id| ["--spare".to_owned(), id.to_string()]).collect()
}

/// Returns the line for a shell that repeats the revocations of a source.
pub fn repeating_command(source: &str, options: &[String]) -> String {
    // A source must not pass for an option.
    let source = if source.starts_with('-') { format!("./{source}") } else { source.to_owned() };
    let mut line = format!("keystead cluster salvage {} --repeat-revocations", shell_word(&source));
    for option in options {
        line.push(' ');
        line.push_str(&shell_word(option));
    }
    line
}

/// Returns a sentence, after a space, if the repeating command needs more than its line.
pub fn note_on_source(source: &str) -> &'static str {
    if source != "/dev/stdin" {
        return "";
    }
    " Give the command the backup on standard input again, first with --plan, and then with --yes."
}

fn shell_word(word: &str) -> String {
    quote(word).unwrap_or_else(|| "PATH".to_owned())
}
