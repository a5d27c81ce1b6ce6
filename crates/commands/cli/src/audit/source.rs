//! Where the commands for the audit trail get their records: from a node, or from files.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use clap::builder::Resettable;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::AuditRequest;
use keystead_audit_api::client::Transport;
use keystead_audit_api::{Request, search_target};
use keystead_aws_client::{Client, endpoints, error_code, settings};
use keystead_cluster_client::{Backend, OperatorAccess};
use keystead_install::prepared::operator_profile;
use keystead_terminal::prompt::eprint_line;
use serde_json::Value;

use super::files::Files;
use crate::arguments::RegionArguments;

const THROTTLED_ATTEMPTS: usize = 40;
const THROTTLED_DELAY: Duration = Duration::from_millis(250);
const NODE_OPTIONS: [&str; 3] = ["data_dir", "config", "address"];

#[derive(Args)]
#[command(next_help_heading = "Connection")]
#[command(mut_arg("operator_key", |key| key.requires(Resettable::Reset)))]
#[command(mut_arg("profile", |profile| profile.help("Folder of an administrator's profile, for all records; or an AWS profile, for the records of its account")))]
pub struct SourceArguments {
    #[command(flatten)]
    pub region: RegionArguments,
    /// Ask this endpoint with AWS credentials, for the records of their account.
    #[arg(long, value_name = "URL", conflicts_with_all = NODE_OPTIONS)]
    endpoint_url: Option<String>,
}

#[derive(Args)]
#[command(next_help_heading = "Files in the place of a cluster")]
pub struct FileArguments {
    /// Read a plain audit file of any release, an export in JSON or a delivered file, also in gzip or zstd; may be repeated.
    #[arg(long = "file", value_name = "FILE", num_args = 1.., conflicts_with_all = NODE_OPTIONS, conflicts_with_all = ["endpoint_url", "profile"])]
    files: Vec<PathBuf>,
    /// Read the audit directory of a node, or a copy of it; may be repeated.
    #[arg(long = "directory", value_name = "DIR", conflicts_with_all = NODE_OPTIONS, conflicts_with_all = ["endpoint_url", "profile"])]
    directories: Vec<PathBuf>,
}

#[expect(clippy::large_enum_variant, reason = "a command has only one")]
pub enum Source {
    /// The admin API of a node, and the Region to ask about.
    Operator(AdminClient, String),
    Account(Client),
    Files(Files),
}

impl SourceArguments {
    /// Without options, and without a node on this machine, uses the endpoint of the environment.
    pub async fn connect(&self) -> Result<Source> {
        settings::select(self.region.profile(), Some(&self.region.region_name()));
        if self.endpoint_url.is_none()
            && let Some(profile) = self.region.profile()
        {
            if operator_profile::is_in_selected_folder() {
                return Source::operator(&self.region).await;
            }
            ensure!(
                self.region.is_default_node(),
                "--address needs the folder of an administrator's profile, and {profile} is not one"
            );
        } else if self.endpoint_url.is_none() {
            match Source::operator(&self.region).await {
                Err(error)
                    if self.region.is_default_node()
                        && is_no_node(&error)
                        && endpoints::of_service("kms").await?.is_some() =>
                {
                    eprint_line(
                        "No node runs here, so this shows only the account of the AWS credentials.",
                    );
                }
                connected => return connected,
            }
        }
        Client::from_environment(self.endpoint_url.as_deref()).await.map(Source::Account)
    }

    pub async fn open(
        &self,
        FileArguments { files, directories }: &FileArguments,
    ) -> Result<Source> {
        if files.is_empty() && directories.is_empty() {
            return self.connect().await;
        }
        Files::open(files, directories).map(Source::Files)
    }
}

/// Calls a service, and waits while the account is throttled.
pub async fn call_patiently(
    client: &Client,
    service: &str,
    target: &str,
    input: &Value,
) -> Result<Value> {
    for _ in 1..THROTTLED_ATTEMPTS {
        match client.call_service(service, target, input).await {
            Err(error) if error_code(&error) == Some("ThrottlingException") => {
                tokio::time::sleep(THROTTLED_DELAY).await;
            }
            output => return output,
        }
    }
    client.call_service(service, target, input).await
}

fn is_no_node(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(AdminClientError::NoNode { .. } | AdminClientError::NotOnNode)
    )
}

impl Source {
    pub async fn operator(region: &RegionArguments) -> Result<Self> {
        Ok(Self::Operator(region.connect().await?, region.region_name()))
    }

    /// Returns a way to ask about an account. AWS credentials can ask only about their own.
    pub fn backend(&self, account: String) -> Option<Backend> {
        match self {
            Self::Operator(admin, region) => {
                let admin = admin.clone();
                let connect =
                    Box::new(move || Box::pin(std::future::ready(Ok(admin.clone()))) as _);
                let operator = OperatorAccess { connect, region: region.clone(), account };
                Some(Backend { account: None, operator: Some(operator) })
            }
            Self::Account(client) => Some(Backend::of_client(client)),
            Self::Files(_) => None,
        }
    }
}

impl Transport for Source {
    async fn send(&mut self, request: &Request) -> Result<Value> {
        match self {
            Self::Operator(client, region) => {
                let is_change = matches!(request, Request::HandOver { .. });
                let request =
                    AuditRequest { region: region.clone(), json: serde_json::to_vec(request)? };
                let response = match is_change {
                    true => client.api().audit(request).await.into_message()?,
                    false => client.read_audit(request).await?,
                };
                Ok(serde_json::from_slice(&response.json)?)
            }
            Self::Account(client) => {
                let target = search_target();
                let input = serde_json::to_value(request)?;
                call_patiently(client, keystead_audit_api::SERVICE.signing_name, &target, &input)
                    .await
            }
            Self::Files(files) => files.answer(request),
        }
    }
}
