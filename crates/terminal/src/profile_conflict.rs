//! Protects a user who has forgotten that `KEYSTEAD_PROFILE` is set, and overrides AWS's variables.

use std::io::{IsTerminal, stderr, stdin};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use clap::ArgMatches;
use keystead_aws_client::endpoints::{self, Conflict};
use keystead_aws_client::profile_folder;

use crate::prompt::{ask_yes_no, warn};

/// A command may connect several times, but asks only once.
static IS_CONFIRMED: AtomicBool = AtomicBool::new(false);

/// Takes the `--yes` of any command as the answer, because a script may have a terminal too.
pub fn note_yes(mut matches: &ArgMatches) {
    while let Some((_, of_subcommand)) = matches.subcommand() {
        matches = of_subcommand;
        if matches!(matches.try_get_one::<bool>("yes"), Ok(Some(true))) {
            IS_CONFIRMED.store(true, Ordering::Relaxed);
        }
    }
}

/// Asks at a terminal if two variables name different endpoints, unless an option names one.
pub fn confirm(endpoint_option: Option<&str>) -> Result<()> {
    let can_ask = stdin().is_terminal() && stderr().is_terminal();
    if !can_ask || endpoint_option.is_some() || IS_CONFIRMED.load(Ordering::Relaxed) {
        return Ok(());
    }
    let Some(Conflict { of_profile, of_variable }) = endpoints::find_conflict() else {
        return Ok(());
    };
    let question = format!(
        "KEYSTEAD_PROFILE names {of_profile}, but AWS_ENDPOINT_URL_KMS names {of_variable}.\n\
         Use the cluster at {of_profile}?"
    );
    ensure!(
        ask_yes_no(&question)?,
        "nothing was changed; unset one of the two variables, or pass --profile"
    );
    IS_CONFIRMED.store(true, Ordering::Relaxed);
    Ok(())
}

/// The exports of a bare access key cannot clear the profile. They name no other cluster, and a
/// script that evaluates them needs the profile for its next command.
pub fn warn_of_overridden_access_key() {
    if profile_folder::of_variable().is_some() {
        warn(["KEYSTEAD_PROFILE overrides this access key. To use the key, unset that variable, \
               and set AWS_ENDPOINT_URL_KMS"]);
    }
}
