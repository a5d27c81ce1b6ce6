//! Gives `--json` and `--output json` to every command that has a result.
//!
//! A command with several formats declares its own `--output`. All others get one here, and print
//! through `output::print_result`.

use clap::builder::ArgPredicate;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::tree;

/// These commands serve until they are stopped, or write a file's contents.
const WITHOUT_RESULT: [&str; 11] = [
    "completions",
    "console",
    "console serve",
    "decrypt",
    "dev",
    "encrypt",
    "kubernetes serve",
    "man-pages",
    "server",
    "tang serve",
    "xks serve",
];
const ADDED_OUTPUT: &str = "result_format";
const ADDED_JSON: &str = "json_result";

pub(super) fn add_options(mut command: Command, path: &str) -> Command {
    // `key` declares both options for all its commands, because they may stand before the verb.
    if command.has_subcommands() || path.starts_with("key ") || WITHOUT_RESULT.contains(&path) {
        return command;
    }
    if tree::option(&command, "output").is_none() {
        let output = Arg::new(ADDED_OUTPUT).long("output").value_parser(["text", "json"]);
        command =
            command.arg(output.default_value("text").help("Output format").help_heading(None));
    }
    if tree::option(&command, "json").is_none() {
        let mut json =
            Arg::new(ADDED_JSON).long("json").action(ArgAction::SetTrue).help_heading(None);
        if let Some(output) = tree::option(&command, "output").map(|it| it.get_id().clone()) {
            json = json.conflicts_with(&output).help("The same as --output json");
            let is_set = ArgPredicate::Equals("true".into());
            command = command.mut_args(|argument| match *argument.get_id() == output {
                true => argument.default_value_if(ADDED_JSON, is_set.clone(), "json"),
                false => argument,
            });
        }
        command = command.arg(json);
    }
    command
}

pub(super) fn wants_json(mut matches: &ArgMatches) -> bool {
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    matches!(matches.try_get_one::<String>(ADDED_OUTPUT), Ok(Some(format)) if format == "json")
}
