//! The changes of users, groups, roles, managed policies and OIDC providers.

use serde_json::Value;

use crate::documents;
use crate::event::{Event, items, text};
use crate::ledger::Ledger;
use crate::setting::{Entity, IamPart, Kind, Name};

const DEFAULT_SESSION_SECONDS: u64 = 3600;

/// Returns the entity that the request names. A user, group or role comes before its policy.
fn subject(event: &Event, ledger: &Ledger) -> Entity {
    let names = [(Kind::User, "userName"), (Kind::Group, "groupName"), (Kind::Role, "roleName")];
    for (kind, parameter) in names {
        if let Some(name) = event.parameters()[parameter].as_str() {
            return ledger.entity(event.account(), kind, name);
        }
    }
    match event.parameters()["policyArn"].as_str() {
        Some(arn) => ledger.entity_by_arn(Kind::Policy, arn),
        None => ledger.entity_by_arn(Kind::Provider, event.parameter("openIDConnectProviderArn")),
    }
}

/// Returns the entity that the request creates. An operator's record has no response with the ARN.
fn new_entity(event: &Event, ledger: &Ledger) -> Entity {
    let prefix = format!("arn:{}:iam::{}", keystead_types::PARTITION, event.account());
    match event.operation() {
        "CreatePolicy" => {
            let path = event.parameters()["path"].as_str().unwrap_or("/");
            let arn = format!("{prefix}:policy{path}{}", event.parameter("policyName"));
            ledger.entity_by_arn(Kind::Policy, &arn)
        }
        "CreateOpenIDConnectProvider" => {
            let issuer = event.parameter("url").split_once("://").unwrap_or_default().1;
            let composed = format!("{prefix}:oidc-provider/{issuer}");
            let arn = event.response()["openIDConnectProviderArn"].as_str().unwrap_or(&composed);
            ledger.entity_by_arn(Kind::Provider, arn)
        }
        _ => subject(event, ledger),
    }
}

pub(crate) fn create(event: &Event, ledger: &mut Ledger) {
    let entity = new_entity(event, ledger);
    let parameters = event.parameters();
    ledger.create(entity.part(IamPart::Existence), event.id());
    if matches!(entity.kind, Kind::User | Kind::Group | Kind::Role) {
        ledger.set(entity.part(IamPart::Path), parameters["path"].as_str().unwrap_or("/"));
    }
    for (member, id) in [("user", "userId"), ("role", "roleId")] {
        let made = &event.response()[member];
        let known = made[id].as_str().zip(made["arn"].as_str());
        ledger.arns.extend(known.map(|(id, arn)| (id.to_owned(), arn.to_owned())));
    }
    if entity.kind == Kind::Role {
        ledger.set(entity.part(IamPart::Description), "");
        ledger.set(entity.part(IamPart::MaxSessionDuration), DEFAULT_SESSION_SECONDS);
        let trust = documents::parse(event.parameter("assumeRolePolicyDocument"));
        ledger.set(entity.part(IamPart::Trust), trust);
        set_role_properties(event, ledger, &entity);
    }
    if entity.kind == Kind::Policy {
        add_version(event, ledger, &entity, "v1");
        make_default(ledger, &entity, "v1");
    }
    for id in items(&parameters["clientIDList"]) {
        ledger.set(entity.part(IamPart::ClientId(text(id).to_owned())), true);
    }
    if let Some(boundary) = parameters["permissionsBoundary"].as_str() {
        ledger.set(entity.part(IamPart::Boundary), boundary);
    }
    if !items(&parameters["thumbprintList"]).is_empty() {
        ledger.set(entity.part(IamPart::Thumbprints), parameters["thumbprintList"].clone());
    }
    set_tags(event, ledger, &entity);
}

pub(crate) fn delete(event: &Event, ledger: &mut Ledger) {
    let entity = subject(event, ledger);
    let existence = entity.part(IamPart::Existence);
    let is_loss = ledger.is_intruder && !ledger.is_made_by_intruder(&existence);
    ledger.delete(existence);
    if is_loss && matches!(entity.kind, Kind::User | Kind::Role) {
        remove_from_policies(&entity, ledger);
    }
}

/// Key policies and trust policies keep the unique id, which a successor with the same name lacks.
fn remove_from_policies(entity: &Entity, ledger: &mut Ledger) {
    let mut changed = Vec::new();
    for (setting, entry) in &ledger.entries {
        let Some(policy) = entry.present.as_ref().filter(|_| setting.is_document()) else {
            continue;
        };
        if documents::named_principals(policy).any(|arn| ledger.is_arn_of(arn, entity)) {
            let remaining = |arn: &str| (!ledger.is_arn_of(arn, entity)).then(|| arn.to_owned());
            changed.push((setting.clone(), documents::with_principals(policy, remaining)));
        }
    }
    for (setting, policy) in changed {
        ledger.set(setting, policy);
    }
}

/// Handles UpdateUser, UpdateGroup, UpdateRole and UpdateRoleDescription.
pub(crate) fn update(event: &Event, ledger: &mut Ledger) {
    let entity = subject(event, ledger);
    if let Some(path) = event.parameters()["newPath"].as_str() {
        ledger.set(entity.part(IamPart::Path), path);
    }
    for parameter in ["newUserName", "newGroupName"] {
        if let Some(new_name) = event.parameters()[parameter].as_str() {
            let old_name = ledger.present_name(&entity);
            ledger.rename(&entity, &old_name, new_name);
        }
    }
    set_role_properties(event, ledger, &entity);
}

fn set_role_properties(event: &Event, ledger: &mut Ledger, role: &Entity) {
    let properties = [
        ("description", IamPart::Description),
        ("maxSessionDuration", IamPart::MaxSessionDuration),
    ];
    for (parameter, part) in properties {
        if let Some(value) = event.parameters().get(parameter) {
            ledger.set(role.part(part), value.clone());
        }
    }
}

pub(crate) fn set_trust(event: &Event, ledger: &mut Ledger) {
    let trust = documents::parse(event.parameter("policyDocument"));
    ledger.set(subject(event, ledger).part(IamPart::Trust), trust);
}

/// Puts or deletes an inline policy.
pub(crate) fn set_inline_policy(event: &Event, ledger: &mut Ledger) {
    let name = Name(event.parameter("policyName").to_owned());
    let document = event.parameters()["policyDocument"].as_str().map(documents::parse);
    ledger.write(subject(event, ledger).part(IamPart::InlinePolicy(name)), document);
}

fn attachment(event: &Event, ledger: &Ledger) -> IamPart {
    match event.parameters()["policyArn"].as_str() {
        Some(arn) => IamPart::AttachedPolicy(ledger.entity_by_arn(Kind::Policy, arn)),
        None if event.parameters()["clientID"].is_string() => {
            IamPart::ClientId(event.parameter("clientID").to_owned())
        }
        None => IamPart::Group(ledger.entity(
            event.account(),
            Kind::Group,
            event.parameter("groupName"),
        )),
    }
}

/// Adds a managed policy, a group or a client id to an entity.
pub(crate) fn attach(event: &Event, ledger: &mut Ledger) {
    ledger.set(subject(event, ledger).part(attachment(event, ledger)), true);
}

pub(crate) fn detach(event: &Event, ledger: &mut Ledger) {
    let setting = subject(event, ledger).part(attachment(event, ledger));
    // The other two operations may succeed without a change, so they prove no earlier value.
    if event.operation().starts_with("Detach") {
        ledger.assume(&setting, Some(true.into()));
    }
    ledger.write(setting, None);
}

/// Puts or deletes a permissions boundary.
pub(crate) fn set_boundary(event: &Event, ledger: &mut Ledger) {
    let boundary = event.parameters().get("permissionsBoundary").cloned();
    ledger.write(subject(event, ledger).part(IamPart::Boundary), boundary);
}

pub(crate) fn tag(event: &Event, ledger: &mut Ledger) {
    let entity = subject(event, ledger);
    set_tags(event, ledger, &entity);
}

fn set_tags(event: &Event, ledger: &mut Ledger, entity: &Entity) {
    for tag in items(&event.parameters()["tags"]) {
        let name = Name(text(&tag["key"]).to_owned());
        ledger.set(entity.part(IamPart::Tag(name)), text(&tag["value"]));
    }
}

pub(crate) fn untag(event: &Event, ledger: &mut Ledger) {
    let entity = subject(event, ledger);
    for name in items(&event.parameters()["tagKeys"]) {
        ledger.write(entity.part(IamPart::Tag(Name(text(name).to_owned()))), None);
    }
}

pub(crate) fn set_thumbprints(event: &Event, ledger: &mut Ledger) {
    let thumbprints = event.parameters()["thumbprintList"].clone();
    ledger.set(subject(event, ledger).part(IamPart::Thumbprints), thumbprints);
}

pub(crate) fn create_version(event: &Event, ledger: &mut Ledger) {
    let policy = subject(event, ledger);
    // An operator's record lacks the id.
    let id = event.response()["policyVersion"]["versionId"].as_str().unwrap_or(event.id());
    add_version(event, ledger, &policy, id);
    if event.parameters()["setAsDefault"] == true {
        make_default(ledger, &policy, id);
    }
}

fn add_version(event: &Event, ledger: &mut Ledger, policy: &Entity, id: &str) {
    let document = documents::parse(event.parameter("policyDocument"));
    ledger.add(policy.part(IamPart::Version(id.to_owned())), document);
}

fn make_default(ledger: &mut Ledger, policy: &Entity, id: &str) {
    let document = ledger.present(&policy.part(IamPart::Version(id.to_owned()))).cloned();
    ledger.set(policy.part(IamPart::Document), document.unwrap_or(Value::Null));
    ledger.set(policy.part(IamPart::DefaultVersion), id);
}

pub(crate) fn set_default_version(event: &Event, ledger: &mut Ledger) {
    let policy = subject(event, ledger);
    make_default(ledger, &policy, event.parameter("versionId"));
}

pub(crate) fn delete_version(event: &Event, ledger: &mut Ledger) {
    let version = IamPart::Version(event.parameter("versionId").to_owned());
    ledger.write(subject(event, ledger).part(version), None);
}
