//! The origins, certificates and revocations of a View, with their indexes.

use std::collections::BTreeSet;
use std::sync::Arc;

use rpds::RedBlackTreeMapSync;

use crate::large_map::{LargeMap, LargeSet};
use crate::proto::{CertificateRecord, CredentialLink, LinkKind, OriginRecord, RevocationRecord};

/// The number of an account, or `None` for operators.
type Scope = Option<u64>;

#[derive(Debug, Clone, Default)]
pub(crate) struct Registry {
    pub(crate) origins: LargeMap<Arc<CredentialLink>, Arc<OriginRecord>>,
    /// The name of each ancestor, with each of its descendants.
    descendants: LargeSet<(Arc<str>, Arc<CredentialLink>)>,
    /// The certificates by fingerprint. Their indexes end with the fingerprint, too.
    pub(crate) certificates: RedBlackTreeMapSync<String, Arc<CertificateRecord>>,
    certificates_by_owner: LargeSet<(Scope, String, String)>,
    certificates_by_key: LargeSet<(String, String)>,
    pub(crate) certificates_by_expiry: LargeSet<(u64, String)>,
    certificate_counts: RedBlackTreeMapSync<Scope, usize>,
    /// The revocations by the name of their subject, so that a request's lookup allocates nothing.
    revocations: RedBlackTreeMapSync<String, Vec<Arc<RevocationRecord>>>,
    revoked_by_account: LargeSet<(Scope, LinkKind, String)>,
    /// The revoked sessions and tokens, by the time of the revocation.
    pub(crate) revoked_sessions: LargeSet<(u64, CredentialLink)>,
    /// The revocations of sessions (`true`) are counted apart from the others.
    revocation_counts: RedBlackTreeMapSync<(Scope, bool), usize>,
    /// The same counts for each author.
    author_counts: RedBlackTreeMapSync<(Scope, bool, u64), usize>,
}

impl Registry {
    pub(crate) fn row_count(&self) -> usize {
        self.origins.len() + self.certificates.size() + self.revocations.size()
    }

    /// Returns what a credential stems from, oldest first; nothing if that is unknown.
    pub(crate) fn ancestors(&self, credential: &CredentialLink) -> &[CredentialLink] {
        match self.origins.get(&Arc::new(credential.clone())) {
            Some(origin) => &origin.ancestors,
            None => &[],
        }
    }

    /// Returns the account of a credential, and the accounts through which its makers have come.
    pub(crate) fn accounts_of_chain(&self, credential: &CredentialLink) -> BTreeSet<u64> {
        let chain = self.ancestors(credential).iter().chain([credential]);
        chain.filter_map(|link| link.account).collect()
    }

    pub(crate) fn descendants_of(&self, ancestor: &CredentialLink) -> Vec<Arc<CredentialLink>> {
        let is_ancestor = |link: &CredentialLink| {
            (&link.name, link.kind) == (&ancestor.name, ancestor.kind)
                && ancestor.holds_in(link.account)
        };
        let start = (Arc::<str>::from(ancestor.name.as_str()), Arc::<CredentialLink>::default());
        let named = self.descendants.range(start..);
        let named = named.take_while(|(name, _)| name[..] == ancestor.name[..]);
        let descendants = named.map(|(_, descendant)| descendant.clone());
        descendants.filter(|link| self.ancestors(link).iter().any(is_ancestor)).collect()
    }

    pub(crate) fn insert_origin(&mut self, credential: CredentialLink, origin: OriginRecord) {
        let credential = Arc::new(credential);
        for ancestor in &origin.ancestors {
            self.descendants.insert((ancestor.name.as_str().into(), credential.clone()));
        }
        self.origins.insert(credential, Arc::new(origin));
    }

    pub(crate) fn take_origin(&mut self, credential: &CredentialLink) -> Option<Arc<OriginRecord>> {
        let credential = Arc::new(credential.clone());
        let origin = self.origins.remove(&credential)?;
        for ancestor in &origin.ancestors {
            self.descendants.remove(&(ancestor.name.as_str().into(), credential.clone()));
        }
        Some(origin)
    }

    /// Returns an account's certificates by owner and fingerprint, beginning with these.
    pub(crate) fn certificates_from(
        &self,
        account: Scope,
        owner: String,
        fingerprint: String,
    ) -> impl Iterator<Item = &Arc<CertificateRecord>> {
        let entries = self.certificates_by_owner.range((account, owner, fingerprint)..);
        let entries = entries.take_while(move |entry| entry.0 == account);
        entries.filter_map(|(.., fingerprint)| self.certificates.get(fingerprint))
    }

    pub(crate) fn certificates_with_key(&self, public_key: &str) -> Vec<&Arc<CertificateRecord>> {
        let entries = self.certificates_by_key.range((public_key.to_owned(), String::new())..);
        let entries = entries.take_while(|entry| entry.0 == public_key);
        entries.filter_map(|(_, fingerprint)| self.certificates.get(fingerprint)).collect()
    }

    pub(crate) fn certificate_count(&self, account: Scope) -> usize {
        self.certificate_counts.get(&account).copied().unwrap_or_default()
    }

    pub(crate) fn insert_certificate(&mut self, record: CertificateRecord) {
        let (account, id) = (record.account, record.fingerprint.clone());
        self.certificates_by_owner.insert((account, record.owner.clone(), id.clone()));
        self.certificates_by_key.insert((record.public_key.clone(), id.clone()));
        self.certificates_by_expiry.insert((record.expires_ms, id.clone()));
        change_count(&mut self.certificate_counts, account, 1);
        self.certificates.insert_mut(id, Arc::new(record));
    }

    pub(crate) fn take_certificate(&mut self, id: &str) -> Option<Arc<CertificateRecord>> {
        let record = self.certificates.get(id)?.clone();
        self.certificates.remove_mut(id);
        self.certificates_by_owner.remove(&(record.account, record.owner.clone(), id.to_owned()));
        self.certificates_by_key.remove(&(record.public_key.clone(), id.to_owned()));
        self.certificates_by_expiry.remove(&(record.expires_ms, id.to_owned()));
        change_count(&mut self.certificate_counts, record.account, -1);
        Some(record)
    }

    pub(crate) fn has_revocations(&self) -> bool {
        !self.revocations.is_empty()
    }

    pub(crate) fn revocations(&self) -> impl Iterator<Item = &RevocationRecord> {
        self.revocations.values().flatten().map(Arc::as_ref)
    }

    /// Returns the revocations of all kinds and accounts with this name, ordered by their subjects.
    pub(crate) fn revocations_named(&self, name: &str) -> &[Arc<RevocationRecord>] {
        self.revocations.get(name).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the revocation with exactly this subject.
    pub(crate) fn revocation(&self, subject: &CredentialLink) -> Option<&Arc<RevocationRecord>> {
        let mut named = self.revocations_named(&subject.name).iter();
        named.find(|record| record.subject.as_ref() == Some(subject))
    }

    pub(crate) fn revoked_names(
        &self,
        account: Scope,
        kind: LinkKind,
        first_name: String,
    ) -> impl Iterator<Item = &str> {
        let entries = self.revoked_by_account.range((account, kind, first_name)..);
        let entries = entries.take_while(move |entry| (entry.0, entry.1) == (account, kind));
        entries.map(|(.., name)| name.as_str())
    }

    /// Returns how many revocations share their limit with one of `subject`.
    pub(crate) fn revocation_count(&self, subject: &CredentialLink) -> usize {
        let counted = (subject.account, subject.is_temporary());
        self.revocation_counts.get(&counted).copied().unwrap_or_default()
    }

    /// Returns how many of those revocations one author has made.
    pub(crate) fn revocation_count_of(&self, author: u64, subject: &CredentialLink) -> usize {
        let counted = (subject.account, subject.is_temporary(), author);
        self.author_counts.get(&counted).copied().unwrap_or_default()
    }

    fn count_revocation(&mut self, subject: &CredentialLink, author: u64, change: isize) {
        let is_of_session = subject.is_temporary();
        change_count(&mut self.revocation_counts, (subject.account, is_of_session), change);
        if author != 0 {
            change_count(&mut self.author_counts, (subject.account, is_of_session, author), change);
        }
    }

    pub(crate) fn insert_revocation(&mut self, subject: CredentialLink, record: RevocationRecord) {
        if subject.is_temporary() {
            self.revoked_sessions.insert((record.revoked_ms, subject.clone()));
        }
        self.revoked_by_account.insert((subject.account, subject.kind(), subject.name.clone()));
        self.count_revocation(&subject, record.author, 1);
        let mut named = self.revocations_named(&subject.name).to_vec();
        let place = named.partition_point(|other| other.subject < record.subject);
        named.insert(place, Arc::new(record));
        self.revocations.insert_mut(subject.name, named);
    }

    pub(crate) fn take_revocation(
        &mut self,
        subject: &CredentialLink,
    ) -> Option<Arc<RevocationRecord>> {
        let record = self.revocation(subject)?.clone();
        self.revoked_sessions.remove(&(record.revoked_ms, subject.clone()));
        self.revoked_by_account.remove(&(subject.account, subject.kind(), subject.name.clone()));
        self.count_revocation(subject, record.author, -1);
        let mut named = self.revocations_named(&subject.name).to_vec();
        named.retain(|other| other.subject != record.subject);
        if named.is_empty() {
            self.revocations.remove_mut(&subject.name);
        } else {
            self.revocations.insert_mut(subject.name.clone(), named);
        }
        Some(record)
    }
}

fn change_count<K: Ord>(counts: &mut RedBlackTreeMapSync<K, usize>, key: K, change: isize) {
    let count = counts.get(&key).copied().unwrap_or_default();
    match count.saturating_add_signed(change) {
        0 => _ = counts.remove_mut(&key),
        changed => counts.insert_mut(key, changed),
    }
}
