//! Finds the identity policies that test a key's condition keys for an action of the console.
//! Those condition keys were absent up to 0.4.0, so the statements may now decide otherwise.

use std::collections::BTreeSet;

use keystead_policy::Action;
use keystead_review_api::action;
use keystead_state_machine::Policy;

use super::Explainer;

const ACTIONS: [Action; 4] = [
    action::LIST_KEY_ACCESS,
    action::EXPLAIN_ACCESS,
    action::PREVIEW_KEY_POLICY,
    action::LIST_REACHABLE_KEYS,
];
/// The beginnings of the condition keys that describe a KMS key, in lower case.
const KEY_PROPERTIES: [&str; 7] = [
    "aws:resourcetag/",
    "kms:customermasterkey",
    "kms:keyorigin",
    "kms:keyspec",
    "kms:keyusage",
    "kms:multiregion",
    "kms:resourcealiases",
];

impl Explainer<'_> {
    pub(super) fn policies_with_review_conditions(&self) -> Vec<String> {
        let view = self.view;
        let mut found = BTreeSet::new();
        for account in view.accounts().map(|account| account.id) {
            for managed in view.managed_policies_of(account, None) {
                if is_affected(&managed.default_version().policy) {
                    found.insert(managed.arn().to_string());
                }
            }
            let of_roles = view.roles_of(account, None).flat_map(|role| view.role_policies(role));
            let of_users = view.users_of(account, None).flat_map(|user| view.user_policies(user));
            let inline = of_roles.chain(of_users).filter(|named| !named.name.starts_with("arn:"));
            for named in inline.filter(|named| is_affected(&named.policy)) {
                found.insert(format!("{account}:{}", named.name));
            }
        }
        found.into_iter().collect()
    }
}

fn is_affected(policy: &Policy) -> bool {
    let mut tested =
        ACTIONS.iter().flat_map(|action| policy.document.condition_keys_for(action.name()));
    tested.any(|key| KEY_PROPERTIES.iter().any(|start| key.starts_with(start)))
}
