//! `keystead access-key`: lists, creates, deactivates and deletes access keys.

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use keystead_access_changes::ACCESS_DENIED;
use keystead_aws_client::{Client, error_code};
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, warn};
use keystead_types::{AccessKeyId, UserName};
use serde_json::json;

use super::credential::{CredentialArguments, CredentialOutput};
use super::listing::{self, is_caller_root};
use super::options::{EndpointArguments, FormatArguments};
use crate::access::revocation_notice;

const SECRET_LENGTH: usize = 40;
/// IAM's operations take no shorter id.
const MIN_ID_LENGTH: usize = 16;
const SESSION_PREFIX: &str = "ASIA";

/// Arguments of `keystead access-key`.
#[derive(Args)]
pub struct AccessKeyArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: AccessKeyCommand,
}

#[derive(Subcommand)]
enum AccessKeyCommand {
    /// List the access keys of all users, with their last use; only the root sees the root's.
    List {
        /// List only the access keys of this user.
        #[arg(long, value_name = "NAME")]
        user: Option<UserName>,
        #[command(flatten)]
        format: FormatArguments,
    },
    /// Create another access key for a user or an application, and print the credential.
    Create {
        /// Name of the user or the application.
        user: UserName,
        #[command(flatten)]
        credential: CredentialArguments,
    },
    /// Stop an access key at once, and revoke the sessions that came from it.
    Deactivate {
        #[command(flatten)]
        target: Target,
        /// Do not ask for confirmation if it is the access key that you are using.
        #[arg(long)]
        yes: bool,
    },
    /// Let a deactivated access key work again; its old sessions stay revoked.
    Activate(Target),
    /// Delete an access key permanently; asks for confirmation.
    Delete {
        #[command(flatten)]
        target: Target,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

/// The access key that a command changes.
#[derive(Args)]
struct Target {
    /// Access key id, such as AKIAIOSFODNN7EXAMPLE.
    #[arg(value_name = "ACCESS_KEY_ID")]
    id: String,
    /// User of the access key; default: it is looked up.
    #[arg(long, value_name = "NAME")]
    user: Option<UserName>,
    #[command(flatten)]
    format: FormatArguments,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    Activate,
    Deactivate,
    Delete,
}

pub async fn run(AccessKeyArguments { endpoint, command }: AccessKeyArguments) -> Result<()> {
    let client = &endpoint.connect().await?;
    match command {
        AccessKeyCommand::List { user, format } => {
            let user = user.as_ref().map(UserName::as_str);
            listing::print_access_keys(client, user, format.is_json()).await
        }
        AccessKeyCommand::Create { user, credential } => {
            CredentialOutput::open(client, credential)?.issue(user.as_str(), None).await
        }
        AccessKeyCommand::Deactivate { target, yes } => {
            apply(client, &target, Change::Deactivate, yes).await
        }
        AccessKeyCommand::Activate(target) => apply(client, &target, Change::Activate, true).await,
        AccessKeyCommand::Delete { target, yes } => {
            apply(client, &target, Change::Delete, yes).await
        }
    }
}

async fn apply(client: &Client, target: &Target, change: Change, yes: bool) -> Result<()> {
    let id = target.id.trim();
    check_id(id)?;
    let user = match &target.user {
        Some(name) => Some(name.to_string()),
        None => find_user(client, id).await?,
    };
    let owner = user.as_ref().map_or("the account's root".into(), |name| format!("user {name}"));
    let locks_out = change != Change::Activate && id == client.credentials().access_key_id;
    if locks_out {
        let helper = match user {
            Some(_) => "another administrator can let you in again",
            None => "`keystead break-glass account-root` can let the root in again",
        };
        warn([format!("you are using this access key. Without a second one, only {helper}")]);
    }
    if locks_out || change == Change::Delete {
        let verb = if change == Change::Delete { "Delete" } else { "Deactivate" };
        confirm(yes, &format!("{verb} access key {id} of {owner}?"))?;
    }
    let status = match change {
        Change::Activate => "Active",
        Change::Deactivate => "Inactive",
        Change::Delete => "Deleted",
    };
    let mut fields = vec![("AccessKeyId", id)];
    fields.extend(user.as_deref().map(|name| ("UserName", name)));
    if change == Change::Delete {
        client.change_iam("DeleteAccessKey", &fields).await?;
    } else {
        fields.push(("Status", status));
        client.change_iam("UpdateAccessKey", &fields).await?;
    }
    if change != Change::Activate {
        revocation_notice::after_access_key(id);
    }
    if target.format.is_json() {
        let changed = json!({ "AccessKeyId": id, "UserName": user, "Status": status });
        return output::print_object(true, &changed);
    }
    output::print_escaped(&format!("Access key {id} of {owner} is {}.", status.to_lowercase()))
}

/// A secret that was given by mistake must reach neither an error message nor the audit trail.
fn check_id(id: &str) -> Result<()> {
    let may_be_secret = id.len() == SECRET_LENGTH && id.contains(char::is_lowercase);
    ensure!(
        !may_be_secret && id.len() >= MIN_ID_LENGTH && id.parse::<AccessKeyId>().is_ok(),
        "this is not an access key id; give the id that begins with AKIA, and not the secret \
         or a user's name. `keystead access-key list` shows the ids"
    );
    ensure!(
        !id.starts_with(SESSION_PREFIX),
        "{id} belongs to a session, which you can revoke with `keystead credentials revoke` or \
        `keystead account revoke-sessions`; see docs/recover/leaked-credential.md#a-session"
    );
    Ok(())
}

/// Returns the user of an access key, or `None` if it is the root's and the root is calling.
async fn find_user(client: &Client, id: &str) -> Result<Option<String>> {
    // This needs no permission. Only the ARN of the root has no slash.
    if id == client.credentials().access_key_id {
        let arn = client.caller_arn().await?;
        return Ok(arn.rsplit_once('/').map(|(_, name)| name.to_owned()));
    }
    let answer = match client.call_iam("GetAccessKeyLastUsed", &[("AccessKeyId", id)]).await {
        Err(error) if error_code(&error) == Some(ACCESS_DENIED) => {
            let advice = "the user of this access key could not be looked up; name it with --user";
            let found = listing::search_user(client, id).await.context(advice)?;
            return found.map(Some).ok_or_else(|| error.context(advice));
        }
        Err(error) if error_code(&error) == Some("NoSuchEntity") => {
            return Err(error.context(format!(
                "your account has no such access key in this Region; an operator can look for its \
                owner with `keystead audit trace {id}`"
            )));
        }
        answer => answer?,
    };
    match answer["UserName"].as_str() {
        Some(name) => Ok(Some(name.to_owned())),
        None if is_caller_root(client).await? => Ok(None),
        None => bail!(
            "{id} belongs to the account's root, and only the root can change it; see \
            docs/recover/leaked-credential.md#an-access-key-of-the-root"
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_refused_and_not_repeated() {
        assert!(check_id("AKIAIOSFODNN7EXAMPLE").is_ok());
        for secret in ["aB3d".repeat(10), "aB/+".repeat(10), format!("AKIA1:{}", "aB3d".repeat(10))]
        {
            assert!(!check_id(&secret).unwrap_err().to_string().contains("aB"));
        }
    }
}
