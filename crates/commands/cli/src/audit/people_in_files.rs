//! Finds the people with a name in the records themselves, when no cluster can be asked.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Error, Result};
use keystead_audit_api::{Directory, Filter, SelectedPeople};
use keystead_audit_store::{Field, Page, Query, Record, Term};
use keystead_types::{Issuer, Person};

const PAGE_RECORDS: usize = 1000;

/// Keeps what the files say about each name, so that they are read once for all pages of a command.
#[derive(Default)]
pub struct PeopleInFiles(BTreeMap<String, Name>);

#[derive(Default)]
struct Name {
    people: BTreeSet<Person>,
    is_of_user_or_role: bool,
}

impl PeopleInFiles {
    /// `search` returns one page of the files.
    pub fn select(
        &mut self,
        filter: &Filter,
        search: impl Fn(&Query) -> Result<Page>,
    ) -> Result<SelectedPeople> {
        for name in filter.possible_names() {
            if let Entry::Vacant(unknown) = self.0.entry(name.to_owned()) {
                unknown.insert(look_up(name, filter, &search)?);
            }
        }
        filter.select_people(self).map_err(Error::msg)
    }
}

impl Directory for PeopleInFiles {
    fn people_named(&self, name: &str) -> Vec<Person> {
        self.0.get(name).into_iter().flat_map(|known| known.people.clone()).collect()
    }

    fn has_user_or_role(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|known| known.is_of_user_or_role)
    }

    fn knows(&self, _: &Issuer, _: &str) -> Option<bool> {
        None
    }
}

/// A person needs a successful call, because anybody with an account at the provider can cause a denial.
fn look_up(name: &str, filter: &Filter, search: impl Fn(&Query) -> Result<Page>) -> Result<Name> {
    let query_for = |terms: Vec<Term>| Query {
        conditions: filter.calls_with(terms),
        limit: PAGE_RECORDS,
        ..Query::default()
    };
    let success = Term(Field::Result, "Success".to_owned());
    let mut found = Name::default();
    let mut query = query_for(vec![Term(Field::PersonName, name.to_ascii_lowercase()), success]);
    loop {
        let page = search(&query)?;
        let records = page.records.iter().filter_map(|one| Record::parse(one.line.as_bytes()));
        found.people.extend(records.filter_map(|record| record.person()));
        query.after = page.next;
        if query.after.is_none() {
            break;
        }
    }
    if !found.people.is_empty() {
        let calls = search(&query_for(vec![Term(Field::AssignedName, name.to_owned())]))?;
        found.is_of_user_or_role = !calls.records.is_empty();
    }
    Ok(found)
}
