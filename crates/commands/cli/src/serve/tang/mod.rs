//! `keystead tang`: the gateway with which Clevis unlocks disks, and the keys of its machines.

mod addresses;
mod aliases;
mod binding;
mod directory;
mod enrolment;
mod import;
mod keys;
mod listing;
mod removal;
mod rotation;
mod serve;

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use http::Uri;
use keystead_aws_client::Client;
use keystead_terminal::output::OutputFormat;
use keystead_terminal::{ProfileArguments, profile_conflict};
use keystead_types::tang::MachineName;

use addresses::Addresses;
use binding::BaseUrl;

/// Arguments of `keystead tang`.
#[derive(Args)]
pub struct TangArguments {
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470. `serve` takes several nodes: repeat it, or separate URLs with commas.
    #[arg(long = "endpoint-url", global = true, value_delimiter = ',', value_parser = parse_endpoint, value_name = "URL")]
    endpoints: Vec<String>,
    #[command(flatten)]
    profile: ProfileArguments,
    #[command(subcommand)]
    command: TangCommand,
}

#[derive(Subcommand)]
enum TangCommand {
    /// Serve the keys of the enrolled machines to Clevis.
    Serve(serve::ServeArguments),
    /// Create the keys of a machine, and print the command that binds its disk.
    #[command(visible_alias = "enroll")]
    Enrol {
        /// Name of the machine: letters, digits, - and _.
        name: MachineName,
        /// URL at which the machine reaches the gateway when it boots.
        #[arg(long, value_name = "URL")]
        url: BaseUrl,
        #[command(flatten)]
        addresses: Addresses,
        #[command(flatten)]
        output: Output,
    },
    /// Import the keys of a Tang server, so that its disks need no new binding.
    Import {
        /// Its directory of keys, such as /var/lib/tang or /var/db/tang.
        directory: PathBuf,
        /// Name in the URL of its disks; the keys of `default` also answer at a URL without a name.
        #[arg(long, default_value = MachineName::DEFAULT)]
        name: MachineName,
        #[command(flatten)]
        addresses: Addresses,
        #[command(flatten)]
        output: Output,
    },
    /// Give a machine new keys; its disks still unlock with the older ones.
    Rotate {
        /// Name of the machine.
        name: MachineName,
        #[command(flatten)]
        output: Output,
    },
    /// Replace the addresses from which a machine may unlock.
    #[command(mut_arg("ranges", |ranges| ranges.required_unless_present("anywhere")))]
    Allow {
        /// Name of the machine.
        name: MachineName,
        #[command(flatten)]
        addresses: Addresses,
        /// Remove the limit.
        #[arg(long, conflicts_with = "ranges")]
        anywhere: bool,
    },
    /// Disable all keys of a machine and free its name; prints their ids.
    Remove {
        /// Name of the machine.
        name: MachineName,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// List the machines, with their states and addresses.
    List(Output),
    /// Show the current and the older keys of a machine, with their thumbprints.
    Show {
        /// Name of the machine.
        name: MachineName,
        /// Print the command that binds a disk instead, for the gateway at this URL.
        #[arg(long, value_name = "URL")]
        url: Option<BaseUrl>,
        #[command(flatten)]
        output: Output,
    },
}

#[derive(Args)]
struct Output {
    /// Output format.
    #[arg(long = "output", value_enum, default_value_t = OutputFormat::Table, value_name = "OUTPUT")]
    format: OutputFormat,
}

pub async fn run(TangArguments { endpoints, profile, command }: TangArguments) -> Result<()> {
    profile.select();
    let client = async || {
        ensure!(endpoints.len() <= 1, "only `keystead tang serve` takes several endpoints");
        profile_conflict::confirm(endpoints.first().map(String::as_str)).await?;
        Client::from_environment(endpoints.first().map(String::as_str)).await
    };
    match command {
        TangCommand::Serve(arguments) => serve::run(arguments, endpoints.clone()).await,
        TangCommand::Enrol { name, url, addresses, output } => {
            let client = client().await?;
            enrolment::enrol(&client, &name, &addresses).await?;
            binding::print(&client, &name, &url, output.format).await
        }
        TangCommand::Import { directory, name, addresses, output } => {
            let (files, client) = (directory::read(&directory)?, client().await?);
            import::run(&client, &name, &files, &addresses).await?;
            listing::show(&client, &name, output.format).await
        }
        TangCommand::Rotate { name, output } => {
            let client = client().await?;
            rotation::rotate(&client, &name).await?;
            listing::show(&client, &name, output.format).await
        }
        TangCommand::Allow { name, addresses, .. } => {
            addresses::replace(&client().await?, &name, &addresses).await
        }
        TangCommand::Remove { name, yes } => removal::remove(&client().await?, &name, yes).await,
        TangCommand::List(output) => listing::list(&client().await?, output.format).await,
        TangCommand::Show { name, url: Some(url), output } => {
            binding::print(&client().await?, &name, &url, output.format).await
        }
        TangCommand::Show { name, url: None, output } => {
            listing::show(&client().await?, &name, output.format).await
        }
    }
}

fn parse_endpoint(text: &str) -> Result<String> {
    let url: Option<Uri> = text.trim().parse().ok();
    let is_http = url.is_some_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    ensure!(is_http, "expected https://HOST:PORT");
    Ok(text.trim().to_owned())
}
