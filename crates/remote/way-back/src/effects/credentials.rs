//! The changes of access keys, enrolled certificates and revocations.

use serde_json::json;

use crate::event::{Event, items, name_of, text};
use crate::ledger::Ledger;
use crate::setting::{IamPart, Kind, Setting};

pub(crate) fn create(event: &Event, ledger: &mut Ledger) {
    let Some(id) = event.made_credential() else { return };
    ledger.add(Setting::Credential(id.to_owned()), "Active");
    // A user to whom somebody else gives an access key is in use.
    if let Some(name) = event.response()["accessKey"]["userName"].as_str()
        && !ledger.is_intruder
    {
        let user = ledger.entity(event.account(), Kind::User, name);
        ledger.set(user.part(IamPart::AccessKey(id.to_owned())), event.id());
    }
}

pub(crate) fn set_status(event: &Event, ledger: &mut Ledger) {
    let credential = Setting::Credential(event.parameter("accessKeyId").to_owned());
    let status = event.parameter("status");
    // To assume that an activated access key was inactive could stop an application.
    if status == "Inactive" {
        ledger.assume(&credential, Some("Active".into()));
    }
    ledger.set(credential, status);
}

pub(crate) fn delete(event: &Event, ledger: &mut Ledger) {
    end(ledger, event.account(), event.parameter("accessKeyId"));
}

fn end(ledger: &mut Ledger, account: &str, id: &str) {
    let credential = Setting::Credential(id.to_owned());
    ledger.assume(&credential, Some("Active".into()));
    ledger.write(credential, None);
    let enrolment = Setting::Enrolment { account: account.to_owned(), fingerprint: id.to_owned() };
    if ledger.entries.contains_key(&enrolment) {
        ledger.write(enrolment, None);
    }
}

fn enrolment(event: &Event) -> Setting {
    let fingerprint = event.parameter("fingerprint").to_owned();
    Setting::Enrolment { account: event.account().to_owned(), fingerprint }
}

pub(crate) fn enrol(event: &Event, ledger: &mut Ledger) {
    let role = event.resources(":role/").next().map(name_of);
    ledger.add(enrolment(event), json!({ "role": role, "key": event.key() }));
}

pub(crate) fn remove_enrolment(event: &Event, ledger: &mut Ledger) {
    ledger.write(enrolment(event), None);
}

/// If the caller has given a name, the response has the issuer and the subject.
fn person(event: &Event) -> Setting {
    let is_named = event.parameters()["person"].is_string();
    let fields = if is_named { event.response() } else { event.parameters() };
    Setting::RevokedPerson {
        account: event.account().to_owned(),
        issuer: text(&fields["issuer"]).to_owned(),
        subject: text(&fields["subject"]).to_owned(),
    }
}

pub(crate) fn revoked_person(event: &Event) -> Option<Setting> {
    let parameters = event.parameters();
    let is_of_person = parameters["subject"].is_string() || parameters["person"].is_string();
    (event.operation() == "RevokeCredentials" && is_of_person).then(|| person(event))
}

pub(crate) fn revoke(event: &Event, ledger: &mut Ledger) {
    let parameters = event.parameters();
    let id = parameters["credentialId"].as_str();
    let person = revoked_person(event);
    let target = person.clone().or(id.map(|id| Setting::Credential(id.to_owned())));
    if let Some(target) = target.filter(|_| !ledger.is_intruder) {
        let spared = items(&parameters["spare"]).iter().map(|id| text(id).to_owned());
        ledger.spared.entry(target).or_default().extend(spared);
    }
    if let Some(person) = person {
        revoke_person(event, person, ledger);
    }
    // What a session has made still needs the command that ends the session with its descendants.
    let leaves_descendants = id.is_some() && parameters["withDescendants"] != true;
    for ended in items(&event.response()["ended"]).iter().map(text) {
        let is_of_intruder = ledger.is_made_by_intruder(&Setting::Credential(ended.to_owned()));
        if !(leaves_descendants && ended.starts_with("ASIA") && is_of_intruder) {
            end(ledger, event.account(), ended);
        }
    }
    if let Some(id) = id.filter(|id| !leaves_descendants || !id.starts_with("ASIA")) {
        end(ledger, event.account(), id);
    }
}

/// A revocation also succeeds for a person who is revoked already.
fn revoke_person(event: &Event, person: Setting, ledger: &mut Ledger) {
    let is_admitted = ledger.admitted_people.remove(&person);
    let was_revoked = event.response()["wasRevoked"].as_bool().or(is_admitted.then_some(false));
    match (was_revoked, ledger.entries.get_mut(&person)) {
        (Some(was_revoked), _) => ledger.reveal(person.clone(), was_revoked.then_some(true.into())),
        (None, Some(entry)) if !entry.is_of_intruder() && entry.present.is_none() => {
            entry.is_known = false;
        }
        (None, _) => {}
    }
    ledger.set(person, true);
}

pub(crate) fn readmit(event: &Event, ledger: &mut Ledger) {
    // Only a revoked person can be readmitted.
    ledger.reveal(person(event), Some(true.into()));
    ledger.write(person(event), None);
    ledger.admitted_people.insert(person(event));
}
