//! `keystead console`: serves the web console on this machine.

mod serve;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use clap::builder::Resettable;
use clap::{Arg, Args, Subcommand};
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::ListAccountsRequest;
use keystead_aws_client::{Client, settings};
use keystead_background::EssentialTask;
use keystead_cluster_client::{AccountAccess, Backend, OperatorAccess};
use keystead_config::parse_address;
use keystead_console::Console;
use keystead_review_api::GetCaller;
use keystead_terminal::output::{print_escaped, print_line};
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::{profile_conflict, signals};
use keystead_types::AccountId;

use crate::arguments::RegionArguments;

/// Arguments of `keystead console`.
#[derive(Args)]
#[command(mut_arg("profile", also_for_aws), args_conflicts_with_subcommands = true)]
pub struct ConsoleArguments {
    /// Loopback address for the pages; port 0 selects a free port.
    #[arg(long, default_value = "127.0.0.1:0", value_name = "ADDR", value_parser = parse_address)]
    listen: SocketAddr,
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470.
    #[arg(long, value_name = "URL")]
    endpoint_url: Option<String>,
    /// As an operator, without AWS credentials: the account to show; default: the first.
    #[arg(long, value_name = "ID", conflicts_with = "endpoint_url")]
    account: Option<AccountId>,
    #[command(flatten, next_help_heading = "Operator")]
    node: RegionArguments,
    #[command(subcommand)]
    command: Option<ConsoleCommand>,
}

#[derive(Subcommand)]
enum ConsoleCommand {
    /// Serve the console to a team, whose members sign in at an identity provider.
    Serve(Box<serve::ServeArguments>),
}

/// The console can call with the credentials of a profile, and as the operator of a local node.
fn also_for_aws(profile: Arg) -> Arg {
    let help = "Profile in ~/.aws, or the path of a profile's folder; default: KEYSTEAD_PROFILE, \
        AWS_PROFILE, else default";
    let profile = profile.conflicts_with(Resettable::Reset).conflicts_with("account");
    profile.help(help)
}

pub async fn run(arguments: ConsoleArguments) -> Result<()> {
    let ConsoleArguments { listen, endpoint_url, account, mut node, command } = arguments;
    if let Some(ConsoleCommand::Serve(arguments)) = command {
        return serve::run(*arguments).await;
    }
    harden_process();
    let profile = node.profile().map(str::to_owned);
    let region = node.region_name();
    settings::select(profile.as_deref(), Some(&region));
    // Its pages make changes. Even with `--endpoint-url`, it calls the profile's cluster as its operator.
    profile_conflict::confirm(None).await?;
    let stopped = signals::listen()?;
    if keystead_aws_client::profile_folder::current().is_none() {
        node.clear_profile();
    }
    let is_operator_named = account.is_some() || !node.is_default_node();
    let admin = match node.connect().await {
        Err(error) if is_operator_named => return Err(error),
        connected => connected.ok(),
    };
    let client = match account {
        Some(_) => None,
        None => match find_client(endpoint_url.as_deref()).await {
            Err(error) if admin.is_some() && endpoint_url.is_none() && profile.is_none() => {
                eprint_line(&format!(
                    "Without AWS credentials, the console changes nothing: {error:#}"
                ));
                None
            }
            found => Some(found?),
        },
    };
    let mut operator = None;
    if let Some(mut admin) = admin {
        let region = choose_region(
            &mut admin,
            client.as_ref().map_or(region.as_str(), |(client, _)| client.region()),
        )
        .await?;
        let (account, node) = (choose_account(&mut admin, &region, account).await?, Arc::new(node));
        let connect = move || {
            let node = node.clone();
            Box::pin(async move { node.connect().await }) as _
        };
        operator = Some(OperatorAccess { connect: Box::new(connect), region, account });
    }
    let who = client.as_ref().map_or("an operator", |(_, arn)| arn).to_owned();
    let backend = Backend {
        account: client.map(|(client, _)| AccountAccess::of_environment(client)),
        operator,
    };
    let (console, link) = Console::bind(listen, backend)?;
    print_escaped(&format!(
        "The console calls the cluster as {who}. This link works once; Ctrl-C ends the console."
    ))?;
    print_line(&link)?;
    tokio::select! {
        () = console.serve() => Ok(()),
        () = stopped => Ok(()),
    }
}

/// Returns a client whose credentials work, and the ARN of their owner.
async fn find_client(endpoint: Option<&str>) -> Result<(Client, String)> {
    let client = Client::from_environment(endpoint).await?;
    let backend = Backend { account: Some(AccountAccess::fixed(client.clone())), operator: None };
    let caller = backend.review(&GetCaller {}).await?;
    Ok((client, caller.arn.context("the cluster does not name the caller")?))
}

/// Returns an empty name for a node that is not started, such as a sealed one.
async fn choose_region(admin: &mut AdminClient, wanted: &str) -> Result<String> {
    let names: Vec<_> =
        admin.status().await?.regions.into_iter().map(|region| region.name).collect();
    match &names[..] {
        [] => Ok(String::new()),
        [only] if wanted.is_empty() => Ok(only.clone()),
        _ if names.iter().any(|name| name == wanted) => Ok(wanted.to_owned()),
        _ => bail!(
            "the operator's node serves {}; choose the Region with --region",
            names.join(" and ")
        ),
    }
}

async fn choose_account(
    admin: &mut AdminClient,
    region: &str,
    wanted: Option<AccountId>,
) -> Result<String> {
    let listed = admin
        .api()
        .list_accounts(ListAccountsRequest { region: region.to_owned() })
        .await
        .into_message();
    // A sealed node lists no accounts, but the page of the cluster works.
    let Ok(listed) = listed else { return Ok(wanted.map_or("0".repeat(12), |id| id.to_string())) };
    let ids: Vec<_> = listed.accounts.into_iter().map(|account| account.id).collect();
    let chosen = wanted
        .map(|id| id.to_string())
        .or(ids.first().cloned())
        .context("the cluster has no account")?;
    ensure!(ids.contains(&chosen), "there is no account {chosen}");
    Ok(chosen)
}

/// Starts the console of a development node, and returns its link.
pub fn start_for_development(
    root: Client,
    account: &str,
    socket_dir: Option<&Path>,
) -> Result<String> {
    let operator = socket_dir.map(|folder| {
        let socket = folder.join(AdminSocket::FILE_NAME);
        let connect = move || {
            let socket = socket.clone();
            Box::pin(async move { Ok(AdminClient::connect_local(&socket).await?) }) as _
        };
        OperatorAccess {
            connect: Box::new(connect),
            region: root.region().to_owned(),
            account: account.to_owned(),
        }
    });
    let backend = Backend { account: Some(AccountAccess::fixed(root)), operator };
    let (console, link) = Console::bind((Ipv4Addr::LOCALHOST, 0).into(), backend)?;
    EssentialTask::DevelopmentConsole.spawn(console.serve()).detach();
    Ok(link)
}
