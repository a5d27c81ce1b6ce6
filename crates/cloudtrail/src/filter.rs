//! What people search for, and how that becomes the conditions of a query.

use keystead_audit_store::{Field, Term};
use keystead_crypto::fips::Service;
use keystead_state::View;
use keystead_types::{AccountId, AliasArn, AliasName};
use serde::{Deserialize, Serialize};

/// A record matches if it fits every field that is set.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Filter {
    pub account: Option<String>,
    /// The id or ARN of a key, or an alias.
    pub key: Option<String>,
    pub principal: Option<String>,
    /// Any of these.
    pub operations: Vec<String>,
    /// `Success`, `Error` or an error code.
    pub result: Option<String>,
    pub access_key_id: Option<String>,
    /// An event id or a request id.
    pub id: Option<String>,
    /// Only requests with a service that the FIPS module does not approve.
    pub fips_unapproved: bool,
}

impl Filter {
    /// With a View, an alias also stands for the key that it has now, in the filter's account.
    pub fn conditions(&self, view: Option<&View>) -> Vec<Vec<Term>> {
        let terms = |field, values: &[String]| {
            Vec::from_iter(values.iter().map(|v| Term(field, v.clone())))
        };
        let mut keys = Vec::from_iter(self.key.clone());
        keys.extend(view.map(|view| self.targets_of_alias(view)).unwrap_or_default());
        let ids = [Field::EventId, Field::RequestId].map(|field| terms(field, self.id.as_slice()));
        let services = Service::ALL.into_iter().filter(|_| self.fips_unapproved);
        let mut conditions = vec![
            services.map(|one| Term(Field::FipsUnapproved, one.name().to_owned())).collect(),
            terms(Field::Resource, &keys),
            ids.concat(),
            terms(Field::AccessKeyId, self.access_key_id.as_slice()),
            terms(Field::Principal, self.principal.as_slice()),
            terms(Field::EventName, &self.operations),
            terms(Field::Result, self.result.as_slice()),
            terms(Field::Account, self.account.as_slice()),
        ];
        conditions.retain(|terms| !terms.is_empty());
        conditions
    }

    fn targets_of_alias(&self, view: &View) -> Vec<String> {
        let key = self.key.as_deref().unwrap_or_default();
        let (owner, name): (Option<AccountId>, Option<AliasName>) = match key.parse::<AliasArn>() {
            Ok(arn) => (Some(arn.account), Some(arn.name)),
            Err(_) => (None, key.parse().ok()),
        };
        let is_searched = |account: &AccountId| {
            owner.is_none_or(|owner| owner == *account)
                && self.account.as_ref().is_none_or(|wanted| *wanted == account.to_string())
        };
        let accounts = view.accounts().map(|account| account.id).filter(is_searched);
        let aliases = accounts.filter_map(|account| view.alias(account, name.as_ref()?));
        aliases.map(|alias| alias.target.to_string()).collect()
    }
}
