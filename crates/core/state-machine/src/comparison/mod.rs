//! Finds the revocations and the other changes that another history of the cluster may have, and this
//! one lacks.
//!
//! Two states do not show who changed what. So a revocation is everything that allows something here,
//! and is missing, switched off or different there. What was created after the other state is left out.
//!
//! Each kind of record has a [`Subject`], and each comparison takes its record apart without `..`. So a
//! new kind or field does not compile until somebody has decided how it is compared.

mod cluster;
mod credentials;
mod findings;
mod iam;
mod keys;
mod stored_keys;
mod transit;

use findings::Comparison;
pub use findings::Revocation;

use crate::differences::Difference;
use crate::stored;
use crate::subject::Subject;
use crate::view::View;

impl View {
    /// Returns what gives access here, and may have been revoked in `other`, by kind and name.
    pub fn revocations_in(&self, other: &Self) -> Vec<Revocation> {
        let mut found = compare(self, other).revocations;
        found.sort();
        found.dedup();
        found
    }

    /// Returns the records that people made, which `other` has and this state lacks or has with
    /// different contents, by kind and name. Such a record may be a loss or a revocation, too.
    pub fn other_changes_in(&self, other: &Self) -> Vec<Difference> {
        let mut found = compare(self, other).changes;
        found.sort_by(|one, next| (one.kind, &one.name).cmp(&(next.kind, &next.name)));
        found
    }
}

fn compare<'v>(ours: &'v View, theirs: &'v View) -> Comparison<'v> {
    let mut comparison = Comparison { ours, theirs, revocations: Vec::new(), changes: Vec::new() };
    for subject in stored::subjects() {
        match subject {
            Subject::Cluster => comparison.cluster(),
            Subject::Authority => comparison.authority(),
            Subject::Operators => comparison.operators(),
            Subject::RegionIdentity => comparison.region_identity(),
            Subject::RegionPeers => comparison.region_peers(),
            Subject::Keys => comparison.keys(),
            Subject::Aliases => comparison.aliases(),
            Subject::Grants => comparison.grants(),
            Subject::KeyStores => comparison.key_stores(),
            Subject::Accounts => comparison.accounts(),
            Subject::AccessKeys => comparison.access_keys(),
            Subject::Users => comparison.users(),
            Subject::Groups => comparison.groups(),
            Subject::Roles => comparison.roles(),
            Subject::ManagedPolicies => comparison.managed_policies(),
            Subject::OidcProviders => comparison.oidc_providers(),
            Subject::Tokens => comparison.tokens(),
            Subject::Mounts => comparison.mounts(),
            Subject::StoredKeys => comparison.stored_keys(),
            Subject::KmipClients => comparison.kmip_clients(),
            Subject::Revocations => comparison.revoked_credentials(),
            Subject::PartOfOthers | Subject::Bookkeeping => {}
        }
    }
    comparison
}
