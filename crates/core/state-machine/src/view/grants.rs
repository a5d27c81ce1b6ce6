//! Queries for grants.

use std::sync::Arc;

use keystead_types::{GrantId, KeyId};

use crate::grant_index::Fingerprint;
use crate::model::Grant;
use crate::view::View;

/// A larger encryption context has too many subsets to look each of them up.
const MAX_INDEXED_PAIRS: usize = 8;
/// So many grants of one grantee are quicker to evaluate than to select.
const FEW_GRANTS: usize = 4;

impl View {
    pub fn grant_count(&self, key: KeyId) -> usize {
        self.grants.count_on(key)
    }

    pub fn grant(&self, id: &GrantId) -> Option<&Arc<Grant>> {
        self.grants.get(id)
    }

    /// Returns a key's grants, ordered by id and starting after `after`.
    pub fn grants_on(
        &self,
        key: KeyId,
        after: Option<GrantId>,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        self.grants.on_key(key, after)
    }

    /// Returns a grantee's grants on a key, ordered by id. `grantee` is the unique id of a user or
    /// role, or the ARN or service name of any other principal.
    pub fn grants_for_grantee(
        &self,
        key: KeyId,
        grantee: &str,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        let mut grants = Vec::from_iter(self.grants.of_grantee(key, grantee, None));
        grants.sort_unstable_by_key(|grant| grant.id);
        grants.into_iter()
    }

    /// Like [`Self::grants_for_grantee`], but may leave out grants that do not allow `operation`
    /// with this encryption context, and those after one that certainly does.
    pub fn grants_for_request(
        &self,
        key: KeyId,
        grantee: &str,
        operation: &str,
        context: &[(&str, &str)],
    ) -> Vec<&Grant> {
        let allows = |grant: &&Grant| grant.operations.iter().any(|op| op.as_str() == operation);
        if context.len() > MAX_INDEXED_PAIRS {
            return self.grants_for_grantee(key, grantee).map(Arc::as_ref).filter(allows).collect();
        }
        let indexed =
            |fingerprint| self.grants.of_grantee(key, grantee, fingerprint).map(Arc::as_ref);
        let mut found = Vec::from_iter(indexed(None).take(FEW_GRANTS + 1));
        if found.len() > FEW_GRANTS {
            found.clear();
            for fingerprint in Fingerprint::of_subsets(context.iter().map(|(_, value)| *value)) {
                for grant in indexed(Some(fingerprint)).filter(allows) {
                    found.push(grant);
                    if grant.constraints.are_met_exactly(context) {
                        break;
                    }
                }
            }
        } else {
            found.retain(allows);
        }
        found.sort_unstable_by_key(|grant| grant.id);
        found
    }

    /// Returns the grant with the least id that is [equivalent](Grant::is_equivalent) to `grant`.
    pub(crate) fn equivalent_grant(&self, grant: &Grant) -> Option<&Grant> {
        let fingerprint = Some(Fingerprint::of(&grant.constraints));
        let similar = self.grants.of_grantee(grant.key, grant.grantee.index_key(), fingerprint);
        similar.map(Arc::as_ref).find(|other| other.is_equivalent(grant))
    }

    /// Returns the grants with this retiring principal, ordered by id and starting after `after`.
    /// `retiring` has the same form as `grantee` in [`Self::grants_for_grantee`].
    pub fn grants_retirable_by(
        &self,
        retiring: &str,
        after: Option<GrantId>,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        self.grants.retirable_by(retiring, after)
    }
}
