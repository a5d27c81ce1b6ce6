//! Queries for grants.

use std::ops::Bound;
use std::sync::Arc;

use keystead_types::{GrantId, KeyId};

use crate::grants_by_grantee::Fingerprint;
use crate::model::Grant;
use crate::view::View;

/// A larger encryption context has too many subsets to look each of them up.
const MAX_INDEXED_PAIRS: usize = 8;
/// So many grants of one grantee are quicker to evaluate than to select.
const FEW_GRANTS: usize = 4;

impl View {
    pub fn grant_count(&self, key: KeyId) -> usize {
        self.grant_counts.get(&key).copied().unwrap_or_default()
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
        let start = match after {
            Some(id) => Bound::Excluded((key, id)),
            None => Bound::Included((key, GrantId::new([0; 32]))),
        };
        self.grants_by_key
            .range((start, Bound::Unbounded))
            .take_while(move |(on, _)| *on == key)
            .filter_map(|(_, id)| self.grants.get(id))
    }

    /// Returns a grantee's grants on a key, ordered by id. `grantee` is the unique id of a user or
    /// role, or the ARN or service name of any other principal.
    pub fn grants_for_grantee(
        &self,
        key: KeyId,
        grantee: &str,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        let mut ids = Vec::from_iter(self.grants_by_grantee.ids(key, &grantee.into(), None));
        ids.sort_unstable();
        ids.into_iter().filter_map(|id| self.grants.get(id))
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
        let (grantee, mut found) = (grantee.into(), Vec::new());
        let has_many = self.grants_by_grantee.ids(key, &grantee, None).nth(FEW_GRANTS).is_some();
        if has_many {
            for fingerprint in Fingerprint::of_subsets(context.iter().map(|(_, value)| *value)) {
                for grant in self.indexed_grants(key, &grantee, Some(fingerprint)).filter(allows) {
                    found.push(grant);
                    if grant.constraints.are_met_exactly(context) {
                        break;
                    }
                }
            }
        } else {
            found.extend(self.indexed_grants(key, &grantee, None).filter(allows));
        }
        found.sort_unstable_by_key(|grant| grant.id);
        found
    }

    /// Returns the grant with the least id that is [equivalent](Grant::is_equivalent) to `grant`.
    pub(crate) fn equivalent_grant(&self, grant: &Grant) -> Option<&Grant> {
        let fingerprint = Some(Fingerprint::of(&grant.constraints));
        self.indexed_grants(grant.key, &grant.grantee.index_key(), fingerprint)
            .find(|other| other.is_equivalent(grant))
    }

    fn indexed_grants(
        &self,
        key: KeyId,
        grantee: &Arc<str>,
        fingerprint: Option<Fingerprint>,
    ) -> impl Iterator<Item = &Grant> + use<'_> {
        let ids = self.grants_by_grantee.ids(key, grantee, fingerprint);
        ids.filter_map(|id| self.grants.get(id)).map(Arc::as_ref)
    }

    /// Returns the grants with this retiring principal, ordered by id and starting after `after`.
    /// `retiring` has the same form as `grantee` in [`Self::grants_for_grantee`].
    pub fn grants_retirable_by(
        &self,
        retiring: &str,
        after: Option<GrantId>,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        let retiring: Arc<str> = retiring.into();
        let start = match after {
            Some(id) => Bound::Excluded((retiring.clone(), id)),
            None => Bound::Included((retiring.clone(), GrantId::new([0; 32]))),
        };
        self.grants_by_retiring_principal
            .range((start, Bound::Unbounded))
            .take_while(move |(by, _)| *by == retiring)
            .filter_map(|(_, id)| self.grants.get(id))
    }
}
