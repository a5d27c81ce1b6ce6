//! The people who have signed in, with their indexes. No access depends on this list. See design decision 21.

use std::ops::Bound;
use std::sync::Arc;

use keystead_types::{AccountId, Issuer, Person};
use rpds::RedBlackTreeMapSync;

use crate::large_map::{LargeMap, LargeSet};
use crate::proto::{CredentialLink, LinkKind, PersonRecord};

/// The number of an account, and the name of a person's [`CredentialLink`].
type PersonKey = (u64, Arc<str>);
/// The number of an account, and an issuer.
type ProviderKey = (u64, Arc<str>);

#[derive(Debug, Clone, Default)]
pub struct People {
    records: LargeMap<PersonKey, Arc<PersonRecord>>,
    /// The names are in lower case.
    by_name: LargeSet<(String, PersonKey)>,
    by_role: LargeSet<(String, PersonKey)>,
    by_last_sign_in: LargeSet<(ProviderKey, u64, PersonKey)>,
    counts: RedBlackTreeMapSync<ProviderKey, usize>,
}

impl People {
    pub fn count(&self) -> usize {
        self.records.len()
    }

    /// Returns the record of a [`LinkKind::Person`].
    pub fn get(&self, link: &CredentialLink) -> Option<&PersonRecord> {
        self.records.get(&(link.account?, link.name.as_str().into())).map(Arc::as_ref)
    }

    /// Returns the person of a link, with the name if this list has one.
    pub fn describe(&self, link: &CredentialLink) -> Option<Person> {
        let (issuer, subject) = link.issuer_and_subject()?;
        Some(Person {
            issuer: format!("https://{issuer}"),
            subject: subject.to_owned(),
            name: self.get(link).map(|record| record.name.clone()).unwrap_or_default(),
        })
    }

    /// Returns the people with this name in any case, in one account or in all.
    pub fn named(
        &self,
        account: Option<AccountId>,
        name: &str,
    ) -> impl Iterator<Item = &PersonRecord> + use<'_> {
        let name = name.to_ascii_lowercase();
        let account = account.map(AccountId::number);
        let start = (name.clone(), (account.unwrap_or_default(), Arc::default()));
        let entries = self.by_name.range(start..).take_while(move |(other, key)| {
            *other == name && account.is_none_or(|number| number == key.0)
        });
        entries.filter_map(|(_, key)| self.records.get(key)).map(Arc::as_ref)
    }

    /// Returns the people who have assumed the role with this unique id.
    pub fn with_role(&self, role_id: String) -> impl Iterator<Item = &PersonRecord> {
        let entries = self.by_role.range((role_id.clone(), PersonKey::default())..);
        let entries = entries.take_while(move |(other, _)| *other == role_id);
        entries.filter_map(|(_, key)| self.records.get(key)).map(Arc::as_ref)
    }

    /// Returns the people by account and link, after this place.
    pub fn after(
        &self,
        account: u64,
        link_name: &str,
    ) -> impl Iterator<Item = &PersonRecord> + use<'_> {
        let start = Bound::Excluded((account, Arc::from(link_name)));
        self.records.range((start, Bound::Unbounded)).map(|(_, record)| record.as_ref())
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &PersonRecord> {
        self.records.values().map(Arc::as_ref)
    }

    /// If the provider of `record` has more people than `limit`, returns the longest unused of them.
    pub(crate) fn beyond_limit(
        &self,
        record: &PersonRecord,
        limit: usize,
    ) -> Option<CredentialLink> {
        let provider = record.provider_key();
        self.counts.get(&provider).filter(|count| **count > limit)?;
        let (.., key) = self.by_last_sign_in.range((provider, 0, PersonKey::default())..).next()?;
        Some(self.records.get(key)?.link())
    }

    pub(crate) fn insert(&mut self, record: PersonRecord) {
        let key: PersonKey = (record.account, record.link().name.into());
        let provider = record.provider_key();
        if !record.name.is_empty() {
            self.by_name.insert((record.name.to_ascii_lowercase(), key.clone()));
        }
        for role_id in &record.role_ids {
            self.by_role.insert((role_id.clone(), key.clone()));
        }
        self.by_last_sign_in.insert((provider.clone(), record.signed_in_ms, key.clone()));
        let count = self.counts.get(&provider).copied().unwrap_or_default();
        self.counts.insert_mut(provider, count + 1);
        self.records.insert(key, Arc::new(record));
    }

    pub(crate) fn take(&mut self, link: &CredentialLink) -> Option<Arc<PersonRecord>> {
        let key: PersonKey = (link.account?, link.name.as_str().into());
        let record = self.records.remove(&key)?;
        let provider = record.provider_key();
        self.by_name.remove(&(record.name.to_ascii_lowercase(), key.clone()));
        for role_id in &record.role_ids {
            self.by_role.remove(&(role_id.clone(), key.clone()));
        }
        self.by_last_sign_in.remove(&(provider.clone(), record.signed_in_ms, key));
        let count = self.counts.get(&provider).copied().unwrap_or_default();
        self.counts.insert_mut(provider, count.saturating_sub(1));
        Some(record)
    }
}

impl PersonRecord {
    /// Describes one sign-in, for a report of last uses. The report has its time.
    pub fn of_sign_in(
        account: AccountId,
        issuer: &Issuer,
        subject: &str,
        name: &str,
        role_id: &str,
    ) -> Self {
        let person =
            crate::proto::Person { issuer: issuer.to_string(), subject: subject.to_owned() };
        Self {
            account: account.number(),
            person: Some(person),
            name: name.to_owned(),
            role_ids: vec![role_id.to_owned()],
            signed_in_ms: 0,
        }
    }

    pub fn link(&self) -> CredentialLink {
        match &self.person {
            Some(person) => CredentialLink::person(self.account, &person.issuer, &person.subject),
            None => CredentialLink::new(LinkKind::Person, Some(self.account), ""),
        }
    }

    pub fn to_person(&self) -> Person {
        let person = self.person.clone().unwrap_or_default();
        Person {
            issuer: format!("https://{}", person.issuer),
            subject: person.subject,
            name: self.name.clone(),
        }
    }

    fn provider_key(&self) -> ProviderKey {
        let issuer = self.person.as_ref().map_or("", |person| &person.issuer);
        (self.account, issuer.into())
    }
}
