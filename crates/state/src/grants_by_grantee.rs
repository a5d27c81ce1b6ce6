//! An index of grants by key, grantee, and the values that their constraints require.
//!
//! A service may hold one grant for each volume that a key protects. A request finds the grants for
//! its encryption context without looking at the others.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use keystead_types::{GrantId, KeyId};
use rpds::RedBlackTreeSetSync;

use crate::model::{Grant, GrantConstraints};

/// A hash of a set of values of an encryption context. It leaves out the names, which ignore case.
/// It is never stored, and no result may depend on its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    /// Returns the fingerprint of values that a request must have to meet the constraints.
    pub(crate) fn of(constraints: &GrantConstraints) -> Self {
        let required = constraints.context_equals.as_ref().or(constraints.context_subset.as_ref());
        let values = required.into_iter().flatten().map(|(_, value)| value.as_str());
        Self(distinct_hashes(values).into_iter().fold(0, u64::wrapping_add))
    }

    /// Returns the fingerprints of all subsets of the values. Their number doubles with each value.
    pub(crate) fn of_subsets<'a>(values: impl Iterator<Item = &'a str>) -> Vec<Self> {
        let mut subsets = vec![Self(0)];
        for hash in distinct_hashes(values) {
            for at in 0..subsets.len() {
                subsets.push(Self(subsets[at].0.wrapping_add(hash)));
            }
        }
        subsets
    }
}

fn distinct_hashes<'a>(values: impl Iterator<Item = &'a str>) -> Vec<u64> {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let mut hashes = Vec::from_iter(values.map(|value| hasher.hash_one(value)));
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

type Entry = (KeyId, Arc<str>, Fingerprint, GrantId);

#[derive(Debug, Clone, Default)]
pub(crate) struct GrantsByGrantee(RedBlackTreeSetSync<Entry>);

impl GrantsByGrantee {
    pub(crate) fn insert(&mut self, grant: &Grant) {
        self.0.insert_mut(entry(grant));
    }

    pub(crate) fn remove(&mut self, grant: &Grant) {
        self.0.remove_mut(&entry(grant));
    }

    /// Returns the ids of a grantee's grants: all of them, or those with one fingerprint. Only the
    /// latter are ordered.
    pub(crate) fn ids(
        &self,
        key: KeyId,
        grantee: &Arc<str>,
        fingerprint: Option<Fingerprint>,
    ) -> impl Iterator<Item = &GrantId> + use<'_> {
        let (least, greatest) =
            fingerprint.map_or((Fingerprint(0), Fingerprint(u64::MAX)), |one| (one, one));
        let first = (key, grantee.clone(), least, GrantId::new([0; 32]));
        let last = (key, grantee.clone(), greatest, GrantId::new([u8::MAX; 32]));
        self.0.range(first..=last).map(|(.., id)| id)
    }
}

fn entry(grant: &Grant) -> Entry {
    (grant.key, grant.grantee.index_key(), Fingerprint::of(&grant.constraints), grant.id)
}
