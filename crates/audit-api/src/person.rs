//! Turns the names in a filter into people.

use keystead_audit_store::{Field, Term};
use keystead_types::{Person, PersonChoice};

/// The people whom a `Filter` means.
#[derive(Debug, Clone, Default)]
pub struct SelectedPeople {
    /// The id of the person of `Filter::person`.
    pub(crate) of_person: Option<String>,
    /// The person whose name `Filter::principal` is.
    of_principal: Option<Person>,
}

/// No name of a person may change what an ARN or a unique id finds.
pub(crate) fn is_never_a_person(principal: &str) -> bool {
    principal.contains(':') || Term(Field::Principal, principal.to_owned()).is_of_credentials()
}

impl SelectedPeople {
    pub(crate) fn of<I: IntoIterator<Item = Person>>(
        person: Option<&str>,
        principal: Option<&str>,
        people_named: impl Fn(&str) -> I,
    ) -> Result<Self, String> {
        let find = |name: &str| Person::only_one(name, people_named(name));
        let of_person = match person.map(PersonChoice::parse).transpose()? {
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
        let principal = principal.filter(|text| !is_never_a_person(text));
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

    pub(crate) fn principal_terms(&self, principal: Option<String>) -> Vec<Term> {
        match (principal, &self.of_principal) {
            (None, _) => Vec::new(),
            (Some(name), None) => vec![Term(Field::Principal, name)],
            // A user or a role may have the same name.
            (Some(name), Some(person)) => {
                vec![Term(Field::Person, person.id()), Term(Field::AssignedName, name)]
            }
        }
    }
}
