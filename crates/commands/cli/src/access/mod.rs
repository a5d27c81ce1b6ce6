//! The commands that give, check and end access.

pub mod access_key;
pub mod account;
pub mod app;
mod app_listing;
pub mod apply;
mod credential;
pub mod credentials;
pub mod explain;
mod group;
pub mod key_use;
pub mod kmip;
pub mod kv;
mod listing;
pub mod login;
mod narrator;
pub mod options;
pub mod provider;
pub mod revocation_notice;
mod scope_key;
pub mod service;
pub mod stored_key;
pub mod token;
pub mod user;
mod whoami;

use anyhow::Result;
use clap::Subcommand;

use crate::audit::inventory::unused;

#[derive(Subcommand)]
pub enum AccessCommand {
    /// List all principals that may perform an action on a key.
    WhoCan(explain::WhoCanArguments),
    /// Explain whether a principal may perform an action on a key.
    Explain(explain::ExplainArguments),
    /// List who may use a key and has not done so in a period.
    Unused(unused::UnusedArguments),
    /// Apply a file that declares accounts, users, groups, roles and policies.
    Apply(apply::ApplyArguments),
}

impl AccessCommand {
    /// Whether the exit status is the answer.
    pub fn is_question(&self) -> bool {
        matches!(self, Self::Explain(_))
    }
}

/// Returns `false` if the answer to a question is "denied".
pub async fn run(command: AccessCommand) -> Result<bool> {
    match command {
        AccessCommand::Explain(arguments) => return explain::explain(arguments).await,
        AccessCommand::WhoCan(arguments) => explain::who_can(arguments).await,
        AccessCommand::Unused(arguments) => unused::run(arguments).await,
        AccessCommand::Apply(arguments) => apply::run(arguments).await,
    }
    .map(|()| true)
}
