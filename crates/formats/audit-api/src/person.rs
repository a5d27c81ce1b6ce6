//! Turns the names in a filter into people.

use keystead_audit_store::{Field, Term};
use keystead_types::{Issuer, Person, PersonChoice};

const UNNAMED_CALLS: &str = "Calls in another account name no person, and neither do those of chained \
    sessions before the upgrade from 0.6.0; `keystead audit trace --person` follows them.";

/// The people whom a `Filter` means.
#[derive(Debug, Clone, Default)]
pub struct SelectedPeople {
    /// The id of the person of `Filter::person`.
    pub(crate) of_person: Option<String>,
    /// The id of the person whose name `Filter::principal` is.
    of_principal: Option<String>,
    /// Whether `Filter::principal` is a name of people, and so must not find sessions by their names.
    is_principal_a_name: bool,
    /// What the user must know about this selection.
    sentences: Vec<String>,
}

/// What is known about the names in a filter.
pub trait Directory {
    fn people_named(&self, name: &str) -> Vec<Person>;

    fn has_user_or_role(&self, name: &str) -> bool;

    /// Whether the subject is known to have signed in; `None` if there is no list of people.
    fn knows(&self, issuer: &Issuer, subject: &str) -> Option<bool>;
}

/// No name of a person may change what an ARN or a unique id finds.
pub(crate) fn is_never_a_person(principal: &str) -> bool {
    principal.contains(':') || Term(Field::Principal, principal.to_owned()).is_of_credentials()
}

impl SelectedPeople {
    /// # Errors
    /// The text has no valid form, or it is a name that nobody or several people have.
    pub(crate) fn add_person(
        &mut self,
        text: &str,
        directory: &impl Directory,
    ) -> Result<(), String> {
        let person = match PersonChoice::parse(text)? {
            PersonChoice::Subject(issuer, subject) => {
                if directory.knows(&issuer, &subject) == Some(false) {
                    self.sentences.push("No known person has this issuer and subject.".to_owned());
                }
                Person { issuer: issuer.url(), subject, name: String::new() }
            }
            PersonChoice::Name(name) => {
                let person = Person::only_one(&name, directory.people_named(&name))?;
                let person = person.ok_or_else(|| {
                    format!(
                        "No known person has the verified name {name}. `keystead credentials people` \
                         lists those who have signed in"
                    )
                })?;
                self.sentences.push(format!("The person is {person}."));
                person
            }
        };
        self.of_person = Some(person.id());
        self.sentences.push(UNNAMED_CALLS.to_owned());
        Ok(())
    }

    /// People may be able to choose their names, so no name keeps a user or a role from being found.
    pub(crate) fn add_principal(
        &mut self,
        name: &str,
        is_only_one: bool,
        directory: &impl Directory,
    ) {
        if is_never_a_person(name) {
            return;
        }
        let sentence = match Person::only_one(name, directory.people_named(name)) {
            Ok(None) => return,
            Ok(Some(person)) if is_only_one && directory.has_user_or_role(name) => format!(
                "The name means the user or the role, and not the person {person}, whom --person finds."
            ),
            Ok(Some(person)) => {
                self.of_principal = Some(person.id());
                format!("The name is that of the person {person}. {UNNAMED_CALLS}")
            }
            Err(ambiguity) => format!("{ambiguity}."),
        };
        self.is_principal_a_name = true;
        self.sentences.push(sentence);
        self.sentences
            .push("A session that only has this name is left out; its ARN finds it.".to_owned());
    }

    pub fn person_id(&self) -> Option<String> {
        self.of_person.clone().or(self.of_principal.clone())
    }

    pub fn description(&self) -> Option<String> {
        (!self.sentences.is_empty()).then(|| self.sentences.join(" "))
    }

    pub(crate) fn principal_terms(&self, principal: Option<String>) -> Vec<Term> {
        let field = if self.is_principal_a_name { Field::AssignedName } else { Field::Principal };
        let of_person = self.of_principal.clone().map(|id| Term(Field::Person, id));
        principal.map(|name| Term(field, name)).into_iter().chain(of_person).collect()
    }
}
