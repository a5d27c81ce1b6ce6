//! Arranges the help: commands by task, and the options for the connection apart from the others.

use std::ffi::OsString;
use std::fmt::Write;

use clap::{Arg, Command};

use super::{spellings, tree};

type Sections = &'static [(&'static str, &'static [&'static str])];

/// The first screen. `keystead help --all` has the other commands.
const FIRST_SCREEN: Sections = &[
    ("Use keys", &["key", "encrypt", "decrypt"]),
    (
        "Give and check access",
        &["app", "user", "access-key", "account", "login", "access", "audit", "console"],
    ),
    ("Run a cluster", &["dev", "server", "cluster", "backup", "seal"]),
    ("When something is wrong", &["health", "diagnose", "unseal", "recover", "credentials"]),
];
const KEY: Sections = &[
    ("Create and find keys", &["create", "import", "list", "describe", "alias", "tag", "usage"]),
    ("Use a key", &["encrypt", "decrypt", "sign", "verify", "public-key"]),
    ("Say who may use a key", &["allow", "disallow", "get-policy", "put-policy", "check-policy"]),
    (
        "Change or delete a key",
        &["rotate", "disable", "enable", "schedule-deletion", "cancel-deletion"],
    ),
    ("For operators", &["erasure-status", "withdraw"]),
];
const CLUSTER: Sections = &[
    ("Set up a cluster, or add a machine", &["prepare", "install"]),
    ("Check a cluster", &["status", "report", "settings", "bench"]),
    (
        "Change members and settings",
        &[
            "remove",
            "acknowledge-disk",
            "promote",
            "transfer-leader",
            "rotate-authority",
            "adopt-settings",
            "accept-settings",
        ],
    ),
    (
        "Set up by hand, without `prepare`",
        &["init", "create", "join", "join-token", "issue-node-cert"],
    ),
    (
        "Single steps of a recovery; begin with `keystead recover`",
        &["recover", "repair", "salvage", "dismiss-revocations", "confirm-time", "reset-time"],
    ),
];
const MORE: &str = "`keystead help --all` lists every command, also those for identity providers, \
    Regions, Kubernetes, KMIP, Tang and PKCS#11.";

/// These options choose the cluster, and say who calls it.
const CONNECTION: [&str; 9] = [
    "endpoint-url",
    "profile",
    "region",
    "data-dir",
    "config",
    "address",
    "ca",
    "tls-certificate",
    "tls-key",
];

pub(super) fn arrange(command: Command, path: &str) -> Command {
    let is_client = tree::option(&command, "profile").is_some();
    let has_address = tree::option(&command, "address").is_some();
    let command = command.mut_args(|argument| {
        let position = CONNECTION.iter().position(|name| argument.get_long() == Some(name));
        // A gateway has a certificate of its own.
        match position.filter(|position| is_client && (has_address || *position < 3)) {
            Some(position) => argument.help_heading("Connection").display_order(position),
            None if argument.get_long() == Some("output") => {
                argument.value_name("FORMAT").display_order(900)
            }
            None if argument.get_long() == Some("json") => argument.display_order(901),
            None => argument,
        }
    });
    // With a long description, clap would give each option three lines.
    let command = match command.get_long_about().cloned() {
        Some(about) => {
            command.long_about(None).after_help(paragraphs_after_first(&about.to_string()))
        }
        None => command,
    };
    match path {
        "" => in_sections(command, FIRST_SCREEN).after_help(MORE),
        "key" => in_sections(command, KEY),
        "cluster" => in_sections(command, CLUSTER),
        _ => command,
    }
}

fn paragraphs_after_first(text: &str) -> String {
    text.split_once("\n\n").map(|(_, rest)| rest.to_owned()).unwrap_or_default()
}

/// clap has only one list for the commands of a group.
fn in_sections(group: Command, sections: Sections) -> Command {
    let styles = group.get_styles();
    let (heading, literal) = (styles.get_header(), styles.get_literal());
    let names = sections.iter().flat_map(|(_, names)| names.iter());
    let width = names.map(|name| name.len()).max().unwrap_or_default();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in sections {
        let _ = write!(template, "\n{heading}{title}:{heading:#}\n");
        for command in names.iter().filter_map(|name| group.find_subcommand(name)) {
            let (name, about) = (command.get_name(), about(command));
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    group.help_template(template)
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

/// Answers `keystead help --all`, which lists all commands, and `keystead help --all COMMAND`, which
/// shows the earlier names of that command's options too.
pub(super) fn page_of_all(program: &Command, words: &[OsString]) -> Option<String> {
    let [name, first, rest @ ..] = words else { return None };
    let mut path = Vec::from_iter(
        [name].into_iter().chain(rest.iter().filter(|word| *word != "--all")).cloned(),
    );
    if first != "help" || path.len() > rest.len() {
        return None;
    }
    if path.len() == 1 {
        return Some(list_all(program));
    }
    spellings::move_command(&mut path, 1, true);
    let revealed = tree::map(program.clone(), &|command, _| command.mut_args(reveal));
    let page = revealed.try_get_matches_from(path.into_iter().chain(["--help".into()])).err()?;
    (!page.use_stderr()).then(|| page.to_string())
}

fn reveal(argument: Arg) -> Arg {
    let aliases = argument.get_aliases().unwrap_or_default();
    let aliases = Vec::from_iter(aliases.into_iter().map(|alias| &*alias.to_owned().leak()));
    argument.hide(false).visible_aliases(aliases)
}

fn list_all(program: &Command) -> String {
    let mut page = String::from("Commands:\n");
    for (path, command) in tree::runnable(program, "") {
        let _ = writeln!(page, "  {path:26}  {}", about(command));
    }
    page.push_str("\nEarlier spellings, which keep working:\n");
    for (earlier, present) in spellings::MOVED {
        let _ = writeln!(page, "  {earlier:26}  is now `{present}`");
    }
    page + "\n`keystead help --all COMMAND` shows the earlier names of a command's options."
}
