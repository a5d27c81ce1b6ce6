//! The people who have signed in, and the readmission of a revoked one.

use askama::Template;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_access_changes::Narrator;
use keystead_cluster_client::words::{Name, command};
use keystead_policy::action;
use keystead_review_api::action;
use keystead_review_api::credentials::{ListPeople, PeoplePage, Person, ReadmitPerson};

use super::once;
use super::steps::Steps;
use super::visit::{Notice, Outcome, Tone, Visit};
use crate::form::{Form, link};
use crate::problem::Problem;
use crate::text::{PersonName, Time};
use crate::transcript::Transcript;

const PAGE_PEOPLE: usize = 100;

#[derive(Template)]
#[template(path = "people.html")]
struct PeopleList<'a> {
    text: &'a str,
    role: &'a str,
    page: PeoplePage,
    next: Option<String>,
    may_revoke: bool,
    may_readmit: bool,
    may_search_audit: bool,
}

/// Returns the link to a page that changes something for this person, and for no namesake.
pub(super) fn link_for(page: &str, issuer: &str, subject: &str) -> String {
    // Browsers change line breaks and some other control characters in a form.
    match subject.contains(char::is_control) {
        true => link(page, &[("issuer", issuer), ("subject64", &URL_SAFE_NO_PAD.encode(subject))]),
        false => link(page, &[("issuer", issuer), ("subject", subject)]),
    }
}

/// Reads what [`link_for`] has written. A subject may begin or end with a space.
pub(super) fn subject_in(form: &Form) -> Result<String, Problem> {
    let Some(encoded) = form.given("subject64") else { return Ok(form.get("subject").to_owned()) };
    let subject =
        URL_SAFE_NO_PAD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    subject.ok_or_else(|| Problem::invalid("The address of this page is damaged."))
}

fn filter_link(page: &str, person: &Person) -> String {
    link(page, &[("person", &person.id())])
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    visit.require("see the people", action::LIST_PRINCIPALS)?;
    let form = &visit.form;
    let request = ListPeople {
        person: None,
        text: form.trimmed("q"),
        role: form.given("role"),
        max_people: Some(PAGE_PEOPLE),
        marker: form.get("after").to_owned(),
    };
    let mut page = visit.backend.credentials(&request).await?;
    // The pages follow the subjects, so a sorted part of the list would seem to be the whole.
    if request.marker.is_empty() && page.next_marker.is_none() {
        page.people.sort_by_cached_key(|known| known.person.shown_name().to_lowercase());
    }
    let list = PeopleList {
        text: &request.text,
        role: form.get("role"),
        next: page.next_marker.as_ref().map(|marker| form.link_with("people", "after", marker)),
        page,
        may_revoke: visit.may(action!("keystead:RevokeCredentials")),
        may_readmit: visit.may(action!("keystead:ReadmitPerson")),
        may_search_audit: visit.may(action!("cloudtrail:LookupEvents")),
    };
    visit.show("People", &list)
}

fn read_readmission(visit: &Visit<'_>) -> Result<ReadmitPerson, Problem> {
    visit.require("readmit a person", action!("keystead:ReadmitPerson"))?;
    Ok(ReadmitPerson {
        issuer: visit.form.trimmed("issuer"),
        subject: subject_in(&visit.form)?,
        person: None,
    })
}

fn command_of(request: &ReadmitPerson) -> String {
    let issuer = format!("--issuer={}", request.issuer);
    let subject = format!("--subject={}", request.subject);
    command(&["keystead", "credentials", "readmit", &issuer, &subject])
}

pub(super) async fn ask_to_readmit(visit: &Visit<'_>) -> Outcome {
    let request = read_readmission(visit)?;
    if let Some(redirect) = once::add_to_address(visit, "readmit")? {
        return Ok(redirect);
    }
    let mut person =
        Person { issuer: request.issuer.clone(), subject: request.subject.clone(), name: None };
    if visit.may(action::LIST_PRINCIPALS) {
        let search = ListPeople { person: Some(person.id()), ..ListPeople::default() };
        // The page lacks only the name if the cluster knows no people yet.
        let found = visit.backend.credentials(&search).await.unwrap_or_default().people;
        person.name = found.into_iter().find_map(|known| known.person.name);
    }
    let transcript = Transcript::default();
    transcript.tell(&format!("This account then no longer refuses the person {person}."));
    transcript.tell("The earlier sessions and credentials stay revoked.");
    transcript.warn(
        "first revoke this person's sessions at the identity provider. If its tokens do not say \
         when a person has signed in, a `keystead login` from before the revocation could renew \
         again",
    );
    let title = format!("Readmit {}?", person.shown_name());
    let page = Steps {
        command: command_of(&request),
        confirmation: Some(("readmit", &visit.form)),
        ..Steps::new(title, transcript, ("Back to the people", "people".to_owned()))
    };
    page.show(visit)
}

pub(super) async fn readmit(visit: &Visit<'_>) -> Outcome {
    let request = read_readmission(visit)?;
    once::spend(visit)?;
    let person = visit.backend.credentials(&request).await?.person;
    let name = person.as_ref().map_or(request.subject.clone(), Person::shown_name);
    let text = format!("Done: this account and Region no longer refuse {name}.");
    let next = if visit.may(action::LIST_PRINCIPALS) { "people" } else { "keys" };
    let notice = Notice { tone: Tone::Good, text, command: command_of(&request) };
    Ok(visit.finish(notice, next.to_owned()))
}
