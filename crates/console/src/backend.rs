//! Calls the cluster, with AWS credentials or as an operator.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::BoxFuture;
use keystead_admin_api::client::AdminClient;
use keystead_admin_api::proto;
use keystead_audit_api::{Request, SEARCH_OPERATION, TARGET_PREFIX};
use keystead_audit_client::Transport;
use keystead_aws_client::{Client, error_code};
use keystead_review_api::{self as api, Operation};
use serde_json::Value;

const THROTTLED_ATTEMPTS: usize = 12;
const THROTTLED_DELAY: Duration = Duration::from_millis(250);

pub struct AccountAccess {
    client: Mutex<Client>,
    /// Whether the credentials are those of the environment, where `keystead login` may renew them.
    can_reload: bool,
}

impl AccountAccess {
    pub fn fixed(client: Client) -> Self {
        Self { client: Mutex::new(client), can_reload: false }
    }

    pub fn of_environment(client: Client) -> Self {
        Self { client: Mutex::new(client), can_reload: true }
    }

    async fn call(
        &self,
        service: &str,
        target: &str,
        input: &Value,
        header: Option<(&'static str, &str)>,
    ) -> Result<Value> {
        let (mut attempts, mut may_reload) = (1, self.can_reload);
        loop {
            let client = self.client.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let result = client.call_with_header(service, target, input, header).await;
            match result.as_ref().err().and_then(error_code) {
                Some("ThrottlingException") if attempts < THROTTLED_ATTEMPTS => {
                    attempts += 1;
                    tokio::time::sleep(THROTTLED_DELAY).await;
                }
                Some("ExpiredTokenException" | "UnrecognizedClientException") if may_reload => {
                    may_reload = false;
                    let renewed = client.with_reloaded_credentials().await?;
                    *self.client.lock().unwrap_or_else(PoisonError::into_inner) = renewed;
                }
                _ => return result,
            }
        }
    }
}

pub struct OperatorAccess {
    /// Each page connects anew, so the console outlives a restart of the node.
    pub connect: Box<dyn Fn() -> BoxFuture<'static, Result<AdminClient>> + Send + Sync>,
    /// Empty for the node's only Region.
    pub region: String,
    /// The account whose keys the pages show, if there are no AWS credentials.
    pub account: String,
}

/// With both kinds of access, the operator's serves only what no account can see.
pub struct Backend {
    pub account: Option<AccountAccess>,
    pub operator: Option<OperatorAccess>,
}

impl Backend {
    pub async fn review<O: Operation>(&self, input: &O) -> Result<O::Output> {
        let Some(account) = &self.account else { return self.review_as_operator(input).await };
        let target = format!("{}{}", api::TARGET_PREFIX, O::NAME);
        let output =
            match account.call(api::SERVICE, &target, &serde_json::to_value(input)?, None).await {
                Err(error) if error_code(&error) == Some("UnknownOperationException") => {
                    return Err(error.context("this needs a node of a later release of Keystead"));
                }
                output => output?,
            };
        Ok(serde_json::from_value(output)?)
    }

    pub(crate) async fn review_as_operator<O: Operation>(&self, input: &O) -> Result<O::Output> {
        let (mut admin, operator) = self.admin().await?;
        let request = proto::ReviewRequest {
            region: operator.region.clone(),
            account: operator.account.clone(),
            operation: O::NAME.to_owned(),
            json: serde_json::to_vec(input)?,
        };
        Ok(serde_json::from_slice(&admin.review(request).await?.json)?)
    }

    /// Calls KMS. With `if_policy`, PutKeyPolicy replaces only the policy of that version.
    pub(crate) async fn kms(
        &self,
        operation: &str,
        input: &Value,
        if_policy: Option<&str>,
    ) -> Result<Value> {
        let account = self
            .account
            .as_ref()
            .context("an operator only reads keys; start the console with AWS credentials")?;
        let header = if_policy.map(|version| (api::IF_POLICY_HEADER, version));
        account.call("kms", &format!("TrentService.{operation}"), input, header).await
    }

    pub(crate) async fn admin(&self) -> Result<(AdminClient, &OperatorAccess)> {
        let operator = self.operator.as_ref().context("only operators can do this")?;
        Ok(((operator.connect)().await?, operator))
    }
}

/// The audit records of the account that the console shows.
pub(crate) struct AccountTrail<'a>(pub &'a Backend);

/// The whole audit trail, for an operator.
pub(crate) struct ClusterTrail<'a>(pub &'a Backend);

impl Transport for AccountTrail<'_> {
    async fn send(&mut self, request: &Request) -> Result<Value> {
        if let Some(account) = &self.0.account {
            let target = format!("{TARGET_PREFIX}{SEARCH_OPERATION}");
            return account
                .call("cloudtrail", &target, &serde_json::to_value(request)?, None)
                .await;
        }
        let mut request = request.clone();
        if let Request::Search(search) = &mut request {
            search.filter.account =
                self.0.operator.as_ref().map(|operator| operator.account.clone());
        }
        ClusterTrail(self.0).send(&request).await
    }
}

impl Transport for ClusterTrail<'_> {
    async fn send(&mut self, request: &Request) -> Result<Value> {
        let (mut admin, operator) = self.0.admin().await?;
        let request = proto::AuditRequest {
            region: operator.region.clone(),
            json: serde_json::to_vec(request)?,
        };
        Ok(serde_json::from_slice(&admin.read_audit(request).await?.json)?)
    }
}
