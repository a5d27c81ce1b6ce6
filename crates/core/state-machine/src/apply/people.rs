//! Records who has signed in.

use keystead_types::{AccountId, Person, UnixMillis};

use crate::cluster_versions::PEOPLE_VERSION;
use crate::limits::{PEOPLE_PER_PROVIDER, ROLES_PER_PERSON};
use crate::proto::PersonRecord;
use crate::transition::Transition;

/// Nodes report in any order, so only a later sign-in changes the name. A token without a name changes
/// none, or a person could escape `--person` by asking the provider for fewer claims.
pub(super) fn record_sign_in(next: &mut Transition<'_>, sign_in: &PersonRecord, time: UnixMillis) {
    let account = AccountId::from_number(sign_in.account);
    let is_valid = account.is_some_and(|account| next.view.account(account).is_some())
        && sign_in.person.as_ref().is_some_and(|person| person.link(sign_in.account).is_ok())
        && (sign_in.name.is_empty() || Person::is_valid_name(&sign_in.name));
    if !is_valid || next.view.cluster_version() < PEOPLE_VERSION {
        return;
    }
    let known = next.view.people.get(&sign_in.link());
    let mut record = match known {
        Some(known) => known.clone(),
        None => PersonRecord { role_ids: Vec::new(), signed_in_ms: 0, ..sign_in.clone() },
    };
    if record.name.is_empty() || (record.signed_in_ms <= time.0 && !sign_in.name.is_empty()) {
        record.name.clone_from(&sign_in.name);
    }
    record.signed_in_ms = record.signed_in_ms.max(time.0);
    if let Some(role_id) = sign_in.role_ids.first() {
        record.role_ids.retain(|other| other != role_id);
        record.role_ids.push(role_id.clone());
    }
    let excess = record.role_ids.len().saturating_sub(ROLES_PER_PERSON);
    record.role_ids.drain(..excess);
    if known == Some(&record) {
        return;
    }
    next.put_person(record);
    if let Some(longest_unused) = next.view.people.beyond_limit(sign_in, PEOPLE_PER_PROVIDER) {
        next.remove_person(&longest_unused);
    }
}
