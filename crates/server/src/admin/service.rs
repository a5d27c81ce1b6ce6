//! The calls of the admin API.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use keystead_admin_api::proto::admin_server::Admin;
use keystead_admin_api::proto::revoke_sessions_request::Of;
use keystead_admin_api::proto::{self, StatusRequest, StatusResponse};
use keystead_crypto::random;
use keystead_iam::declared::{DeclaredState, Plan, Problems, Run, StepError};
use keystead_lifecycle::cluster::{self, Credentials};
use keystead_lifecycle::seals::{FailedAttempts, UnsealGate};
use keystead_raft::{Change, ChangeError, Role};
use keystead_region::accounts::{self, NewAccount};
use keystead_region::audit::{AuditTrail, Operator, OperatorRecord, Parameters};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state::View;
use keystead_types::{AccountId, NodeId, RequestId, UnixMillis};
use tonic::transport::server::UdsConnectInfo;
use tonic::{Request, Response, Status};

use super::{fail_over, regions, repair, services, withdraw};
use crate::admin::refusal::refused;
use crate::explain::{ExplainError, Explainer};
use crate::readiness::Readiness;

/// The timeout of the read barrier, which waits for all acknowledged writes.
const READ_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum lifetime of a join token.
const MAX_JOIN_TOKEN_MS: u64 = UnixMillis::DAY;

/// Implements the admin API.
pub(super) struct AdminService {
    pub(super) readiness: Arc<Readiness>,
    audit: Arc<AuditTrail>,
    /// Recent wrong passphrases and shares, to limit guessing with `keystead break-glass`.
    pub(super) wrong_secrets: Mutex<FailedAttempts>,
}

impl AdminService {
    pub(super) fn new(readiness: Arc<Readiness>, audit: Arc<AuditTrail>) -> Self {
        Self { readiness, audit, wrong_secrets: Mutex::default() }
    }

    /// Returns the handle that seals and unseals the node. A development node has none.
    pub(super) fn unsealer(&self) -> Option<&Arc<UnsealGate>> {
        self.readiness.unsealer()
    }

    /// Writes the audit record of a call, and returns the operator. Every handler calls this first.
    pub(super) fn audit_call<T>(
        &self,
        request: &Request<T>,
        operation: &'static str,
    ) -> Result<Operator, Status> {
        let operator = operator(request);
        let operator =
            operator.ok_or_else(|| Status::unauthenticated("The caller has no name."))?;
        self.append(operation, |id| OperatorRecord::new(&operator, operation, id, clock::now()))?;
        Ok(operator)
    }

    /// Writes an additional audit record with the account and parameters of an intended change.
    pub(super) fn record(
        &self,
        operator: &Operator,
        operation: &'static str,
        account: AccountId,
        parameters: Parameters,
    ) -> Result<(), Status> {
        self.append(operation, |id| {
            OperatorRecord::new(operator, operation, id, clock::now())
                .with_account_and_parameters(account, parameters)
        })
    }

    fn append(
        &self,
        operation: &'static str,
        record: impl FnOnce(RequestId) -> OperatorRecord,
    ) -> Result<(), Status> {
        let id = random::bytes().map_err(|_| Status::internal("No randomness."))?;
        self.audit.append(&record(RequestId::from_random(id))).map_err(|error| {
            tracing::error!(%error, operation, "an admin call could not be audited");
            Status::internal("The call was not answered: the audit trail cannot be written.")
        })
    }

    /// Finds a served Region by name. An empty name selects the only Region.
    pub(super) fn region(&self, name: &str) -> Result<&Arc<RegionServer>, Status> {
        let not_started = || {
            Status::unavailable(format!(
                "the node is not ready: {}",
                self.readiness.startup_state()
            ))
        };
        let regions = self.readiness.regions().ok_or_else(not_started)?;
        let found = match (name, regions) {
            ("", [only]) => Some(only),
            ("", _) => {
                return Err(Status::invalid_argument("this node serves several Regions: name one"));
            }
            _ => regions.iter().find(|region| region.name().as_str() == name),
        };
        let unknown = || Status::not_found(format!("this node does not serve Region {name}"));
        found.ok_or_else(unknown)
    }

    /// Runs `answer` on a Region's latest View, on a blocking thread because it may be slow.
    async fn with_explainer<T: Send + 'static>(
        &self,
        region: &str,
        answer: impl FnOnce(Explainer<'_>) -> Result<T, ExplainError> + Send + 'static,
    ) -> Result<Response<T>, Status> {
        let (region, view) = self.region_after_barrier(region).await?;
        let looking =
            tokio::task::spawn_blocking(move || answer(Explainer { region: &region, view: &view }));
        let answer = looking.await.map_err(|_| Status::internal("The answer was not found."))?;
        answer.map(Response::new).map_err(|error| match error {
            ExplainError::Invalid(text) => Status::invalid_argument(text),
            ExplainError::NotFound(text) => Status::not_found(text),
        })
    }

    /// Finds a Region, and waits for a View that includes all acknowledged writes (read barrier).
    pub(super) async fn region_after_barrier(
        &self,
        region: &str,
    ) -> Result<(Arc<RegionServer>, Arc<View>), Status> {
        let region = Arc::clone(self.region(region)?);
        let newest = region.barrier(Instant::now() + READ_BARRIER_TIMEOUT).await;
        let view =
            newest.map_err(|error| Status::unavailable(error.message().unwrap_or_default()))?;
        Ok((region, view))
    }

    /// Plans the steps from a Region's latest state to the declared state.
    async fn plan(
        &self,
        region: &str,
        wanted: Option<DeclaredState>,
        prune: bool,
    ) -> Result<(Arc<RegionServer>, Plan), Status> {
        let (region, view) = self.region_after_barrier(region).await?;
        let planning = tokio::task::spawn_blocking(move || {
            let plan = Plan::new(&region, &view, &wanted.unwrap_or_default(), prune)?;
            Ok::<_, Problems>((region, plan))
        });
        let planned = planning.await.map_err(|_| Status::internal("No plan was found."))?;
        planned.map_err(|problems| Status::invalid_argument(problems.to_string()))
    }

    async fn change(
        &self,
        region: &str,
        change: impl FnOnce(&RegionServer) -> Result<Change, Status>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        let region = self.region(region)?;
        match region.node().change(change(region)?).await {
            Ok(_) => Ok(Response::new(proto::ChangeResponse {})),
            Err(error @ ChangeError::NoLeader { .. }) => {
                Err(Status::unavailable(error.to_string()))
            }
            Err(error @ ChangeError::Refused(_)) => {
                Err(Status::failed_precondition(error.to_string()))
            }
        }
    }
}

/// Returns the operator that the TLS listener or the socket's peer credentials identify.
fn operator<T>(request: &Request<T>) -> Option<Operator> {
    if let Some(remote) = request.extensions().get::<Operator>() {
        return Some(remote.clone());
    }
    let peer = request.extensions().get::<UdsConnectInfo>()?.peer_cred?;
    Some(Operator::Local { user: peer.uid(), process: peer.pid() })
}

/// Finds a member by its node id, or by its name if the name is unique.
fn member(region: &RegionServer, named: &str) -> Result<NodeId, Status> {
    let members = region.node().status().members;
    let by_id = members.iter().find(|known| known.id.to_string() == named);
    let mut by_name = members.iter().filter(|known| known.member.name == named);
    match (by_id, by_name.next(), by_name.next()) {
        (Some(found), _, _) | (None, Some(found), None) => Ok(found.id),
        (None, Some(_), Some(_)) => Err(Status::invalid_argument(format!(
            "several members are named {named:?}; use the node id"
        ))),
        (None, None, _) => Err(Status::not_found(format!("no member is named {named:?}"))),
    }
}

#[tonic::async_trait]
impl Admin for AdminService {
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        self.audit_call(&request, "Status")?;
        let regions = self.readiness.regions().unwrap_or_default();
        Ok(Response::new(StatusResponse {
            version: crate::build_info::VERSION.to_owned(),
            commit: crate::build_info::commit().to_owned(),
            regions: regions.iter().map(|region| region_status(region)).collect(),
            sealed: self.unsealer().is_some_and(|unsealer| unsealer.is_waiting()),
            not_ready: self
                .readiness
                .check()
                .await
                .map_or_else(|why| why.to_string(), |()| String::new()),
        }))
    }

    async fn members(
        &self,
        request: Request<proto::MembersRequest>,
    ) -> Result<Response<proto::MembersResponse>, Status> {
        self.audit_call(&request, "Members")?;
        let region = self.region(&request.get_ref().region)?;
        let status = region.node().status();
        let majority = status.comparison.as_ref().and_then(|last| last.majority);
        let digests = status.comparison.map(|last| last.digests).unwrap_or_default();
        let digest = |id| digests.iter().find(|(member, _)| *member == id);
        let members = status.members.into_iter().map(|known| proto::Member {
            in_majority: digest(known.id)
                .zip(majority)
                .map(|((_, own), majority)| *own == majority),
            state_digest: digest(known.id).map(|(_, digest)| digest.to_string()),
            leader: status.leader == Some(known.id),
            self_: status.node_id == known.id,
            name: known.member.name,
            node_id: known.id.to_string(),
            address: known.member.address,
            voter: known.voter,
            matched: known.matched,
            answers: known.answers,
        });
        let members: Vec<_> = members.collect();
        let leader = members.iter().find(|member| member.leader).map(|leader| leader.name.clone());
        let region = region.name().to_string();
        Ok(Response::new(proto::MembersResponse { region, leader, members }))
    }

    async fn rotate_authority(
        &self,
        request: Request<proto::RotateAuthorityRequest>,
    ) -> Result<Response<proto::RotateAuthorityResponse>, Status> {
        self.audit_call(&request, "RotateAuthority")?;
        let proto::RotateAuthorityRequest { region, begin } = request.get_ref();
        let (region, view) = self.region_after_barrier(region).await?;
        let failed = |error: &dyn std::fmt::Display| Status::internal(error.to_string());
        if *begin {
            cluster::rotate_authority(&region).await.map_err(|error| failed(&error))?;
        }
        let progress = cluster::authority_progress(&region).await;
        let progress = progress.map_err(|error| failed(&error))?;
        let peers = view.region_peers().map(|peer| peer.region.to_string()).collect();
        let (done, waiting_for) = (progress.is_last && progress.behind.is_empty(), progress.behind);
        Ok(Response::new(proto::RotateAuthorityResponse { done, waiting_for, peers }))
    }

    type RepairStream = repair::RepairStream;

    async fn repair(
        &self,
        request: Request<proto::RepairRequest>,
    ) -> Result<Response<Self::RepairStream>, Status> {
        self.audit_call(&request, "Repair")?;
        let proto::RepairRequest { region, source } = request.get_ref();
        let region = self.region(region)?;
        let source = (!source.is_empty()).then(|| member(region, source)).transpose()?;
        Ok(Response::new(repair::start(Arc::clone(region), source)))
    }

    async fn promote(
        &self,
        request: Request<proto::PromoteRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "Promote")?;
        let proto::PromoteRequest { region, node } = request.get_ref();
        self.change(region, |region| Ok(Change::Promote(member(region, node)?))).await
    }

    async fn remove(
        &self,
        request: Request<proto::RemoveRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "Remove")?;
        let proto::RemoveRequest { region, node } = request.get_ref();
        self.change(region, |region| Ok(Change::Remove(member(region, node)?))).await
    }

    async fn transfer_leadership(
        &self,
        request: Request<proto::TransferLeadershipRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "TransferLeadership")?;
        let proto::TransferLeadershipRequest { region, node } = request.get_ref();
        if node.is_empty() && !self.region(region)?.node().leads() {
            return Ok(Response::new(proto::ChangeResponse {}));
        }
        let change = |region: &RegionServer| {
            let to = (!node.is_empty()).then(|| member(region, node)).transpose()?;
            Ok(Change::TransferLeader(to))
        };
        self.change(region, change).await
    }

    async fn issue_node_certificate(
        &self,
        request: Request<proto::IssueNodeCertificateRequest>,
    ) -> Result<Response<proto::IssueNodeCertificateResponse>, Status> {
        self.audit_call(&request, "IssueNodeCertificate")?;
        let region = self.region(&request.get_ref().region)?;
        let failed = |error: &dyn std::fmt::Display| Status::internal(error.to_string());
        let node = random::bytes().map_err(|error| failed(&error))?;
        let node = NodeId(u64::from_be_bytes(node));
        let credentials = Credentials::generate(node).map_err(|error| failed(&error))?;
        let admitted = cluster::admission(region, node, credentials.public_key());
        let admission = admitted.map_err(Status::failed_precondition)?;
        let roots = admission.roots.into_iter().map(|root| proto::SealedRoot {
            seal_id: root.seal_id,
            parameters: root.parameters,
            check_value: root.check_value,
            blob: root.blob,
        });
        Ok(Response::new(proto::IssueNodeCertificateResponse {
            node_id: node.to_string(),
            cluster_id: admission.realm.cluster.to_string(),
            incarnation: admission.realm.incarnation.0,
            region: admission.region.to_string(),
            certificate: admission.certificate,
            authority: admission.authority,
            key: credentials.key().to_vec(),
            roots: roots.collect(),
        }))
    }

    async fn create_join_token(
        &self,
        request: Request<proto::CreateJoinTokenRequest>,
    ) -> Result<Response<proto::CreateJoinTokenResponse>, Status> {
        self.audit_call(&request, "CreateJoinToken")?;
        let proto::CreateJoinTokenRequest { region, valid_ms, sealed_node } = request.get_ref();
        let region = self.region(region)?;
        if !(1..=MAX_JOIN_TOKEN_MS).contains(valid_ms) {
            return Err(Status::invalid_argument("a join token is valid for one day at most"));
        }
        let sealed = (!sealed_node.is_empty()).then(|| member(region, sealed_node)).transpose()?;
        let token =
            cluster::token::issue(region, clock::now().plus(*valid_ms), sealed).map_err(refused)?;
        Ok(Response::new(proto::CreateJoinTokenResponse { token: token.to_string() }))
    }

    async fn create_account(
        &self,
        request: Request<proto::CreateAccountRequest>,
    ) -> Result<Response<proto::CreateAccountResponse>, Status> {
        self.audit_call(&request, "CreateAccount")?;
        let proto::CreateAccountRequest { region, account } = request.get_ref();
        let region = self.region(region)?;
        let account = account_id(account)?;
        if region.view().account(account).is_some() {
            return Err(Status::already_exists(format!("account {account} exists already")));
        }
        let new = NewAccount::generate(account).map_err(refused)?;
        accounts::ensure_account(region, &new).await.map_err(refused)?;
        Ok(Response::new(proto::CreateAccountResponse {
            access_key_id: new.access_key_id.to_string(),
            secret_access_key: new.secret.to_string(),
        }))
    }

    async fn list_accounts(
        &self,
        request: Request<proto::ListAccountsRequest>,
    ) -> Result<Response<proto::ListAccountsResponse>, Status> {
        self.audit_call(&request, "ListAccounts")?;
        let view = self.region(&request.get_ref().region)?.view();
        let accounts = view.accounts().filter(|account| account.service.is_none());
        let accounts = accounts.map(|account| proto::Account {
            id: account.id.to_string(),
            created_ms: account.created.0,
            suspended: account.suspended,
        });
        Ok(Response::new(proto::ListAccountsResponse { accounts: accounts.collect() }))
    }

    async fn set_account_suspended(
        &self,
        request: Request<proto::SetAccountSuspendedRequest>,
    ) -> Result<Response<proto::SetAccountSuspendedResponse>, Status> {
        let suspended = request.get_ref().suspended;
        self.audit_call(&request, if suspended { "SuspendAccount" } else { "ResumeAccount" })?;
        let proto::SetAccountSuspendedRequest { region, account, .. } = request.get_ref();
        let region = self.region(region)?;
        accounts::suspend_account(region, account_id(account)?, suspended)
            .await
            .map_err(refused)?;
        Ok(Response::new(proto::SetAccountSuspendedResponse {}))
    }

    async fn revoke_sessions(
        &self,
        request: Request<proto::RevokeSessionsRequest>,
    ) -> Result<Response<proto::RevokeSessionsResponse>, Status> {
        self.audit_call(&request, "RevokeSessions")?;
        let proto::RevokeSessionsRequest { region, account, of, reached_too } =
            request.into_inner();
        let region = self.region(&region)?;
        let view = region.view();
        let role = match &of {
            Some(Of::Role(name)) => name.parse().ok(),
            _ => None,
        };
        let role = role.and_then(|name| view.role_named(account.parse().ok()?, &name));
        let reached = role.map(|role| Explainer { region, view: &view }.reachable_roles(role));
        let reached = reached.unwrap_or_default();
        let owner = match of {
            None => accounts::SessionOwner::Root,
            Some(Of::User(name)) => accounts::SessionOwner::User(name),
            Some(Of::Role(name)) => accounts::SessionOwner::Role(name),
        };
        accounts::revoke_sessions(region, account_id(&account)?, owner).await.map_err(refused)?;
        for role in reached.iter().filter(|_| reached_too) {
            let owner = accounts::SessionOwner::Role(role.name.to_string());
            accounts::revoke_sessions(region, role.account, owner).await.map_err(refused)?;
        }
        let reached = reached.iter().map(|role| role.arn().to_string()).collect();
        Ok(Response::new(proto::RevokeSessionsResponse { reached }))
    }

    async fn show_region(
        &self,
        request: Request<proto::ShowRegionRequest>,
    ) -> Result<Response<proto::RegionCard>, Status> {
        self.audit_call(&request, "ShowRegion")?;
        let region = self.region(&request.get_ref().region)?;
        regions::card(region).await.map(Response::new)
    }

    async fn add_region_peer(
        &self,
        request: Request<proto::AddRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "AddRegionPeer")?;
        let region = self.region(&request.get_ref().region)?;
        regions::add(region, request.get_ref()).await?;
        Ok(Response::new(proto::ChangeResponse {}))
    }

    async fn remove_region_peer(
        &self,
        request: Request<proto::RemoveRegionPeerRequest>,
    ) -> Result<Response<proto::ChangeResponse>, Status> {
        self.audit_call(&request, "RemoveRegionPeer")?;
        let proto::RemoveRegionPeerRequest { region, peer } = request.get_ref();
        regions::remove(self.region(region)?, peer).await?;
        Ok(Response::new(proto::ChangeResponse {}))
    }

    async fn list_region_peers(
        &self,
        request: Request<proto::ListRegionPeersRequest>,
    ) -> Result<Response<proto::ListRegionPeersResponse>, Status> {
        self.audit_call(&request, "ListRegionPeers")?;
        let region = self.region(&request.get_ref().region)?;
        Ok(Response::new(regions::list(region)))
    }

    async fn fail_over(
        &self,
        request: Request<proto::FailOverRequest>,
    ) -> Result<Response<proto::FailOverResponse>, Status> {
        let carry_out = request.get_ref().carry_out;
        self.audit_call(&request, if carry_out { "FailOver" } else { "PlanFailOver" })?;
        let (region, view) = self.region_after_barrier(&request.get_ref().region).await?;
        fail_over::run(&region, &view, request.get_ref()).await.map(Response::new)
    }

    async fn report_regions(
        &self,
        request: Request<proto::ReportRegionsRequest>,
    ) -> Result<Response<proto::ReportRegionsResponse>, Status> {
        self.audit_call(&request, "ReportRegions")?;
        let (_, view) = self.region_after_barrier(&request.get_ref().region).await?;
        Ok(Response::new(fail_over::report(&view)))
    }

    async fn add_service(
        &self,
        request: Request<proto::AddServiceRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        self.audit_call(&request, "AddService")?;
        let proto::AddServiceRequest { region, service } = request.get_ref();
        services::add(self.region(region)?, service).await.map(Response::new)
    }

    async fn list_services(
        &self,
        request: Request<proto::ListServicesRequest>,
    ) -> Result<Response<proto::ListServicesResponse>, Status> {
        self.audit_call(&request, "ListServices")?;
        let region = self.region(&request.get_ref().region)?;
        Ok(Response::new(services::list(&region.view())))
    }

    async fn set_service_suspended(
        &self,
        request: Request<proto::SetServiceSuspendedRequest>,
    ) -> Result<Response<proto::SetServiceSuspendedResponse>, Status> {
        let proto::SetServiceSuspendedRequest { region, service, suspended } = request.get_ref();
        self.audit_call(&request, if *suspended { "SuspendService" } else { "ResumeService" })?;
        services::suspend(self.region(region)?, service, *suspended).await?;
        Ok(Response::new(proto::SetServiceSuspendedResponse {}))
    }

    async fn create_service_key(
        &self,
        request: Request<proto::CreateServiceKeyRequest>,
    ) -> Result<Response<proto::ServiceKey>, Status> {
        self.audit_call(&request, "CreateServiceKey")?;
        let proto::CreateServiceKeyRequest { region, service } = request.get_ref();
        services::create_key(self.region(region)?, service).await.map(Response::new)
    }

    async fn delete_service_key(
        &self,
        request: Request<proto::DeleteServiceKeyRequest>,
    ) -> Result<Response<proto::DeleteServiceKeyResponse>, Status> {
        self.audit_call(&request, "DeleteServiceKey")?;
        let proto::DeleteServiceKeyRequest { region, service, access_key_id } = request.get_ref();
        services::delete_key(self.region(region)?, service, access_key_id).await?;
        Ok(Response::new(proto::DeleteServiceKeyResponse {}))
    }

    async fn plan_declared(
        &self,
        request: Request<proto::PlanDeclaredRequest>,
    ) -> Result<Response<proto::PlanDeclaredResponse>, Status> {
        self.audit_call(&request, "PlanDeclared")?;
        let proto::PlanDeclaredRequest { region, state, prune } = request.into_inner();
        let (_, plan) = self.plan(&region, state, prune).await?;
        Ok(Response::new(plan.to_proto()))
    }

    type ApplyDeclaredStream = BoxStream<'static, Result<proto::AppliedStep, Status>>;

    async fn apply_declared(
        &self,
        request: Request<proto::ApplyDeclaredRequest>,
    ) -> Result<Response<Self::ApplyDeclaredStream>, Status> {
        let operator = self.audit_call(&request, "ApplyDeclared")?;
        let proto::ApplyDeclaredRequest { region, state, prune, fingerprint } =
            request.into_inner();
        let (region, plan) = self.plan(&region, state, prune).await?;
        if plan.to_proto().fingerprint != fingerprint {
            return Err(Status::aborted(
                "the plan has changed since it was shown; nothing was changed",
            ));
        }
        let run = Run::new(plan, region, self.audit.clone(), operator);
        Ok(Response::new(steps(run).boxed()))
    }

    async fn explain(
        &self,
        request: Request<proto::ExplainRequest>,
    ) -> Result<Response<proto::ExplainResponse>, Status> {
        self.audit_call(&request, "Explain")?;
        let proto::ExplainRequest { region, principal, supposition } = request.into_inner();
        let asked = supposition.unwrap_or_default();
        self.with_explainer(&region, move |at| at.explain(&principal, &asked)).await
    }

    async fn who_can(
        &self,
        request: Request<proto::WhoCanRequest>,
    ) -> Result<Response<proto::WhoCanResponse>, Status> {
        self.audit_call(&request, "WhoCan")?;
        let proto::WhoCanRequest { region, supposition } = request.into_inner();
        let asked = supposition.unwrap_or_default();
        self.with_explainer(&region, move |at| at.who_can(&asked)).await
    }

    async fn erasure_status(
        &self,
        request: Request<proto::ErasureStatusRequest>,
    ) -> Result<Response<proto::ErasureStatusResponse>, Status> {
        self.audit_call(&request, "ErasureStatus")?;
        let proto::ErasureStatusRequest { region, key } = request.into_inner();
        self.with_explainer(&region, move |at| at.erasure_status(&key)).await
    }

    async fn report(
        &self,
        request: Request<proto::ReportRequest>,
    ) -> Result<Response<proto::ReportResponse>, Status> {
        self.audit_call(&request, "Report")?;
        let proto::ReportRequest { region, older_than_ms } = request.into_inner();
        self.with_explainer(&region, move |at| Ok(at.report(older_than_ms))).await
    }

    async fn withdraw_key(
        &self,
        request: Request<proto::WithdrawKeyRequest>,
    ) -> Result<Response<proto::WithdrawKeyResponse>, Status> {
        let operator = self.audit_call(&request, "WithdrawKey")?;
        let proto::WithdrawKeyRequest { region, key } = request.into_inner();
        let (region, view) = self.region_after_barrier(&region).await?;
        let record = |account, aliases| self.record(&operator, "WithdrawKey", account, aliases);
        withdraw::run(&region, &view, &key, record).await.map(Response::new)
    }
}

/// Applies a plan step by step as the stream is polled. An error ends the stream.
fn steps(run: Run) -> impl Stream<Item = Result<proto::AppliedStep, Status>> {
    stream::unfold(Some(run), async |run| {
        let mut run = run?;
        match run.next().await {
            Ok(None) => None,
            Ok(Some(taken)) => {
                let created = taken.created.map(|new| proto::RootAccessKey {
                    access_key_id: new.access_key_id.to_string(),
                    secret_access_key: new.secret.to_string(),
                });
                Some((Ok(proto::AppliedStep { step: taken.number, created }), Some(run)))
            }
            Err(error) => Some((Err(step_error_status(&error)), None)),
        }
    })
}

fn step_error_status(error: &StepError) -> Status {
    let text = error.to_string();
    match error {
        StepError::Audit(_) => Status::internal(text),
        StepError::Changed(_) | StepError::Refused(..) => Status::failed_precondition(text),
        StepError::Unacknowledged(..) => Status::unavailable(text),
    }
}

fn account_id(text: &str) -> Result<AccountId, Status> {
    text.parse().map_err(|_| Status::invalid_argument(format!("{text:?} is not an account id")))
}

fn region_status(region: &RegionServer) -> proto::RegionStatus {
    let (status, view) = (region.node().status(), region.view());
    proto::RegionStatus {
        name: region.name().to_string(),
        cluster_id: status.realm.cluster.to_string(),
        node_id: status.node_id.to_string(),
        role: role(status.role).into(),
        term: status.term,
        leader: status.leader.map(|leader| leader.to_string()),
        last_log: status.last_log,
        applied: status.applied,
        snapshot: status.snapshot.map(|(index, digest)| proto::Snapshot {
            index,
            digest: keystead_types::lower_hex(&digest),
        }),
        purged: status.purged,
        accounts: view.accounts().count() as u64,
        keys: view.key_count() as u64,
        cluster_version: view.cluster_version(),
        clock_ms: view.clock().0,
        disk_full: status.disk_full,
        failure: status.failure,
        comparison: status.comparison.as_ref().map(|last| last.verdict().as_str().to_owned()),
        compared: status.comparison.map(|last| last.index),
        diverged: status.diverged_at,
    }
}

fn role(role: Role) -> proto::Role {
    match role {
        Role::Learner => proto::Role::Learner,
        Role::Follower => proto::Role::Follower,
        Role::Candidate => proto::Role::Candidate,
        Role::Leader => proto::Role::Leader,
        Role::Stopping => proto::Role::Stopping,
    }
}
