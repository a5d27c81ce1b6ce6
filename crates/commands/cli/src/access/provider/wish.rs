//! The options of `keystead provider connect`.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{ArgGroup, Args};
use keystead_cluster_client::key_name;
use keystead_sign_in::PublicUrl;
use keystead_terminal::output::escape_controls;
use keystead_types::Issuer;

use crate::access::options::FormatArguments;

#[derive(Args)]
#[command(group(ArgGroup::new("groups").required(true).multiple(true)))]
pub(super) struct ConnectArguments {
    /// Issuer URL of the provider, exactly as in its discovery document.
    #[arg(long, value_name = "URL", value_parser = Issuer::from_url)]
    pub issuer: Issuer,
    /// OIDC client id of the console. Give a second one if `keystead login` has its own client.
    #[arg(long = "client-id", required = true, value_name = "ID", value_parser = parse_value)]
    pub client_ids: Vec<String>,
    /// Group whose members may do everything in the account. Repeatable.
    #[arg(long, group = "groups", value_name = "GROUP", value_parser = parse_value)]
    pub administrators: Vec<String>,
    /// Group whose members may list the keys, and use those that are given to their role. Repeatable.
    #[arg(long, group = "groups", value_name = "GROUP", value_parser = parse_value)]
    pub key_users: Vec<String>,
    /// Group whose members may read all settings and the audit trail, and use no key. Repeatable.
    #[arg(long, group = "groups", value_name = "GROUP", value_parser = parse_value)]
    pub auditors: Vec<String>,
    /// Let the key users use this key: key id, ARN or alias. Repeatable.
    #[arg(long = "key", requires = "key_users", value_name = "KEY", value_parser = key_name::parse)]
    pub keys: Vec<String>,
    /// Claim that has a person's groups, such as roles; with email, each GROUP is a verified address.
    #[arg(long, default_value = "groups", value_name = "NAME", value_parser = parse_value)]
    pub claim: String,
    /// Text before the names of the roles administrators, key-users and auditors.
    #[arg(long, value_name = "TEXT")]
    pub role_prefix: Option<String>,
    /// Address at which people will open the console, for the instructions.
    #[arg(long, value_name = "URL")]
    pub console_url: Option<PublicUrl>,
    /// PEM file with the CA of the provider, if that is private.
    #[arg(long, value_name = "FILE")]
    pub issuer_ca: Option<PathBuf>,
    /// Also change this provider's existing roles: replace their groups and clients, and add keys.
    #[arg(long)]
    pub update: bool,
    /// Show the plan and the instructions, and change nothing.
    #[arg(long = "plan")]
    pub dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, conflicts_with = "dry_run")]
    pub yes: bool,
    #[command(flatten)]
    pub format: FormatArguments,
}

/// The text goes into a trust policy, where it must mean only itself.
fn parse_value(text: &str) -> Result<String> {
    ensure!(!text.is_empty() && text.trim() == text, "it is empty, or begins or ends with a space");
    ensure!(escape_controls(text) == text, "it has a control character");
    ensure!(!text.contains("${"), "a policy would take ${{ for the start of a variable");
    Ok(text.to_owned())
}
