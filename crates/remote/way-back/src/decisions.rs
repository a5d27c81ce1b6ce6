//! The way back from each operation that changes something.
//!
//! The tests below fail for a declared action, or a call of the admin API, that has no decision.

use self::Decision::{Harmless, NoCommand, Writes};
use crate::effects::{credentials, iam, keys, operators};
use crate::event::Event;
use crate::ledger::Ledger;

#[derive(Clone, Copy)]
pub(crate) enum Decision {
    /// The operation writes settings, which can get their earlier values again.
    Writes(fn(&Event, &mut Ledger)),
    /// Why no command undoes the operation, and what to do in its place.
    NoCommand(&'static str),
    /// Nothing is left of the operation once the intruder's credentials have ended.
    Harmless,
}

/// By the names that the operations have in audit records.
#[rustfmt::skip]
const DECISIONS: &[(&[&str], Decision)] = &[
    // Keys
    (&["CreateKey"], Writes(keys::create)),
    (&["ReplicateKey"], Writes(keys::replicate)),
    (&["DeleteKey"], Writes(keys::delete)),
    (&["PutKeyPolicy"], Writes(keys::put_policy)),
    (&["EnableKey", "DisableKey", "ScheduleKeyDeletion", "CancelKeyDeletion"], Writes(keys::set_state)),
    (&["UpdateKeyDescription"], Writes(keys::set_description)),
    (&["EnableKeyRotation", "DisableKeyRotation"], Writes(keys::set_rotation)),
    (&["UpdatePrimaryRegion"], Writes(keys::set_primary_region)),
    (&["SetMinimumVersions"], Writes(keys::set_minimum_versions)),
    (&["TagResource"], Writes(keys::tag)),
    (&["UntagResource"], Writes(keys::untag)),
    // Each key that these change has a record of TagResource or UntagResource.
    (&["TagResources", "UntagResources"], Harmless),
    (&["CreateGrant"], Writes(keys::create_grant)),
    (&["RevokeGrant", "RetireGrant"], Writes(keys::end_grant)),
    (&["CreateAlias", "UpdateAlias", "DeleteAlias"], Writes(keys::change_alias)),
    (&["RotateKeyOnDemand"], NoCommand(
        "A rotation cannot be undone, and older ciphertexts still decrypt. It does harm only if the intruder has imported the new key material.")),
    (&["ImportKeyMaterial"], NoCommand(
        "The intruder may know this key material. It stays, because it may have encrypted data. Encrypt that data again under other material, and only then delete this material.")),
    (&["DeleteImportedKeyMaterial"], NoCommand(
        "Only you have a copy of the key material. Import it again with `keystead key import`.")),
    (&["RetireVaultVersions", "ReinstateVaultVersions"], NoCommand(
        "Only the transit API sets which versions decrypt. Check min_decryption_version of the key there.")),

    // Custom key stores
    (&["ConnectCustomKeyStore", "DisconnectCustomKeyStore"], Writes(keys::connect_key_store)),
    (&["CreateCustomKeyStore"], NoCommand(
        "The intruder may control this key store. It stays, because its keys may have encrypted data. Encrypt that data again under other keys, and then disconnect the store.")),
    (&["UpdateCustomKeyStore", "DeleteCustomKeyStore"], NoCommand(
        "The trail lacks the secret of a key store. Set all its settings again with `aws kms update-custom-key-store`, or create it again, before you use its keys.")),

    // Stored keys, and the transit API
    (&["DestroyStoredKey", "Destroy"], Writes(keys::destroy_stored_key)),
    (&["DestroyKvVersions"], Writes(keys::destroy_kv_versions)),
    (&["DeleteKvMetadata"], Harmless),
    (&["RestoreStoredKey"], Writes(keys::restore_stored_key)),
    (&["Create", "CreateKeyPair", "Register", "ReKey", "ImportStoredKey", "WriteKvVersion", "ImportKvVersion"], NoCommand(
        "The intruder may know this stored key. It stays, because a client may have encrypted data with it. Let the client change to a new key, and then use `keystead stored-key destroy`.")),
    (&["Activate", "Revoke", "AddAttribute", "ModifyAttribute", "DeleteAttribute"], NoCommand(
        "The trail lacks the attributes of a stored key, and KMIP has no way back to an earlier state. Check this stored key with its client.")),
    (&["DeleteKvVersions", "UndeleteKvVersions"], NoCommand(
        "No data is lost. Only a client of KV reverses this, with `vault kv undelete` or `vault kv delete`.")),
    (&["CreateMount", "TuneMount", "DeleteMount"], NoCommand(
        "Only the transit API changes its mounts. Check this one with `vault secrets list -detailed`.")),
    (&["CreateKvMount"], NoCommand(
        "The mount gives no rights of its own. If no client uses it, remove it with `vault secrets disable`.")),
    (&["RevokeToken"], NoCommand("A revoked token stays revoked. Its holder needs a new one.")),
    (&["CreateToken", "RenewToken"], Harmless),

    // IAM
    (&["CreateUser", "CreateGroup", "CreateRole", "CreatePolicy", "CreateOpenIDConnectProvider"], Writes(iam::create)),
    (&["DeleteUser", "DeleteGroup", "DeleteRole", "DeletePolicy", "DeleteOpenIDConnectProvider"], Writes(iam::delete)),
    (&["UpdateUser", "UpdateGroup", "UpdateRole", "UpdateRoleDescription"], Writes(iam::update)),
    (&["UpdateAssumeRolePolicy"], Writes(iam::set_trust)),
    (&["PutUserPolicy", "PutGroupPolicy", "PutRolePolicy", "DeleteUserPolicy", "DeleteGroupPolicy", "DeleteRolePolicy"],
        Writes(iam::set_inline_policy)),
    (&["AttachUserPolicy", "AttachGroupPolicy", "AttachRolePolicy", "AddUserToGroup", "AddClientIDToOpenIDConnectProvider"],
        Writes(iam::attach)),
    (&["DetachUserPolicy", "DetachGroupPolicy", "DetachRolePolicy", "RemoveUserFromGroup", "RemoveClientIDFromOpenIDConnectProvider"],
        Writes(iam::detach)),
    (&["PutUserPermissionsBoundary", "PutRolePermissionsBoundary", "DeleteUserPermissionsBoundary", "DeleteRolePermissionsBoundary"],
        Writes(iam::set_boundary)),
    (&["TagUser", "TagRole", "TagPolicy", "TagOpenIDConnectProvider"], Writes(iam::tag)),
    (&["UntagUser", "UntagRole", "UntagPolicy", "UntagOpenIDConnectProvider"], Writes(iam::untag)),
    (&["UpdateOpenIDConnectProviderThumbprint"], Writes(iam::set_thumbprints)),
    (&["CreatePolicyVersion"], Writes(iam::create_version)),
    (&["SetDefaultPolicyVersion"], Writes(iam::set_default_version)),
    (&["DeletePolicyVersion"], Writes(iam::delete_version)),
    (&["GenerateCredentialReport"], Harmless),

    // Credentials. The trace itself follows sessions.
    (&["CreateAccessKey", "CreateServiceKey"], Writes(credentials::create)),
    (&["UpdateAccessKey"], Writes(credentials::set_status)),
    (&["DeleteAccessKey", "DeleteServiceKey"], Writes(credentials::delete)),
    (&["EnrolKmipCertificate"], Writes(credentials::enrol)),
    (&["RemoveKmipCertificate"], Writes(credentials::remove_enrolment)),
    (&["RevokeCredentials"], Writes(credentials::revoke)),
    (&["ReadmitPerson"], Writes(credentials::readmit)),
    (&["RevokeSessions"], NoCommand(
        "The sessions stay revoked. Their holders can start new ones.")),
    (&["AssumeRole", "AssumeRoleWithWebIdentity", "GetFederationToken", "RenewOperatorCertificate"], Harmless),

    // Operators
    (&["CreateAccount", "SuspendAccount", "ResumeAccount", "AddService", "SuspendService", "ResumeService",
        "ExcludeOperator", "ReadmitOperator", "EnableDualControl", "DisableDualControl",
        "EnableOperatorRenewal", "DisableOperatorRenewal", "AddRegionPeer", "RemoveRegionPeer"],
        Writes(operators::turn_switch)),
    (&["BreakGlass"], Writes(operators::break_glass)),
    (&["CreateJoinToken", "IssueNodeCertificate"], NoCommand(
        "With this, a machine can join and get all keys. Look for unknown members in `keystead \
         cluster status`, and run `keystead cluster rotate-authority`.")),
    (&["CreateBackup"], NoCommand(
        "The intruder has a backup, and nothing takes it back. With a seal of that time, it gives all keys of that time.")),
    (&["AddSeal", "ConfirmSeal", "RemoveSeals", "PrepareRoot", "RotateRoot", "CollectShare", "ConfirmShare"], NoCommand(
        "The intruder may have a seal or a share, and only you can choose new secrets. Check `keystead seal status`, and replace the seals with `keystead root-key rotate`.")),
    (&["SealNode"], NoCommand("If the node is still sealed, run `keystead unseal` on it.")),
    (&["Promote", "Remove"], NoCommand(
        "Only you know which machines should be members. Compare them with `keystead cluster status`.")),
    (&["ConfirmTime", "ResetTime"], NoCommand(
        "Deletions that became due cannot be undone. Check the clock with `keystead health`, and look for DeleteKey in the trail.")),
    (&["FailOver"], NoCommand(
        "`keystead region report` lists the keys. Move each primary back with `aws kms update-primary-region`.")),
    (&["Repair", "ChooseHistory", "SalvageKey"], NoCommand(
        "The cluster may have other keys than before, and no command knows which you want. Compare two backups with `keystead backup compare`.")),
    (&["RepeatRevocations"], NoCommand(
        "The credentials stay revoked, and their holders need new ones. `keystead credentials \
         list` names the revoked persons.")),
    (&["DismissRevocations"], NoCommand(
        "This has ended a warning. Run `keystead cluster salvage --repeat-revocations --plan` with each source of a salvage.")),
    (&["AcknowledgeDisk"], NoCommand(
        "This has ended a warning, and cannot be taken back. Check that the disk of the former member was erased.")),
    (&["WithdrawKey"], NoCommand(
        "The record of this event lists the deleted aliases. Create those that should publish the key again.")),
    (&["AcceptSettings", "RecordDrill", "AcknowledgeAuditGap"], NoCommand(
        "This has ended a warning, and cannot be taken back. Check `keystead cluster settings`, `keystead backup status` and `keystead audit gaps`.")),
    (&["Approve", "RequestApproval"], NoCommand(
        "If `keystead dual-control status` still lists the request, end it with `keystead dual-control cancel`.")),
    // Each step of ApplyDeclared has a record of its own.
    (&["ApplyDeclared", "UseApproval", "CancelApproval", "TransferLeadership", "RotateAuthority",
        "RotateDomainKey", "Unseal", "HandOverAuditTrail", "ShowRegion"], Harmless),
];

pub(crate) fn of_operation(operation: &str) -> Option<Decision> {
    let found = DECISIONS.iter().find(|(operations, _)| operations.contains(&operation));
    found.map(|(_, decision)| *decision)
}

pub(crate) fn replayed_operations<'a>() -> impl Iterator<Item = &'a str> {
    let replayed = DECISIONS.iter().filter(|(_, decision)| !matches!(decision, Harmless));
    replayed.flat_map(|(operations, _)| operations.iter().copied())
}

#[cfg(test)]
mod tests {
    use keystead_policy::Action;
    use keystead_policy::actions::KeyAccess;

    use super::*;

    /// The actions and the calls of the admin API whose records have other names.
    const RECORDED_AS: &[(&str, &[&str])] = &[
        ("AddVaultVersions", &["ImportKeyMaterial"]),
        ("ChooseEncryptionVersion", &["SetMinimumVersions"]),
        ("CreateStoredKey", &["Create", "Register", "ImportStoredKey", "WriteKvVersion"]),
        ("UpdateStoredKey", &["Activate", "Revoke", "ModifyAttribute"]),
        ("HideStoredKey", &["DeleteKvVersions", "UndeleteKvVersions"]),
        ("PublishKey", &["CreateAlias", "UpdateAlias"]),
        ("ManageTransitMounts", &["CreateMount", "TuneMount", "DeleteMount", "CreateKvMount"]),
        ("PassRole", &["EnrolKmipCertificate"]),
        ("SetSourceIdentity", &["AssumeRole"]),
        ("TagSession", &["AssumeRole"]),
        ("SetAccountSuspended", &["SuspendAccount", "ResumeAccount"]),
        ("SetServiceSuspended", &["SuspendService", "ResumeService"]),
        ("SetOperatorExcluded", &["ExcludeOperator", "ReadmitOperator"]),
        ("SetOperatorRenewal", &["EnableOperatorRenewal", "DisableOperatorRenewal"]),
        ("SetDualControl", &["EnableDualControl", "DisableDualControl"]),
        ("Credentials", &["RevokeCredentials", "ReadmitPerson"]),
        ("Audit", &["HandOverAuditTrail"]),
    ];
    const READING_VERBS: [&str; 9] = [
        "Get",
        "List",
        "Describe",
        "Simulate",
        "Lookup",
        "Explain",
        "Preview",
        "Decode",
        "GenerateRandom",
    ];

    fn is_decided(name: &str) -> bool {
        let recorded = RECORDED_AS.iter().find(|(known, _)| *known == name);
        let operations = recorded.map_or(std::slice::from_ref(&name), |(_, names)| names);
        operations.iter().all(|operation| of_operation(operation).is_some())
    }

    #[test]
    fn every_declared_action_that_changes_something_has_a_decision() {
        let only_reads = |action: &Action| {
            let declaration = action.declaration();
            declaration.protocols.is_empty()
                || matches!(declaration.key_access, Some(KeyAccess::Use | KeyAccess::Read))
                || READING_VERBS.iter().any(|verb| action.operation().starts_with(verb))
        };
        let changing = Action::all().filter(|action| !only_reads(action));
        let undecided = Vec::from_iter(changing.filter(|action| !is_decided(action.operation())));
        assert!(undecided.is_empty(), "add the way back from {undecided:?} to DECISIONS");
    }

    /// A test of the crate `admin` compares its `calls.rs` with the protos.
    #[test]
    fn every_call_of_the_admin_api_that_changes_something_has_a_decision() {
        let table = std::fs::read_to_string("../../node/admin/src/calls.rs").unwrap();
        let rows = table.lines().filter_map(|line| line.trim().split_once(',')?.0.split_once(": "));
        let changing = rows.filter(|(_, access)| ["Change", "ReadOrChange"].contains(access));
        let calls: Vec<_> = changing.map(|(method, _)| method).collect();
        assert!(calls.contains(&"BreakGlass"), "the list of calls has another form");
        let undecided = Vec::from_iter(calls.into_iter().filter(|call| !is_decided(call)));
        assert!(undecided.is_empty(), "add the way back from {undecided:?} to DECISIONS");
    }

    #[test]
    fn no_operation_has_two_decisions() {
        let mut seen = std::collections::BTreeSet::new();
        for operation in DECISIONS.iter().flat_map(|(operations, _)| *operations) {
            assert!(seen.insert(operation), "{operation}");
        }
    }
}
