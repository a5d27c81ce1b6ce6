//! Finds the policies and grants that name the session `keystead`. Up to 0.3.0, `keystead login`
//! gave that name to all sessions. It now names the person, so they may no longer apply.

use std::collections::{BTreeMap, BTreeSet};

use keystead_access::resource::key_arn;
use keystead_admin_api::proto::OldSessionName;
use keystead_policy::{NamedPrincipal, matches_resource};
use keystead_state::{Key, Policy};
use keystead_types::AccountId;

use super::Explainer;

const OLD_NAME: &str = "keystead";
/// The condition keys whose values end with a session name.
const SESSION_KEYS: [&str; 4] =
    ["aws:userid", "kms:granteeprincipal", "kms:retiringprincipal", "sts:rolesessionname"];

/// An element of a policy or a grant, and its value.
type Mention = (String, String);

impl Explainer<'_> {
    pub(super) fn old_session_names(&self, account: AccountId) -> Vec<OldSessionName> {
        let view = self.view;
        let mut found = BTreeMap::new();
        for key in view.keys_of(account, None) {
            let mut mentions = mentions_in_policy(&key.policy);
            mentions.extend(self.mentions_in_grants(key));
            if !mentions.is_empty() {
                found.insert(key_arn(self.region.name(), key).to_string(), mentions);
            }
        }
        for managed in view.managed_policies_of(account, None) {
            let policy = &managed.default_version().policy;
            found.insert(managed.arn().to_string(), mentions_in_policy(policy));
        }
        for role in view.roles_of(account, None) {
            found.insert(role.arn().to_string(), mentions_in_policy(&role.trust_policy));
        }
        let of_roles = view.roles_of(account, None).flat_map(|role| view.role_policies(role));
        let of_users = view.users_of(account, None).flat_map(|user| view.user_policies(user));
        let inline = of_roles.chain(of_users).filter(|named| !named.name.starts_with("arn:"));
        for named in inline {
            found.insert(format!("{account}:{}", named.name), mentions_in_policy(&named.policy));
        }
        let rows = found.into_iter().flat_map(|(policy, mentions)| {
            let row =
                move |(element, value)| OldSessionName { policy: policy.clone(), element, value };
            mentions.into_iter().map(row)
        });
        rows.collect()
    }

    fn mentions_in_grants(&self, key: &Key) -> Vec<Mention> {
        let mentions = self.view.grants_on(key.id, None).flat_map(|grant| {
            let principals = std::iter::once(&grant.grantee).chain(&grant.retiring_principal);
            let old = principals.filter(|principal| is_old_session_arn(&principal.name));
            old.map(move |principal| (format!("Grant {}", grant.id), principal.name.to_string()))
        });
        mentions.collect()
    }
}

fn mentions_in_policy(policy: &Policy) -> BTreeSet<Mention> {
    let arns = policy.document.principals().filter_map(|principal| match principal {
        NamedPrincipal::Arn(arn) => Some(arn),
        _ => None,
    });
    let principals = arns.chain(policy.principal_ids.keys()).filter(|arn| is_old_session_arn(arn));
    let conditions = policy.document.condition_values().filter(|(key, value)| {
        let may_be_session = SESSION_KEYS.contains(key) && !value.contains(":iam:");
        is_old_session_arn(value) || (may_be_session && ends_with_old_name(value))
    });
    let mentions = principals.map(|arn| ("Principal", arn.clone())).chain(conditions);
    mentions.map(|(element, value)| (element.to_owned(), value)).collect()
}

fn is_old_session_arn(arn: &str) -> bool {
    let role_and_session = arn.split_once("assumed-role/").map(|(_, rest)| rest);
    role_and_session.is_some_and(|names| names.contains('/') && ends_with_old_name(names))
}

/// Whether the last part of a pattern matches the old name, without matching every name.
fn ends_with_old_name(pattern: &str) -> bool {
    let name = pattern.rsplit([':', '/']).next().unwrap_or_default().to_lowercase();
    let as_resource = |name: &str| format!("arn:aws:sts:::{name}");
    name.contains(|c: char| c != '*')
        && matches_resource(&as_resource(&name), &as_resource(OLD_NAME))
}
