//! The options that choose audit records.

use anyhow::{Result, bail, ensure};
use clap::Args;
use keystead_audit_api::{Filter, Search};
use keystead_cluster_client::key_name;
use keystead_config::parse_duration;
use keystead_region::clock;
use keystead_types::{AccountId, CredentialId, IpNetwork, UnixMillis};

use crate::arguments::person::PERSON_HELP;

#[derive(Args)]
#[command(next_help_heading = "Filters")]
pub struct FilterArguments {
    /// Key id, ARN or alias; an alias also stands for its present key.
    #[arg(long = "key", alias = "key-id", value_name = "KEY")]
    pub key_id: Option<String>,
    /// ARN, name or unique id of a user or role; or a person, a session, a service, an account id or `operator:NAME`.
    #[arg(long)]
    principal: Option<String>,
    #[arg(long, value_name = "NAME", help = PERSON_HELP)]
    person: Option<String>,
    /// Operation, such as Decrypt; may be repeated.
    #[arg(long = "operation", value_name = "OPERATION", value_delimiter = ',')]
    operations: Vec<String>,
    /// `success`, `error`, `denied` or an error code.
    #[arg(long)]
    result: Option<String>,
    /// Account whose records are shown.
    #[arg(long, value_name = "ID")]
    account: Option<AccountId>,
    /// Access key or certificate's fingerprint that made the request, or from which its session came.
    #[arg(long, value_name = "ID", visible_alias = "credential")]
    access_key_id: Option<String>,
    /// IP address from which the request came, or a range such as 10.1.0.0/16.
    #[arg(long, value_name = "ADDRESS", alias = "source-ip")]
    source_address: Option<IpNetwork>,
    /// Event id or request id.
    #[arg(long)]
    id: Option<String>,
    /// Only requests with an algorithm that the FIPS module does not approve.
    #[arg(long)]
    fips_unapproved: bool,
}

impl FilterArguments {
    pub fn into_filter(self) -> Filter {
        let Self {
            key_id: key,
            principal,
            person,
            operations,
            result,
            account,
            access_key_id,
            source_address,
            id,
            fips_unapproved,
        } = self;
        let result = result.map(|result| match &*result.to_ascii_lowercase() {
            "success" | "ok" => "Success".to_owned(),
            "error" | "failure" => "Error".to_owned(),
            "denied" | "accessdeniedexception" => "AccessDenied".to_owned(),
            _ => result,
        });
        let without_service = |name: String| name.rsplit(':').next().unwrap_or_default().to_owned();
        let operations = operations.into_iter().map(without_service).collect();
        let account = account.map(|account| account.to_string());
        let access_key_id =
            access_key_id.map(|id| id.parse::<CredentialId>().map_or(id, |id| id.to_string()));
        let alias = key.as_deref().map(key_name::complete);
        let alias = alias.filter(|alias| Some(alias) != key.as_ref());
        let filter = Filter {
            account,
            key,
            alias,
            principal,
            person,
            operations,
            result,
            access_key_id,
            id,
            fips_unapproved,
            ..Filter::default()
        };
        filter.with_source(source_address)
    }
}

#[derive(Args)]
pub struct TimeArguments {
    /// Earliest time: an age such as 2h or 30d, a date, or a time in RFC 3339.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    since: Option<u64>,
    /// Latest time, in the same forms; a date stands for its start, in UTC.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<u64>,
}

impl TimeArguments {
    pub fn into_search(self, filter: Filter) -> Result<Search> {
        let Self { since, until } = self;
        ensure!(
            since.zip(until).is_none_or(|(since, until)| since <= until),
            "--since is later than --until"
        );
        Ok(Search { filter, since, until, ..Search::default() })
    }
}

/// Returns seconds since 1970.
pub fn parse_time(text: &str) -> Result<u64> {
    if let Ok(age) = parse_duration(text) {
        return Ok(clock::now().seconds().saturating_sub(age.as_secs()));
    }
    match text.parse().or_else(|_| format!("{text}T00:00:00Z").parse()) {
        Ok(time) => Ok(UnixMillis::seconds(time)),
        Err(_) => bail!(
            "expected an age such as 90m, 2h or 30d, a date such as 2026-12-24, or 2026-12-24T18:00:00Z"
        ),
    }
}
