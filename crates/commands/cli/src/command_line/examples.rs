//! The examples at the end of each command's help.
//!
//! examples.txt has a section for each command and each group, which begins with `[PATH]`. For a
//! command, its [`Effect`] follows in the same line: `reads` or `changes`. An example is a comment and
//! one line for a shell.

use clap::Command;

const TEXT: &str = include_str!("examples.txt");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The command changes no cluster, whatever its options are.
    Reads,
    Changes,
}

pub fn effect(path: &str) -> Option<Effect> {
    let title = format!("[{path}] ");
    match TEXT.lines().find_map(|line| line.strip_prefix(&title))? {
        "reads" => Some(Effect::Reads),
        "changes" => Some(Effect::Changes),
        _ => None,
    }
}

/// Returns the lines of a command's section.
pub fn of(path: &str) -> impl Iterator<Item = &'static str> {
    let title = format!("[{path}]");
    let rest = TEXT.lines().skip_while(move |line| !line.starts_with(&title)).skip(1);
    rest.take_while(|line| !line.starts_with('[')).filter(|line| !line.is_empty())
}

/// Returns the examples as the help shows them, or nothing if there are none.
pub(super) fn section(path: &str) -> String {
    let lines = String::from_iter(of(path).map(|line| format!("\n  {line}")));
    if lines.is_empty() { lines } else { format!("Examples:{lines}") }
}

pub(super) fn add(command: Command, path: &str) -> Command {
    let notes = command.get_after_help().map(|notes| format!("{notes}\n\n")).unwrap_or_default();
    command.after_help(notes + &section(path))
}
