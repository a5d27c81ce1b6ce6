//! Finds the command line that was probably meant.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use keystead_cluster_client::words::command as for_shell;

use super::{Mistake, examples, spellings, tree};

/// Words that other programs use, each with the words that mean the same here.
const SYNONYMS: [(&[&str], &[&str]); 14] = [
    (&["add", "new", "make", "generate", "register"], &["create", "add", "enrol"]),
    (&["create"], &["add", "enrol"]),
    (&["ls", "show", "get"], &["list"]),
    (&["show", "get", "info", "inspect", "view"], &["describe", "show", "status"]),
    (
        &["delete", "remove", "rm", "del", "destroy"],
        &["delete", "remove", "schedule-deletion", "destroy"],
    ),
    (&["undelete", "restore"], &["cancel-deletion"]),
    (&["grant", "share", "give", "permit"], &["allow"]),
    (&["revoke", "deny", "unshare"], &["disallow", "deactivate"]),
    (&["disable"], &["deactivate", "suspend", "off"]),
    (&["enable"], &["activate", "resume", "on"]),
    (&["start", "run", "serve"], &["server", "serve"]),
    (&["log", "logs", "trail"], &["audit"]),
    (&["member", "members"], &["cluster"]),
    (&["application"], &["app"]),
];
const OPTION_SYNONYMS: [(&str, &[&str]); 6] = [
    ("--format", &["--output"]),
    ("--force", &["--yes"]),
    ("-y", &["--yes"]),
    ("-o", &["--out", "--output"]),
    ("--endpoint", &["--endpoint-url"]),
    ("--name", &["--alias"]),
];
/// A command has at most three words.
const MAX_PATH_WORDS: usize = 3;
const MAX_SUGGESTIONS: usize = 3;

pub(super) fn explain(program: &Command, words: &[OsString], mut error: clap::Error) -> Mistake {
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return Mistake { error, advice: String::new() };
    }
    let named = tree::find(program, words);
    let words =
        Vec::from_iter(words.iter().skip(1).map(|word| word.to_string_lossy().into_owned()));
    let meant = match error.kind() {
        ErrorKind::InvalidSubcommand if words == ["version"] => vec![vec!["--version".to_owned()]],
        ErrorKind::InvalidSubcommand => usable(program, &other_commands(program, &error, &words)),
        _ => Vec::from_iter(corrected(program, &error, &words)),
    };
    let mut advice = String::from_iter(meant.iter().map(|line| format!("\n  {}", to_text(line))));
    if advice.is_empty() {
        advice = match named.path.as_str() {
            "" => "`keystead help --all` lists every command.".to_owned(),
            path => examples::section(path),
        };
    } else {
        advice.insert_str(0, "You probably mean:");
        // clap compares only the names within one group.
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::Suggested);
    }
    Mistake { error, advice: format!("\n{advice}\n") }
}

fn to_text(line: &[String]) -> String {
    format!("keystead {}", for_shell(&Vec::from_iter(line.iter().map(String::as_str))))
}

fn with_program(line: &[String]) -> Vec<OsString> {
    ["keystead"].into_iter().chain(line.iter().map(String::as_str)).map(OsString::from).collect()
}

fn error_of(program: &Command, line: &[String]) -> Option<clap::Error> {
    program.clone().try_get_matches_from(with_program(line)).err()
}

/// Returns the lines that parse, or else only their commands' names: a refused argument may be a secret.
fn usable(program: &Command, lines: &[Vec<String>]) -> Vec<Vec<String>> {
    let whole = Vec::from_iter(lines.iter().filter_map(|line| match error_of(program, line) {
        Some(error) => corrected(program, &error, line),
        None => Some(line.clone()).filter(|line| !has_secret(line)),
    }));
    let name = |line: &Vec<String>| {
        tree::find(program, &with_program(line)).path.split(' ').map(str::to_owned).collect()
    };
    if whole.is_empty() { lines.iter().map(name).collect() } else { whole }
}

/// Returns the line with one wrong option or value replaced, if it then parses.
fn corrected(program: &Command, error: &clap::Error, words: &[String]) -> Option<Vec<String>> {
    let named = tree::find(program, &with_program(words));
    let mut lines = match error.kind() {
        ErrorKind::UnknownArgument | ErrorKind::InvalidValue => corrections(error, &named, words),
        _ => return None,
    };
    if named.path.is_empty() {
        // Options may stand before the command, as `aws` allows.
        let start = words.iter().position(|word| program.find_subcommand(word).is_some())?;
        lines = vec![[&words[start..], &words[..start]].concat()];
    }
    let line = lines.into_iter().find(|line| error_of(program, line).is_none());
    line.filter(|line| !has_secret(line))
}

/// `dev --account` can have a secret access key.
fn has_secret(line: &[String]) -> bool {
    line.first().is_some_and(|first| first == "dev")
        && line.iter().any(|word| word.split(':').count() > 2)
}

/// Leaves the options of a group in their place, if they stand before the verb that clap has refused.
fn other_commands(program: &Command, error: &clap::Error, words: &[String]) -> Vec<Vec<String>> {
    let is_refused = |word: &String| {
        error.get(ContextKind::InvalidSubcommand) == Some(&ContextValue::String(word.clone()))
    };
    let Some(refused) = words.iter().position(is_refused) else { return Vec::new() };
    let names = words[..refused].iter().take_while(|word| !word.starts_with('-')).count();
    let mut lines =
        similar_commands(program, &[&words[..names], &words[refused..]].concat(), names + 1);
    for line in lines.iter_mut().filter(|line| line.len() > names) {
        line.splice(names..names, words[names..refused].iter().cloned());
    }
    lines
}

/// Compares the first words with every command, in any order. At least `least` words must count.
fn similar_commands(program: &Command, words: &[String], least: usize) -> Vec<Vec<String>> {
    let names = words.iter().take(MAX_PATH_WORDS).take_while(|word| !word.starts_with('-')).count();
    let present = tree::runnable(program, "").into_iter().map(|(path, _)| (path.clone(), path));
    let earlier =
        spellings::MOVED.map(|(earlier, present)| (earlier.to_owned(), present.to_owned()));
    let mut scored = Vec::new();
    for (spelling, path) in present.chain(earlier) {
        for count in least..=names {
            // A command of one word may follow a group. With any other, the group would be another subject.
            let without_group = || (words[1..count] == [path.as_str()]).then_some(4);
            if let Some(score) = similarity(&words[..count], &spelling).or_else(without_group) {
                let line = path.split(' ').map(str::to_owned).chain(words[count..].iter().cloned());
                scored.push((score, Vec::from_iter(line)));
            }
        }
    }
    scored.sort_by_key(|(score, _)| std::cmp::Reverse(*score));
    let best = scored.first().map_or(0, |(score, _)| *score);
    let mut lines = Vec::new();
    for (_, line) in scored.into_iter().take_while(|(score, _)| *score == best) {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    // If many fit equally well, the words say too little.
    if lines.len() > MAX_SUGGESTIONS { Vec::new() } else { lines }
}

/// Returns nothing unless each typed word resembles a part of `path`.
fn similarity(typed: &[String], path: &str) -> Option<i32> {
    if typed.concat() == path.replace([' ', '-'], "") {
        return Some(20);
    }
    let mut unmatched = Vec::from_iter(path.split([' ', '-']));
    let mut score = 0;
    // `aws kms create-key` is `key create`.
    let parts = typed.iter().flat_map(|word| word.split(['-', '_'])).filter(|part| *part != "kms");
    for part in parts.map(str::to_lowercase) {
        let direct = unmatched.iter().map(|name| (resemblance(&part, name), *name));
        let synonyms = SYNONYMS.iter().filter(|(theirs, _)| theirs.contains(&part.as_str()));
        let synonyms = synonyms.flat_map(|(_, ours)| ours.iter().copied());
        let fitting = synonyms.filter(|name| name.split('-').all(|it| unmatched.contains(&it)));
        let (points, name) =
            direct.chain(fitting.map(|name| (8, name))).max().filter(|(points, _)| *points > 0)?;
        for matched in name.split('-') {
            let position = unmatched.iter().position(|it| *it == matched)?;
            unmatched.remove(position);
        }
        score += points;
    }
    let lacking = i32::try_from(unmatched.len()).ok()?;
    (score > 0).then_some(score - 4 * lacking)
}

/// Returns 10 for the same word, and 0 for an unrelated one.
fn resemblance(typed: &str, name: &str) -> i32 {
    let allowed_slips = if name.len() > 5 { 2 } else { usize::from(name.len() > 2) };
    if typed == name {
        10
    } else if typed.strip_suffix('s') == Some(name) || name.strip_suffix('s') == Some(typed) {
        9
    } else {
        match strsim::osa_distance(typed, name) {
            1 if allowed_slips > 0 => 7,
            2 if allowed_slips > 1 && typed.chars().next() == name.chars().next() => 5,
            _ if typed.len() > 2 && name.starts_with(typed) => 5,
            _ => 0,
        }
    }
}

/// Returns the command line with each plausible replacement of the word that clap has refused.
fn corrections(error: &clap::Error, named: &tree::Named<'_>, words: &[String]) -> Vec<Vec<String>> {
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.as_str()),
        _ => None,
    };
    let Some(refused) = context(ContextKind::InvalidValue).or(context(ContextKind::InvalidArg))
    else {
        return Vec::new();
    };
    let arguments = words.iter().enumerate().skip(named.end - 1);
    let mut positions = arguments.filter(|(_, word)| word.split('=').any(|part| part == refused));
    let Some((position, word)) = positions.next_back() else { return Vec::new() };
    let renamed = |name: &str| vec![word.replacen(refused, name, 1)];
    let synonyms =
        OPTION_SYNONYMS.iter().filter(|(theirs, _)| *theirs == refused).flat_map(|(_, ours)| *ours);
    let mut replacements = Vec::from_iter(synonyms.map(|name| renamed(name)));
    if ["--key", "--key-id", "--name", "--user", "--user-name", "--file"].contains(&refused) {
        // The value may belong there without an option.
        replacements.push(Vec::from_iter(word.split_once('=').map(|(_, value)| value.to_owned())));
    }
    replacements.extend(
        context(ContextKind::SuggestedArg).or(context(ContextKind::SuggestedValue)).map(renamed),
    );
    if !refused.starts_with('-') {
        // The value may need the option that the first example has.
        let example =
            examples::of(&named.path).find(|line| !line.starts_with('#')).unwrap_or_default();
        let option = example.split(' ').find(|word| word.starts_with("--"));
        replacements.extend(option.map(|option| vec![option.to_owned(), word.clone()]));
    }
    let line = |replacement: Vec<String>| {
        [&words[..position], &replacement, &words[position + 1..]].concat()
    };
    replacements.into_iter().map(line).collect()
}
