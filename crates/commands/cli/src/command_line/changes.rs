//! Tells the command lines that change a cluster from those that only read it, or use its keys.

use clap::ArgMatches;

use super::examples::{self, Effect};
use super::tree;

/// Whether the command line changes a cluster, and lacks `--yes`. A script may have a terminal
/// too, so the `--yes` of any command answers all its questions.
pub fn is_unconfirmed_change(mut matches: &ArgMatches) -> bool {
    let mut path = String::new();
    while let Some((name, inner)) = matches.subcommand() {
        path = tree::join(&path, name);
        matches = inner;
    }
    let has_flag = |id| matches!(matches.try_get_one::<bool>(id), Ok(Some(true)));
    let has_value = |id| matches!(matches.try_get_raw(id), Ok(Some(_)));
    let is_change = match path.as_str() {
        // Without `--key`, it creates a key to measure with.
        "cluster bench" => !has_value("key"),
        "cluster salvage" => has_flag("all") || has_value("keys") || has_flag("repeat_revocations"),
        path => examples::effect(path) != Some(Effect::Reads),
    };
    // These are the two ids of `--plan`.
    let is_plan = has_flag("plan") || has_flag("dry_run");
    is_change && !is_plan && !has_flag("yes")
}
