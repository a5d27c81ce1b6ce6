//! The grants of a View, and their indexes.
//!
//! A service may hold one grant for each volume that a key protects. A request finds the grants for
//! its encryption context without looking at the others.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Bound;
use std::sync::Arc;

use keystead_types::{GrantId, KeyId};

use crate::large_map::{LargeMap, LargeSet};
use crate::model::{Grant, GrantConstraints, GrantPrincipal, Pairs};

/// Up to so many grants of a key are counted when needed. A greater count is kept.
const MAX_UNCOUNTED_GRANTS: usize = 16;
const MAX_SHARED_PRINCIPALS: usize = 4096;
const FIRST_ID: [u8; 32] = [0; 32];
const LAST_ID: [u8; 32] = [u8::MAX; 32];

/// A hash of a set of values of an encryption context. It leaves out the names, which ignore case.
/// It is never stored, and no result may depend on its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Fingerprint(u64);

impl Fingerprint {
    /// Returns the fingerprint of values that a request must have to meet the constraints.
    pub(crate) fn of(constraints: &GrantConstraints) -> Self {
        let required = constraints.context_equals.as_ref().or(constraints.context_subset.as_ref());
        let values = required.into_iter().flat_map(Pairs::iter).map(|(_, value)| value);
        Self(distinct_hashes(values).into_iter().fold(0, u64::wrapping_add))
    }

    /// Returns the fingerprints of all subsets of the values. Their number doubles with each value.
    pub(crate) fn of_subsets<'a>(values: impl Iterator<Item = &'a str>) -> Vec<Self> {
        let mut subsets = vec![Self(0)];
        for added in distinct_hashes(values) {
            for at in 0..subsets.len() {
                subsets.push(Self(subsets[at].0.wrapping_add(added)));
            }
        }
        subsets
    }
}

fn distinct_hashes<'a>(values: impl Iterator<Item = &'a str>) -> Vec<u64> {
    let mut hashes = Vec::from_iter(values.map(hash));
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

fn hash(text: &str) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(text)
}

/// A hash as bytes, which need no padding in an entry.
type Hash = [u8; 8];

/// The principals of recent grants. Most grants name the same few, and share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SharedPrincipals(LargeMap<Arc<str>, Arc<GrantPrincipal>>);

impl SharedPrincipals {
    pub(crate) fn share(&mut self, mut grant: Grant) -> Arc<Grant> {
        if self.0.len() > MAX_SHARED_PRINCIPALS {
            self.0 = LargeMap::default();
        }
        for principal in [&mut grant.grantee].into_iter().chain(&mut grant.retiring_principal) {
            match self.0.get(&principal.name) {
                Some(shared) if *shared == *principal => *principal = shared.clone(),
                _ => self.0.insert(principal.name.clone(), principal.clone()),
            }
        }
        Arc::new(grant)
    }
}

/// An index has only the hash of a principal, so each query also compares the principal itself.
#[derive(Debug, Clone, Default)]
pub(crate) struct GrantIndex {
    by_id: LargeMap<GrantId, Arc<Grant>>,
    by_key: LargeSet<(KeyId, GrantId)>,
    /// By key, grantee and [`Fingerprint`].
    by_grantee: LargeSet<(KeyId, Hash, Hash, GrantId)>,
    by_retiring_principal: LargeSet<(Hash, GrantId)>,
    /// For the keys with more than `MAX_UNCOUNTED_GRANTS`.
    counts: LargeMap<KeyId, usize>,
    principals: SharedPrincipals,
}

impl GrantIndex {
    /// Adds a grant whose id is new.
    pub(crate) fn insert(&mut self, grant: Grant) {
        let grant = self.principals.share(grant);
        self.set_count(grant.key, self.count_on(grant.key) + 1);
        self.by_key.insert((grant.key, grant.id));
        self.by_grantee.insert(grantee_entry(&grant));
        if let Some(entry) = retiring_entry(&grant) {
            self.by_retiring_principal.insert(entry);
        }
        self.by_id.insert(grant.id, grant);
    }

    /// Adds many grants whose ids are new. They must be grouped by key.
    pub(crate) fn extend(&mut self, grants: Vec<Arc<Grant>>) {
        let is_first = self.by_id.len() == 0;
        for of_key in grants.chunk_by(|one, other| one.key == other.key) {
            let before = if is_first { 0 } else { self.count_on(of_key[0].key) };
            self.set_count(of_key[0].key, before + of_key.len());
        }
        self.by_key.extend(grants.iter().map(|grant| (grant.key, grant.id)));
        self.by_grantee.extend(grants.iter().map(|grant| grantee_entry(grant)));
        let retirable = grants.iter().filter_map(|grant| retiring_entry(grant));
        self.by_retiring_principal.extend(retirable);
        self.by_id.extend(grants.into_iter().map(|grant| (grant.id, grant)));
    }

    pub(crate) fn remove(&mut self, id: &GrantId) -> Option<Arc<Grant>> {
        let grant = self.by_id.remove(id)?;
        self.set_count(grant.key, self.count_on(grant.key).saturating_sub(1));
        self.by_key.remove(&(grant.key, grant.id));
        self.by_grantee.remove(&grantee_entry(&grant));
        if let Some(entry) = retiring_entry(&grant) {
            self.by_retiring_principal.remove(&entry);
        }
        Some(grant)
    }

    fn set_count(&mut self, key: KeyId, count: usize) {
        if count > MAX_UNCOUNTED_GRANTS {
            self.counts.insert(key, count);
        } else if count == MAX_UNCOUNTED_GRANTS {
            self.counts.remove(&key);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(crate) fn count_on(&self, key: KeyId) -> usize {
        self.counts.get(&key).copied().unwrap_or_else(|| self.on_key(key, None).count())
    }

    pub(crate) fn get(&self, id: &GrantId) -> Option<&Arc<Grant>> {
        self.by_id.get(id)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Arc<Grant>> {
        self.by_id.values()
    }

    /// Returns a key's grants after `after`, ordered by id.
    pub(crate) fn on_key(
        &self,
        key: KeyId,
        after: Option<GrantId>,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        self.by_key.range(ids_after(key, after)).filter_map(|(_, id)| self.get(id))
    }

    /// Returns a grantee's grants: all of them, or those with one fingerprint. Only the latter are
    /// ordered by id.
    pub(crate) fn of_grantee<'s, 'g>(
        &'s self,
        key: KeyId,
        grantee: &'g str,
        fingerprint: Option<Fingerprint>,
    ) -> impl Iterator<Item = &'s Arc<Grant>> + use<'s, 'g> {
        let (least, greatest) = fingerprint.map_or((0, u64::MAX), |one| (one.0, one.0));
        let name = hash(grantee).to_be_bytes();
        let first = (key, name, least.to_be_bytes(), GrantId::new(FIRST_ID));
        let last = (key, name, greatest.to_be_bytes(), GrantId::new(LAST_ID));
        let found = self.by_grantee.range(first..=last).filter_map(|(.., id)| self.get(id));
        found.filter(move |grant| grant.grantee.index_key() == grantee)
    }

    /// Returns the grants after `after` with this retiring principal, ordered by id.
    pub(crate) fn retirable_by(
        &self,
        retiring: &str,
        after: Option<GrantId>,
    ) -> impl Iterator<Item = &Arc<Grant>> {
        let ids = self.by_retiring_principal.range(ids_after(hash(retiring).to_be_bytes(), after));
        ids.filter_map(|(_, id)| self.get(id)).filter(move |grant| {
            grant.retiring_principal.as_ref().is_some_and(|one| one.index_key() == retiring)
        })
    }
}

type Bounds<T> = (Bound<(T, GrantId)>, Bound<(T, GrantId)>);

fn ids_after<T: Copy>(prefix: T, after: Option<GrantId>) -> Bounds<T> {
    let first = Bound::Included((prefix, GrantId::new(FIRST_ID)));
    let start = after.map_or(first, |id| Bound::Excluded((prefix, id)));
    (start, Bound::Included((prefix, GrantId::new(LAST_ID))))
}

fn grantee_entry(grant: &Grant) -> (KeyId, Hash, Hash, GrantId) {
    let (name, values) = (hash(grant.grantee.index_key()), Fingerprint::of(&grant.constraints));
    (grant.key, name.to_be_bytes(), values.0.to_be_bytes(), grant.id)
}

fn retiring_entry(grant: &Grant) -> Option<(Hash, GrantId)> {
    Some((hash(grant.retiring_principal.as_ref()?.index_key()).to_be_bytes(), grant.id))
}
