//! Finds the changes whose authors were revoked during the incident, but are not in this trace.
//!
//! An intruder can have several credentials. A trace of one of them must not take the changes of the
//! others for the honest values, and so give back access that a wider trace has ended.

use std::collections::{BTreeMap, BTreeSet};

use crate::event::{Event, items, text};

/// The place of the last revocation of each credential, user and person.
pub(crate) struct RevokedAuthors<'e>(BTreeMap<Author<'e>, usize>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Author<'e> {
    Credential(&'e str),
    /// An account and a name.
    User(&'e str, &'e str),
    /// An issuer and a subject.
    Person(&'e str, &'e str),
}

impl<'e> RevokedAuthors<'e> {
    /// `traced` has the ids of the intruder's changes, and `leaked` those of the traced credentials.
    pub fn new(events: &'e [Event], traced: &BTreeSet<&str>, leaked: &BTreeSet<String>) -> Self {
        let is_traced = |event: &Event| traced.contains(event.shared_id());
        let incident = events.iter().enumerate().skip_while(|(_, event)| !is_traced(event));
        let mut places = BTreeMap::new();
        for (place, event) in incident {
            if event.operation() == "RevokeCredentials" && !is_traced(event) {
                places.extend(targets_of(event).into_iter().map(|author| (author, place)));
            }
        }
        // What a traced credential did before the period of the trace is honest.
        places
            .retain(|author, _| !matches!(author, Author::Credential(id) if leaked.contains(*id)));
        Self(places)
    }

    /// Whether the author of the change at this place was revoked afterwards.
    pub fn include(&self, event: &'e Event, place: usize) -> bool {
        let mut revocations =
            authors_of(event).into_iter().filter_map(|author| self.0.get(&author));
        revocations.any(|revoked| *revoked > place)
    }
}

fn targets_of(revocation: &Event) -> Vec<Author<'_>> {
    // A sign-out says nothing against its session.
    if revocation.parameters()["withSessions"] == true {
        return Vec::new();
    }
    let ended = items(&revocation.response()["ended"]).iter().map(text);
    let ids = ended.chain(revocation.parameters()["credentialId"].as_str());
    let mut targets = Vec::from_iter(ids.map(Author::Credential));
    let user = revocation.parameters()["userName"].as_str();
    targets.extend(user.map(|name| Author::User(revocation.account(), name)));
    for fields in [revocation.parameters(), revocation.response()] {
        let person = fields["issuer"].as_str().zip(fields["subject"].as_str());
        targets.extend(person.map(|(issuer, subject)| Author::Person(issuer, subject)));
    }
    targets
}

fn authors_of(change: &Event) -> Vec<Author<'_>> {
    let identity = change.identity();
    let sources = ["keysteadSourceAccessKey", "keysteadCertificate", "keysteadSourceCertificate"];
    let ids = sources.map(|field| &change.additional_data()[field]).into_iter();
    let ids = ids.chain([&identity["accessKeyId"]]).filter_map(|id| id.as_str());
    let mut authors = Vec::from_iter(ids.map(Author::Credential));
    let person = &identity["keysteadPerson"];
    authors.push(Author::Person(text(&person["issuer"]), text(&person["subject"])));
    authors.push(Author::User(text(&identity["accountId"]), text(&identity["userName"])));
    authors
}
