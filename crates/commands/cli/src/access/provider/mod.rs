//! `keystead provider`: registers an identity provider and gives roles to its groups, and undoes that.

mod connected;
mod disconnect;
mod instructions;
mod plan;
mod roles;
mod vendor;
mod wish;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use keystead_aws_client::{Client, Route, Trust};
use keystead_sign_in::{Application, Provider, Vendor};
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, eprint_line, warn};
use serde_json::json;

use super::options::{EndpointArguments, FormatArguments};
use crate::arguments::provider::trust_of_issuer;
use disconnect::DisconnectArguments;
use instructions::Instructions;
use plan::Plan;
use wish::ConnectArguments;

/// Arguments of `keystead provider`.
#[derive(Args)]
pub struct ProviderArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: ProviderCommand,
}

#[derive(Subcommand)]
enum ProviderCommand {
    /// Register a provider, and make roles for its groups; shows its plan, and what to enter at the provider.
    Connect(Box<ConnectArguments>),
    /// List the providers of the account, with the roles that trust each and their groups.
    List(FormatArguments),
    /// Remove a provider, which revokes the sessions of its people; shows its plan first. The roles stay.
    Disconnect(DisconnectArguments),
}

pub async fn run(ProviderArguments { endpoint, command }: ProviderArguments) -> Result<()> {
    match command {
        ProviderCommand::Connect(arguments) => connect(&endpoint, *arguments).await,
        ProviderCommand::List(format) => {
            connected::print_all(&endpoint.connect().await?, format.is_json()).await
        }
        ProviderCommand::Disconnect(arguments) => {
            disconnect::run(&endpoint.connect().await?, &arguments).await
        }
    }
}

async fn connect(endpoint: &EndpointArguments, arguments: ConnectArguments) -> Result<()> {
    warn(vendor::check(Vendor::of_issuer(&arguments.issuer.url()), &arguments)?);
    let client = endpoint.connect().await?;
    let provider = check_issuer(&arguments).await.context("nothing was changed")?;
    let plan = Plan::new(&client, &arguments).await.context("nothing was changed")?;
    let is_json = arguments.format.is_json();
    let text = escape_each_line(&plan.describe());
    if is_json {
        eprint_line(&text)
    } else {
        output::print_line(&text)?
    }
    let has_changes = !arguments.dry_run && !plan.steps.is_empty();
    if has_changes {
        confirm(arguments.yes, "The provider's administrators then decide who has these roles.")?;
        carry_out(&client, &plan).await?;
    }
    let instructions = Instructions::new(&client, &arguments, &plan, &provider)?;
    if is_json {
        let result = json!({
            "Changed": has_changes,
            "Steps": Vec::from_iter(plan.steps.iter().map(|step| &step.words)),
            "ProviderArn": plan.provider_arn,
            "RoleArns": plan.role_arns,
            "RedirectUris": instructions.redirect_uris,
            "ConsoleCommand": instructions.console_command,
            "LoginCommand": instructions.login_command,
        });
        return output::print_object(true, &result);
    }
    let outcome = if has_changes { "The provider is connected." } else { "Nothing was changed." };
    output::print_line(&escape_each_line(&format!("{outcome}\n\n{}", instructions.text)))
}

fn escape_each_line(text: &str) -> String {
    Vec::from_iter(text.lines().map(output::escape_controls)).join("\n")
}

/// IAM would take any URL. A final slash too many would show only at the first sign-in.
async fn check_issuer(arguments: &ConnectArguments) -> Result<Provider> {
    let trust = trust_of_issuer(arguments.issuer_ca.as_deref(), Trust::of_other_server)?;
    let application = Application {
        issuer: arguments.issuer.url(),
        route: Route::trusting(trust),
        ..Application::default()
    };
    let provider = Provider::discover(application).await?;
    provider.endpoint("authorization_endpoint", "the sign-in of people")?;
    Ok(provider)
}

/// Stops at the first failure. So a role that another user has created since the plan gets nothing.
async fn carry_out(client: &Client, plan: &Plan) -> Result<()> {
    for (done, step) in plan.steps.iter().enumerate() {
        let fields =
            Vec::from_iter(step.fields.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        client.change_iam(step.action, &fields).await.with_context(|| match done {
            0 => "step 1 has failed".to_owned(),
            _ => format!(
                "step {} has failed, and those before it are done; repeat the command to see what remains",
                done + 1
            ),
        })?;
    }
    Ok(())
}
