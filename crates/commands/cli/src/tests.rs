//! The rules of the command line, which hold for every command.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::command_line::{self, Request, changes, examples, spellings, tree};
use crate::commands::{Arguments, program};

fn split(line: &str) -> Vec<OsString> {
    shlex::split(line).unwrap().into_iter().map(OsString::from).collect()
}

/// Returns the path of the command that a line runs, and that command's arguments.
fn parse(line: &str) -> (String, ArgMatches) {
    let mut matches = match command_line::parse(&Arguments::command, split(line)) {
        Ok(Request::Run { matches, .. }) => matches,
        Ok(Request::Help(_)) => panic!("{line} is a page of help"),
        Err(mistake) => panic!("{line}: {}", mistake.error),
    };
    Arguments::from_arg_matches(&matches).unwrap_or_else(|error| panic!("{line}: {error}"));
    let mut path = String::new();
    while let Some((name, inner)) = matches.remove_subcommand() {
        (path, matches) = (tree::join(&path, &name), inner);
    }
    (path, matches)
}

/// Returns the calls of `keystead` in a line for a shell, without their redirections.
fn calls_in(line: &str) -> impl Iterator<Item = &str> {
    let parts = line.split(['|', '(', ')', '<', '>', ';']).flat_map(|part| part.split("&&"));
    parts
        .map(|part| part.trim().trim_start_matches("sudo ").trim_end_matches(" 2"))
        .filter(|part| part.starts_with("keystead "))
}

fn all_commands(command: &Command, path: &str) -> Vec<(String, Command)> {
    let inner = command.get_subcommands().filter(|inner| inner.get_name() != "help");
    let inner = inner.flat_map(|inner| all_commands(inner, &tree::join(path, inner.get_name())));
    [(path.to_owned(), command.clone())].into_iter().chain(inner).collect()
}

#[test]
fn clap_accepts_the_tree() {
    program().debug_assert();
}

#[test]
fn every_command_has_an_example_of_itself_in_the_present_spelling() {
    let mut program = program();
    program.build();
    for (path, _) in all_commands(&program, "") {
        let lines = examples::of(&path).filter(|line| !line.starts_with('#'));
        let mut has_own = false;
        for call in lines.flat_map(calls_in) {
            let (called, _) = parse(call);
            has_own |= format!("{called} ").starts_with(format!("{path} ").trim_start());
            assert!(
                call.starts_with(&format!("keystead {called}")),
                "{call} has an earlier spelling"
            );
            let command = tree::find(&program, &split(call)).command;
            for option in call.split(' ').filter_map(|word| word.strip_prefix("--")) {
                assert!(
                    tree::option(command, option).is_some_and(|it| !it.is_hide_set()),
                    "--{option} in {call}"
                );
            }
        }
        assert!(has_own, "examples.txt needs an example under [{path}]");
    }
}

#[test]
fn the_first_screen_is_short_and_each_other_command_is_in_its_group_and_in_the_full_list() {
    let program = program();
    let Ok(Request::Help(all)) =
        command_line::parse(&Arguments::command, split("keystead help --all"))
    else {
        panic!("there is no list of all commands");
    };
    for (path, _) in tree::runnable(&program, "") {
        assert!(all.contains(&format!("\n  {path} ")), "{path}");
    }
    for (path, mut group) in all_commands(&program, "") {
        let names = Vec::from_iter(group.get_subcommands().map(|it| it.get_name().to_owned()));
        let page = group.render_help().to_string();
        let shown = names.iter().filter(|name| page.contains(&format!("\n  {name} "))).count();
        assert!(
            if path.is_empty() { (18..=22).contains(&shown) } else { shown == names.len() },
            "give each of {names:?} a section in command_line/help.rs, and keep the first screen short:\n{page}"
        );
    }
}

/// The name of an option's value stands for its meaning here.
#[test]
fn an_option_takes_the_same_kind_of_value_in_every_command() {
    let mut program = program();
    program.build();
    let mut kinds: BTreeMap<String, BTreeMap<String, BTreeSet<String>>> = BTreeMap::new();
    for (path, command) in all_commands(&program, "") {
        for option in command.get_arguments().filter(|it| !it.is_hide_set()) {
            let value = option.get_value_names().filter(|_| option.get_action().takes_values());
            // Optional parts, as in `[NAME=]KEY`, do not change the kind.
            let value = value.map(|names| {
                names[0].split('[').map(|it| it.rsplit(']').next().unwrap()).collect()
            });
            if let Some(name) = option.get_long() {
                kinds
                    .entry(name.into())
                    .or_default()
                    .entry(value.unwrap_or_default())
                    .or_default()
                    .insert(path.clone());
            }
        }
    }
    kinds.retain(|_, kinds| kinds.len() > 1);
    let first = |paths: &BTreeSet<String>| Vec::from_iter(paths.iter().take(4).cloned());
    let kinds = kinds.iter().flat_map(|(name, kinds)| {
        kinds.iter().map(move |(kind, paths)| format!("--{name} {kind}: {:?}", first(paths)))
    });
    assert_eq!(Vec::from_iter(kinds).join("\n"), "");
}

#[test]
fn an_earlier_spelling_runs_the_same_command() {
    for (earlier, present) in spellings::MOVED {
        let lines = examples::of(present).flat_map(calls_in);
        let call = lines
            .into_iter()
            .find(|call| call.starts_with(&format!("keystead {present}")))
            .unwrap();
        assert_eq!(parse(&call.replacen(present, earlier, 1)).0, parse(call).0);
    }
}

#[test]
fn key_is_the_operators_file_where_it_was_in_earlier_releases() {
    let remote = "--address a:9473 --ca ca.pem";
    for (line, file, key) in [
        (
            format!("who-can --action Decrypt --key-id alias/a {remote} --cert c --key k"),
            Some("k"),
            Some("alias/a"),
        ),
        (format!("audit search {remote} --cert c --key=alias/k"), Some("alias/k"), None),
        (
            format!("audit search {remote} --tls-certificate c --tls-key k --key alias/a"),
            Some("k"),
            Some("alias/a"),
        ),
        (format!("key withdraw --key k --key-id 1 {remote} --cert c"), Some("k"), Some("1")),
        (format!("cluster status {remote} --cert c --key k"), Some("k"), None),
        ("audit search --key alias/a".to_owned(), None, Some("alias/a")),
    ] {
        let (_, matches) = parse(&format!("keystead {line}"));
        let value =
            |id| matches.try_get_raw(id).ok().flatten().and_then(|mut it| it.next()?.to_str());
        assert_eq!((value("operator_key"), value("key_id")), (file, key), "{line}");
    }
}

#[test]
fn a_mistake_gets_the_command_that_was_meant() {
    for (typed, meant) in [
        ("keys list", "key list"),
        ("kye list", "key list"),
        ("key ls --json", "key list --json"),
        ("list keys", "key list"),
        ("create-key --alias a", "key create --alias a"),
        ("kms describe-key alias/a", "key describe alias/a"),
        ("key show alias/a", "key describe alias/a"),
        ("key delete alias/a", "key schedule-deletion alias/a"),
        ("key --region r grant alias/a --user ann", "key --region r allow alias/a --user ann"),
        ("key add --description 'a b'", "key create --description 'a b'"),
        ("kms describe-key --key-id alias/a", "key describe alias/a"),
        ("--profile p key list", "key list --profile p"),
        ("version", "--version"),
        // A suggestion repeats no argument that it has not understood.
        ("operator unseal SHARE", "unseal"),
        ("user add ann --password PASSWORD", "user create"),
        ("create user ann", "user create ann"),
        ("sign alias/a file", "key sign alias/a file"),
        ("whocan", "access who-can"),
        ("cluster health", "health"),
        ("key create payroll", "key create --alias payroll"),
        ("key create --alais payroll", "key create --alias payroll"),
        ("key describe --key-id alias/a", "key describe alias/a"),
        ("user create --name ann", "user create ann"),
        ("user delete ann --force", "user delete ann --yes"),
        ("key list --output jsn", "key list --output json"),
    ] {
        let Err(mistake) =
            command_line::parse(&Arguments::command, split(&format!("keystead {typed}")))
        else {
            panic!("{typed} is no mistake");
        };
        assert_eq!(
            mistake.advice,
            format!("\nYou probably mean:\n  keystead {meant}\n"),
            "{typed}"
        );
    }
}

#[test]
fn no_command_for_another_subject_is_suggested() {
    for typed in
        ["user remove-key bob", "account delete 1", "user disable bob", "seal off", "key export a"]
    {
        let Err(mistake) =
            command_line::parse(&Arguments::command, split(&format!("keystead {typed}")))
        else {
            panic!("{typed} is no mistake");
        };
        assert!(!mistake.advice.contains("You probably mean"), "{typed}: {}", mistake.advice);
    }
}

#[test]
fn an_incomplete_command_gets_its_examples() {
    let Err(mistake) =
        command_line::parse(&Arguments::command, split("keystead key allow alias/a"))
    else {
        panic!("the command needs a user, a group or a role");
    };
    assert!(mistake.advice.contains("Examples:") && mistake.advice.contains("--user"));
}

#[test]
fn every_command_declares_whether_it_changes_a_cluster() {
    for (path, command) in tree::runnable(&program(), "") {
        let effect = examples::effect(&path);
        assert!(effect.is_some(), "write `reads` or `changes` after [{path}] in examples.txt");
        let needs_confirmation = tree::option(command, "yes").is_some();
        assert!(
            effect == Some(examples::Effect::Changes) || !needs_confirmation,
            "{path} has --yes"
        );
    }
}

#[test]
fn options_decide_whether_a_line_is_an_unconfirmed_change() {
    for (line, expected) in [
        ("key list", false),
        ("status", false),
        ("key create", true),
        ("key schedule-deletion alias/a", true),
        ("key schedule-deletion alias/a --yes", false),
        ("apply --file a.toml", true),
        ("apply --file a.toml --dry-run", false),
        ("credentials revoke --user ann --plan", false),
        ("migrate --from https://a.example --from-transit transit --plan", false),
        ("bench", true),
        ("bench --key alias/a", false),
        ("cluster salvage a.backup", false),
        ("cluster salvage a.backup --all", true),
        ("cluster salvage a.backup --repeat-revocations", true),
        ("cluster salvage a.backup --repeat-revocations --plan", false),
        ("cluster salvage a.backup --key 1234abcd-12ab-34cd-56ef-1234567890ab", true),
    ] {
        let words = split(&format!("keystead {line}"));
        let Ok(Request::Run { matches, .. }) = command_line::parse(&Arguments::command, words)
        else {
            panic!("{line} runs no command");
        };
        assert_eq!(changes::is_unconfirmed_change(&matches), expected, "{line}");
    }
}
