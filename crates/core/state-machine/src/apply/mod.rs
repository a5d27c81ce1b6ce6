//! Applies one command to a View. Each command has one function, grouped by topic.

mod aliases;
mod archive;
mod audit;
mod clock;
mod cluster;
mod erasures;
mod execution;
mod forward_access_calls;
mod grants;
mod iam;
mod imports;
mod key_stores;
mod keys;
mod kmip_clients;
mod last_use;
mod lineage;
mod managed_keys;
mod minimum_versions;
mod mounts;
mod operators;
mod origins;
mod people;
mod policies;
mod regions;
mod renewal;
mod repeated_revocations;
mod request_results;
mod revocations;
mod root_of_trust;
mod rotation;
mod salvage;
mod setup;
mod stored_keys;
mod tags;
mod tokens;
mod trails;
mod usage;
mod vault_versions;

use execution::{
    OpResult, Refusal, customer_key_unless_stale, done, key_unless_stale, parse_key_id,
    refuse_pending_deletion,
};

use crate::cluster_versions::{AUDIT_VERSION, CLUSTER_VERSION};
use crate::properties::{Flag, Significance, significance};
use crate::proto::command::Operation;
use crate::proto::{Command, Outcome, Reason};
use crate::quotas::Quotas;
use crate::rows::RowChange;
use crate::transition::Transition;
use crate::view::View;

pub use keys::preview_key;

#[derive(Debug)]
pub struct Applied {
    pub outcome: Outcome,
    /// The changed rows, in the order in which they were written.
    pub changes: Vec<RowChange>,
}

/// A command from a newer release. The node must stop, because its state would diverge otherwise.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "this program supports cluster version {CLUSTER_VERSION}, but the log has a command of version \
    {version}"
)]
pub struct UnknownCommand {
    version: u32,
}

/// Applies a command at a log index. The View is copy-on-write: data shared with another View is
/// copied on its first change, and the following commands change that copy in place.
///
/// # Errors
/// Returns [`UnknownCommand`] and leaves the View unchanged if the command is too new. A command
/// that the state rejects is not an error: the rejection is its [`Outcome`].
pub fn apply(view: &mut View, index: u64, command: &Command) -> Result<Applied, UnknownCommand> {
    let unknown = UnknownCommand { version: command.version };
    let operation = command.operation.as_ref().ok_or(unknown)?;
    if command.version > CLUSTER_VERSION {
        return Err(unknown);
    }
    let uninitialised = (!view.is_initialised()).then(|| view.with_applied_index(index));
    if significance(command, operation) != Significance::Bookkeeping {
        view.last_change_index = index;
    }
    let mut next = Transition::new(view, index);
    next.command_tag = request_results::short_request_id(command);
    clock::advance(&mut next, command);
    request_results::prune_expired(&mut next);
    tokens::remove_dead(&mut next, operation);
    let repeated = request_results::request_id(command);
    if let Some(outcome) = repeated.and_then(|id| next.view.first_outcome(&id)) {
        return Ok(Applied { outcome, changes: next.finish() });
    }
    let audited = command.audit.as_ref().filter(|_| next.view.cluster_version() >= AUDIT_VERSION);
    let before =
        audited.filter(|_| operation.has(Flag::CausesKeyEvents)).map(|_| next.view.clone());
    let result = execute(&mut next, command, operation);
    if result.is_ok() {
        lineage::record_change(&mut next, command, operation);
        origins::record(&mut next, command, operation);
        revocations::forget_expired(&mut next, operation);
    }
    let result = result.unwrap_or_else(Refusal::into_result);
    let mut outcome = Outcome { result: Some(result), event_id: Vec::new() };
    if let Some(audited) = audited {
        audit::record_change(&mut next, (audited, operation), before.as_ref(), &mut outcome);
    }
    if let Some(uninitialised) = uninitialised
        && !next.view.is_initialised()
    {
        // Before initialisation, the clock cannot be stored on disk. Undo its advance in memory.
        *next.view = uninitialised;
        return Ok(Applied { outcome, changes: Vec::new() });
    }
    request_results::store_result(&mut next, command, &outcome);
    Ok(Applied { outcome, changes: next.finish() })
}

fn execute(next: &mut Transition<'_>, command: &Command, operation: &Operation) -> OpResult {
    if let Operation::Initialise(initialise) = operation {
        return cluster::initialise(next, command.version, initialise);
    }
    if !next.view.is_initialised() {
        return Err(Reason::NotInitialised.into());
    }
    iam::check_author(next, command)?;
    tokens::check_author(next, command)?;
    revocations::check(next.view, command, operation)?;
    operators::check_approval(next, command, operation)?;
    let (at, quotas) = (command.authorised_at, Quotas::from_command(command));
    match operation {
        Operation::Initialise(_) => Err(Reason::AlreadyInitialised.into()),
        Operation::CreateAuthority(op) => cluster::create_ca(next, op),
        Operation::RotateAuthority(op) => cluster::start_ca_rotation(next, op),
        Operation::AdvanceAuthority(op) => cluster::advance_ca_rotation(next, op),
        Operation::CreateAccount(op) => cluster::create_account(next, op),
        Operation::CreateKey(op) => keys::create(next, command, quotas, op),
        Operation::CreateManagedKey(op) => managed_keys::create(next, op),
        Operation::EnableKey(op) => keys::enable(next, at, op),
        Operation::DisableKey(op) => keys::disable(next, at, op),
        Operation::UpdateKeyDescription(op) => keys::update_description(next, at, op),
        Operation::ScheduleKeyDeletion(op) => keys::schedule_deletion(next, at, op),
        Operation::CancelKeyDeletion(op) => keys::cancel_deletion(next, at, op),
        Operation::DeleteDueKeys(op) => keys::delete_due(next, op),
        Operation::CreateKeyStore(op) => key_stores::create(next, op),
        Operation::UpdateKeyStore(op) => key_stores::update(next, at, op),
        Operation::DeleteKeyStore(op) => key_stores::delete(next, at, op),
        Operation::SetConnection(op) => key_stores::set_connection(next, op),
        Operation::CreateAlias(op) => aliases::create(next, at, quotas, op),
        Operation::UpdateAlias(op) => aliases::update(next, at, quotas, op),
        Operation::DeleteAlias(op) => aliases::delete(next, at, op),
        Operation::TagKey(op) => tags::tag(next, at, quotas, op),
        Operation::UntagKey(op) => tags::untag(next, at, op),
        Operation::PutKeyPolicy(op) => policies::put_key_policy(next, command, op),
        Operation::CreateGrant(op) => grants::create(next, at, quotas, op),
        Operation::RemoveGrant(op) => grants::remove(next, at, op),
        Operation::EnableKeyRotation(op) => rotation::enable(next, at, op),
        Operation::DisableKeyRotation(op) => rotation::disable(next, at, op),
        Operation::RotateKey(op) => rotation::rotate(next, at, op),
        Operation::RotateDueKeys(op) => rotation::rotate_due(next, op),
        Operation::RecordKeyUses(op) => last_use::record_last_uses(next, op),
        Operation::RecordErased(op) => erasures::record_report(next, op),
        Operation::RecordForwarded(op) => forward_access_calls::record(next, op),
        Operation::RaiseVersion(op) => cluster::raise_version(next, command.version, op),
        Operation::ImportMaterial(op) => imports::import(next, at, op),
        Operation::AddVaultVersions(op) => vault_versions::add(next, at, op),
        Operation::SetMaterialsRetired(op) => vault_versions::set_retired(next, at, op),
        Operation::DeleteMaterial(op) => imports::delete(next, at, op),
        Operation::ExpireMaterials(op) => imports::expire(next, op),
        Operation::CreateRegionIdentity(op) => regions::create_identity(next, op),
        Operation::AddRegionPeer(op) => regions::add_peer(next, op),
        Operation::FollowRegionPeer(op) => regions::follow_peer(next, op),
        Operation::RemoveRegionPeer(op) => regions::remove_peer(next, op),
        Operation::ReplicateKey(op) => regions::offer_replica(next, command, op),
        Operation::ReceiveMessages(op) => regions::receive(next, command, op),
        Operation::ConfirmMessages(op) => regions::confirm(next, op),
        Operation::Resynchronise(op) => regions::resynchronise(next, op),
        Operation::UpdatePrimaryRegion(op) => regions::start_take_over(next, at, op),
        Operation::FailOver(op) => regions::fail_over(next, op),
        Operation::ChangeSeals(op) => root_of_trust::change_seals(next, op),
        Operation::RotateRoot(op) => root_of_trust::rotate_root_key(next, op),
        Operation::UseJoinToken(op) => root_of_trust::use_join_token(next, op),
        Operation::BeginIncarnation(op) => root_of_trust::begin_incarnation(next, op),
        Operation::RotateDomainKey(op) => root_of_trust::rotate_domain_key(next, op),
        Operation::RewrapMaterials(op) => root_of_trust::rewrap_materials(next, op),
        Operation::CreateAuditKeys(op) => audit::create_keys(next, op),
        Operation::AnchorAudit(op) => audit::anchor(next, op),
        Operation::ReleaseChanges(op) => audit::release(next, op),
        Operation::AcknowledgeGap(op) => trails::acknowledge_gap(next, op),
        Operation::EndTrails(op) => trails::end(next, op),
        Operation::ReportDelivery(op) => trails::report_delivery(next, op),
        Operation::CountUsage(op) => usage::count(next, op),
        Operation::ConfirmTime(op) => clock::confirm(next, op),
        Operation::ChooseHistory(op) => lineage::choose_history(next, op),
        Operation::RecordDrill(_) => cluster::record_drill(next),
        Operation::RecordMachine(op) => setup::record_machine(next, op),
        Operation::ChangeRemovedDisks(op) => setup::change_removed_disks(next, op),
        Operation::AcceptSettings(_) => setup::accept_settings(next),
        Operation::ResetTime(op) => clock::reset(next, op),
        Operation::SalvageKey(op) => salvage::add_key(next, op),
        Operation::RepeatRevocations(op) => repeated_revocations::repeat(next, op),
        Operation::ChangeRevocationAdvice(op) => repeated_revocations::change_advice(next, op),
        Operation::SetStrictArchive(op) => archive::set_strict(next, op),
        Operation::ConfirmArchived(op) => archive::confirm(next, op),
        Operation::SetOperatorExcluded(op) => operators::set_excluded(next, op),
        Operation::SetDualControl(op) => operators::set_dual_control(next, op),
        Operation::RequestApproval(op) => operators::request_approval(next, op),
        Operation::Approve(op) => operators::approve(next, op),
        Operation::UseApproval(op) => operators::use_approval(next, op),
        Operation::CancelApproval(op) => operators::cancel_approval(next, op),
        Operation::ChangeRenewal(op) => renewal::change(next, op),
        Operation::CreateToken(op) => tokens::create(next, command, op),
        Operation::RenewToken(op) => tokens::renew(next, op),
        Operation::RevokeToken(op) => tokens::revoke(next, op),
        Operation::PutMount(op) => mounts::put(next, op),
        Operation::RemoveMount(op) => mounts::remove(next, op),
        Operation::SetMinimumVersions(op) => minimum_versions::set(next, at, op),
        Operation::ChangeStoredKeys(op) => stored_keys::change(next, at, op),
        Operation::EraseDueStoredKeys(_) => stored_keys::erase_due(next),
        Operation::AddKmipClient(op) => kmip_clients::add(next, at, op),
        Operation::RemoveKmipClient(op) => kmip_clients::remove(next, op),
        Operation::RevokeCredentials(op) => revocations::revoke(next, command, op),
        Operation::ReadmitPerson(op) => revocations::readmit(next, op),
        Operation::Tick(_) => Ok(done()),
        Operation::CreateUser(op) => iam::users::create(next, at, op),
        Operation::CreateGroup(op) => iam::groups::create(next, op),
        Operation::CreateManagedPolicy(op) => iam::managed_policies::create(next, op),
        Operation::UpdateEntity(op) => iam::update(next, at, op),
        Operation::DeleteEntity(op) => iam::delete(next, at, op),
        Operation::TagEntity(op) => iam::tags::tag(next, at, op),
        Operation::UntagEntity(op) => iam::tags::untag(next, at, op),
        Operation::PutInlinePolicy(op) => iam::inline::put(next, at, op),
        Operation::DeleteInlinePolicy(op) => iam::inline::delete(next, at, op),
        Operation::AttachPolicy(op) => iam::attachments::attach(next, at, op),
        Operation::DetachPolicy(op) => iam::attachments::detach(next, at, op),
        Operation::PutPermissionsBoundary(op) => iam::boundaries::put_for_user(next, at, op),
        Operation::DeletePermissionsBoundary(op) => iam::boundaries::delete_for_user(next, at, op),
        Operation::AddUserToGroup(op) => iam::groups::add_user(next, at, op),
        Operation::RemoveUserFromGroup(op) => iam::groups::remove_user(next, at, op),
        Operation::CreatePolicyVersion(op) => iam::versions::create(next, at, op),
        Operation::DeletePolicyVersion(op) => iam::versions::delete(next, at, op),
        Operation::SetDefaultPolicyVersion(op) => iam::versions::set_default(next, at, op),
        Operation::CreateAccessKey(op) => iam::access_keys::create(next, at, op),
        Operation::UpdateAccessKey(op) => iam::access_keys::update(next, at, op),
        Operation::DeleteAccessKey(op) => iam::access_keys::delete(next, at, op),
        Operation::SetAccountSuspended(op) => iam::accounts::set_suspended(next, op),
        Operation::CreateRole(op) => iam::roles::create(next, at, op),
        Operation::UpdateRole(op) => iam::roles::update(next, at, op),
        Operation::UpdateAssumeRolePolicy(op) => iam::roles::put_trust_policy(next, at, op),
        Operation::RevokeSessions(op) => iam::sessions::revoke(next, at, op),
        Operation::PutRoleBoundary(op) => iam::boundaries::put_for_role(next, at, op),
        Operation::DeleteRoleBoundary(op) => iam::boundaries::delete_for_role(next, at, op),
        Operation::CreateOidcProvider(op) => iam::oidc_providers::create(next, op),
        Operation::AddClientId(op) => iam::oidc_providers::add_client_id(next, at, op),
        Operation::RemoveClientId(op) => iam::oidc_providers::remove_client_id(next, at, op),
        Operation::PutThumbprints(op) => iam::oidc_providers::put_thumbprints(next, at, op),
    }
}
