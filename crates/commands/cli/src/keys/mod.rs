//! `keystead key`: everyday key operations through the public KMS API.

mod alias;
mod create;
mod deletion;
pub mod erasure;
pub mod files;
pub mod import;
mod list;
pub mod pkcs11;
mod policy;
mod signatures;
mod small_data;
mod state;
mod tag;
pub mod withdraw;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use keystead_api::kms::RotateKeyOnDemandRequest;
use keystead_aws_client::Client;
use keystead_cluster_client::{Kms, Reply, key_name};
use keystead_terminal::output::{self, OutputFormat};
use keystead_terminal::prompt::warn;
use keystead_terminal::{ProfileArguments, profile_conflict};

use crate::access::key_use::{self, Direction, KeyUseArguments};
use crate::arguments::{AdminKeyArguments, parse_pair};
use crate::audit::usage;
pub use policy::NewAccess;
use state::KeyName;

/// Arguments of `keystead key`.
#[derive(Args)]
pub struct KeyArguments {
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470.
    #[arg(long, global = true, value_name = "URL")]
    endpoint_url: Option<String>,
    #[command(flatten)]
    profile: ProfileArguments,
    /// Output format.
    #[arg(long, global = true, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    /// The same as --output json.
    #[arg(long, global = true, conflicts_with = "output")]
    json: bool,
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Subcommand)]
enum KeyCommand {
    /// Create a key.
    Create(create::CreateArguments),
    /// List the keys of the account.
    List,
    /// Show the metadata of a key.
    Describe {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
    },
    /// Add, move, remove and list aliases, which are the names of keys.
    #[command(subcommand)]
    Alias(alias::AliasCommand),
    /// Add, remove and list the tags of a key.
    #[command(subcommand)]
    Tag(tag::TagCommand),
    /// Show who used a key, how often, when last and through which service, by the audit trail.
    Usage(usage::UsageArguments),
    /// Import key material from a file; it is wrapped before it is sent.
    Import(import::ImportArguments),
    /// Rotate the key material of a key now; existing ciphertexts still decrypt.
    Rotate(KeyName),
    /// Disable a key; nobody can use it until it is enabled.
    Disable(KeyName),
    /// Enable a disabled key.
    Enable(KeyName),
    /// Schedule the deletion of a key; shows when it was last used and asks for confirmation.
    ScheduleDeletion {
        #[command(flatten)]
        key: KeyName,
        /// Waiting period in days, 7 to 30.
        #[arg(long, value_name = "DAYS")]
        pending_window_in_days: Option<u32>,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Cancel the deletion of a key; it is then disabled.
    CancelDeletion(KeyName),
    /// Let a user, a group or a role use a key; shows who gains.
    Allow(KeyUseArguments),
    /// Take the use of a key back; shows who loses, and what still allows it.
    ///
    /// The command also succeeds if another policy still allows the use. A script finds those in StillAllowed.
    Disallow(KeyUseArguments),
    /// Print the key policy of a key.
    GetPolicy(KeyName),
    /// Replace the key policy of a key.
    PutPolicy {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        /// JSON file with the policy, or - for standard input.
        file: PathBuf,
        /// Show who would gain and who would lose which action, and change nothing.
        #[arg(long)]
        plan: bool,
    },
    /// Fail if a key policy gives anyone new access, or may; changes nothing.
    CheckPolicy {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        /// JSON file with the policy, or - for standard input.
        file: PathBuf,
        /// Also fail if it may give new access after a change of users, roles, tags or aliases.
        #[arg(long)]
        strict: bool,
    },
    /// Show when each node erased deleted or expired key material from its disk; for operators.
    #[command(mut_arg("key_id", |key| key.help("Key id or ARN, also of a deleted key")))]
    ErasureStatus(AdminKeyArguments),
    /// Delete the aliases that publish a key, whatever its key policy says; for operators.
    Withdraw(AdminKeyArguments),
    /// Encrypt standard input, at most 4,096 bytes, and print the ciphertext in base64; for files, see `keystead encrypt`.
    Encrypt {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        /// Encryption context pair; may be repeated.
        #[arg(long = "context", value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<(String, String)>,
    },
    /// Decrypt a base64 ciphertext from standard input and print the plaintext.
    Decrypt {
        /// Key id, ARN or alias; optional, since the ciphertext contains the key id.
        #[arg(long, value_parser = key_name::parse)]
        key: Option<String>,
        /// Encryption context pair; may be repeated.
        #[arg(long = "context", value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<(String, String)>,
    },
    /// Sign a file of any size, and print the signature in base64.
    Sign(signatures::SignArguments),
    /// Verify the signature of a file of any size.
    Verify(signatures::VerifyArguments),
    /// Print the public key of a key in PEM.
    PublicKey {
        /// Key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
    },
}

impl KeyArguments {
    pub fn is_check(&self) -> bool {
        matches!(self.command, KeyCommand::CheckPolicy { .. })
    }

    /// The commands for operators inherit the options for clients, but call no endpoint.
    fn is_for_operator(&self) -> bool {
        matches!(self.command, KeyCommand::ErasureStatus(_) | KeyCommand::Withdraw(_))
    }
}

pub async fn run(arguments: KeyArguments) -> Result<()> {
    arguments.profile.select();
    if !arguments.is_for_operator() {
        profile_conflict::confirm(arguments.endpoint_url.as_deref()).await?;
    } else if arguments.endpoint_url.is_some() {
        warn([
            "--endpoint-url is not used: this command calls a node as its operator, and covers \
               only that node's Region; --address names another node",
        ]);
    }
    let client = || Client::from_environment(arguments.endpoint_url.as_deref());
    let json = arguments.json || arguments.output == OutputFormat::Json;
    match arguments.command {
        KeyCommand::Create(arguments) => create::run(&client().await?, json, arguments).await,
        KeyCommand::List => list::run(&client().await?, json).await,
        KeyCommand::Describe { key } => {
            output::print_object(json, &client().await?.describe_key(&key).await?.json)
        }
        KeyCommand::Alias(command) => alias::run(&client().await?, json, command).await,
        KeyCommand::Tag(command) => tag::run(&client().await?, json, command).await,
        KeyCommand::Usage(arguments) => usage::run(client().await?, json, arguments).await,
        KeyCommand::Import(arguments) => import::run(&client().await?, json, &arguments).await,
        KeyCommand::Rotate(key) => {
            let client = client().await?;
            let request = RotateKeyOnDemandRequest { key_id: Some(key.resolve(&client).await?) };
            let rotated = client.send_change(&request).await?;
            print_reply(json, &rotated, rotated.key_id())
        }
        KeyCommand::Disable(key) => state::set_enabled(&client().await?, json, &key, false).await,
        KeyCommand::Enable(key) => state::set_enabled(&client().await?, json, &key, true).await,
        KeyCommand::ScheduleDeletion { key, pending_window_in_days, yes } => {
            let client = client().await?;
            let key_id = key.resolve(&client).await?;
            deletion::schedule(&client, json, &key_id, pending_window_in_days, yes).await
        }
        KeyCommand::CancelDeletion(key) => {
            state::cancel_deletion(&client().await?, json, &key).await
        }
        KeyCommand::Allow(arguments) => {
            Box::pin(key_use::run(&client().await?, json, Direction::Allow, arguments)).await
        }
        KeyCommand::Disallow(arguments) => {
            Box::pin(key_use::run(&client().await?, json, Direction::Disallow, arguments)).await
        }
        KeyCommand::GetPolicy(key) => policy::get(&client().await?, json, &key).await,
        KeyCommand::PutPolicy { key, file, plan: false } => {
            policy::put(&client().await?, json, &key, &file).await
        }
        KeyCommand::PutPolicy { key, file, plan: true } => {
            policy::plan(client().await?, json, &key, &file).await
        }
        KeyCommand::CheckPolicy { key, file, strict } => {
            policy::check(client().await?, json, &key, &file, strict).await
        }
        KeyCommand::ErasureStatus(arguments) => erasure::status(json, arguments).await,
        KeyCommand::Withdraw(arguments) => withdraw::run(json, arguments).await,
        KeyCommand::Encrypt { key, context } => {
            small_data::encrypt(&client().await?, json, &key, context).await
        }
        KeyCommand::Decrypt { key, context } => {
            small_data::decrypt(&client().await?, json, key, context).await
        }
        KeyCommand::Sign(arguments) => signatures::sign(&client().await?, json, arguments).await,
        KeyCommand::Verify(arguments) => {
            signatures::verify(&client().await?, json, arguments).await
        }
        KeyCommand::PublicKey { key } => signatures::public_key(&client().await?, json, &key).await,
    }
}

/// Prints the API's own JSON if `json` is set, and otherwise `text`.
fn print_reply<M>(json: bool, reply: &Reply<M>, text: &str) -> Result<()> {
    if json { output::print_object(true, &reply.json) } else { output::print_line(text) }
}
