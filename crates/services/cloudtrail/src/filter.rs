//! Resolves the alias and the names of people in the filter of a search.

use std::sync::Arc;

use keystead_audit_api::{Directory, Filter, SelectedPeople, Wanted};
use keystead_audit_store::{Field, Query, Term};
use keystead_state_machine::proto::{CredentialLink, PersonRecord};
use keystead_state_machine::{PEOPLE_VERSION, TRAILS_VERSION, View};
use keystead_types::{AccountId, AliasArn, AliasName, Issuer, Person};

use crate::questions::Reader;
use crate::service::CloudTrail;

/// One person has a record in each account, so this is far more than an error names.
const MAX_NAMESAKES: usize = 10_000;

impl CloudTrail {
    /// A first request fetches the sign-ins that members have not reported, so that its name finds a
    /// new person too. If a member does not answer, the search itself says so.
    pub(crate) async fn select_people(
        self: &Arc<Self>,
        filter: &Filter,
        reader: Reader,
        is_first_request: bool,
    ) -> Result<SelectedPeople, String> {
        let region = &self.region;
        let knows_people = region.view().cluster_version() >= PEOPLE_VERSION;
        if filter.person.is_some() && !knows_people {
            return Err(format!(
                "a search for a person needs cluster version {PEOPLE_VERSION}; upgrade all members"
            ));
        }
        let may_miss_people = knows_people
            && is_first_request
            && filter.possible_names().next().is_some()
            && region.view().oidc_providers().next().is_some();
        if may_miss_people && region.node().leader().is_some() {
            region.learn_identities().await;
        }
        let view = region.view();
        let account = filter.account.as_ref().and_then(|text| text.parse().ok());
        let mut accounts = SearchedAccounts { view: &view, account, former_name: None };
        if let Some(name) = filter.principal.as_deref().filter(|_| filter.is_one_principal)
            && !accounts.people_named(name).is_empty()
            && !accounts.has_user_or_role(name)
            && self.has_calls_of_user_or_role(name, filter, reader).await
        {
            accounts.former_name = Some(name);
        }
        filter.select_people(&accounts)
    }

    async fn has_calls_of_user_or_role(
        self: &Arc<Self>,
        name: &str,
        filter: &Filter,
        reader: Reader,
    ) -> bool {
        let conditions = filter.calls_with([Term(Field::AssignedName, name.to_owned())]);
        let mut query = Query { conditions, limit: 1, ..Query::default() };
        loop {
            let page = self.search(query.clone(), reader, Wanted::Records).await.page;
            if !page.records.is_empty() || page.next.is_none() {
                return !page.records.is_empty();
            }
            query.after = page.next;
        }
    }
}

struct SearchedAccounts<'v> {
    view: &'v View,
    /// `None` stands for all accounts.
    account: Option<AccountId>,
    /// The name of a deleted or renamed user or role, which only the audit trail has.
    former_name: Option<&'v str>,
}

impl SearchedAccounts<'_> {
    fn ids(&self) -> impl Iterator<Item = AccountId> {
        let all = self.view.accounts().map(|account| account.id);
        all.filter(|id| self.account.is_none_or(|searched| searched == *id))
    }
}

impl Directory for SearchedAccounts<'_> {
    fn people_named(&self, name: &str) -> Vec<Person> {
        let named = self.view.people().named(self.account, name);
        named.take(MAX_NAMESAKES).map(PersonRecord::to_person).collect()
    }

    fn has_user_or_role(&self, name: &str) -> bool {
        self.former_name == Some(name)
            || self.ids().any(|account| {
                name.parse().is_ok_and(|user| self.view.user_named(account, &user).is_some())
                    || name.parse().is_ok_and(|role| self.view.role_named(account, &role).is_some())
            })
    }

    fn knows(&self, issuer: &Issuer, subject: &str) -> Option<bool> {
        let link =
            |account: AccountId| CredentialLink::person(account.number(), issuer.as_str(), subject);
        Some(self.ids().any(|account| self.view.people().get(&link(account)).is_some()))
    }
}

pub(crate) fn conditions(filter: &Filter, people: &SelectedPeople, view: &View) -> Vec<Vec<Term>> {
    let mut conditions = filter.conditions(alias_targets(filter, view), people);
    if view.cluster_version() < TRAILS_VERSION {
        // No record has this field yet, and some members do not know it.
        conditions
            .iter_mut()
            .for_each(|terms| terms.retain(|term| term.0 != Field::SourceAccessKey));
    }
    conditions
}

/// An alias also stands for the key that it has now, in the filter's account.
pub(crate) fn alias_targets(filter: &Filter, view: &View) -> Vec<String> {
    let key = filter.alias_or_key();
    let (owner, name): (Option<AccountId>, Option<AliasName>) = match key.parse::<AliasArn>() {
        Ok(arn) => (Some(arn.account), Some(arn.name)),
        Err(_) => (None, key.parse().ok()),
    };
    let is_searched = |account: &AccountId| {
        owner.is_none_or(|owner| owner == *account)
            && filter.account.as_ref().is_none_or(|wanted| *wanted == account.to_string())
    };
    let accounts = view.accounts().map(|account| account.id).filter(is_searched);
    let aliases = accounts.filter_map(|account| view.alias(account, name.as_ref()?));
    aliases.map(|alias| alias.target.to_string()).collect()
}
