//! The admin calls that exclude operators, and those of dual control.

use keystead_admin_api::proto;
use keystead_audit::Operator;
use keystead_crypto::seal::SealKind;
use keystead_crypto::seal::shares::Share;
use keystead_lifecycle::cluster::generate_next_ca;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self as state, ApprovalRequest, Reason};
use keystead_state_machine::{OPERATORS_VERSION, View, is_in_shares};
use keystead_types::lower_hex;
use tonic::{Request, Response, Status};
use zeroize::Zeroizing;

use crate::approval::Guard;
use crate::audited::describe_secrets;
use crate::errors::{change_failed, failed_precondition, internal, seal_change_failed};
use crate::guarded::Guarded;
use crate::operator_tls::check_operator_name;
use crate::service::AdminService;

impl AdminService {
    pub(crate) async fn list_excluded_operators(
        &self,
        request: Request<proto::ListExcludedOperatorsRequest>,
    ) -> Result<Response<proto::ListExcludedOperatorsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            let (_, view) = self.region_after_barrier(&input.region).await?;
            let operators = view.operators().excluded().iter().map(|one| proto::ExcludedOperator {
                name: one.name.clone(),
                since_ms: one.since_ms,
            });
            Ok(proto::ListExcludedOperatorsResponse { operators: operators.collect() })
        })
        .await
    }

    pub(crate) async fn set_operator_excluded(
        &self,
        request: Request<proto::SetOperatorExcludedRequest>,
    ) -> Result<Response<proto::SetOperatorExcludedResponse>, Status> {
        let proto::SetOperatorExcludedRequest { ref region, ref name, excluded } =
            *request.get_ref();
        let event = if excluded { "ExcludeOperator" } else { "ReadmitOperator" };
        let call = self.call(&request, region).named(event).with("operator", name);
        let caller = call.operator()?;
        call.change(async {
            check_operator_name(name)?;
            if excluded
                && certificate_name(&caller).is_some_and(|own| own.eq_ignore_ascii_case(name))
            {
                return Err(failed_precondition(
                    "this is the name of your own certificate; exclude it as another operator, or \
                     on a node",
                ));
            }
            let change = state::SetOperatorExcluded { name: name.clone(), excluded };
            propose(self.region(region)?, Operation::SetOperatorExcluded(change)).await?;
            let infos = self.region(region)?.node().member_infos().await.into_iter();
            let silent = infos.filter(|(_, info)| info.is_none()).map(|(member, _)| member.name);
            Ok(proto::SetOperatorExcludedResponse { silent_members: silent.collect() })
        })
        .await
    }

    pub(crate) async fn dual_control_status(
        &self,
        request: Request<proto::DualControlStatusRequest>,
    ) -> Result<Response<proto::DualControlStatusResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            let (_, view) = self.region_after_barrier(&input.region).await?;
            let prepared = &self.served_region(&input.region)?.prepared_seal_changes;
            let requests = view.operators().requests(view.clock());
            Ok(proto::DualControlStatusResponse {
                since_ms: view.operators().dual_control_since().map(|since| since.0),
                requests: requests.map(|request| request_to_proto(&view, request)).collect(),
                warnings: warnings(&view),
                awaited_holders: prepared.awaited_holders(),
            })
        })
        .await
    }

    pub(crate) async fn set_dual_control(
        &self,
        request: Request<proto::SetDualControlRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::SetDualControlResponse>, Status> {
        let proto::SetDualControlRequest { ref region, on } = *request.get_ref();
        let event = if on { "EnableDualControl" } else { "DisableDualControl" };
        let call = self.call(&request, region).named(event);
        call.change(async {
            let (region, view) = self.region_after_barrier(region).await?;
            if on == view.operators().has_dual_control() {
                return Ok(proto::SetDualControlResponse { warnings: warnings(&view) });
            }
            let mut change = state::SetDualControl { on, ..Default::default() };
            if on {
                require_current_members(&region, &view).await?;
                let next_ca = generate_next_ca(&region).await.map_err(internal)?;
                (change.next_ca_certificate, change.next_ca_sealed_key) =
                    (next_ca.certificate, next_ca.sealed_key);
            }
            guard.require(Guarded::DualControl { on }).await?;
            propose(&region, Operation::SetDualControl(change)).await?;
            Ok(proto::SetDualControlResponse { warnings: warnings(&region.view()) })
        })
        .await
    }

    pub(crate) async fn approve(
        &self,
        request: Request<proto::ApproveRequest>,
    ) -> Result<Response<proto::ApproveResponse>, Status> {
        // An id that is not ours may be a share that was pasted in the wrong place.
        let call = self.call(&request, &request.get_ref().region);
        let (operator, proto::ApproveRequest { region, id, share }) =
            (call.operator()?.principal_id(), request.into_inner());
        let share = Zeroizing::new(share);
        call.change(async {
            let (region, view) = self.region_after_barrier(&region).await?;
            let waiting = find_request(&view, &id)?;
            let share = verify_share(&view, waiting, &share)?;
            let (seal, number) = (share.seal_id().to_owned(), share.number().into());
            describe_secrets(&seal, &[number], Some(&lower_hex(&waiting.id)));
            let approval = Some(state::Approval { seal, share: number, operator });
            propose(
                &region,
                Operation::Approve(state::Approve { id: waiting.id.clone(), approval }),
            )
            .await?;
            let view = region.view();
            // The operator may have used the request already.
            let shares = find_request(&view, &id).ok();
            let shares = shares.and_then(|one| one.approving_shares(view.wrapped_root_keys()));
            let missing = shares.map_or(0, |shares| shares.missing());
            Ok(proto::ApproveResponse { shares_missing: missing.try_into().unwrap_or(u32::MAX) })
        })
        .await
    }

    pub(crate) async fn cancel_approval(
        &self,
        request: Request<proto::CancelApprovalRequest>,
    ) -> Result<Response<proto::CancelApprovalResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            let id = find_request(&view, &input.id)?.id.clone();
            propose(&region, Operation::CancelApproval(state::CancelApproval { id })).await?;
            Ok(proto::CancelApprovalResponse {})
        })
        .await
    }

    pub(crate) async fn collect_share(
        &self,
        request: Request<proto::CollectShareRequest>,
    ) -> Result<Response<proto::CollectShareResponse>, Status> {
        let input = request.get_ref();
        let event = if input.received.is_some() { "ConfirmShare" } else { "CollectShare" };
        let call = self.call(&request, &input.region).named(event);
        let (caller, proto::CollectShareRequest { region, received }) =
            (call.operator()?, request.into_inner());
        let received = received.map(Zeroizing::new);
        call.change(async {
            let prepared = &self.served_region(&region)?.prepared_seal_changes;
            let holder = certificate_name(&caller).ok_or_else(|| {
                failed_precondition("a holder is known by an operator's certificate; use --address")
            })?;
            let (text, description) = match &received {
                Some(text) => (text.clone(), String::new()),
                None => prepared.share_of(holder).map_err(seal_change_failed)?,
            };
            let share = Share::parse(&text).map_err(failed_precondition)?;
            describe_secrets(share.seal_id(), &[share.number().into()], None);
            if received.is_none() {
                return Ok(proto::CollectShareResponse { share: text.to_string(), description });
            }
            prepared.confirm_share(holder, &share).map_err(seal_change_failed)?;
            Ok(proto::CollectShareResponse::default())
        })
        .await
    }
}

async fn propose(region: &RegionServer, operation: Operation) -> Result<(), Status> {
    region.propose_system_checked(operation).await.map_err(change_failed)
}

fn certificate_name(operator: &Operator) -> Option<&str> {
    if let Operator::Remote { name, .. } = operator { Some(name) } else { None }
}

/// A certificate of a new member takes no command that `apply` could reject. So the members' CA is
/// replaced, which ends only when each member has applied that step, and thus knows of dual control.
async fn require_current_members(region: &RegionServer, view: &View) -> Result<(), Status> {
    if view.cluster_version() < OPERATORS_VERSION {
        return Err(failed_precondition(format!(
            "dual control needs cluster version {OPERATORS_VERSION}: upgrade all members first"
        )));
    }
    if view.ca().is_some_and(|ca| ca.is_rotating()) {
        return Err(failed_precondition(Reason::AuthorityRotating));
    }
    for (member, info) in region.node().member_infos().await {
        if info.is_none_or(|info| info.max_cluster_version < OPERATORS_VERSION) {
            return Err(failed_precondition(format!(
                "member {} does not answer with a program that knows dual control; start, upgrade \
                 or remove it first",
                member.name
            )));
        }
    }
    Ok(())
}

fn find_request<'v>(view: &'v View, id: &str) -> Result<&'v ApprovalRequest, Status> {
    let mut requests = view.operators().requests(view.clock());
    let found = requests.find(|request| lower_hex(&request.id).eq_ignore_ascii_case(id));
    found.ok_or_else(|| Status::not_found(Reason::RequestNotFound.to_string()))
}

/// Each share has a check value of its own, so no node ever needs to hold several shares.
fn verify_share(view: &View, request: &ApprovalRequest, text: &str) -> Result<Share, Status> {
    let denied = |text: String| Status::permission_denied(text);
    let share = Share::parse(text).map_err(|error| denied(error.to_string()))?;
    let root = view.wrapped_root_keys().iter().find(|root| root.seal_id == share.seal_id());
    let root = root.filter(|root| request.seals.contains(&root.seal_id)).ok_or_else(|| {
        let (own, wanted) = (share.seal_id(), request.seals.join(" or "));
        denied(format!("this is a share of {own}, but the request needs shares of {wanted}"))
    })?;
    share.verify(root).map_err(|error| denied(error.to_string()))?;
    Ok(share)
}

fn request_to_proto(view: &View, request: &ApprovalRequest) -> proto::WaitingRequest {
    let shares = request.approving_shares(view.wrapped_root_keys());
    let (seal, shares, needed) =
        shares.map(|one| (one.seal, one.numbers, one.needed)).unwrap_or_default();
    proto::WaitingRequest {
        id: lower_hex(&request.id),
        operator: request.operator.clone(),
        description: request.description.clone(),
        expires_ms: request.expires_ms,
        approvers: request.approvals.iter().map(|one| one.operator.clone()).collect(),
        seal,
        shares,
        shares_needed: needed.try_into().unwrap_or(u32::MAX),
    }
}

/// Names the seals with which fewer people than dual control intends can open a backup.
fn warnings(view: &View) -> Vec<String> {
    if !view.operators().has_dual_control() {
        return Vec::new();
    }
    let roots = view.wrapped_root_keys();
    let single = roots.iter().filter(|root| is_held_by_one(&root.seal_id)).map(|root| {
        format!(
            "one person with a copy of {} and a backup or a disk can read all keys",
            root.seal_id
        )
    });
    let in_shares = Vec::from_iter(roots.iter().filter(|root| is_in_shares(root)));
    let several = in_shares.iter().filter(|_| in_shares.len() > 1).map(|root| {
        format!("{} is one of several seals whose shares can approve a request", root.seal_id)
    });
    let has_old_ca = view.ca().is_some_and(|ca| ca.is_rotating());
    let old_ca = has_old_ca.then(|| "the members still trust their previous CA".to_owned());
    single.chain(several).chain(old_ca).collect()
}

/// Whether one person can have a copy of this seal.
fn is_held_by_one(seal_id: &str) -> bool {
    matches!(SealKind::from_seal_id(seal_id), Some(SealKind::Passphrase | SealKind::File))
}
