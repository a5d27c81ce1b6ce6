//! A revocation after its authorisation and its plan, from which the report is made.

use std::collections::BTreeMap;

use keystead_state_machine::{RevocationPlan, proto};
use keystead_types::UserName;

use super::evidence::Evidence;
use super::people::SelectedPerson;
use super::request::CredentialTarget;

/// The target of a revocation, after a name has selected its person.
pub(super) enum Selected<'r> {
    Credential(&'r CredentialTarget),
    User(&'r UserName),
    Person(SelectedPerson),
}

/// A revocation that is ready to be proposed.
pub(super) struct Planned<'r> {
    pub target: Selected<'r>,
    pub command: proto::RevokeCredentials,
    pub plan: RevocationPlan,
    /// Why the caller may not end each credential of `RevocationPlan::spared`, by its id.
    pub reasons: BTreeMap<String, String>,
    pub evidence: &'r Evidence,
}
