//! What all commands share on the command line: the help with its examples, `--json`, the earlier
//! spellings, and the advice after a mistake.

pub mod completions_and_man;
pub mod examples;
mod help;
mod mistakes;
mod result_format;
pub mod spellings;
pub mod tree;

use std::ffi::OsString;

use clap::{ArgMatches, Command};

pub enum Request {
    /// A page of `keystead help --all`.
    Help(String),
    Run {
        matches: ArgMatches,
        /// Whether a command without formats of its own must print its result as JSON.
        wants_json: bool,
        /// The advice for the case that a key is not found.
        alias_tip: Option<String>,
    },
}

/// An error of the parser, or its way to ask for the help or the version.
pub struct Mistake {
    pub error: clap::Error,
    /// The lines to print after the error.
    pub advice: String,
}

/// Adds what every command has to the tree that the commands have declared.
pub fn complete(program: Command) -> Command {
    tree::map(program, &|command, path| {
        let command = result_format::add_options(spellings::add_aliases(command), path);
        examples::add(help::arrange(command, path), path)
    })
}

/// `words` begins with the name of the program.
pub fn parse(program: &Command, words: Vec<OsString>) -> Result<Request, Mistake> {
    if let Some(page) = help::page_of_all(program, &words) {
        return Ok(Request::Help(page));
    }
    let words = spellings::to_current(program, words);
    match program.clone().try_get_matches_from(&words) {
        Ok(matches) => Ok(Request::Run {
            wants_json: result_format::wants_json(&matches),
            alias_tip: mistakes::alias_tip(program, &words, &matches),
            matches,
        }),
        Err(error) => Err(mistakes::explain(program, &words, error)),
    }
}
