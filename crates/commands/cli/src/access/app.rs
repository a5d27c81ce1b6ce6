//! `keystead app`: gives an application a key, and a user who may use only that key.

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use keystead_access_changes::application::{NewApplication, WantedKey};
use keystead_aws_client::Client;
use keystead_cluster_client::key_name;

use super::app_listing;
use super::credential::{CredentialArguments, CredentialOutput};
use super::narrator::StandardError;
use super::options::{EndpointArguments, FormatArguments, NewUserArguments};
use crate::arguments::key_kind::KeyKindArguments;

/// Arguments of `keystead app`.
#[derive(Args)]
pub struct AppArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: AppCommand,
}

#[derive(Subcommand)]
enum AppCommand {
    /// Create a key and a user who may use only that key, and print the user's credential.
    Create(Box<CreateArguments>),
    /// List the users that got their keys from `app create` or `user create --key`, with those keys.
    List(FormatArguments),
}

#[derive(Args)]
struct CreateArguments {
    #[command(flatten)]
    user: NewUserArguments,
    #[command(flatten)]
    kind: KeyKindArguments,
    /// Alias of the new key, with or without `alias/`; default: NAME.
    #[arg(long)]
    alias: Option<String>,
    /// Use this existing key instead of a new one: key id, ARN or alias.
    #[arg(long, conflicts_with_all = ["spec", "usage", "alias"], value_parser = key_name::parse)]
    key: Option<String>,
    /// Allow only these actions, such as Encrypt,DescribeKey; default: every use of the key.
    #[arg(long, value_name = "ACTIONS", value_delimiter = ',')]
    allow: Vec<String>,
    #[command(flatten)]
    credential: CredentialArguments,
}

pub async fn run(AppArguments { endpoint, command }: AppArguments) -> Result<()> {
    let client = endpoint.connect().await?;
    match command {
        AppCommand::Create(arguments) => create(&client, *arguments).await,
        AppCommand::List(format) => app_listing::print(&client, format.is_json()).await,
    }
}

async fn create(client: &Client, arguments: CreateArguments) -> Result<()> {
    let CreateArguments { user, kind, alias, key, allow, credential } = arguments;
    let (spec, usage) = kind.into_spec_and_usage();
    let key = key.map_or(WantedKey::New { spec, usage, alias }, WantedKey::Existing);
    let application = NewApplication { user: user.to_new_user(), key, actions: allow };
    let plan = application.plan(client, &StandardError).await.context("nothing was created")?;
    let output = CredentialOutput::open(client, credential)?;
    let key_arn = plan.carry_out(client, &StandardError).await?;
    output.issue_first(user.name.as_str(), Some(&key_arn)).await
}
