//! Resolves the alias in the filter of a search.

use keystead_audit_api::Filter;
use keystead_audit_store::{Field, Term};
use keystead_state::{TRAILS_VERSION, View};
use keystead_types::{AccountId, AliasArn, AliasName};

pub(crate) fn conditions(filter: &Filter, view: &View) -> Vec<Vec<Term>> {
    let mut conditions = filter.conditions(alias_targets(filter, view));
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
    let key = filter.key.as_deref().unwrap_or_default();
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
