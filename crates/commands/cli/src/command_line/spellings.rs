//! The spellings of earlier releases. They keep working, and only `keystead help --all` shows them.
//!
//! An option declares its earlier name as an `alias`. Only `--key` needs more, because it now names
//! a KMS key, and also named the file of an operator's private key.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use clap::Command;
use keystead_cluster_client::key_name;

use super::tree;

/// The earlier and the present path of each command that has moved.
pub const MOVED: [(&str, &str); 18] = [
    ("apply", "access apply"),
    ("audit key", "audit verifier-keys"),
    ("backup schedule", "backup status"),
    ("bench", "cluster bench"),
    ("cluster token", "cluster join-token"),
    ("credentials", "credentials exchange"),
    ("explain", "access explain"),
    ("inventory", "audit inventory"),
    ("kubernetes kms", "kubernetes serve"),
    ("report", "cluster report"),
    ("root", "root-key"),
    ("seal now", "node seal"),
    ("service new-key", "service create-key"),
    ("status", "node status"),
    ("token", "credentials token"),
    ("unused", "access unused"),
    ("who-can", "access who-can"),
    ("xks", "xks serve"),
];

/// The id of `--tls-key` in a command for operators.
const OPERATOR_KEY: &str = "operator_key";

/// Whether this process was called by the `earlier` path of a command. Scripts of that time read
/// its table, so it also prints the rows and headings that the present path has replaced.
pub fn is_called_as(earlier: &str) -> bool {
    let mut given = std::env::args_os().skip(1);
    earlier.split(' ').all(|word| given.next().is_some_and(|given| given == word))
}

pub(super) fn add_aliases(command: Command) -> Command {
    let has_kms_key = tree::option(&command, "key").is_some();
    command.mut_args(|argument| match argument.get_long() {
        Some("tls-key") if argument.get_id() == OPERATOR_KEY && !has_kms_key => {
            argument.alias("key")
        }
        Some("plan") => argument.alias("dry-run"),
        _ => argument,
    })
}

/// Returns the command line in the present spelling.
pub(super) fn to_current(program: &Command, mut words: Vec<OsString>) -> Vec<OsString> {
    // `seal help now` is `help seal now`.
    let is_group =
        |name: &OsString| program.find_subcommand(name).is_some_and(Command::has_subcommands);
    if matches!(&words[..], [_, group, second, _, ..] if second == "help" && is_group(group)) {
        words.swap(1, 2);
    }
    let is_help = words.get(1).is_some_and(|first| first == "help");
    let given = words.clone();
    move_command(&mut words, 1 + usize::from(is_help), is_help);
    // A group's name alone stands for its old task only if variables give all that the task needs.
    let is_bare_group = matches!(&given[..], [_, name] if program.find_subcommand(name).is_some());
    if is_bare_group && words != given && program.clone().try_get_matches_from(&words).is_err() {
        return given;
    }
    let named = tree::find(program, &words);
    let has = |id| named.command.get_arguments().any(|argument| argument.get_id() == id);
    if has(OPERATOR_KEY) && tree::option(named.command, "key").is_some() {
        rename_operator_key(&mut words[named.end..]);
    }
    words
}

/// Replaces an earlier path that begins at the position `start`.
pub(super) fn move_command(words: &mut Vec<OsString>, start: usize, is_help: bool) {
    for (earlier, present) in MOVED {
        let end = start + earlier.split(' ').count();
        if !words.get(start..end).is_some_and(|given| given.iter().eq(earlier.split(' '))) {
            continue;
        }
        // Such a command is now a group. It stands for its old task only if no verb follows.
        if present.starts_with(&format!("{earlier} ")) {
            let next = words.get(end).map(|word| word.to_string_lossy());
            let is_old_task = next.is_none_or(|word| word.starts_with("--") && word != "--help");
            if is_help || !is_old_task {
                continue;
            }
        }
        words.splice(start..end, present.split(' ').map(OsString::from));
        return;
    }
}

/// In a command that has both a KMS key and an operator's key, gives the latter its present name.
fn rename_operator_key(words: &mut [OsString]) {
    let is =
        |word: &OsString, option: &str| word.to_string_lossy().split('=').next() == Some(option);
    let has = |option| words.iter().any(|word| is(word, option));
    let Some(position) = words.iter().position(|word| is(word, "--key")) else { return };
    let word = words[position].to_string_lossy();
    let next = words.get(position + 1).map(|next| next.to_string_lossy()).unwrap_or_default();
    let value = word.strip_prefix("--key=").unwrap_or(&next);
    let is_file = has("--address")
        && (has("--cert") || !key_name::is_complete(value) || Path::new(value).is_file());
    if !has("--tls-key") && (has("--key-id") || is_file) {
        let mut renamed = OsString::from("--tls-key");
        renamed.push(OsStr::from_bytes(&words[position].as_bytes()["--key".len()..]));
        words[position] = renamed;
    }
}
