//! The way back for keys and aliases.

use serde_json::{Value, json};

use super::{Case, Check, NO_EARLIER_VALUE, Phase, Remedy};
use crate::command::{Command, policy_text};
use crate::documents;
use crate::event::{account_of, name_of, text};
use crate::setting::{KeyPart, Setting};

pub(super) fn of_key(key: &str, part: &KeyPart, case: Case<'_>) -> Option<Remedy> {
    let wanted = case.entry.wanted.as_ref();
    let run = |operation: &str, mut input: Value| {
        input["KeyId"] = key.into();
        Remedy::run(Phase::KeySettings, [Command::kms(operation, input)])
    };
    Some(match (part, wanted) {
        (KeyPart::Existence, Some(_)) => Remedy::none(format!(
            "{key} is deleted. Bring it back from a backup with `keystead cluster salvage` today, \
             because old backups are removed."
        )),
        (KeyPart::Existence, None) if case.entry.present == Some("Replica".into()) => {
            Remedy::none(format!(
                "{key} is only disabled, because this trail lacks what happened in its Region. Look \
                 at its uses and its grants there, before you delete or enable it."
            ))
        }
        (KeyPart::Existence, None) => Remedy::none(format!(
            "{key} is not deleted, because it may have encrypted data. `keystead key usage` shows who \
             has used it. Encrypt their data again under another key, and then delete this one."
        )),
        (KeyPart::Policy, _) => of_policy(key, case),
        (KeyPart::State, _) => return of_state(key, case),
        (KeyPart::Tag(name), Some(value)) => {
            run("TagResource", json!({ "Tags": [{ "TagKey": name, "TagValue": value }] }))
        }
        (KeyPart::Tag(name), None) => run("UntagResource", json!({ "TagKeys": [name] })),
        (KeyPart::Grant(id), None) => run("RevokeGrant", json!({ "GrantId": id })),
        (KeyPart::Grant(_), Some(Value::Null)) => {
            Remedy::none("The trail does not tell what this grant allowed.")
        }
        (KeyPart::Grant(_), Some(grant)) if has_equal_grant(key, grant, case) => return None,
        (KeyPart::Grant(_), Some(grant)) => run("CreateGrant", as_request(grant))
            .note_if(true, "The grant gets a new id, and earlier grant tokens do not work for it."),
        (KeyPart::DestroyedStoredKey(id), None) => {
            Remedy::run(Phase::Clients, [Command::keystead("stored-key restore", &[key, id])])
                .note_if(true, "A stored key can be restored for 30 days.")
        }
        (KeyPart::DestroyedStoredKey(_), Some(_)) => Remedy::none(
            "A client may use the restored key by now. If none does, destroy it again with \
             `keystead stored-key destroy`.",
        ),
        (_, None) if !case.entry.is_known => Remedy::none(NO_EARLIER_VALUE),
        (KeyPart::Description, _) => {
            run("UpdateKeyDescription", json!({ "Description": wanted.map_or("", text) }))
        }
        (KeyPart::RotationDays, Some(days)) => {
            run("EnableKeyRotation", json!({ "RotationPeriodInDays": days }))
        }
        (KeyPart::RotationDays, None) => run("DisableKeyRotation", json!({})),
        (KeyPart::PrimaryRegion, _) => {
            let primary = text(case.entry.present.as_ref()?);
            let id = name_of(key);
            let input = json!({ "KeyId": id, "PrimaryRegion": wanted? });
            let remedy = Remedy::run(Phase::Clients, [Command::kms("UpdatePrimaryRegion", input)]);
            Remedy { region: Some(primary.to_owned()), ..remedy }
        }
        (KeyPart::MinimumVersions, _) => {
            let earlier = wanted.cloned().unwrap_or(json!([1, 0]));
            Remedy::none(format!(
                "Only the transit API sets the minimum versions. Write min_decryption_version={} and \
                 min_encryption_version={} to the configuration of {key} there.",
                earlier[0], earlier[1]
            ))
        }
    })
}

fn of_policy(key: &str, case: Case<'_>) -> Remedy {
    let account = account_of(key);
    let (Some(present), Some(wanted)) = (&case.entry.present, &case.entry.wanted) else {
        return Remedy::none(NO_EARLIER_VALUE);
    };
    let existence = case.ledger.present(&KeyPart::Existence.of(key));
    // In its own Region, the intruder may have changed the policy of a replica again.
    let is_unseen =
        case.check == Check::NotChecked && existence.is_some_and(|kind| kind == "Replica");
    let needs_reset = is_unseen || documents::may_lock_out(present, wanted, account);
    let is_strict = !documents::lets_account_manage(wanted, account);
    let mut input = json!({ "KeyId": key, "PolicyName": "default", "Policy": policy_text(wanted) });
    // Whoever runs this need not be among those who manage the key.
    if is_strict {
        input["BypassPolicyLockoutSafetyCheck"] = true.into();
    }
    let put = Command::kms("PutKeyPolicy", input);
    if !needs_reset {
        return Remedy::run(Phase::KeyPolicies, [put]);
    }
    let note = "The present policy may lock you out. So an operator resets it, with a seal's \
                passphrase or shares.";
    let reset = Command::keystead("break-glass key-policy", &[key]);
    let mut remedy = Remedy::run(Phase::KeyPolicies, [reset]).note_if(true, note);
    if is_strict {
        remedy.later = Some(Box::new(Remedy::run(Phase::StrictKeyPolicies, [put])));
    } else if !documents::is_same(Some(wanted), Some(&documents::default_policy(account))) {
        remedy.commands.push(put);
    }
    remedy
}

fn of_state(key: &str, case: Case<'_>) -> Option<Remedy> {
    let present = text(case.entry.present.as_ref()?);
    let wanted = text(case.entry.wanted.as_ref()?);
    let command = |words: &'static str| Command::keystead(words, &[key]);
    let not_deleted = "The key was pending deletion. If you still want that, schedule it again.";
    Some(match (present, wanted) {
        ("PendingImport", "Enabled") if is_made_by_intruder(key, case) => return None,
        ("PendingImport", _) => Remedy::none(
            "The key lacks its material. Check its state after you have imported that.",
        ),
        ("PendingDeletion", "Enabled") => {
            Remedy::run(Phase::EnableKeys, [command("key cancel-deletion"), command("key enable")])
        }
        ("PendingDeletion", _) => Remedy::run(Phase::EnableKeys, [command("key cancel-deletion")]),
        (_, "Enabled") => Remedy::run(Phase::EnableKeys, [command("key enable")]),
        ("Enabled", _) => Remedy::run(Phase::DisableKeys, [command("key disable")])
            .note_if(wanted == "PendingDeletion", not_deleted),
        _ => Remedy::none(not_deleted),
    })
}

fn is_made_by_intruder(key: &str, case: Case<'_>) -> bool {
    case.ledger.is_made_by_intruder(&KeyPart::Existence.of(key))
}

/// Whether somebody has created the grant again, under another id.
fn has_equal_grant(key: &str, grant: &Value, case: Case<'_>) -> bool {
    case.ledger.settings_of(&KeyPart::Existence.of(key)).any(|(setting, other)| {
        let is_grant = matches!(setting, Setting::Key(_, KeyPart::Grant(_)));
        is_grant && !other.is_of_intruder() && other.present.as_ref() == Some(grant)
    })
}

/// Spells the recorded parameters of a grant as a request does.
fn as_request(recorded: &Value) -> Value {
    let members = recorded.as_object().into_iter().flatten().map(|(name, value)| {
        let mut capitalised = name.clone();
        capitalised.get_mut(..1).into_iter().for_each(str::make_ascii_uppercase);
        (capitalised, if name == "constraints" { as_request(value) } else { value.clone() })
    });
    Value::Object(members.collect())
}

pub(super) fn of_alias(name: &str, case: Case<'_>) -> Option<Remedy> {
    let delete = Command::kms("DeleteAlias", json!({ "AliasName": name }));
    let Some(wanted) = case.entry.wanted.as_ref().map(text) else {
        return Some(Remedy::run(Phase::Aliases, [delete]));
    };
    let is_deleted = case.ledger.entries.get(&KeyPart::Existence.of(wanted));
    let is_deleted = is_deleted.is_some_and(|existence| existence.present.is_none());
    if is_deleted || case.present.lacks_key(wanted) {
        let note = format!("The earlier key of {name}, {wanted}, is deleted.");
        return Some(match case.entry.present {
            Some(_) => Remedy::run(Phase::Aliases, [delete]).note_if(true, &note),
            None => Remedy::none(note),
        });
    }
    let point = |operation: &str| {
        Command::kms(operation, json!({ "AliasName": name, "TargetKeyId": wanted }))
    };
    // UpdateAlias refuses a key of another type, which only a new alias can have got.
    let events = &case.findings.history.events;
    let is_new = case.entry.changes.iter().any(|place| events[*place].operation() == "CreateAlias");
    let commands = match case.entry.present {
        None => vec![point("CreateAlias")],
        Some(_) if is_new => vec![delete, point("CreateAlias")],
        Some(_) => vec![point("UpdateAlias")],
    };
    let note = "What was encrypted through this alias meanwhile is under the other key. Encrypt it \
                again, and assume that the intruder can read the old ciphertexts.";
    Some(Remedy::run(Phase::Aliases, commands).note_if(case.entry.present.is_some(), note))
}
