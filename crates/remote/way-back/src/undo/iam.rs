//! The way back for users, groups, roles, managed policies and OIDC providers.

use serde_json::{Value, json};

use super::{Case, NO_EARLIER_VALUE, Phase, Remedy};
use crate::command::{Command, policy_text};
use crate::documents::{self, has_statements};
use crate::event::{account_of, name_of, text};
use crate::ledger::{Entry, Ledger};
use crate::setting::{Entity, IamPart, KeyPart, Kind, Name, Setting};

/// Returns a call of IAM for an entity. A `*` in `operation` stands for its kind.
fn call(entity: &Entity, ledger: &Ledger, operation: &str, mut input: Value) -> Command {
    input[entity.kind.parameter()] = ledger.present_name(entity).into();
    Command::iam(&operation.replace('*', entity.kind.word()), input)
}

/// Whether the intruder has created the entity, and nobody else has begun to use it.
fn will_be_deleted(entity: &Entity, ledger: &Ledger) -> bool {
    let existence = entity.part(IamPart::Existence);
    let is_in_use = |(setting, entry): (&Setting, &Entry)| {
        let is_concerned = match (setting, &entry.wanted) {
            (_, None) => false,
            (Setting::Iam(owner, IamPart::Name), _) if owner == entity => false,
            (Setting::Iam(owner, _), _) if owner == entity => true,
            (Setting::Iam(_, IamPart::Group(other) | IamPart::AttachedPolicy(other)), _) => {
                other == entity
            }
            (Setting::Iam(_, IamPart::Boundary), Some(arn)) => *arn == entity.name.0,
            _ => false,
        };
        is_concerned && entry.present.is_some()
    };
    ledger.is_made_by_intruder(&existence) && !ledger.entries.iter().any(is_in_use)
}

pub(super) fn of_entity(entity: &Entity, part: &IamPart, case: Case<'_>) -> Option<Remedy> {
    let ledger = case.ledger;
    if *part == IamPart::Existence {
        return Some(of_existence(entity, case));
    }
    let existence = ledger.entries.get(&entity.part(IamPart::Existence));
    let is_gone = existence.is_some_and(|existence| existence.present.is_none());
    let comes_back = is_gone && existence.is_some_and(Entry::differs) && can_create(entity, ledger);
    let blocks_deletion = entity.kind != Kind::User
        && matches!(
            part,
            IamPart::InlinePolicy(_) | IamPart::AttachedPolicy(_) | IamPart::Version(_)
        );
    if (is_gone && !comes_back) || (!blocks_deletion && will_be_deleted(entity, ledger)) {
        return None;
    }
    let wanted = case.entry.wanted.as_ref();
    let phase = if wanted.is_some() { Phase::RestoreRights } else { Phase::RemoveRights };
    let run = |phase: Phase, operation: &str, input: Value| {
        Remedy::run(phase, [call(entity, ledger, operation, input)])
    };
    Some(match (part, wanted) {
        (IamPart::Existence | IamPart::DefaultVersion | IamPart::AccessKey(_), _) => return None,
        // The command that creates the entity has these.
        (IamPart::Path | IamPart::Document, _) if is_gone => return None,
        (IamPart::Version(id), _) => return of_version(entity, id, case),
        (IamPart::Document, _) => of_document(entity, case),
        (IamPart::Trust, _) => {
            let trust = wanted.filter(|trust| has_statements(trust));
            let trust = trust.cloned().unwrap_or_else(documents::trust_in_nobody);
            if documents::is_same(Some(&trust), case.entry.present.as_ref()) {
                return None;
            }
            let input = json!({ "PolicyDocument": policy_text(&trust) });
            run(Phase::Trust, "UpdateAssumeRolePolicy", input)
        }
        (IamPart::InlinePolicy(name), Some(policy)) if has_statements(policy) => {
            let input = json!({ "PolicyName": name.0, "PolicyDocument": policy_text(policy) });
            run(phase, "Put*Policy", input)
        }
        (IamPart::InlinePolicy(name), _) => {
            let clauses = documents::clauses(case.entry.present.as_ref());
            let only_denies = !clauses.values().any(documents::is_allow);
            let phase = if only_denies { Phase::RemoveDenials } else { Phase::RemoveRights };
            run(phase, "Delete*Policy", json!({ "PolicyName": name.0 }))
        }
        (IamPart::AttachedPolicy(other) | IamPart::Group(other), Some(_))
            if is_lost(other, ledger) =>
        {
            Remedy::none(format!("{} is deleted.", other.name.0))
        }
        (IamPart::AttachedPolicy(policy), _) => {
            let operation = if wanted.is_some() { "Attach*Policy" } else { "Detach*Policy" };
            run(phase, operation, json!({ "PolicyArn": policy.name.0 }))
        }
        (IamPart::Group(group), _) => {
            let operation = if wanted.is_some() { "AddUserToGroup" } else { "RemoveUserFromGroup" };
            run(phase, operation, json!({ "GroupName": ledger.present_name(group) }))
        }
        (IamPart::ClientId(id), _) => {
            let operation = if wanted.is_some() { "AddClientIDTo*" } else { "RemoveClientIDFrom*" };
            run(phase, operation, json!({ "ClientID": id }))
        }
        (IamPart::Tag(name), Some(value)) => {
            run(phase, "Tag*", json!({ "Tags": [{ "Key": name.0, "Value": value }] }))
        }
        (IamPart::Tag(name), None) => run(phase, "Untag*", json!({ "TagKeys": [name.0] })),
        (_, None) if !case.entry.is_known => Remedy::none(NO_EARLIER_VALUE),
        (IamPart::Boundary, Some(arn)) => {
            run(phase, "Put*PermissionsBoundary", json!({ "PermissionsBoundary": arn }))
        }
        (IamPart::Boundary, None) => {
            run(Phase::RemoveDenials, "Delete*PermissionsBoundary", json!({}))
        }
        (IamPart::Thumbprints, _) => {
            let thumbprints = wanted.cloned().unwrap_or(json!([]));
            run(phase, "Update*Thumbprint", json!({ "ThumbprintList": thumbprints }))
        }
        (_, None) => return None,
        (IamPart::Name, Some(name)) => {
            run(Phase::Names, "Update*", json!({ format!("New{}Name", entity.kind.word()): name }))
        }
        (IamPart::Path, Some(_)) if entity.kind == Kind::Role => {
            Remedy::none("The role has another path now, which only a new role can change.")
        }
        (IamPart::Path, Some(path)) => run(phase, "Update*", json!({ "NewPath": path })),
        (IamPart::Description, Some(description)) => {
            run(phase, "UpdateRole", json!({ "Description": description }))
        }
        (IamPart::MaxSessionDuration, Some(seconds)) => {
            run(phase, "UpdateRole", json!({ "MaxSessionDuration": seconds }))
        }
    })
}

/// Returns the ARN that a user or a role has after the way back, unless it no longer exists then.
/// A policy that names a principal which does not exist is refused.
pub(super) fn final_arn(arn: &str, ledger: &Ledger) -> Option<String> {
    let Some(kind) = Kind::of_principal(arn) else { return Some(arn.to_owned()) };
    let named = ledger.entity(account_of(arn), kind, name_of(arn));
    let first = Entity { name: Name(name_of(arn).to_owned()), number: 0, ..named.clone() };
    let remains = |entity: &Entity| {
        let existence = ledger.entries.get(&entity.part(IamPart::Existence));
        let was_renamed = ledger.entries.contains_key(&entity.part(IamPart::Name));
        let is_unused_name = entity.number > 0 && !was_renamed;
        existence.map_or(!is_unused_name, |existence| existence.wanted.is_some())
    };
    let entity = [named, first].into_iter().find(remains)?;
    let name = ledger.wanted(&entity.part(IamPart::Name)).map_or(name_of(arn), text);
    Some(format!("{}{name}", arn.strip_suffix(name_of(arn))?))
}

fn can_create(entity: &Entity, ledger: &Ledger) -> bool {
    entity.kind != Kind::Policy
        || ledger.wanted(&entity.part(IamPart::Document)).is_some_and(has_statements)
}

/// Whether the entity is deleted, and no step creates it again.
fn is_lost(entity: &Entity, ledger: &Ledger) -> bool {
    ledger.entries.get(&entity.part(IamPart::Existence)).is_some_and(|existence| {
        existence.present.is_none() && !(existence.differs() && can_create(entity, ledger))
    })
}

fn note_on_new_id(entity: &Entity, ledger: &Ledger) -> String {
    let mut note =
        "A new user or role has a new unique id. Other steps put the key policies and trust \
                    policies again that name it in this trail. Check older ones and those of other \
                    accounts yourself, and give a user new credentials."
            .to_owned();
    for (setting, entry) in &ledger.entries {
        if let (Setting::Key(key, KeyPart::Grant(id)), Some(grant)) = (setting, &entry.wanted)
            && ledger.is_arn_of(text(&grant["granteePrincipal"]), entity)
        {
            note.push_str(&format!(" Create the grant {id} on {key} again."));
        }
    }
    note
}

fn of_existence(entity: &Entity, case: Case<'_>) -> Remedy {
    let ledger = case.ledger;
    let name = ledger.present_name(entity);
    if case.entry.wanted.is_some() {
        let new_id = &note_on_new_id(entity, ledger);
        let has_id = matches!(entity.kind, Kind::User | Kind::Role);
        return match (&case.entry.present, can_create(entity, ledger)) {
            (Some(_), _) => Remedy::none(format!("{name} was deleted and created again. {new_id}")),
            (None, false) => Remedy::none(NO_EARLIER_VALUE),
            (None, true) => Remedy::run(Phase::CreateEntities, [creation(entity, ledger)])
                .note_if(has_id, new_id),
        };
    }
    if !will_be_deleted(entity, ledger) {
        return Remedy::none(format!("{name} stays, because somebody else has begun to use it."));
    }
    let deletion = call(entity, ledger, "Delete*", json!({}));
    match entity.kind {
        Kind::User => {
            Remedy::run(Phase::DeleteUsers, [Command::keystead("user delete --yes", &[&name])])
        }
        Kind::Group | Kind::Role => Remedy::run(Phase::DeleteGroupsAndRoles, [deletion]),
        Kind::Policy | Kind::Provider => Remedy::run(Phase::DeletePoliciesAndProviders, [deletion]),
    }
}

/// Later steps restore all other settings.
fn creation(entity: &Entity, ledger: &Ledger) -> Command {
    let name = entity.name.0.as_str();
    let wanted = |part: IamPart| ledger.wanted(&entity.part(part)).cloned();
    let path = wanted(IamPart::Path).unwrap_or("/".into());
    match entity.kind {
        Kind::User | Kind::Group => call(entity, ledger, "Create*", json!({ "Path": path })),
        Kind::Role => {
            let trust = policy_text(&documents::trust_in_nobody());
            let input = json!({ "Path": path, "AssumeRolePolicyDocument": trust });
            call(entity, ledger, "CreateRole", input)
        }
        Kind::Policy => {
            let with_path = name.split_once(":policy").unwrap_or_default().1;
            let path = with_path.strip_suffix(name_of(name));
            let document = policy_text(&wanted(IamPart::Document).unwrap_or_default());
            let input =
                json!({ "PolicyName": name_of(name), "Path": path, "PolicyDocument": document });
            Command::iam("CreatePolicy", input)
        }
        Kind::Provider => {
            let issuer = name.split_once(":oidc-provider/").unwrap_or_default().1;
            Command::iam(
                "CreateOpenIDConnectProvider",
                json!({ "Url": format!("https://{issuer}") }),
            )
        }
    }
}

/// Returns the ids and the entries of a policy's versions that exist.
fn versions<'a>(policy: &Entity, ledger: &'a Ledger) -> Vec<(&'a str, &'a Entry)> {
    let settings = ledger.settings_of(&policy.part(IamPart::Existence));
    let versions = settings.filter_map(|(setting, entry)| match setting {
        Setting::Iam(_, IamPart::Version(id)) if entry.present.is_some() => {
            Some((id.as_str(), entry))
        }
        _ => None,
    });
    versions.filter(|(id, _)| id.starts_with('v')).collect()
}

fn of_document(policy: &Entity, case: Case<'_>) -> Remedy {
    let ledger = case.ledger;
    let set_default = |id: &str| {
        let command = call(policy, ledger, "SetDefaultPolicyVersion", json!({ "VersionId": id }));
        Remedy::run(Phase::RestoreRights, [command])
    };
    let versions = versions(policy, ledger);
    let Some(wanted) = case.entry.wanted.as_ref().filter(|wanted| has_statements(wanted)) else {
        // The version before the intruder's first one was probably the default.
        let own = versions.iter().filter(|(_, entry)| entry.is_of_intruder());
        let first = own.filter_map(|(id, _)| id[1..].parse::<u32>().ok()).min();
        return match first.filter(|number| *number > 1 && !case.entry.is_known) {
            Some(number) => set_default(&format!("v{}", number - 1)),
            None => Remedy::none(NO_EARLIER_VALUE),
        };
    };
    let is_wanted = |entry: &Entry| {
        entry.wanted.is_some() && documents::is_same(entry.present.as_ref(), Some(wanted))
    };
    if let Some((id, _)) = versions.iter().find(|(_, entry)| is_wanted(entry)) {
        return set_default(id);
    }
    let input = json!({ "PolicyDocument": policy_text(wanted), "SetAsDefault": true });
    Remedy::run(Phase::RestoreRights, [call(policy, ledger, "CreatePolicyVersion", input)])
}

/// Deletes a version of the intruder. A deleted version that was not the default has no effect.
fn of_version(policy: &Entity, id: &str, case: Case<'_>) -> Option<Remedy> {
    let ledger = case.ledger;
    let is_intruders = case.entry.present.is_some() && case.entry.wanted.is_none();
    let is_default = ledger.present(&policy.part(IamPart::DefaultVersion)).map(text) == Some(id);
    let is_replaced = || {
        let document = ledger.entries.get(&policy.part(IamPart::Document));
        document.is_some_and(|entry| {
            !documents::is_same(entry.present.as_ref(), entry.wanted.as_ref())
                && !of_document(policy, Case { entry, ..case }).commands.is_empty()
        })
    };
    if !is_intruders || !id.starts_with('v') || (is_default && !is_replaced()) {
        return None;
    }
    let phase = if is_default { Phase::RemoveRights } else { Phase::DeleteUnusedVersions };
    let command = call(policy, ledger, "DeletePolicyVersion", json!({ "VersionId": id }));
    Some(Remedy::run(phase, [command]))
}
