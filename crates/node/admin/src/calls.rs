//! Declares each call of the admin API. A call in the protos does not compile until it has a row here.
//!
//! A row has these parts:
//!
//! 1. The name of the method. The audit record has it too, unless the handler chooses another.
//! 2. The [`Access`] that a remote operator needs.
//! 3. `DualControl` if the call could give one operator the rights of an account or the root key, and
//!    otherwise `Unguarded`. The handler of a guarded call gets a [`Guard`](crate::approval::Guard).
//! 4. The handler, which is a method of `AdminService`.

use futures::future::BoxFuture;
use keystead_admin_api::proto::*;
use tonic::{Request, Response, Status};

use crate::access::{Access, Declaration};
use crate::declared_state::ApplyDeclaredStream;
use crate::repair::RepairStream;
use crate::root_of_trust::CreateBackupStream;
use crate::service::AdminService;

/// Defines `CALLS`, and implements tonic's traits by calling the handlers.
///
/// Inside `#[async_trait]`, each method has lifetime bounds of its own. The compiler then proves again
/// for each handler that the whole node is `Send`, which doubles the time to check this crate.
macro_rules! declare_calls {
    ($(service $module:ident::$service:ident streams [$($stream:ident),*] {
        $($method:ident: $access:ident, $guard:ident, $handler:ident($input:ty) -> $output:ty;)*
    })*) => {
        /// Each call, with the name of its service.
        pub(crate) const CALLS: &[(&str, Declaration)] =
            &[$($((stringify!($service), declare_calls!(@declaration $method, $access)),)*)*];

        // These functions have no lifetime bounds, so all handlers share the compiler's proofs. No
        // trait is in scope here, so a missing handler cannot resolve to the trait's own method.
        $($(fn $handler(
            service: &AdminService,
            mut request: Request<$input>,
        ) -> BoxFuture<'_, Result<Response<$output>, Status>> {
            request.extensions_mut().insert(declare_calls!(@declaration $method, $access));
            Box::pin(declare_calls!(@run $guard, service.$handler(request)))
        })*)*

        $(impl $module::$service for AdminService {
            $(type $stream = $stream;)*

            $(fn $handler<'service, 'future>(
                &'service self,
                request: Request<$input>,
            ) -> BoxFuture<'future, Result<Response<$output>, Status>>
            where
                'service: 'future,
                Self: 'future,
            {
                $handler(self, request)
            })*
        })*
    };
    (@declaration $method:ident, $access:ident) => {
        Declaration { method: stringify!($method), access: Access::$access }
    };
    (@run Unguarded, $service:ident.$handler:ident($request:ident)) => {
        $service.$handler($request)
    };
    (@run DualControl, $service:ident.$handler:ident($request:ident)) => {
        async move {
            let guard = $service.call(&$request, &$request.get_ref().region).guard()?;
            $service.$handler($request, guard).await
        }
    };
}

declare_calls! {
    service admin_server::Admin streams [RepairStream, ApplyDeclaredStream] {
        Status: Read, Unguarded, status(StatusRequest) -> StatusResponse;
        Health: Read, Unguarded, health(HealthRequest) -> HealthResponse;
        Members: Read, Unguarded, members(MembersRequest) -> MembersResponse;
        Promote: Change, Unguarded, promote(PromoteRequest) -> ChangeResponse;
        Remove: Change, Unguarded, remove(RemoveRequest) -> ChangeResponse;
        TransferLeadership: Change, Unguarded, transfer_leadership(TransferLeadershipRequest) -> ChangeResponse;
        IssueNodeCertificate: Change, DualControl, issue_node_certificate(IssueNodeCertificateRequest) -> IssueNodeCertificateResponse;
        CreateJoinToken: Change, DualControl, create_join_token(CreateJoinTokenRequest) -> CreateJoinTokenResponse;
        RotateAuthority: ReadOrChange, Unguarded, rotate_authority(RotateAuthorityRequest) -> RotateAuthorityResponse;
        Repair: Change, Unguarded, repair(RepairRequest) -> RepairStream;
        ListClockLeaps: Read, Unguarded, list_clock_leaps(ListClockLeapsRequest) -> ClockLeapsResponse;
        ConfirmTime: Change, Unguarded, confirm_time(ConfirmTimeRequest) -> ConfirmTimeResponse;
        ResetTime: Change, Unguarded, reset_time(ResetTimeRequest) -> ResetTimeResponse;
        CreateAccount: Change, DualControl, create_account(CreateAccountRequest) -> CreateAccountResponse;
        ListAccounts: Read, Unguarded, list_accounts(ListAccountsRequest) -> ListAccountsResponse;
        SetAccountSuspended: Change, Unguarded, set_account_suspended(SetAccountSuspendedRequest) -> SetAccountSuspendedResponse;
        RevokeSessions: Change, Unguarded, revoke_sessions(RevokeSessionsRequest) -> RevokeSessionsResponse;
        AddService: Change, DualControl, add_service(AddServiceRequest) -> ServiceKey;
        ListServices: Read, Unguarded, list_services(ListServicesRequest) -> ListServicesResponse;
        SetServiceSuspended: Change, Unguarded, set_service_suspended(SetServiceSuspendedRequest) -> SetServiceSuspendedResponse;
        CreateServiceKey: Change, DualControl, create_service_key(CreateServiceKeyRequest) -> ServiceKey;
        DeleteServiceKey: Change, Unguarded, delete_service_key(DeleteServiceKeyRequest) -> DeleteServiceKeyResponse;
        // The first call creates the keys of the Region.
        ShowRegion: Change, Unguarded, show_region(ShowRegionRequest) -> RegionCard;
        AddRegionPeer: Change, DualControl, add_region_peer(AddRegionPeerRequest) -> ChangeResponse;
        RemoveRegionPeer: Change, Unguarded, remove_region_peer(RemoveRegionPeerRequest) -> ChangeResponse;
        ListRegionPeers: Read, Unguarded, list_region_peers(ListRegionPeersRequest) -> ListRegionPeersResponse;
        FailOver: ReadOrChange, Unguarded, fail_over(FailOverRequest) -> FailOverResponse;
        ReportRegions: Read, Unguarded, report_regions(ReportRegionsRequest) -> ReportRegionsResponse;
        PlanDeclared: Read, Unguarded, plan_declared(PlanDeclaredRequest) -> PlanDeclaredResponse;
        ApplyDeclared: Change, DualControl, apply_declared(ApplyDeclaredRequest) -> ApplyDeclaredStream;
        Explain: Read, Unguarded, explain(ExplainRequest) -> ExplainResponse;
        WhoCan: Read, Unguarded, who_can(WhoCanRequest) -> WhoCanResponse;
        ErasureStatus: Read, Unguarded, erasure_status(ErasureStatusRequest) -> ErasureStatusResponse;
        Report: Read, Unguarded, report(ReportRequest) -> ReportResponse;
        RecordDrill: Change, Unguarded, record_drill(RecordDrillRequest) -> RecordDrillResponse;
        ShowSetup: Read, Unguarded, show_setup(SetupRequest) -> SetupResponse;
        AcceptSettings: Change, Unguarded, accept_settings(SetupRequest) -> SetupResponse;
        AcknowledgeDisk: Change, Unguarded, acknowledge_disk(AcknowledgeDiskRequest) -> AcknowledgeDiskResponse;
        AcknowledgeAuditGap: Change, Unguarded, acknowledge_audit_gap(AcknowledgeAuditGapRequest) -> AcknowledgeAuditGapResponse;
        WithdrawKey: Change, Unguarded, withdraw_key(WithdrawKeyRequest) -> WithdrawKeyResponse;
        Audit: ReadOrChange, Unguarded, audit(AuditRequest) -> AuditResponse;
        Review: Read, Unguarded, review(ReviewRequest) -> ReviewResponse;
        Credentials: ReadOrChange, Unguarded, credentials(ReviewRequest) -> ReviewResponse;
    }

    service root_of_trust_server::RootOfTrust streams [CreateBackupStream] {
        SealStatus: Read, Unguarded, seal_status(SealStatusRequest) -> SealStatusResponse;
        Unseal: Change, Unguarded, unseal(UnsealRequest) -> UnsealResponse;
        SealNode: Change, Unguarded, seal_node(SealNodeRequest) -> SealNodeResponse;
        AddSeal: Change, DualControl, add_seal(AddSealRequest) -> AddSealResponse;
        ConfirmSeal: Change, Unguarded, confirm_seal(ConfirmSealRequest) -> ConfirmSealResponse;
        RemoveSeals: Change, DualControl, remove_seals(RemoveSealsRequest) -> RemoveSealsResponse;
        DomainKeyStatus: Read, Unguarded, domain_key_status(DomainKeyStatusRequest) -> DomainKeyStatusResponse;
        RotateDomainKey: Change, Unguarded, rotate_domain_key(RotateDomainKeyRequest) -> RotateDomainKeyResponse;
        PrepareRoot: Change, DualControl, prepare_root(PrepareRootRequest) -> PrepareRootResponse;
        RotateRoot: Change, Unguarded, rotate_root(RotateRootRequest) -> RotateRootResponse;
        BreakGlass: Change, DualControl, break_glass(BreakGlassRequest) -> BreakGlassResponse;
        CreateBackup: Change, DualControl, create_backup(CreateBackupRequest) -> CreateBackupStream;
        BackupSchedule: Read, Unguarded, backup_schedule(BackupScheduleRequest) -> BackupScheduleResponse;
        SalvageKey: Change, Unguarded, salvage_key(SalvageKeyRequest) -> SalvageKeyResponse;
        RepeatRevocations: Change, Unguarded, repeat_revocations(RepeatRevocationsRequest) -> RepeatRevocationsResponse;
        DismissRevocations: Change, Unguarded, dismiss_revocations(DismissRevocationsRequest) -> DismissRevocationsResponse;
        ChooseHistory: Change, Unguarded, choose_history(ChooseHistoryRequest) -> ChooseHistoryResponse;
    }

    service operators_server::Operators streams [] {
        ListExcludedOperators: Read, Unguarded, list_excluded_operators(ListExcludedOperatorsRequest) -> ListExcludedOperatorsResponse;
        SetOperatorExcluded: Change, Unguarded, set_operator_excluded(SetOperatorExcludedRequest) -> SetOperatorExcludedResponse;
        // It gives the caller only what the caller has, for longer.
        RenewCertificate: Read, Unguarded, renew_certificate(RenewCertificateRequest) -> RenewCertificateResponse;
        SetOperatorRenewal: Change, DualControl, set_operator_renewal(SetOperatorRenewalRequest) -> SetOperatorRenewalResponse;
        DualControlStatus: Read, Unguarded, dual_control_status(DualControlStatusRequest) -> DualControlStatusResponse;
        SetDualControl: Change, DualControl, set_dual_control(SetDualControlRequest) -> SetDualControlResponse;
        Approve: Change, Unguarded, approve(ApproveRequest) -> ApproveResponse;
        CancelApproval: Change, Unguarded, cancel_approval(CancelApprovalRequest) -> CancelApprovalResponse;
        CollectShare: Change, Unguarded, collect_share(CollectShareRequest) -> CollectShareResponse;
    }
}
