//! Finds the policies and grants that name a session of a role that trusts OIDC. Up to 0.3.0, the
//! caller chose that name, and `keystead login` chose `keystead`. Now a claim of the token replaces
//! it, and `login` names the person. So these policies and grants may no longer apply.

use std::collections::{BTreeMap, BTreeSet};

use keystead_admin_api::proto::OldSessionName;
use keystead_auth::resource::key_arn;
use keystead_policy::NamedPrincipal;
use keystead_state_machine::{Key, Policy, Role, View};
use keystead_types::AccountId;
use serde_json::Value;

use super::Explainer;

/// The condition keys whose values can be the ARN of a session.
const ARN_KEYS: [&str; 2] = ["kms:granteeprincipal", "kms:retiringprincipal"];

/// An element of a policy or a grant, and its value.
type Mention = (String, String);

impl Explainer<'_> {
    pub(super) fn old_session_names(&self) -> Vec<OldSessionName> {
        let sessions = OidcSessions::of(self.view);
        self.view
            .accounts()
            .flat_map(|account| self.session_names_in(account.id, &sessions))
            .collect()
    }

    fn session_names_in(&self, account: AccountId, sessions: &OidcSessions) -> Vec<OldSessionName> {
        let view = self.view;
        let mut found = BTreeMap::new();
        for key in view.keys_of(account, None) {
            let mut mentions = sessions.mentions_in(&key.policy);
            mentions.extend(self.mentions_in_grants(key, sessions));
            if !mentions.is_empty() {
                found.insert(key_arn(self.region.name(), key).to_string(), mentions);
            }
        }
        for managed in view.managed_policies_of(account, None) {
            let policy = &managed.default_version().policy;
            found.insert(managed.arn().to_string(), sessions.mentions_in(policy));
        }
        for role in view.roles_of(account, None) {
            let mut mentions = sessions.mentions_in(&role.trust_policy);
            let names = role.trust_policy.document.condition_values().filter(|(key, value)| {
                *key == "sts:rolesessionname" && trusts_oidc(role) && selects_names(value, "")
            });
            mentions.extend(names.map(|(key, value)| (key.to_owned(), value)));
            found.insert(role.arn().to_string(), mentions);
        }
        let of_roles = view.roles_of(account, None).flat_map(|role| view.role_policies(role));
        let of_users = view.users_of(account, None).flat_map(|user| view.user_policies(user));
        let inline = of_roles.chain(of_users).filter(|named| !named.name.starts_with("arn:"));
        for named in inline {
            found.insert(format!("{account}:{}", named.name), sessions.mentions_in(&named.policy));
        }
        let rows = found.into_iter().flat_map(|(policy, mentions)| {
            let row =
                move |(element, value)| OldSessionName { policy: policy.clone(), element, value };
            mentions.into_iter().map(row)
        });
        rows.collect()
    }

    fn mentions_in_grants(&self, key: &Key, sessions: &OidcSessions) -> Vec<Mention> {
        let mentions = self.view.grants_on(key.id, None).flat_map(|grant| {
            let principals = std::iter::once(&grant.grantee).chain(&grant.retiring_principal);
            let old = principals.filter(|principal| sessions.is_named_by_arn(&principal.name));
            old.map(move |principal| (format!("Grant {}", grant.id), principal.name.to_string()))
        });
        mentions.collect()
    }
}

/// What precedes the session name in the ARNs and the user ids of all roles that trust OIDC.
struct OidcSessions {
    arn_prefixes: Vec<String>,
    id_prefixes: Vec<String>,
}

impl OidcSessions {
    fn of(view: &View) -> Self {
        let roles = view.accounts().flat_map(|account| view.roles_of(account.id, None));
        let prefixes = roles.filter(|role| trusts_oidc(role)).map(|role| {
            let arn = format!("arn:aws:sts::{}:assumed-role/{}/", role.account, role.name);
            (arn, format!("{}:", role.id))
        });
        let (arn_prefixes, id_prefixes) = prefixes.unzip();
        Self { arn_prefixes, id_prefixes }
    }

    fn is_named_by_arn(&self, pattern: &str) -> bool {
        self.arn_prefixes.iter().any(|prefix| selects_names(pattern, prefix))
    }

    fn mentions_in(&self, policy: &Policy) -> BTreeSet<Mention> {
        let conditions = policy.document.condition_values().filter(|(key, value)| {
            if *key == "aws:userid" {
                return self.id_prefixes.iter().any(|prefix| selects_names(value, prefix));
            }
            (ARN_KEYS.contains(key) || value.contains("assumed-role/"))
                && self.is_named_by_arn(value)
        });
        let mut mentions: BTreeSet<_> =
            conditions.map(|(key, value)| (key.to_owned(), value)).collect();
        // The compiled document has unique ids in place of ARNs, so this reads the text.
        let document: Value = serde_json::from_str(&policy.text).unwrap_or_default();
        for statement in one_or_many(&document["Statement"]) {
            for element in ["Principal", "NotPrincipal"] {
                let arns = one_or_many(&statement[element]["AWS"]).iter().filter_map(Value::as_str);
                let named =
                    arns.filter(|arn| arn.contains("assumed-role/") && self.is_named_by_arn(arn));
                mentions.extend(named.map(|arn| (element.to_owned(), arn.to_owned())));
            }
        }
        mentions
    }
}

fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

fn trusts_oidc(role: &Role) -> bool {
    let mut trusted = role.trust_policy.document.principals();
    trusted.any(|one| matches!(one, NamedPrincipal::Federated(_) | NamedPrincipal::Wildcard))
}

/// Whether a pattern matches `prefix` followed by some session names, but not by all of them.
fn selects_names(pattern: &str, prefix: &str) -> bool {
    // The ends of the pattern that can remain after the characters read so far.
    let mut rests = BTreeSet::from([pattern]);
    for character in prefix.chars() {
        let matches = |first: char| first == '?' || first.eq_ignore_ascii_case(&character);
        let next = rests.into_iter().flat_map(|rest| {
            [
                rest.starts_with('*').then_some(rest),
                rest.trim_start_matches('*').strip_prefix(matches),
            ]
        });
        rests = next.flatten().filter(|rest| !rest.is_empty()).collect();
        if rests.is_empty() {
            return false;
        }
    }
    // No session name has a colon or a slash, but the name of a policy variable can.
    let can_be_name =
        |rest: &&str| !rest.split("${").next().unwrap_or_default().contains([':', '/']);
    rests.iter().any(can_be_name) && rests.iter().all(|rest| rest.contains(|c: char| c != '*'))
}
