//! Finds the policies that depend on claims which releases up to 0.4.0 dropped.

use std::collections::{BTreeMap, BTreeSet};

use keystead_admin_api::proto::ChangedClaim;
use keystead_auth::resource::key_arn;
use keystead_policy::NamedPrincipal;
use keystead_review_api::sign_in::CONNECTED_ROLE_TAG;
use keystead_state_machine::{Policy, Role};
use keystead_types::{AccountId, Issuer};

use super::Explainer;

const FLAT_TAGS: &str = "https://aws.amazon.com/tags/principal_tags/*";
/// Entra ID cannot send session tags in any other form than the flat one.
const ENTRA_HOSTS: [&str; 3] = ["login.microsoftonline.", "sts.windows.net", ".ciamlogin.com"];

const HAS_VALUE: &str = "may have been absent, and now has a value";
const MAY_BE_INCOMPLETE: &str = "a test denies if the claim is incomplete";
const NOT_IN_SESSION: &str = "sessions do not keep this claim, so a test denies";
const NEEDS_TAG_SESSION: &str = "tokens with these claims get tags, and need sts:TagSession";

/// What has changed, by claim.
type Changes = BTreeMap<String, &'static str>;

impl Explainer<'_> {
    pub(super) fn changed_claims(&self) -> Vec<ChangedClaim> {
        // A key policy can test the claims of another account's provider.
        let providers = self.view.accounts().flat_map(|one| self.view.oidc_providers_of(one.id));
        let issuers: BTreeSet<Issuer> = providers.map(|one| one.issuer.clone()).collect();
        let mut rows = Vec::new();
        for account in self.view.accounts() {
            for (policy, changes) in self.changes_by_policy(account.id, &issuers) {
                for (claim, change) in changes {
                    rows.push(ChangedClaim {
                        policy: policy.clone(),
                        claim,
                        change: change.into(),
                    });
                }
            }
        }
        rows
    }

    fn changes_by_policy(
        &self,
        account: AccountId,
        issuers: &BTreeSet<Issuer>,
    ) -> BTreeMap<String, Changes> {
        let view = self.view;
        let in_session = |policy: &Policy| {
            tested_claims(policy.document.context_keys(), issuers, change_in_session)
        };
        let mut found = BTreeMap::new();
        for key in view.keys_of(account, None) {
            let changes = in_session(&key.policy);
            if !changes.is_empty() {
                found.insert(key_arn(self.region.name(), key).to_string(), changes);
            }
        }
        for managed in view.managed_policies_of(account, None) {
            found.insert(managed.arn().to_string(), in_session(&managed.default_version().policy));
        }
        for role in view.roles_of(account, None) {
            if may_predate_claims(role) {
                found.insert(role.arn().to_string(), trust_changes(&role.trust_policy, issuers));
            }
            for named in view.role_policies(role) {
                if !named.name.starts_with("arn:") {
                    found.insert(format!("{account}:{}", named.name), in_session(&named.policy));
                }
            }
        }
        found
    }
}

/// `keystead provider connect` writes its trust policies for the present rules.
pub(super) fn may_predate_claims(role: &Role) -> bool {
    !role.tags.contains_key(CONNECTED_ROLE_TAG)
}

fn trust_changes(policy: &Policy, issuers: &BTreeSet<Issuer>) -> Changes {
    let mut changes = tested_claims(policy.document.context_keys(), issuers, change_in_token);
    if policy.document.context_keys().any(|key| key == "sts:roleauthorizedbyidp") {
        changes.insert("sts:RoleAuthorizedByIdp".to_owned(), HAS_VALUE);
    }
    let (mut trusts_provider, mut trusts_others) = (false, false);
    for principal in policy.document.principals() {
        let NamedPrincipal::Federated(provider) = principal else {
            trusts_others = true;
            continue;
        };
        trusts_provider = true;
        if ENTRA_HOSTS.iter().any(|host| provider.contains(host)) {
            changes.insert(FLAT_TAGS.to_owned(), NEEDS_TAG_SESSION);
        }
    }
    if !trusts_provider {
        // Such a policy can only mean the claims of a session that assumes the role.
        changes.extend(tested_claims(policy.document.context_keys(), issuers, change_in_session));
    } else if trusts_others {
        // A session can assume the role too, and has only the claims that it has kept.
        let keys = policy.document.condition_keys_for("sts:AssumeRole");
        changes.extend(tested_claims(keys, issuers, change_in_session));
    }
    changes
}

fn tested_claims(
    condition_keys: impl Iterator<Item = String>,
    issuers: &BTreeSet<Issuer>,
    change_of: fn(&str) -> Option<&'static str>,
) -> Changes {
    let mut changes = Changes::new();
    for key in condition_keys {
        let claim = issuers.iter().find_map(|issuer| issuer.claim_in_key(&key));
        if let Some(change) = claim.and_then(change_of) {
            changes.insert(key, change);
        }
    }
    changes
}

fn change_in_token(claim: &str) -> Option<&'static str> {
    if claim == "groups" {
        return Some(MAY_BE_INCOMPLETE);
    }
    let was_read = claim.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    (!was_read).then_some(HAS_VALUE)
}

fn change_in_session(claim: &str) -> Option<&'static str> {
    match claim {
        "aud" | "sub" => None,
        "amr" => Some(MAY_BE_INCOMPLETE),
        _ => Some(NOT_IN_SESSION),
    }
}
