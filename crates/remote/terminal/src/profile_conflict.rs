//! Protects a user who has forgotten that `KEYSTEAD_PROFILE` is set, and overrides AWS's variables.

use std::io::{IsTerminal, stderr, stdin};
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use keystead_aws_client::conflict::{self, Conflict};
use keystead_aws_client::profile_folder;

use crate::prompt::{ask_yes_no, warn};

/// A command may connect several times, but asks at most once.
static IS_QUESTION_DUE: AtomicBool = AtomicBool::new(false);

/// Records that the command will change a cluster, and that the user has not confirmed this yet.
pub fn expect_change() {
    IS_QUESTION_DUE.store(true, Ordering::Relaxed);
}

/// Before a change, asks at a terminal if two variables name different clusters, unless an option
/// names the endpoint.
pub async fn confirm(endpoint_option: Option<&str>) -> Result<()> {
    let can_ask = stdin().is_terminal() && stderr().is_terminal();
    if !can_ask || endpoint_option.is_some() || !IS_QUESTION_DUE.load(Ordering::Relaxed) {
        return Ok(());
    }
    if let Some(Conflict { of_profile, of_variable }) = Box::pin(conflict::find()).await {
        let question = format!(
            "KEYSTEAD_PROFILE names {of_profile}, but AWS_ENDPOINT_URL_KMS names {of_variable}.\n\
             Use the cluster at {of_profile}?"
        );
        ensure!(
            ask_yes_no(&question)?,
            "nothing was changed; unset one of the two variables, or pass --profile"
        );
    }
    IS_QUESTION_DUE.store(false, Ordering::Relaxed);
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
