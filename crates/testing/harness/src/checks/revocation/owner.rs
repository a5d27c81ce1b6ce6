//! The client that acts as the account's owner and gives and revokes rights. It retries each call
//! on random nodes until the call is acknowledged, so the outcome is always known.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use fastrand::Rng;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto;
use keystead_admin_api::proto::revoke_sessions_request::Of;
use keystead_api::{Message, Wire};
use tokio::time::timeout;

use super::clock::Clock;
use crate::client::AccessKey;
use crate::cluster::{Cluster, NODES};
use crate::kms::{ApiResponse, KmsClient};
use crate::node::{ACCOUNT, REGION};
use crate::query::{QueryClient, Service};

const REQUEST_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long the owner retries one call.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RETRY_PAUSE_MS: u64 = 50;

const NOT_FOUND_CODES: [&str; 2] = ["InvalidGrantIdException", "NoSuchEntity"];

pub(super) struct AccountOwner {
    rng: Rng,
    clock: Clock,
    kms: Vec<KmsClient>,
    iam: Vec<QueryClient>,
    sts: Vec<QueryClient>,
    admin_sockets: Vec<PathBuf>,
    /// The number of retries that found their grant or IAM entity already deleted.
    pub(super) already_deleted_count: usize,
}

/// The output and the timing of an acknowledged call.
pub(super) struct AcknowledgedCall<O> {
    pub(super) output: O,
    /// When the first attempt began, in nanoseconds on the check's [`Clock`].
    pub(super) invoked_at: u64,
    pub(super) acknowledged_at: u64,
    pub(super) log_index: Option<u64>,
}

/// The state of a call across its attempts.
struct PendingCall<'a> {
    name: &'a str,
    clock: Clock,
    start: Instant,
    invoked_at: u64,
    invocation_id: String,
    /// Whether an earlier attempt ended with an unknown outcome.
    maybe_applied: bool,
    already_deleted: bool,
}

impl AccountOwner {
    /// Creates a client that signs as the root of the test account and calls KMS over `wire`.
    pub(super) fn new(cluster: &Cluster, wire: Wire, clock: Clock, rng: Rng) -> Self {
        let kms = |node| KmsClient::new(cluster.target(node, wire), wire, REQUEST_TIMEOUT);
        let query = |service| {
            let client = |node| {
                QueryClient::new(cluster.target(node, Wire::AwsJson), service, REQUEST_TIMEOUT)
            };
            (0..NODES).map(client).collect()
        };
        let (iam, sts) = (query(Service::Iam), query(Service::Sts));
        let (kms, admin_sockets) = ((0..NODES).map(kms).collect(), cluster.admin_sockets());
        Self { rng, clock, kms, iam, sts, admin_sockets, already_deleted_count: 0 }
    }

    pub(super) fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// Calls KMS, retrying until there is a definite response.
    pub(super) async fn call_kms<I: Message, O: Message>(
        &mut self,
        input: &I,
    ) -> Result<AcknowledgedCall<O>> {
        let mut pending = self.begin_call(I::NAME);
        loop {
            let node = self.rng.usize(..NODES);
            let answer = self.kms[node].call(input, &pending.invocation_id).await;
            if let Some(acknowledged) = pending.handle_response(answer)? {
                self.already_deleted_count += usize::from(pending.already_deleted);
                return Ok(acknowledged);
            }
            self.pause().await;
        }
    }

    /// Calls IAM with retries and returns the XML response.
    pub(super) async fn call_iam(
        &mut self,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<AcknowledgedCall<String>> {
        let mut pending = self.begin_call(action);
        loop {
            let node = self.rng.usize(..NODES);
            let answer = self.iam[node].call(action, parameters, &pending.invocation_id).await;
            if let Some(acknowledged) = pending.handle_response(answer)? {
                self.already_deleted_count += usize::from(pending.already_deleted);
                return Ok(acknowledged);
            }
            self.pause().await;
        }
    }

    /// Calls IAM with retries and discards the output.
    pub(super) async fn run_iam_action(
        &mut self,
        (action, parameters): &IamAction,
    ) -> Result<AcknowledgedCall<()>> {
        let parameters = parameters.iter().map(|(name, value)| (*name, &**value));
        Ok(self.call_iam(action, &parameters.collect::<Vec<_>>()).await?.without_output())
    }

    /// Calls STS with retries, signing with `access_key`.
    pub(super) async fn call_sts(
        &mut self,
        access_key: &AccessKey,
        action: &str,
        parameters: &[(&str, &str)],
    ) -> Result<String> {
        let mut pending = self.begin_call(action);
        loop {
            let node = self.rng.usize(..NODES);
            self.sts[node].set_access_key(access_key);
            let answer = self.sts[node].call(action, parameters, &pending.invocation_id).await;
            if let Some(acknowledged) = pending.handle_response(answer)? {
                return Ok(acknowledged.output);
            }
            self.pause().await;
        }
    }

    /// Revokes the sessions of a role in the test account, through the admin API of a random node.
    pub(super) async fn revoke_sessions(&mut self, role: &str) -> Result<AcknowledgedCall<()>> {
        let request = proto::RevokeSessionsRequest {
            region: REGION.into(),
            account: ACCOUNT.into(),
            of: Some(Of::Role(role.into())),
            reached_too: false,
        };
        let mut pending = self.begin_call("revoke-sessions");
        loop {
            let node = self.rng.usize(..NODES);
            let attempt = send_revoke_sessions(&self.admin_sockets[node], &request);
            let answer = match timeout(REQUEST_TIMEOUT, attempt).await {
                Ok(Ok(())) => Ok(ApiResponse { result: Ok(()), log_index: None }),
                Ok(Err(error)) => Err(error),
                Err(late) => Err(late.into()),
            };
            if let Some(acknowledged) = pending.handle_response(answer)? {
                return Ok(acknowledged);
            }
            self.pause().await;
        }
    }

    fn begin_call<'a>(&mut self, name: &'a str) -> PendingCall<'a> {
        let (clock, start) = (self.clock, Instant::now());
        let invocation = format!("{:032x}", self.rng.u128(..));
        let invoked = clock.elapsed_nanos();
        PendingCall {
            name,
            clock,
            start,
            invoked_at: invoked,
            invocation_id: invocation,
            maybe_applied: false,
            already_deleted: false,
        }
    }

    async fn pause(&mut self) {
        tokio::time::sleep(Duration::from_millis(self.rng.u64(..MAX_RETRY_PAUSE_MS))).await;
    }
}

pub(super) async fn send_revoke_sessions(
    socket: &Path,
    request: &proto::RevokeSessionsRequest,
) -> Result<()> {
    let mut admin = AdminClient::connect_local(socket).await?;
    admin.api().revoke_sessions(request.clone()).await.into_message()?;
    Ok(())
}

impl PendingCall<'_> {
    /// Returns the acknowledgement if the call has taken effect, or `None` to retry.
    fn handle_response<O: Default>(
        &mut self,
        answer: Result<ApiResponse<O>>,
    ) -> Result<Option<AcknowledgedCall<O>>> {
        let name = self.name;
        let acknowledged = |output, log_index| {
            let (invoked, acknowledged) = (self.invoked_at, self.clock.elapsed_nanos());
            Ok(Some(AcknowledgedCall {
                output,
                invoked_at: invoked,
                acknowledged_at: acknowledged,
                log_index,
            }))
        };
        let said = match answer {
            Ok(ApiResponse { result: Ok(output), log_index }) => {
                return acknowledged(output, log_index);
            }
            // The target is already deleted, so an earlier attempt took effect.
            Ok(ApiResponse { result: Err(refusal), log_index })
                if self.maybe_applied && NOT_FOUND_CODES.contains(&&*refusal.code) =>
            {
                self.already_deleted = true;
                return acknowledged(O::default(), log_index);
            }
            Ok(ApiResponse { result: Err(refusal), .. }) if !refusal.transient => {
                bail!("{name}: {}", refusal.code)
            }
            Ok(ApiResponse { result: Err(refusal), .. }) => refusal.code,
            Err(error) => format!("{error:#}"),
        };
        if self.start.elapsed() > RETRY_TIMEOUT {
            bail!("{name} did not succeed in {RETRY_TIMEOUT:?}: {said}");
        }
        self.maybe_applied = true;
        Ok(None)
    }
}

impl<O> AcknowledgedCall<O> {
    pub(super) fn without_output(self) -> AcknowledgedCall<()> {
        let Self { invoked_at: invoked, acknowledged_at: acknowledged, log_index, .. } = self;
        AcknowledgedCall {
            output: (),
            invoked_at: invoked,
            acknowledged_at: acknowledged,
            log_index,
        }
    }
}

/// An IAM action and its parameters.
pub(super) type IamAction = (&'static str, Vec<(&'static str, String)>);

pub(super) fn iam_action(action: &'static str, parameters: &[(&'static str, &str)]) -> IamAction {
    (action, parameters.iter().map(|(name, value)| (*name, (*value).to_owned())).collect())
}
