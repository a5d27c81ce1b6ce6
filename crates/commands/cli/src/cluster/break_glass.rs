//! `keystead break-glass`: restores access to a key or an account after a lockout.

use anyhow::Result;
use clap::Subcommand;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_admin_api::proto::break_glass_request::What;
use keystead_install::SecretArguments;
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::eprint_line;
use keystead_types::AccountId;
use serde_json::json;

use crate::access::account::print_root_access_key;
use crate::arguments::RegionArguments;
use crate::cluster::dual_control;

/// `keystead break-glass`
#[derive(Subcommand)]
pub enum BreakGlassCommand {
    /// Reset the key policy of a key to the default, which gives control to its account.
    KeyPolicy {
        #[command(flatten)]
        region: RegionArguments,
        #[command(flatten)]
        secrets: SecretArguments,
        /// Key id or ARN.
        #[arg(value_name = "KEY")]
        locked: String,
    },
    /// Create a new root access key for an account; of two, it replaces an inactive one, else the older.
    AccountRoot {
        #[command(flatten)]
        region: RegionArguments,
        #[command(flatten)]
        secrets: SecretArguments,
        /// Account id: twelve digits.
        #[arg(value_name = "ID")]
        account: AccountId,
    },
}

pub async fn run(command: BreakGlassCommand) -> Result<()> {
    let (region, secrets, what) = match &command {
        BreakGlassCommand::KeyPolicy { region, secrets, locked } => {
            (region, secrets, What::KeyPolicy(locked.clone()))
        }
        BreakGlassCommand::AccountRoot { region, secrets, account } => {
            (region, secrets, What::AccountRoot(account.to_string()))
        }
    };
    let mut client = region.connect().await?;
    // A node before 0.5.0 does not know this call, and has no dual control.
    let status = dual_control::status(&mut client, region).await;
    let secrets = match status.is_ok_and(|status| status.since_ms.is_some()) {
        true => secrets.read_files().collect::<Result<_>>()?,
        false => secrets.read_or_ask()?,
    };
    let secrets = secrets.iter().map(|secret| secret.to_string()).collect();
    let mut request = proto::BreakGlassRequest {
        region: region.region_name(),
        secrets,
        what: Some(what),
        may_delete: Some(String::new()),
    };
    let done = loop {
        let answer = client
            .root_of_trust()
            .break_glass(request.clone())
            .await
            .into_message()
            .map_err(|error| error.of_change("Repeat the command."))?;
        if answer.must_delete.is_empty() {
            break answer;
        }
        eprint_line(&format!("The new access key replaces {}.", answer.must_delete));
        request.may_delete = Some(answer.must_delete);
    };
    match command {
        BreakGlassCommand::KeyPolicy { locked, .. } => print_result(
            &format!(
                "{locked} has the default key policy again, which gives control to its account."
            ),
            &json!({ "KeyId": locked }),
        ),
        BreakGlassCommand::AccountRoot { account, .. } => {
            print_root_access_key(account, &done.access_key_id, &done.secret_access_key)
        }
    }
}
