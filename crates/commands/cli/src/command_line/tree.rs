//! Walks the tree of commands. A path is the words of a command without `keystead`, such as `key create`.

use std::ffi::OsString;

use clap::{Arg, Command};

pub fn join(path: &str, name: &str) -> String {
    format!("{path} {name}").trim_start().to_owned()
}

/// Applies `change` to each command, and to a group after its commands.
pub fn map(program: Command, change: &dyn Fn(Command, &str) -> Command) -> Command {
    fn map_at(command: Command, path: &str, change: &dyn Fn(Command, &str) -> Command) -> Command {
        let command = command.mut_subcommands(|inner| {
            let path = join(path, inner.get_name());
            map_at(inner, &path, change)
        });
        change(command, path)
    }
    map_at(program, "", change)
}

/// Like [`map`], but changes only the command at `path` and the groups above it.
pub fn map_along(
    program: Command,
    path: &str,
    change: &dyn Fn(Command, &str) -> Command,
) -> Command {
    map(program, &|command, own| {
        let is_on_the_way = own.is_empty()
            || path.strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '));
        if is_on_the_way { change(command, own) } else { command }
    })
}

/// Returns the commands that do something, with their paths. Mere groups are left out.
pub fn runnable<'a>(command: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
    let mut found =
        Vec::from_iter((!command.is_subcommand_required_set()).then(|| (path.to_owned(), command)));
    for inner in command.get_subcommands() {
        found.extend(runnable(inner, &join(path, inner.get_name())));
    }
    found
}

/// The command that a command line names, as far as its words are known.
pub struct Named<'a> {
    pub command: &'a Command,
    pub path: String,
    /// The position of the word after the command's last name.
    pub end: usize,
}

pub fn find<'a>(program: &'a Command, words: &[OsString]) -> Named<'a> {
    let mut named = Named { command: program, path: String::new(), end: 1 };
    let mut position = 1;
    while let Some(word) = words.get(position).and_then(|word| word.to_str()) {
        position += 1;
        if let Some(inner) = named.command.find_subcommand(word) {
            named =
                Named { command: inner, path: join(&named.path, inner.get_name()), end: position };
        } else if let Some(name) = word.strip_prefix("--").filter(|name| !name.is_empty()) {
            // An option of a group may stand before the verb.
            let takes_value =
                option(named.command, name).is_some_and(|it| it.get_action().takes_values());
            position += usize::from(takes_value);
        } else {
            break;
        }
    }
    named
}

/// Returns the option that the help shows as `--name`.
pub fn option<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    command.get_arguments().find(|argument| argument.get_long() == Some(name))
}
