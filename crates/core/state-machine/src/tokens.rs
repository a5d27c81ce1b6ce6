//! The tokens of the transit API that can be renewed and revoked.
//!
//! A token is live while it and all tokens above it have a record that has not expired. So a
//! revocation removes one record, and later commands remove those below it.

use std::iter::successors;
use std::sync::Arc;

use keystead_types::UnixMillis;
use rpds::HashTrieMapSync;

use crate::large_map::{LargeMap, LargeSet};
use crate::limits::{TOKEN_DEPTH, TOKENS_PER_ACCOUNT, TOKENS_PER_HOLDER, TOKENS_PER_REGION};
use crate::proto::TokenRecord;

/// The access key id of a token's session.
type Accessor = [u8; 20];

#[derive(Debug, Clone, Default)]
pub struct Tokens {
    by_accessor: LargeMap<Accessor, Arc<TokenRecord>>,
    by_expiry: LargeSet<(u64, Accessor)>,
    /// Each parent with each of its children.
    children: LargeSet<(Accessor, Accessor)>,
    /// The parents that have no record any more.
    missing_parents: LargeSet<Accessor>,
    by_holder: LargeSet<(u64, String, Accessor)>,
    by_issuer: LargeSet<(String, Accessor)>,
    /// The number of tokens of each account, and of each holder in it.
    counts: HashTrieMapSync<(u64, Option<String>), usize>,
}

impl Tokens {
    pub fn count(&self) -> usize {
        self.by_accessor.len()
    }

    /// Returns the record, even if the token is no longer live.
    pub fn get(&self, accessor: &str) -> Option<&Arc<TokenRecord>> {
        self.by_accessor.get(&parse(accessor)?)
    }

    /// Returns the record of a token that is live at this time.
    pub fn live(&self, accessor: &str, now: UnixMillis) -> Option<&Arc<TokenRecord>> {
        let token = self.get(accessor)?;
        let top = self.with_ancestors(token).take_while(|one| one.expires_ms > now.0).last()?;
        top.parent.is_empty().then_some(token)
    }

    /// Returns the token, its parent, and so on.
    pub fn with_ancestors<'t>(
        &'t self,
        token: &'t TokenRecord,
    ) -> impl Iterator<Item = &'t TokenRecord> {
        successors(Some(token), |one| self.get(&one.parent).map(Arc::as_ref)).take(TOKEN_DEPTH)
    }

    /// Returns every record, also of tokens that are no longer live.
    pub fn all(&self) -> impl Iterator<Item = &Arc<TokenRecord>> {
        self.by_accessor.values()
    }

    pub fn count_in(&self, account: u64) -> usize {
        self.counts.get(&(account, None)).copied().unwrap_or_default()
    }

    /// `holder` is the unique id of a user or a role, or empty for the root.
    pub(crate) fn of_holder(
        &self,
        account: u64,
        holder: &str,
    ) -> impl Iterator<Item = &TokenRecord> {
        let [first, last] = [0, u8::MAX].map(|byte| (account, holder.to_owned(), [byte; 20]));
        let accessors = self.by_holder.range(first..=last).map(|(.., accessor)| accessor);
        accessors.filter_map(|accessor| self.by_accessor.get(accessor)).map(Arc::as_ref)
    }

    /// Returns an account's tokens by holder and accessor, beginning with these.
    pub(crate) fn listed_from<'t>(
        &'t self,
        account: u64,
        holder: String,
        accessor: &str,
    ) -> impl Iterator<Item = &'t Arc<TokenRecord>> + use<'t> {
        let entries =
            self.by_holder.range((account, holder, parse(accessor).unwrap_or_default())..);
        let entries = entries.take_while(move |entry| entry.0 == account);
        entries.filter_map(|(.., accessor)| self.by_accessor.get(accessor))
    }

    pub(crate) fn issued_by(&self, issuer: &str) -> impl Iterator<Item = &Arc<TokenRecord>> {
        let [first, last] = [0, u8::MAX].map(|byte| (issuer.to_owned(), [byte; 20]));
        self.by_issuer.range(first..=last).filter_map(|(_, token)| self.by_accessor.get(token))
    }

    pub(crate) fn children_of(&self, parent: &str) -> impl Iterator<Item = &Arc<TokenRecord>> {
        let range = parse(parent).map(|parent| (parent, [0; 20])..=(parent, [u8::MAX; 20]));
        let children = range.into_iter().flat_map(|range| self.children.range(range));
        children.filter_map(|(_, child)| self.by_accessor.get(child))
    }

    pub(crate) fn has_room_for(&self, token: &TokenRecord) -> bool {
        let [of_account, of_holder] =
            owners(token).map(|owner| self.counts.get(&owner).copied().unwrap_or_default());
        self.count() < TOKENS_PER_REGION
            && of_account < TOKENS_PER_ACCOUNT
            && of_holder < TOKENS_PER_HOLDER
    }

    /// Returns a token that has expired, or whose parent is gone.
    pub(crate) fn next_to_remove(&self, now: UnixMillis) -> Option<&Arc<TokenRecord>> {
        let expired = self.by_expiry.range(..).next().filter(|(expires, _)| *expires <= now.0);
        let orphan = || self.first_child(*self.missing_parents.range(..).next()?);
        self.by_accessor.get(&expired.map(|(_, accessor)| *accessor).or_else(orphan)?)
    }

    /// The indexes depend only on the records, and not on the order in which they were added.
    pub(crate) fn put(&mut self, token: Arc<TokenRecord>) {
        let Some(accessor) = parse(&token.accessor) else { return };
        self.remove(&token.accessor);
        self.by_expiry.insert((token.expires_ms, accessor));
        self.by_holder.insert((token.account, token.holder.clone(), accessor));
        if !token.issuer.is_empty() {
            self.by_issuer.insert((token.issuer.clone(), accessor));
        }
        self.missing_parents.remove(&accessor);
        if let Some(parent) = parse(&token.parent) {
            self.children.insert((parent, accessor));
            if self.by_accessor.get(&parent).is_none() {
                self.missing_parents.insert(parent);
            }
        }
        for owner in owners(&token) {
            let count = self.counts.get(&owner).copied().unwrap_or_default();
            self.counts.insert_mut(owner, count + 1);
        }
        self.by_accessor.insert(accessor, token);
    }

    pub(crate) fn remove(&mut self, accessor: &str) {
        let Some(accessor) = parse(accessor) else { return };
        let Some(token) = self.by_accessor.remove(&accessor) else { return };
        self.by_expiry.remove(&(token.expires_ms, accessor));
        self.by_holder.remove(&(token.account, token.holder.clone(), accessor));
        self.by_issuer.remove(&(token.issuer.clone(), accessor));
        if self.first_child(accessor).is_some() {
            self.missing_parents.insert(accessor);
        }
        if let Some(parent) = parse(&token.parent) {
            self.children.remove(&(parent, accessor));
            if self.first_child(parent).is_none() {
                self.missing_parents.remove(&parent);
            }
        }
        for owner in owners(&token) {
            match self.counts.get(&owner).copied() {
                Some(count @ 2..) => self.counts.insert_mut(owner, count - 1),
                _ => _ = self.counts.remove_mut(&owner),
            }
        }
    }

    fn first_child(&self, parent: Accessor) -> Option<Accessor> {
        let mut children = self.children.range((parent, [0; 20])..=(parent, [u8::MAX; 20]));
        children.next().map(|(_, child)| *child)
    }
}

pub(crate) fn parse(accessor: &str) -> Option<Accessor> {
    accessor.as_bytes().try_into().ok()
}

fn owners(token: &TokenRecord) -> [(u64, Option<String>); 2] {
    [(token.account, None), (token.account, Some(token.holder.clone()))]
}
