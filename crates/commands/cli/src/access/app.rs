//! `keystead app`: gives an application a key, and a user who may use only that key.

use anyhow::{Context, Result, bail};
use clap::{Args, Subcommand};
use keystead_aws_client::{Client, may_be_done};
use keystead_cluster_client::{Backend, Kms, NewKey};
use keystead_terminal::prompt::eprint_line;
use serde_json::Value;

use super::credential::{CredentialArguments, CredentialOutput};
use super::key_permissions::{KeyPermissions, choose_actions};
use super::options::EndpointArguments;
use super::setup::{NewUserArguments, Setup};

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
    Create(CreateArguments),
}

#[derive(Args)]
struct CreateArguments {
    #[command(flatten)]
    user: NewUserArguments,
    /// Key spec: SYMMETRIC_DEFAULT, ECC_NIST_P256, HMAC_256 and the others of `key create`.
    #[arg(long, default_value = "SYMMETRIC_DEFAULT")]
    spec: String,
    /// Key usage: ENCRYPT_DECRYPT (default for symmetric keys), SIGN_VERIFY,
    /// GENERATE_VERIFY_MAC, KEY_AGREEMENT or ENCAPSULATE_DECAPSULATE.
    #[arg(long)]
    usage: Option<String>,
    /// Alias of the new key, with or without `alias/`; default: NAME.
    #[arg(long)]
    alias: Option<String>,
    /// Use this existing key instead of a new one: key id, ARN or alias.
    #[arg(long, conflicts_with_all = ["spec", "usage", "alias"])]
    key: Option<String>,
    /// Allow only these actions, such as Encrypt,DescribeKey; default: every use of the key.
    #[arg(long, value_name = "ACTIONS", value_delimiter = ',')]
    allow: Vec<String>,
    #[command(flatten)]
    credential: CredentialArguments,
}

enum KeyPlan {
    Existing(KeyPermissions),
    New { input: Value, alias: String, actions: Vec<&'static str> },
}

pub async fn run(AppArguments { endpoint, command }: AppArguments) -> Result<()> {
    let AppCommand::Create(arguments) = command;
    let client = endpoint.connect().await?;
    let plan = plan_key(&client, &arguments).await.context("nothing was created")?;
    let output = CredentialOutput::open(&client, arguments.credential)?;
    let mut setup = Setup::begin(&client, &arguments.user).await?;
    let creates_key = matches!(plan, KeyPlan::New { .. });
    match give_key(&client, &mut setup, plan).await {
        Ok(key_arn) => output.issue_first(arguments.user.name.as_str(), Some(&key_arn)).await,
        Err(error) => {
            let error = setup.abandon(error).await;
            if creates_key && may_be_done(&error) {
                eprint_line(
                    "`keystead key list` shows whether the key and its alias exist. If both do, \
                    repeat this command with --key. A key without the alias can be deleted.",
                );
            }
            Err(error)
        }
    }
}

/// Finds the mistakes that can be found without a change.
async fn plan_key(client: &Client, arguments: &CreateArguments) -> Result<KeyPlan> {
    if let Some(key) = &arguments.key {
        let permissions = KeyPermissions::for_existing_key(client, key, &arguments.allow).await?;
        return Ok(KeyPlan::Existing(permissions));
    }
    let name = arguments.user.name.as_str();
    let key = NewKey {
        spec: arguments.spec.clone(),
        usage: arguments.usage.clone(),
        description: format!("Key of the application {name}"),
        alias: Some(arguments.alias.as_deref().unwrap_or(name).to_owned()),
        tags: Vec::new(),
        policy: None,
        users: Vec::new(),
        origin: None,
        is_multi_region: false,
    };
    let alias = key.alias_name().unwrap_or_default();
    let input = key.input("").with_context(|| format!("{alias} is invalid; use --alias"))?;
    if let Ok(found) = client.describe_key(&alias).await {
        let id = found.key_id();
        bail!(
            "{alias} already exists, for key {id}. Choose another name, or share that key with \
            --key {alias}. If the application exists and needs a new credential, run \
            `keystead access-key create {name}`"
        );
    }
    key.rehearse(&Backend::of_client(client), &input).await?;
    let usage = key.usage.as_deref().unwrap_or_default();
    let actions = choose_actions(&key.spec, usage, &arguments.allow)?;
    Ok(KeyPlan::New { input, alias, actions })
}

/// Returns the ARN of the application's key.
async fn give_key(client: &Client, setup: &mut Setup<'_>, plan: KeyPlan) -> Result<String> {
    match plan {
        KeyPlan::Existing(permissions) => {
            setup.allow(std::slice::from_ref(&permissions)).await?;
            Ok(permissions.key_arn)
        }
        KeyPlan::New { input, alias, actions } => {
            let key_arn = setup.create_key(&input).await?;
            setup.allow(&[KeyPermissions { key_arn: key_arn.clone(), actions }]).await?;
            // The alias comes last. Once others can find the key by it, the key is never undone.
            client.create_alias(&alias, &key_arn).await?;
            eprint_line(&format!("Created {alias}."));
            Ok(key_arn)
        }
    }
}
