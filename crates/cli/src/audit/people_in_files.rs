//! Finds the people with a name in the records themselves, when no cluster can be asked.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Error, Result};
use keystead_audit_api::{Filter, SelectedPeople};
use keystead_audit_store::{Field, Page, Query, Record, Term};
use keystead_types::Person;

const PAGE_RECORDS: usize = 1000;

/// Keeps the people of each account and name, so that the files are read once for all pages.
#[derive(Default)]
pub struct PeopleInFiles(BTreeMap<(Option<String>, String), BTreeSet<Person>>);

impl PeopleInFiles {
    /// `search` returns one page of the files.
    pub fn select(
        &mut self,
        filter: &Filter,
        search: impl Fn(&Query) -> Result<Page>,
    ) -> Result<SelectedPeople> {
        let key = |name: &str| (filter.account.clone(), name.to_owned());
        for name in filter.possible_names() {
            if let Entry::Vacant(unknown) = self.0.entry(key(name)) {
                unknown.insert(people_named(name, filter, &search)?);
            }
        }
        let known = |name: &str| self.0.get(&key(name)).cloned().unwrap_or_default();
        filter.select_people(known).map_err(Error::msg)
    }
}

/// Only a successful call counts, because anybody with an account at the provider can cause a denial.
fn people_named(
    name: &str,
    filter: &Filter,
    search: impl Fn(&Query) -> Result<Page>,
) -> Result<BTreeSet<Person>> {
    let mut conditions = vec![
        vec![Term(Field::PersonName, name.to_ascii_lowercase())],
        vec![Term(Field::Result, "Success".to_owned())],
    ];
    conditions.extend(filter.account.clone().map(|account| vec![Term(Field::Account, account)]));
    let mut query = Query { conditions, limit: PAGE_RECORDS, ..Query::default() };
    let mut people = BTreeSet::new();
    loop {
        let page = search(&query)?;
        let records = page.records.iter().filter_map(|found| Record::parse(found.line.as_bytes()));
        people.extend(records.filter_map(|record| record.person()));
        query.after = page.next;
        if query.after.is_none() {
            return Ok(people);
        }
    }
}
