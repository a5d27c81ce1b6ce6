//! `keystead kv`: gives a database a mount of Vault's KV 2 for its keys.

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use keystead_access_changes::key_permissions::KeyPermissions;
use keystead_access_changes::setup::Setup;
use keystead_aws_client::transport::base_url;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::{key_name, stored_keys as api};
use keystead_crypto::bearer_token;
use keystead_review_api::stored_keys::{CheckKvMount, CreateKvMount};
use keystead_stored_keys::action;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::eprint_line;
use serde_json::json;

use super::narrator::StandardError;
use super::options::{EndpointArguments, NewUserArguments};
use super::scope_key::ScopeKey;

/// Arguments of `keystead kv`.
#[derive(Args)]
pub struct KvArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: KvCommand,
}

#[derive(Subcommand)]
enum KvCommand {
    /// Create a mount, its KMS key and a user, all with one name, and print the user's token.
    Enrol(EnrolArguments),
}

#[derive(Args)]
struct EnrolArguments {
    #[command(flatten)]
    user: NewUserArguments,
    /// Serve the stored keys of this existing KMS key: key id, ARN or alias.
    #[arg(long, value_parser = key_name::parse)]
    key: Option<String>,
    /// Let the user only read, which is all that MariaDB does; another user writes the keys.
    #[arg(long)]
    read_only: bool,
    /// Also let the user delete a path with its metadata, as Ceph CSI does. That destroys its
    /// versions, and `keystead stored-key restore` undoes it for 30 days.
    #[arg(long, conflicts_with = "read_only")]
    allow_destroy: bool,
}

pub async fn run(KvArguments { endpoint, command }: KvArguments) -> Result<()> {
    let KvCommand::Enrol(arguments) = command;
    let (client, name) = (endpoint.connect().await?, arguments.user.name.as_str());
    let key =
        ScopeKey::plan(&client, arguments.key.as_deref(), format!("alias/kv-mount/{name}")).await;
    let key = key.context("nothing was created")?;
    check_mount(&client, name, &key).await.context("nothing was created")?;
    let user = arguments.user.to_new_user();
    let mut setup = Setup::begin(&client, &user, &StandardError).await?;
    // The user's parts come first, because a key and a mount cannot be removed at once.
    let access_key = match setup.create_access_key().await {
        Ok(access_key) => access_key,
        Err(error) => return Err(setup.abandon(error).await),
    };
    let key_arn = match create_mount(&client, &mut setup, &key, &arguments).await {
        Ok(key_arn) => key_arn,
        Err(error) => return Err(setup.abandon(error).await),
    };
    key.add_alias(&client, &key_arn).await;
    let field = |name| json_string_field(&access_key, name);
    let token = bearer_token::of_access_key(field("AccessKeyId"), field("SecretAccessKey"));
    let address = base_url(client.endpoint())?;
    let text =
        format!("export VAULT_ADDR={}\nexport VAULT_TOKEN={token}", shlex::try_quote(&address)?);
    let result = json!({
        "Mount": name,
        "UserName": name,
        "KeyArn": key_arn,
        "VaultAddress": address,
        "VaultToken": token.as_str(),
    });
    print_result(&text, &result)
}

async fn check_mount(client: &Client, name: &str, key: &ScopeKey) -> Result<()> {
    let key_arn = match key {
        ScopeKey::Existing(arn) => arn.clone(),
        ScopeKey::New(_) => String::new(),
    };
    match api::change(client, &CheckKvMount { name: name.to_owned(), key_arn }).await {
        // A node of release 0.5.0 creates mounts, but has no such check.
        Err(error) if error_code(&error) == Some("UnknownOperationException") => Ok(()),
        answer => answer.map(drop),
    }
}

/// Returns the ARN of the mount's key.
async fn create_mount(
    client: &Client,
    setup: &mut Setup<'_>,
    key: &ScopeKey,
    arguments: &EnrolArguments,
) -> Result<String> {
    let name = arguments.user.name.to_string();
    let key_arn = match key {
        ScopeKey::Existing(arn) => arn.clone(),
        ScopeKey::New(_) => {
            setup.create_key(&ScopeKey::creation(&format!("the KV mount {name}"))).await?
        }
    };
    let mut actions = if arguments.read_only {
        vec![action::LIST, action::FETCH]
    } else {
        action::OF_KV_CLIENT.to_vec()
    };
    if arguments.allow_destroy {
        actions.push(action::DESTROY);
    }
    let actions = actions.into_iter().map(|action| action.name()).collect();
    setup.allow(&[KeyPermissions { key_arn: key_arn.clone(), actions }]).await?;
    let input = CreateKvMount { name: name.clone(), key_arn: key_arn.clone() };
    if api::change(client, &input).await?["IsNew"] == true {
        eprint_line(&format!("Created the mount {name}."));
    }
    Ok(key_arn)
}
