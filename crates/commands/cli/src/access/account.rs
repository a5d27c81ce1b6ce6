//! `keystead account`: the accounts of a cluster.

use anyhow::Result;
use clap::{Args, Subcommand};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_region::accounts::{NewAccount, lost_root_key_advice};
use keystead_terminal::output::{self, print_json_result, print_line, print_result};
use keystead_terminal::profile_conflict;
use keystead_terminal::prompt::{eprint_line, tell_at_terminal};
use keystead_types::{AccountId, UnixMillis};
use serde_json::{Value, json};

use crate::access::revocation_notice;
use crate::arguments::{NodeArguments, ShowNodeArguments};

/// The member of a JSON result that lists the access keys of the accounts that a file has created.
pub const ROOT_ACCESS_KEYS: &str = "RootAccessKeys";

/// `keystead account`
#[derive(Subcommand)]
pub enum AccountCommand {
    /// Create an account and print its root access key, which is shown only once.
    Create(AccountArguments),
    /// Suspend an account: refuse all its requests immediately; its keys are kept.
    Suspend(AccountArguments),
    /// Resume a suspended account.
    Resume(AccountArguments),
    /// Revoke all sessions issued so far of a user, a role or the root.
    RevokeSessions(RevokeSessionsArguments),
    /// List the accounts.
    List(ShowNodeArguments),
}

/// A node, and an account of it.
#[derive(Args)]
pub struct AccountArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Account id: twelve digits.
    #[arg(value_name = "ID")]
    account: AccountId,
}

/// A node, and the principal whose sessions are revoked.
#[derive(Args)]
pub struct RevokeSessionsArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Account id: twelve digits.
    #[arg(long, value_name = "ID")]
    account: AccountId,
    /// User name.
    #[arg(long, value_name = "NAME", group = "owner")]
    user: Option<String>,
    /// Role name; without --user or --role, the sessions of the root are revoked.
    #[arg(long, value_name = "NAME", group = "owner")]
    role: Option<String>,
    /// Also revoke the sessions of roles that this user or role may have assumed.
    #[arg(long, requires = "owner")]
    chained: bool,
}

impl RevokeSessionsArguments {
    async fn revoke_sessions(self) -> Result<()> {
        use proto::revoke_sessions_request::Of;
        let of = self.user.map(Of::User).or(self.role.map(Of::Role));
        let (region, account) = (String::new(), self.account.to_string());
        let chained = self.chained;
        let request = proto::RevokeSessionsRequest { region, account, of, reached_too: chained };
        let answer = self.node.connect().await?.api().revoke_sessions(request).await;
        let proto::RevokeSessionsResponse { reached, still_working } = answer.into_message()?;
        tell_at_terminal("The sessions that were issued so far are revoked.");
        revocation_notice::after_sessions(&still_working);
        let (revoked, valid) = if chained { (&*reached, &[][..]) } else { (&[][..], &*reached) };
        print_json_result(&json!({
            "AccountId": self.account.to_string(),
            "RevokedChainedRoles": revoked,
            "ValidChainedRoles": valid,
            "StillWorking": still_working,
        }))?;
        if reached.is_empty() {
            return Ok(());
        }
        print_line(if chained {
            "The sessions of these roles were revoked, too:"
        } else {
            "Sessions of these roles may have been assumed from the revoked ones and are still \
            valid; use --chained to revoke them:"
        })?;
        reached.iter().try_for_each(|role| print_line(&format!("  {role}")))
    }
}

impl AccountArguments {
    async fn set_suspended(self, suspended: bool) -> Result<()> {
        let (region, account) = (String::new(), self.account.to_string());
        let request = proto::SetAccountSuspendedRequest { region, account, suspended };
        self.node.connect().await?.api().set_account_suspended(request).await.into_message()?;
        let account = self.account.to_string();
        tell_at_terminal(&format!("Account {account} is {}.", format_status(suspended)));
        print_json_result(&json!({ "AccountId": account, "Status": format_status(suspended) }))
    }
}

/// Names the state of an account or a service.
pub fn format_status(is_suspended: bool) -> &'static str {
    if is_suspended { "suspended" } else { "active" }
}

pub async fn run(command: AccountCommand) -> Result<()> {
    let region = String::new();
    match command {
        AccountCommand::Create(AccountArguments { node, account }) => {
            let request = proto::CreateAccountRequest { region, account: account.to_string() };
            let made = node.connect().await?.api().create_account(request).await.into_message();
            let made = made.map_err(|error| error.of_change(&lost_root_key_advice(account)))?;
            print_root_access_key(account, &made.access_key_id, &made.secret_access_key)
        }
        AccountCommand::Suspend(arguments) => arguments.set_suspended(true).await,
        AccountCommand::Resume(arguments) => arguments.set_suspended(false).await,
        AccountCommand::RevokeSessions(arguments) => arguments.revoke_sessions().await,
        AccountCommand::List(ShowNodeArguments { node, output }) => {
            let request = proto::ListAccountsRequest { region };
            let found = node.connect().await?.api().list_accounts(request).await.into_message()?;
            let rows = found.accounts.into_iter().map(|found| {
                let created = UnixMillis(found.created_ms).to_string();
                let status = format_status(found.suspended);
                json!({ "AccountId": found.id, "Status": status, "Created": created })
            });
            let columns = ["AccountId", "Status", "Created"];
            output::print_rows(output, "Accounts", &columns, rows.collect())
        }
    }
}

/// Prints the root access keys of accounts that this process created.
pub fn print_root_access_keys(accounts: &[NewAccount]) -> Result<()> {
    for new in accounts {
        print_root_access_key(new.account, new.access_key_id.as_str(), &new.secret)?;
    }
    Ok(())
}

/// Prints the access key of a new account's root user, as the whole result of a command.
pub fn print_root_access_key(account: AccountId, id: &str, secret: &str) -> Result<()> {
    let (text, json) = announce_root_access_key(account, id, secret);
    print_result(&text, &json)
}

/// Says that a root access key follows. Returns it as shell `export` commands, and as JSON.
pub fn announce_root_access_key(account: AccountId, id: &str, secret: &str) -> (String, Value) {
    profile_conflict::warn_of_overridden_access_key();
    // The notice goes to standard error, so that a shell can evaluate standard output.
    eprint_line(&format!("The root access key of account {account}, which is shown only once:"));
    let json =
        json!({ "AccountId": account.to_string(), "AccessKeyId": id, "SecretAccessKey": secret });
    (format_exports(id, secret), json)
}

pub fn format_exports(id: &str, secret: &str) -> String {
    format!("export AWS_ACCESS_KEY_ID='{id}'\nexport AWS_SECRET_ACCESS_KEY='{secret}'")
}
