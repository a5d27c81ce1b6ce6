//! Tells the command lines that change a cluster from those that only read it, or use its keys.

use clap::ArgMatches;

use super::tree;

/// These commands change no cluster, whatever their options are.
pub const WITHOUT_CHANGE: &[&str] = &[
    "access explain",
    "access unused",
    "access who-can",
    "access-key list",
    "account list",
    "audit checkpoints",
    "audit export",
    "audit gaps",
    "audit inventory",
    "audit prove",
    "audit search",
    "audit tail",
    "audit trace",
    "audit verifier-keys",
    "audit verify",
    "backup check-policies",
    "backup compare",
    "backup create",
    "backup rehearse",
    "backup status",
    "backup verify",
    "cluster report",
    "cluster settings",
    "cluster status",
    "completions",
    "config check",
    "console serve",
    "credentials exchange",
    "credentials list",
    "credentials people",
    "credentials renew",
    "credentials token",
    "decrypt",
    "diagnose",
    "dual-control status",
    "encrypt",
    "health",
    "key check-policy",
    "key decrypt",
    "key describe",
    "key encrypt",
    "key erasure-status",
    "key get-policy",
    "key list",
    "key public-key",
    "key sign",
    "key usage",
    "key verify",
    "kmip list",
    "kubernetes serve",
    "man-pages",
    "node status",
    "operator list-excluded",
    "region card",
    "region peer list",
    "region report",
    "region status",
    "root-key status",
    "seal status",
    "service list",
    "stored-key list",
    "tang list",
    "tang serve",
    "tang show",
    "user list",
    "xks serve",
];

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
        path => !WITHOUT_CHANGE.contains(&path),
    };
    // These are the two ids of `--plan`.
    let is_plan = has_flag("plan") || has_flag("dry_run");
    is_change && !is_plan && !has_flag("yes")
}
