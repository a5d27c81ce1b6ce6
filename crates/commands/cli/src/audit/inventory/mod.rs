//! `keystead audit inventory` and `keystead access unused`: what auditors ask about all keys.

pub mod keys;
pub mod unused;

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::{ListAccountsRequest, ListServicesRequest};
use keystead_cluster_client::Backend;
use keystead_terminal::prompt::eprint_line;
use keystead_types::AccountId;

use crate::audit::source::{Source, SourceArguments};

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table of the main columns.
    Table,
    /// All columns, for a spreadsheet.
    Csv,
    /// All columns, for scripts.
    Json,
}

/// Chooses the accounts, and the form of the answer.
#[derive(Args)]
#[command(mut_arg("operator_key", |key| key.requires("address")))]
#[command(mut_arg("profile", |profile| profile.help("Folder of an operator's profile, for all accounts; or an AWS profile, for its account")))]
#[command(mut_arg("endpoint_url", |url| url.help("Ask this endpoint with AWS credentials, about their account")))]
struct ScopeArguments {
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
    /// Only this account; default: all for an operator, else that of the AWS credentials.
    #[arg(long, value_name = "ID")]
    account: Option<AccountId>,
    #[command(flatten)]
    source: SourceArguments,
}

impl ScopeArguments {
    /// Returns a way to ask about each account.
    async fn connect(&self) -> Result<Vec<Backend>> {
        let wanted = self.account.map(|account| account.to_string());
        let mut source = self.source.connect().await?;
        match &mut source {
            Source::Operator(admin, region) => {
                let mut accounts = all_accounts(admin, region).await?;
                if let Some(wanted) = wanted {
                    ensure!(accounts.contains(&wanted), "there is no account {wanted}");
                    accounts = vec![wanted];
                }
                Ok(accounts.into_iter().filter_map(|account| source.backend(account)).collect())
            }
            Source::Account(client) => {
                if let Some(wanted) = wanted {
                    let own = client.account().await?;
                    ensure!(own == wanted, "these credentials can see only account {own}");
                }
                Ok(vec![Backend::of_client(client)])
            }
            Source::Files(_) => anyhow::bail!("this needs a running node"),
        }
    }
}

/// Each service has an account for its own keys.
async fn all_accounts(admin: &mut AdminClient, region: &str) -> Result<Vec<String>> {
    let request = ListAccountsRequest { region: region.to_owned() };
    let accounts = admin.api().list_accounts(request).await.into_message()?.accounts;
    let request = ListServicesRequest { region: region.to_owned() };
    let services = admin.api().list_services(request).await.into_message()?.services;
    let of_services = services.into_iter().map(|service| service.account);
    Ok(accounts.into_iter().map(|account| account.id).chain(of_services).collect())
}

/// Says on standard error how far a long command is.
struct Progress {
    last_shown: Instant,
}

impl Progress {
    const INTERVAL: Duration = Duration::from_secs(1);

    fn new() -> Self {
        Self { last_shown: Instant::now() }
    }

    fn show(&mut self, backend: &Backend, (count, total): (usize, usize)) {
        if self.last_shown.elapsed() >= Self::INTERVAL {
            let account = backend.operator.as_ref().map(|it| format!(" of account {}", it.account));
            let total = total.max(count);
            eprint_line(&format!("Read {count} of {total} keys{}.", account.unwrap_or_default()));
            self.last_shown = Instant::now();
        }
    }
}
