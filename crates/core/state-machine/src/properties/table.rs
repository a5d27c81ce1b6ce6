//! The properties of each command. A new command does not compile until it has a row here.

use super::Approval::{
    Always, IfByOperator, Never, UnderDualControl, UnlessByAccount, UnlessTokenIsApproved,
};
use super::Flag::{AddsMaterial, CausesKeyEvents, ChangesIam, HasQuota, NodeEvent, Urgent};
use super::Significance::{Bookkeeping, Change, Upkeep};
use super::{Approval, Flag, Properties, Significance};
use crate::cluster_versions::*;
use crate::proto::command::Operation;
use crate::proto::{self, change_renewal};

const fn row(
    first_version: u32,
    significance: Significance,
    approval: Approval,
    flags: &'static [Flag],
) -> Properties {
    Properties { first_version, significance, approval, flags }
}

impl Operation {
    #[rustfmt::skip]
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(crate) fn properties(&self) -> Properties {
        match self {
            // The cluster
            Self::Initialise(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::CreateAuthority(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::RotateAuthority(_) => row(CA_ROTATION_VERSION, Change, IfByOperator, &[]),
            Self::AdvanceAuthority(_) => row(CA_ROTATION_VERSION, Change, IfByOperator, &[NodeEvent("AdvanceAuthorityRotation")]),
            Self::CreateAccount(_) => row(FIRST_VERSION, Change, UnderDualControl, &[ChangesIam, NodeEvent("CreateAccount")]),
            Self::RecordErased(_) => row(FIRST_VERSION, Upkeep, IfByOperator, &[]),
            Self::RaiseVersion(_) => row(FIRST_VERSION, Change, IfByOperator, &[NodeEvent("RaiseClusterVersion")]),
            Self::ChangeSeals(_) => row(FIRST_VERSION, Change, UnderDualControl, &[NodeEvent("AddSeal")]),
            Self::RotateRoot(_) => row(FIRST_VERSION, Change, UnderDualControl, &[]),
            Self::UseJoinToken(_) => row(FIRST_VERSION, Change, UnlessTokenIsApproved, &[NodeEvent("UseJoinToken")]),
            Self::BeginIncarnation(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::RotateDomainKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[NodeEvent("RotateDomainKey")]),
            Self::RewrapMaterials(_) => row(FIRST_VERSION, Upkeep, IfByOperator, &[]),
            Self::ConfirmTime(_) => row(CLOCK_LEAP_VERSION, Change, IfByOperator, &[]),
            Self::ChooseHistory(_) => row(LINEAGE_VERSION, Change, IfByOperator, &[]),
            Self::RecordDrill(_) => row(DRILL_VERSION, Change, IfByOperator, &[]),
            Self::RecordMachine(_) => row(SETUP_VERSION, Upkeep, IfByOperator, &[]),
            Self::ChangeRemovedDisks(op) => removed_disks_properties(op),
            Self::AcceptSettings(_) => row(SETUP_VERSION, Change, IfByOperator, &[]),
            Self::ResetTime(_) => row(CLOCK_LEAP_VERSION, Change, IfByOperator, &[]),
            Self::SalvageKey(_) => row(SALVAGE_VERSION, Change, IfByOperator, &[]),
            Self::SetStrictArchive(_) => row(STRICT_ARCHIVE_VERSION, Upkeep, IfByOperator, &[NodeEvent("SetStrictArchive")]),
            Self::ConfirmArchived(_) => row(STRICT_ARCHIVE_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::Tick(_) => row(FIRST_VERSION, Bookkeeping, IfByOperator, &[]),

            // Operators
            Self::SetOperatorExcluded(_) => row(OPERATORS_VERSION, Change, IfByOperator, &[]),
            Self::SetDualControl(_) => row(OPERATORS_VERSION, Change, Always, &[]),
            Self::RequestApproval(_) => row(OPERATORS_VERSION, Change, IfByOperator, &[]),
            Self::Approve(_) => row(OPERATORS_VERSION, Change, IfByOperator, &[]),
            Self::UseApproval(_) => row(OPERATORS_VERSION, Change, IfByOperator, &[]),
            Self::CancelApproval(_) => row(OPERATORS_VERSION, Change, IfByOperator, &[]),
            Self::ChangeRenewal(op) => renewal_properties(op),

            // Keys
            Self::CreateKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[HasQuota, AddsMaterial]),
            Self::CreateManagedKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[CausesKeyEvents, AddsMaterial]),
            Self::EnableKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::DisableKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[Urgent]),
            Self::UpdateKeyDescription(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::ScheduleKeyDeletion(_) => row(FIRST_VERSION, Change, IfByOperator, &[Urgent]),
            Self::CancelKeyDeletion(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::DeleteDueKeys(_) => row(FIRST_VERSION, Upkeep, IfByOperator, &[CausesKeyEvents]),
            Self::EnableKeyRotation(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::DisableKeyRotation(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::RotateKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[CausesKeyEvents, AddsMaterial]),
            Self::RotateDueKeys(_) => row(FIRST_VERSION, Change, IfByOperator, &[CausesKeyEvents]),
            Self::RecordKeyUses(_) => row(FIRST_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::ImportMaterial(_) => row(FIRST_VERSION, Change, IfByOperator, &[AddsMaterial]),
            Self::AddVaultVersions(_) => row(VAULT_MATERIAL_VERSION, Change, IfByOperator, &[AddsMaterial]),
            Self::SetMaterialsRetired(_) => row(RETIRED_MATERIAL_VERSION, Change, IfByOperator, &[Urgent]),
            Self::DeleteMaterial(_) => row(FIRST_VERSION, Change, IfByOperator, &[Urgent]),
            Self::ExpireMaterials(_) => row(FIRST_VERSION, Upkeep, IfByOperator, &[CausesKeyEvents]),
            Self::SetMinimumVersions(_) => row(TRANSIT_VERSION, Change, IfByOperator, &[Urgent]),

            // Custom key stores
            Self::CreateKeyStore(_) => row(KEY_STORES_VERSION, Change, IfByOperator, &[]),
            Self::UpdateKeyStore(_) => row(KEY_STORES_VERSION, Change, IfByOperator, &[]),
            Self::DeleteKeyStore(_) => row(KEY_STORES_VERSION, Change, IfByOperator, &[]),
            Self::SetConnection(_) => row(KEY_STORES_VERSION, Change, IfByOperator, &[NodeEvent("SetCustomKeyStoreConnection")]),

            // Aliases, tags, key policies and grants
            Self::CreateAlias(_) => row(FIRST_VERSION, Change, IfByOperator, &[HasQuota]),
            Self::UpdateAlias(_) => row(FIRST_VERSION, Change, IfByOperator, &[HasQuota]),
            Self::DeleteAlias(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::TagKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[HasQuota]),
            Self::UntagKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::PutKeyPolicy(_) => row(FIRST_VERSION, Change, UnlessByAccount, &[Urgent]),
            Self::CreateGrant(_) => row(FIRST_VERSION, Change, IfByOperator, &[HasQuota]),
            Self::RemoveGrant(_) => row(FIRST_VERSION, Change, IfByOperator, &[Urgent]),

            // Other Regions
            Self::CreateRegionIdentity(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::AddRegionPeer(_) => row(FIRST_VERSION, Change, UnderDualControl, &[]),
            Self::FollowRegionPeer(op) => followed_peer_properties(op),
            Self::RemoveRegionPeer(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::ReplicateKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::ReceiveMessages(_) => row(FIRST_VERSION, Change, IfByOperator, &[CausesKeyEvents]),
            Self::ConfirmMessages(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::Resynchronise(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::UpdatePrimaryRegion(_) => row(FIRST_VERSION, Change, IfByOperator, &[]),
            Self::FailOver(_) => row(FAILOVER_VERSION, Change, IfByOperator, &[CausesKeyEvents]),

            // The audit trail
            Self::CreateAuditKeys(_) => row(AUDIT_VERSION, Upkeep, IfByOperator, &[]),
            Self::AnchorAudit(_) => row(AUDIT_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::ReleaseChanges(_) => row(AUDIT_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::AcknowledgeGap(_) => row(ACKNOWLEDGED_GAPS_VERSION, Change, IfByOperator, &[]),
            Self::EndTrails(_) => row(TRAILS_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::ReportDelivery(_) => row(TRAILS_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::CountUsage(_) => row(TRAILS_VERSION, Bookkeeping, IfByOperator, &[]),

            // Tokens, mounts, stored keys and KMIP
            Self::RecordForwarded(_) => row(FIRST_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::CreateToken(_) => row(TRANSIT_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::RenewToken(_) => row(TRANSIT_VERSION, Bookkeeping, IfByOperator, &[]),
            Self::RevokeToken(_) => row(TRANSIT_VERSION, Change, IfByOperator, &[Urgent]),
            Self::PutMount(_) => row(TRANSIT_VERSION, Change, IfByOperator, &[]),
            Self::RemoveMount(_) => row(TRANSIT_VERSION, Change, IfByOperator, &[]),
            Self::ChangeStoredKeys(op) => stored_keys_properties(op),
            Self::EraseDueStoredKeys(_) => row(STORED_KEYS_VERSION, Change, IfByOperator, &[]),
            Self::AddKmipClient(_) => row(STORED_KEYS_VERSION, Change, IfByOperator, &[]),
            Self::RemoveKmipClient(_) => row(STORED_KEYS_VERSION, Change, IfByOperator, &[Urgent]),

            // Revocations
            Self::RepeatRevocations(_) => row(REPEATED_REVOCATIONS_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::ChangeRevocationAdvice(_) => row(REPEATED_REVOCATIONS_VERSION, Change, IfByOperator, &[]),
            Self::RevokeCredentials(_) => row(CREDENTIALS_VERSION, Change, Never, &[ChangesIam, Urgent]),
            Self::ReadmitPerson(_) => row(CREDENTIALS_VERSION, Change, IfByOperator, &[ChangesIam]),

            // IAM
            Self::CreateUser(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreateGroup(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreateManagedPolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::UpdateEntity(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeleteEntity(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::TagEntity(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::UntagEntity(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::PutInlinePolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeleteInlinePolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::AttachPolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DetachPolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::PutPermissionsBoundary(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeletePermissionsBoundary(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::AddUserToGroup(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::RemoveUserFromGroup(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreatePolicyVersion(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeletePolicyVersion(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::SetDefaultPolicyVersion(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreateAccessKey(_) => row(FIRST_VERSION, Change, UnlessByAccount, &[ChangesIam]),
            Self::UpdateAccessKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeleteAccessKey(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::SetAccountSuspended(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreateRole(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::UpdateRole(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::UpdateAssumeRolePolicy(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::RevokeSessions(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::PutRoleBoundary(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::DeleteRoleBoundary(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::CreateOidcProvider(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::AddClientId(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::RemoveClientId(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
            Self::PutThumbprints(_) => row(FIRST_VERSION, Change, IfByOperator, &[ChangesIam]),
        }
    }
}

fn renewal_properties(op: &proto::ChangeRenewal) -> Properties {
    use change_renewal::Change::{
        AddNodeIssuer, CreateOperatorIssuer, DropNodeIssuers, NoteExpiry, RecordNodeCertificate,
        RenewOperator, SetOperatorRenewal, ShortenRenewalsToMs,
    };
    let upkeep = |flags| row(RENEWAL_VERSION, Upkeep, Never, flags);
    match op.change {
        Some(SetOperatorRenewal(true)) => {
            row(RENEWAL_VERSION, Change, UnderDualControl, &[NodeEvent("EnableOperatorRenewal")])
        }
        Some(SetOperatorRenewal(false)) => row(RENEWAL_VERSION, Change, Never, &[]),
        Some(AddNodeIssuer(_)) => upkeep(&[NodeEvent("AddNodeIssuer")]),
        Some(DropNodeIssuers(_)) => upkeep(&[NodeEvent("DropNodeIssuers")]),
        Some(CreateOperatorIssuer(_)) => upkeep(&[NodeEvent("EnsureOperatorIssuer")]),
        Some(ShortenRenewalsToMs(_)) => upkeep(&[NodeEvent("ShortenOperatorRenewals")]),
        Some(RenewOperator(_) | NoteExpiry(_) | RecordNodeCertificate(_)) | None => upkeep(&[]),
    }
}

fn stored_keys_properties(op: &proto::ChangeStoredKeys) -> Properties {
    let destroys = op.updated.iter().any(|update| update.is_destroyed);
    let flags: &[Flag] = match (op.added.is_empty(), destroys) {
        (true, false) => &[],
        (true, true) => &[Urgent],
        (false, false) => &[AddsMaterial],
        (false, true) => &[AddsMaterial, Urgent],
    };
    row(STORED_KEYS_VERSION, Change, IfByOperator, flags)
}

fn removed_disks_properties(op: &proto::ChangeRemovedDisks) -> Properties {
    let significance = if op.acknowledged.is_empty() { Upkeep } else { Change };
    row(FORMER_MEMBERS_VERSION, significance, IfByOperator, &[])
}

fn followed_peer_properties(op: &proto::FollowRegionPeer) -> Properties {
    let has_moved = op.endpoints != op.earlier_endpoints;
    let flags: &[Flag] = if has_moved { &[NodeEvent("FollowRegionPeer")] } else { &[] };
    row(PEER_ENDPOINTS_VERSION, Upkeep, IfByOperator, flags)
}
