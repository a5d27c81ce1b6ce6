//! What all commands share on the command line: the help with its examples, `--json`, the earlier
//! spellings, and the advice after a mistake.

pub mod changes;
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
    tree::map(program, &complete_one)
}

fn complete_one(command: Command, path: &str) -> Command {
    let command = result_format::add_options(spellings::add_aliases(command), path);
    examples::add(help::arrange(command, path), path)
}

/// `declare` returns the tree that the commands have declared. `words` begins with the name of the program.
pub fn parse(declare: &dyn Fn() -> Command, words: Vec<OsString>) -> Result<Request, Mistake> {
    let is_help = words.get(1).is_some_and(|first| first == "help");
    if is_help && let Some(page) = help::page_of_all(&complete(declare()), &words) {
        return Ok(Request::Help(page));
    }
    let program = declare();
    let words = spellings::to_current(&program, words);
    // Completing all commands would slow every start, so only the named one is completed.
    let named = tree::find(&program, &words).path;
    let mut program = match words.iter().any(|word| word == "help") {
        true => complete(program),
        false => tree::map_along(program, &named, &complete_one),
    };
    match program.try_get_matches_from_mut(&words) {
        Ok(matches) => {
            Ok(Request::Run { wants_json: result_format::wants_json(&matches), matches })
        }
        Err(error) if !error.use_stderr() => Err(Mistake { error, advice: String::new() }),
        Err(error) => Err(mistakes::explain(&complete(declare()), &words, error)),
    }
}
