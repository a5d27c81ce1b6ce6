//! What a record says about the person behind a call. Only indexes of the fourth format have these terms.

use keystead_types::Person;

use super::{Field, Record, Term};

impl Term {
    pub fn is_of_person(&self) -> bool {
        matches!(self.0, Field::Person | Field::PersonName)
    }
}

impl Record<'_> {
    /// Returns the person whose token a node has verified, if the call stems from a sign-in. Records of
    /// release 0.6.0 and earlier have no name, and no person for a chained session.
    pub fn person(&self) -> Option<Person> {
        if let Some(person) = &self.user_identity.keystead_person {
            return Some(person.clone());
        }
        let identity = &self.user_identity;
        let (issuer, subject) = match identity.identity_provider.split_once(":oidc-provider/") {
            Some((_, issuer)) => (issuer, &*identity.user_name),
            None => {
                let federation = identity.session_context.web_id_federation_data.as_ref()?;
                let (claim, subject) = federation.attributes.first_key_value()?;
                (claim.strip_suffix(":sub")?, subject.as_str())
            }
        };
        let issuer = format!("https://{issuer}");
        Some(Person { issuer, subject: subject.to_owned(), name: String::new() })
    }

    pub(crate) fn visit_person_terms(&self, mut visit: impl FnMut(Field, &str)) {
        let Some(person) = self.person() else { return };
        visit(Field::Person, &person.id());
        if !person.name.is_empty() {
            visit(Field::PersonName, &person.name.to_ascii_lowercase());
        }
    }

    /// Calls `visit` with those values of [`Field::Principal`] that the caller has not chosen.
    pub(super) fn visit_assigned_names(&self, mut visit: impl FnMut(Field, &str)) {
        let identity = &self.user_identity;
        let is_chosen =
            matches!(&*identity.r#type, "AssumedRole" | "FederatedUser" | "WebIdentityUser");
        let issuer = &identity.session_context.session_issuer;
        let names = [
            self.principal(),
            if is_chosen { "" } else { self.username() },
            &issuer.arn,
            &issuer.user_name,
            &identity.invoked_by,
            &identity.account_id,
        ];
        names.into_iter().for_each(|name| visit(Field::AssignedName, name));
    }
}
