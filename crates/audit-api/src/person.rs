//! Turns the names in a filter into people.

use keystead_audit_store::{Field, Term};
use keystead_types::{Person, PersonChoice};

use crate::filter::Filter;

/// The people whom a [`Filter`] means.
#[derive(Debug, Clone, Default)]
pub struct SelectedPeople {
    /// The id of the person of `Filter::person`.
    pub(crate) of_person: Option<String>,
    /// The person whose name `Filter::principal` is.
    of_principal: Option<Person>,
}

impl Filter {
    /// Returns the texts of the filter that may be the names of people.
    pub fn possible_names(&self) -> impl Iterator<Item = &str> {
        let principal = self.principal.as_deref().filter(|text| !is_never_a_person(text));
        let texts = principal.into_iter().chain(self.person.as_deref());
        texts.filter(|text| Person::is_valid_name(text))
    }
}

/// No name of a person may change what an ARN or a unique id finds.
fn is_never_a_person(principal: &str) -> bool {
    principal.contains(':') || Term(Field::Principal, principal.to_owned()).is_of_credentials()
}

impl SelectedPeople {
    /// `people_named` returns the known people with a name.
    ///
    /// # Errors
    /// Several people have a name, or nobody has that of `Filter::person`.
    pub fn of<I: IntoIterator<Item = Person>>(
        filter: &Filter,
        people_named: impl Fn(&str) -> I,
    ) -> Result<Self, String> {
        let find = |name: &str| Person::only_one(name, people_named(name));
        let of_person = match filter.person.as_deref().map(PersonChoice::parse).transpose()? {
            None => None,
            Some(PersonChoice::Subject(issuer, subject)) => {
                Some(Person { issuer: issuer.url(), subject, name: String::new() })
            }
            Some(PersonChoice::Name(name)) => Some(find(&name)?.ok_or_else(|| {
                format!(
                    "No known person has the verified name {name}. `keystead credentials people` \
                     lists those who have signed in"
                )
            })?),
        };
        let principal = filter.principal.as_deref().filter(|text| !is_never_a_person(text));
        let of_principal = principal.map(find).transpose()?.flatten();
        Ok(Self { of_person: of_person.as_ref().map(Person::id), of_principal })
    }

    /// Returns a sentence for the user, if `Filter::principal` has selected a person.
    pub fn description(&self) -> Option<String> {
        self.of_principal.as_ref().map(|person| {
            format!(
                "The name is that of the person {person}. A session that only has this name is \
                 left out; its ARN finds it."
            )
        })
    }

    pub(crate) fn principal_terms(&self, filter: &Filter) -> Vec<Term> {
        match (filter.principal.clone(), &self.of_principal) {
            (None, _) => Vec::new(),
            (Some(name), None) => vec![Term(Field::Principal, name)],
            // A user or a role may have the same name.
            (Some(name), Some(person)) => {
                vec![Term(Field::Person, person.id()), Term(Field::AssignedName, name)]
            }
        }
    }
}
