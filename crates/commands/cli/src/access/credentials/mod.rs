//! `keystead credentials`: lists and revokes credentials of every kind, and prints tokens.

mod connection;
mod exchange;
mod list;
mod people;
mod revocation_report;
mod revoke;

use anyhow::Result;
use clap::Subcommand;

use crate::access::login::renewal;
use crate::access::token;
use exchange::ExchangeArguments;

#[derive(Subcommand)]
pub enum CredentialsCommand {
    /// List access keys, tokens and certificates, with their creator and their last use.
    List(Box<list::ListArguments>),
    /// List the people who have signed in, with their verified names and their roles.
    People(Box<people::PeopleArguments>),
    /// Revoke a credential permanently, or all those of a user or a person; shows its plan first.
    Revoke(Box<revoke::RevokeArguments>),
    /// Let a revoked person sign in again; the earlier credentials stay revoked.
    Readmit(Box<people::ReadmitArguments>),
    /// Print a token for gRPC calls or the transit API.
    Token(Box<token::TokenArguments>),
    /// Print a role's credentials for an OIDC token, as a `credential_process` of AWS's tools.
    Exchange(Box<ExchangeArguments>),
    /// Print the session of `keystead login --renew-for`, and renew it if needed; AWS's tools run this.
    Renew(renewal::RenewArguments),
}

pub async fn run(command: CredentialsCommand) -> Result<()> {
    match command {
        CredentialsCommand::List(arguments) => list::run(&arguments).await,
        CredentialsCommand::People(arguments) => people::list(&arguments).await,
        CredentialsCommand::Revoke(arguments) => revoke::revoke(&arguments).await,
        CredentialsCommand::Readmit(arguments) => people::readmit(&arguments).await,
        CredentialsCommand::Token(arguments) => token::run(*arguments).await,
        CredentialsCommand::Exchange(arguments) => exchange::run(*arguments).await,
        CredentialsCommand::Renew(arguments) => renewal::run(arguments).await,
    }
}
