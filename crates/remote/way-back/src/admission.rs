//! Decides whether somebody else could make a call only because of the intruder's changes.
//!
//! Such a call counts as the intruder's. The caller's own credentials do not, because an intruder can
//! name innocent principals too.

use keystead_policy::Action;
use keystead_policy::actions::ResourceType;
use keystead_types::PARTITION;
use serde_json::Value;

use crate::event::{Event, account_of, items, name_of, region_of, text};
use crate::facts::{Facts, Target, calling_entity};
use crate::ledger::{Entry, Ledger, Version};
use crate::rights::{self, OwnPolicies, ResourcePolicy, Rights, Situation};
use crate::setting::{IamPart, KeyPart, Kind, Setting};
use crate::statements::{Compiled, Policy};

/// A request that was authorised just before a repair may have its record just after it.
const OVERLAP_SECONDS: u64 = 2;

fn resource_policy(
    setting: &Setting,
    version: Version,
    text: Option<&Value>,
    compiled: &mut Compiled,
) -> ResourcePolicy {
    let policy = match text {
        Some(text) => compiled.policy(setting, version, text),
        None => Some(Policy::from([])),
    };
    policy.map_or(ResourcePolicy::Unknown, ResourcePolicy::Known)
}

/// Whether the caller's access key works only because the intruder has activated it.
fn has_reactivated_access_key(event: &Event, ledger: &Ledger) -> bool {
    let source = &event.additional_data()["keysteadSourceAccessKey"];
    [&event.identity()["accessKeyId"], source].into_iter().any(|id| {
        let entry = ledger.changed(&Setting::Credential(text(id).to_owned()));
        entry.is_some_and(|entry| entry.wanted == Some("Inactive".into()))
    })
}

/// Returns whose trust has given a role to the caller's certificate, if the intruder has changed it.
fn rights_of_certificate(
    event: &Event,
    ledger: &Ledger,
    compiled: &mut Compiled,
) -> Option<Rights> {
    let uri = event.additional_data()["keysteadCertificateUri"].as_str()?;
    let role = calling_entity(event, ledger)?;
    let trust = role.part(IamPart::Trust);
    let entry = ledger.changed(&trust)?;
    let [wanted, present] = [Version::Wanted, Version::Present].map(|version| {
        Some(Situation {
            facts: Facts::of_certificate(&role, uri)?,
            own: OwnPolicies::default(),
            resource: resource_policy(&trust, version, version.of(entry), compiled),
        })
    });
    Some(rights::used_for("sts:AssumeRole", &wanted?, &present?, Rights::OfIntruder))
}

/// Whether a person has signed in through a provider, an audience or a readmission of the intruder.
fn is_signed_in_by_intruder(event: &Event, ledger: &Ledger) -> bool {
    let response = event.response();
    let Some(issuer) = response["provider"].as_str() else { return false };
    let issuer = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
    let account = account_of(event.parameter("roleArn"));
    let provider = format!("arn:{PARTITION}:iam::{account}:oidc-provider/{issuer}");
    let provider = ledger.entity_by_arn(Kind::Provider, &provider);
    let client_id = IamPart::ClientId(text(&response["audience"]).to_owned());
    [provider.part(IamPart::Existence), provider.part(client_id)]
        .iter()
        .any(|setting| ledger.is_made_by_intruder(setting))
        || event
            .signed_in_person()
            .and_then(|person| ledger.changed(&person))
            .is_some_and(|entry| entry.present.is_none())
}

fn targets(event: &Event, ledger: &Ledger) -> Vec<Target> {
    if let Some(arn) = event.parameters()["roleArn"].as_str().filter(|_| event.is_session()) {
        let role = ledger.entity(account_of(arn), Kind::Role, name_of(arn));
        return vec![Target::Role(role, arn.to_owned())];
    }
    // AddUserToGroup acts on the group.
    let names = [(Kind::Group, "groupName"), (Kind::Role, "roleName"), (Kind::User, "userName")];
    let entity = names.into_iter().find_map(|(kind, parameter)| {
        Some(ledger.entity(event.account(), kind, event.parameters()[parameter].as_str()?))
    });
    if let Some(entity) = entity.filter(|_| event.service() == "iam") {
        return vec![Target::Entity(entity)];
    }
    // The record of an enrolment names a key, although no key policy decides on that action. For
    // CreateKey, the new key tells which of the caller's statements cannot have allowed the call.
    let action = actions(event).first().and_then(|name| Action::find(name));
    let action = action.filter(|_| event.service() != "kms");
    if action.is_some_and(|action| action.declaration().resources == [ResourceType::Account]) {
        return vec![Target::Unknown];
    }
    let keys = event.resources(":key/").filter(|key| region_of(key) == event.region());
    let keys = Vec::from_iter(keys.map(|key| Target::Key(key.to_owned())));
    if keys.is_empty() { vec![Target::Unknown] } else { keys }
}

/// Returns the actions that the call has needed. There are none if its operation is no action.
fn actions(event: &Event) -> Vec<&'static str> {
    let service = match event.service() {
        "credentials" | "stored-keys" => "keystead",
        service => service,
    };
    let action = Action::find(&format!("{service}:{}", event.operation()));
    let mut actions = Vec::from_iter(action.map(Action::name));
    for (parameter, action) in
        [("tags", "sts:TagSession"), ("sourceIdentity", "sts:SetSourceIdentity")]
    {
        if event.is_session() && !items(&event.parameters()[parameter]).is_empty() {
            actions.push(action);
        }
    }
    actions
}

/// Returns the resource's policy when the call was authorised.
fn policy_in_force<'a>(entry: &'a Entry, event: &Event, history: &[Event]) -> Option<&'a Value> {
    let is_just_repaired = event.seconds <= history[entry.last_change].seconds + OVERLAP_SECONDS;
    let replaced = entry.replaced.as_ref().filter(|_| is_just_repaired && !entry.differs());
    replaced.or(entry.present.as_ref())
}

/// Returns `None` if the intruder has changed nothing that decides on the call.
fn rights_on(
    target: &Target,
    event: &Event,
    ledger: &Ledger,
    history: &[Event],
    compiled: &mut Compiled,
) -> Option<Rights> {
    let setting = match target {
        Target::Key(key) if event.service() != "credentials" => Some(KeyPart::Policy.of(key)),
        Target::Role(role, _) => Some(role.part(IamPart::Trust)),
        _ => None,
    };
    let entry = setting.as_ref().and_then(|setting| ledger.entries.get(setting));
    let in_force = entry.and_then(|entry| policy_in_force(entry, event, history));
    let [wanted, present] = [Version::Wanted, Version::Present].map(|version| {
        let facts = Facts::of_call(event, target, ledger, version)?;
        let own = OwnPolicies::of(&facts, ledger, version, compiled);
        let resource = match (&setting, entry, version) {
            (None, ..) => ResourcePolicy::NotNeeded,
            (_, None, _) => ResourcePolicy::Unknown,
            (Some(setting), Some(entry), Version::Wanted) => {
                resource_policy(setting, version, entry.wanted.as_ref(), compiled)
            }
            (Some(setting), ..) => resource_policy(setting, version, in_force, compiled),
        };
        Some(Situation { facts, own, resource })
    });
    let (wanted, present) = wanted.zip(present)?;
    let is_guessed = entry.is_some_and(|entry| entry.is_of_intruder() && !entry.is_known);
    let is_changed = is_guessed
        || entry.is_some_and(|entry| entry.wanted.as_ref() != in_force)
        || wanted.own.is_changed
        || present.own.is_changed
        || present.facts.is_changed;
    if !is_changed {
        return None;
    }
    // The holder of an ended session can start another, but a reversed change may stop an application.
    let if_undecided = if event.is_session() { Rights::OfIntruder } else { Rights::Changed };
    let used = actions(event)
        .into_iter()
        .map(|action| rights::used_for(action, &wanted, &present, if_undecided));
    let used = used.max().unwrap_or(Rights::Changed);
    Some(if is_guessed { used.max(Rights::Changed) } else { used })
}

/// Returns whose rights the call has used. `history` gives the times of earlier changes.
pub(crate) fn rights_of(
    event: &Event,
    ledger: &Ledger,
    history: &[Event],
    compiled: &mut Compiled,
) -> Rights {
    if has_reactivated_access_key(event, ledger) || is_signed_in_by_intruder(event, ledger) {
        return Rights::OfIntruder;
    }
    let of_caller = rights_of_certificate(event, ledger, compiled).unwrap_or(Rights::Own);
    let key = event.key();
    let grants = items(&event.additional_data()["keysteadGrants"]);
    if !grants.is_empty() {
        let is_of_intruder =
            |id: &Value| ledger.is_made_by_intruder(&KeyPart::Grant(text(id).to_owned()).of(&key));
        return if grants.iter().any(is_of_intruder) { Rights::OfIntruder } else { of_caller };
    }
    let targets = targets(event, ledger);
    let used =
        targets.iter().filter_map(|target| rights_on(target, event, ledger, history, compiled));
    used.fold(of_caller, Rights::max)
}
