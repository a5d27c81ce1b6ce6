//! Calls the operations for credentials, as an operator or with the credentials of an account.

use anyhow::{Result, bail, ensure};
use clap::Args;
use keystead_admin_api::client::{AdminClientError, IntoMessage};
use keystead_admin_api::proto::ReviewRequest;
use keystead_aws_client::{UnfinishedChange, error_code, may_be_done};
use keystead_types::AccountId;
use keystead_types::JsonOperation;

use crate::audit::source::{Source, SourceArguments, call_patiently};

#[derive(Args)]
#[command(mut_arg("operator_key", |key| key.requires("address")))]
#[command(mut_arg("profile", |profile| profile.help("Folder of an operator's profile, for all accounts; or an AWS profile, for its account")))]
#[command(mut_arg("endpoint_url", |url| url.help("Call this endpoint with AWS credentials, for their account")))]
pub struct ConnectionArguments {
    /// Account of the credentials; an operator needs it for a user or a person, if there are several.
    #[arg(long, value_name = "ID")]
    account: Option<AccountId>,
    #[command(flatten)]
    source: SourceArguments,
}

impl ConnectionArguments {
    /// Returns the Region that the command names, or an empty text.
    pub fn region_name(&self) -> String {
        self.source.region.region_name()
    }

    pub async fn connect(&self) -> Result<Connection> {
        let source = self.source.connect().await?;
        let account = self.account.map(|account| account.to_string());
        if let (Source::Account(client), Some(wanted)) = (&source, &account) {
            let own = client.account().await?;
            ensure!(own == *wanted, "these credentials can act only in account {own}");
        }
        Ok(Connection { source, account: account.unwrap_or_default() })
    }
}

/// This program sends only what it knows, so the node lacks the operation or one of its members.
fn is_unknown_to_node(code: &str) -> bool {
    matches!(code, "UnknownOperationException" | "SerializationException")
}

/// Whether the node may have refused the request for its form. The admin API does not tell that apart
/// from its other refusals.
pub fn may_be_invalid(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(AdminClientError::Refused(_)))
        || error_code(error) == Some("ValidationException")
}

pub struct Connection {
    source: Source,
    /// Empty if the command names none.
    account: String,
}

impl Connection {
    /// Lets an operator's further calls mean this account.
    pub fn select_account(&mut self, account: &str) {
        account.clone_into(&mut self.account);
    }

    pub async fn call<O: JsonOperation>(&mut self, input: &O) -> Result<O::Output> {
        match &mut self.source {
            Source::Operator(admin, region) => {
                let request = ReviewRequest {
                    region: region.clone(),
                    account: self.account.clone(),
                    operation: O::NAME.to_owned(),
                    json: serde_json::to_vec(input)?,
                };
                match admin.api().credentials(request).await.into_message() {
                    Err(error) if O::DECLARATION.is_change() => {
                        Err(error.of_change("Repeat this command").into())
                    }
                    answer => Ok(serde_json::from_slice(&answer?.json)?),
                }
            }
            Source::Account(client) => {
                let target = O::DECLARATION.target();
                let service = O::DECLARATION.service.signing_name;
                match call_patiently(client, service, &target, &serde_json::to_value(input)?).await
                {
                    Err(error) if error_code(&error).is_some_and(is_unknown_to_node) => {
                        Err(error.context("this needs a node of a later release of Keystead"))
                    }
                    Err(error) if O::DECLARATION.is_change() && may_be_done(&error) => {
                        Err(error.context(UnfinishedChange::Unknown(O::NAME)))
                    }
                    answer => Ok(serde_json::from_value(answer?)?),
                }
            }
            Source::Files(_) => bail!("this needs a running node"),
        }
    }
}
