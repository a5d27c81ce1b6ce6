//! What people search for, and how that becomes the conditions of a query.

use keystead_audit_store::{Field, Record, Term, short_fingerprint};
use keystead_crypto::fips::Service;
use keystead_types::{IpNetwork, Person};
use serde::{Deserialize, Serialize};

use crate::person::{Directory, SelectedPeople, is_never_a_person};

/// A record matches if it fits every field that is set.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Filter {
    pub account: Option<String>,
    /// The id or ARN of a key, or an alias.
    pub key: Option<String>,
    /// An alias that counts like `key`. A command sets it if `key` lacks `alias/`, because that name
    /// may also be a user's or a role's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// If it is the name of a known person, it finds that person, and no session that only has the name.
    pub principal: Option<String>,
    /// Whether `principal` finds no person if a user or a role has that name.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_one_principal: bool,
    /// The text of a `PersonChoice`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub person: Option<String>,
    /// Any of these.
    pub operations: Vec<String>,
    /// `Success`, `Error` or an error code.
    pub result: Option<String>,
    /// May be a certificate's fingerprint. Also finds the calls of the sessions that came from it.
    pub access_key_id: Option<String>,
    /// Any of these counts like `access_key_id`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub access_key_ids: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_address: Option<String>,
    /// The client applies this to the records that it gets, because no index knows ranges.
    #[serde(skip)]
    pub source_range: Option<IpNetwork>,
    /// An event id or a request id.
    pub id: Option<String>,
    /// Only requests with a service that the FIPS module does not approve.
    pub fips_unapproved: bool,
}

impl Filter {
    /// Returns the name that may be an alias.
    pub fn alias_or_key(&self) -> &str {
        self.alias.as_deref().or(self.key.as_deref()).unwrap_or_default()
    }

    /// Limits the filter to one source address, or to a range of them.
    #[must_use]
    pub fn with_source(self, source: Option<IpNetwork>) -> Self {
        match source.map(IpNetwork::bounds) {
            Some((first, last)) if first == last => {
                Self { source_address: Some(first.to_canonical().to_string()), ..self }
            }
            _ => Self { source_range: source, ..self },
        }
    }

    pub fn is_in_source_range(&self, line: &str) -> bool {
        self.source_range.is_none_or(|range| {
            let record = Record::parse(line.as_bytes()).unwrap_or_default();
            // Records have an IPv4 address in its own form, but a range may have the mapped form.
            let (first, last) = range.bounds();
            let unmapped = first.to_canonical()..=last.to_canonical();
            let is_in_range = |address| range.contains(address) || unmapped.contains(&address);
            record.source_ip_address.parse().is_ok_and(is_in_range)
        })
    }

    /// Returns whether a node of release 0.3.0 would ignore a part of the filter.
    pub fn needs_second_version(&self) -> bool {
        !self.access_key_ids.is_empty() || self.source_address.is_some()
    }

    /// Returns whether a node of release 0.5.0 would miss records.
    pub fn needs_third_version(&self) -> bool {
        self.conditions(Vec::new(), &SelectedPeople::default())
            .iter()
            .flatten()
            .any(Term::is_of_credentials)
    }

    /// Returns the texts of the filter that may be the names of people.
    pub fn possible_names(&self) -> impl Iterator<Item = &str> {
        let principal = self.principal.as_deref().filter(|text| !is_never_a_person(text));
        let texts = principal.into_iter().chain(self.person.as_deref());
        texts.filter(|text| Person::is_valid_name(text))
    }

    /// Returns the conditions for the calls that have all these terms, in the filter's account.
    pub fn calls_with(&self, terms: impl IntoIterator<Item = Term>) -> Vec<Vec<Term>> {
        let of_account = self.account.clone().map(|account| Term(Field::Account, account));
        terms.into_iter().chain(of_account).map(|term| vec![term]).collect()
    }

    /// # Errors
    /// `person` selects nobody.
    pub fn select_people(&self, directory: &impl Directory) -> Result<SelectedPeople, String> {
        let mut selected = SelectedPeople::default();
        if let Some(person) = &self.person {
            selected.add_person(person, directory)?;
        }
        if let Some(principal) = &self.principal {
            selected.add_principal(principal, self.is_one_principal, directory);
        }
        Ok(selected)
    }

    /// If `key` is an alias, it also stands for `alias_targets`: the ids of the keys that it names.
    pub fn conditions(
        &self,
        alias_targets: Vec<String>,
        people: &SelectedPeople,
    ) -> Vec<Vec<Term>> {
        let terms = |field, values: &[String]| {
            Vec::from_iter(values.iter().map(|v| Term(field, v.clone())))
        };
        let mut keys = Vec::from_iter(self.key.clone());
        keys.extend(self.alias.clone());
        keys.extend(alias_targets);
        let ids = [Field::EventId, Field::RequestId].map(|field| terms(field, self.id.as_slice()));
        let mut access_keys = [self.access_key_id.as_slice(), &self.access_key_ids].concat();
        let short = access_keys.iter().filter_map(|id| short_fingerprint(id)).map(str::to_owned);
        let short = Vec::from_iter(short);
        access_keys.extend(short);
        let services = Service::ALL.into_iter().filter(|_| self.fips_unapproved);
        let mut conditions = vec![
            services.map(|one| Term(Field::FipsUnapproved, one.name().to_owned())).collect(),
            terms(Field::Resource, &keys),
            ids.concat(),
            [Field::AccessKeyId, Field::SourceAccessKey]
                .map(|field| terms(field, &access_keys))
                .concat(),
            terms(Field::SourceAddress, self.source_address.as_slice()),
            people.principal_terms(self.principal.clone()),
            terms(Field::Person, people.of_person.as_slice()),
            terms(Field::EventName, &self.operations),
            terms(Field::Result, self.result.as_slice()),
            terms(Field::Account, self.account.as_slice()),
        ];
        conditions.retain(|terms| !terms.is_empty());
        conditions
    }
}
