//! `keystead provider disconnect`.
//!
//! The roles stay, because key policies name them, and a new role of the same name would lack those keys.

use anyhow::{Context, Result, ensure};
use clap::Args;
use keystead_aws_client::{Client, UnfinishedChange};
use keystead_cluster_client::{Backend, IamLists};
use keystead_review_api::GetCaller;
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::{Issuer, OidcProviderArn};
use serde_json::json;

use super::connected::ConnectedProvider;
use super::escape_each_line;
use super::plan::find;
use crate::access::options::FormatArguments;

const DELETE: &str = "DeleteOpenIDConnectProvider";

#[derive(Args)]
pub(super) struct DisconnectArguments {
    /// Issuer URL of the provider, as `keystead provider list` shows it.
    #[arg(long, value_name = "URL", value_parser = Issuer::from_url)]
    issuer: Issuer,
    /// Show the plan, and change nothing.
    #[arg(long = "plan")]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
    #[command(flatten)]
    format: FormatArguments,
}

pub(super) async fn run(client: &Client, arguments: &DisconnectArguments) -> Result<()> {
    let caller = Backend::of_client(client).review(&GetCaller {}).await?;
    let url = arguments.issuer.url();
    let arn =
        OidcProviderArn { account: caller.account.parse()?, issuer: arguments.issuer.clone() };
    let roles = client.list_iam("ListRoles", &[], "Roles").await?;
    let provider = ConnectedProvider::read(client, arn, &roles).await?.with_context(|| {
        format!(
            "nothing was changed: account {} has no provider {url}; see `keystead provider list`",
            caller.account
        )
    })?;
    let is_own_session =
        caller.origin_issuer.or(caller.web_identity.map(|identity| identity.issuer)).as_ref()
            == Some(&url);
    ensure!(
        !is_own_session || arguments.dry_run,
        "nothing was changed: your own session is from this provider, so you could not connect it \
         again. Use an administrator's profile with an access key"
    );
    let plan = escape_each_line(&describe(&provider));
    let is_json = arguments.format.is_json();
    match is_json {
        true => eprint_line(&plan),
        false => output::print_line(&plan)?,
    }
    let arn = provider.arn.to_string();
    if !arguments.dry_run {
        confirm(arguments.yes, "The revoked sessions never work again.")?;
        let fields = [("OpenIDConnectProviderArn", arn.as_str())];
        client.change_iam(DELETE, &fields).await?;
        let found = find(client, "GetOpenIDConnectProvider", &fields).await;
        ensure!(
            found.context(UnfinishedChange::Done(DELETE))?.is_none(),
            "the provider was removed, but somebody has registered it again"
        );
    }
    if is_json {
        let role_arns = Vec::from_iter(provider.roles.iter().map(|role| &role.arn));
        let result =
            json!({ "Changed": !arguments.dry_run, "ProviderArn": arn, "RoleArns": role_arns });
        return output::print_object(true, &result);
    }
    output::print_line(match arguments.dry_run {
        true => "Nothing was changed.",
        false => "The provider is disconnected in this account and Region.",
    })
}

fn describe(provider: &ConnectedProvider) -> String {
    let mut text = format!(
        "The plan for account {}:\n  Remove the provider {}. Its tokens no longer give a session, \
         and all sessions that they have given are revoked.\n",
        provider.arn.account,
        provider.arn.issuer.url()
    );
    if !provider.roles.is_empty() {
        let names = Vec::from_iter(provider.roles.iter().map(|role| role.name.as_str()));
        text += &format!(
            "These roles stay with their keys, and admit their groups again if the provider is \
             connected again, also for a `keystead login` that still renews: {}.\n",
            names.join(", ")
        );
    }
    text + "Access keys and certificates that its people have created keep working. `keystead \
        credentials list` names their creators."
}
