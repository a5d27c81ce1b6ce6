//! The principals that might use a key: all of its account, and the others that a policy or a grant
//! names. The policies and tags of other accounts stay hidden.

use std::collections::BTreeMap;

use keystead_policy::{Caller, NamedPrincipal};
use keystead_review_api::PrincipalKind;
use keystead_state::Key;
use keystead_types::{AccountId, Principal};

use super::reviewer::Reviewer;
use crate::explain::roles::simulated_session;

/// The condition keys whose values are the same in all requests for a key. Keystead never sets the last ones.
const FIXED_BY_KEY: [&str; 16] = [
    "aws:requestedregion",
    "aws:resourceaccount",
    "aws:resourcetag/",
    "kms:customermasterkeyspec",
    "kms:customermasterkeyusage",
    "kms:keyorigin",
    "kms:keyspec",
    "kms:keyusage",
    "kms:multiregion",
    "kms:multiregionkeytype",
    "kms:resourcealiases",
    "aws:principalorgid",
    "aws:principalorgpaths",
    "aws:resourceorgid",
    "aws:sourcevpc",
    "aws:sourcevpce",
];
const FIXED_BY_ACCOUNT: [&str; 3] =
    ["aws:principalaccount", "aws:principalisawsservice", "kms:calleraccount"];
const FIXED_BY_PRINCIPAL: [&str; 4] =
    ["aws:principalarn", "aws:principaltag/", "aws:principaltype", "aws:username"];

pub(super) struct Candidate {
    pub name: String,
    pub kind: PrincipalKind,
    pub identity: Identity,
    /// Of a user or a role of the account; otherwise 0.
    pub created: u64,
}

pub(super) enum Identity {
    Own(Principal),
    /// A caller from outside the account, and the condition keys that are known of it.
    Outside(Caller, Vec<(&'static str, String)>),
}

impl Candidate {
    pub fn own(name: String, principal: Principal) -> Self {
        let kind = match &principal {
            Principal::Root(_) => PrincipalKind::Root,
            Principal::User { .. } => PrincipalKind::User,
            _ if name.starts_with("arn:aws:iam:") => PrincipalKind::Role,
            _ => PrincipalKind::Session,
        };
        Self { name, kind, identity: Identity::Own(principal), created: 0 }
    }

    fn foreign(name: String, caller: Caller, account: AccountId) -> Self {
        let mut known = vec![
            ("aws:PrincipalAccount", account.to_string()),
            ("kms:CallerAccount", account.to_string()),
            ("aws:PrincipalIsAWSService", "false".to_owned()),
        ];
        known.extend(
            (!caller.is_root()).then(|| ("aws:PrincipalArn", caller.principal_arn().to_owned())),
        );
        Self {
            name,
            kind: PrincipalKind::Foreign,
            identity: Identity::Outside(caller, known),
            created: 0,
        }
    }

    fn service(name: &str) -> Self {
        let known = vec![
            ("aws:PrincipalIsAWSService", "true".to_owned()),
            ("aws:PrincipalServiceName", name.to_owned()),
        ];
        Self {
            name: name.to_owned(),
            kind: PrincipalKind::Service,
            identity: Identity::Outside(Caller::service(name), known),
            created: 0,
        }
    }

    fn anyone(unused: AccountId) -> Self {
        Self {
            name: "*".to_owned(),
            kind: PrincipalKind::Anyone,
            identity: Identity::Outside(Caller::root(unused), Vec::new()),
            created: 0,
        }
    }

    /// Whether only a request can tell the value of a condition key, given in lower case.
    pub fn is_open(&self, key: &str) -> bool {
        let is_it = |name: &&str| key == *name || (name.ends_with('/') && key.starts_with(name));
        let is_known = match &self.identity {
            Identity::Own(_) => {
                FIXED_BY_ACCOUNT.iter().chain(&FIXED_BY_PRINCIPAL).any(is_it)
                    || (key == "aws:userid" && self.kind != PrincipalKind::Role)
            }
            Identity::Outside(_, known) => {
                known.iter().any(|(name, _)| name.eq_ignore_ascii_case(key))
            }
        };
        !is_known && !FIXED_BY_KEY.iter().any(is_it)
    }
}

/// Returns the root, the users and the roles of the account.
pub(super) fn of_account<'a>(reviewer: &Reviewer<'a>) -> impl Iterator<Item = Candidate> + use<'a> {
    let (view, account) = (reviewer.view, reviewer.account);
    let root = Principal::Root(account);
    let users = view.users_of(account, None).map(move |user| {
        let principal = Principal::User {
            account,
            name: user.arn().path_and_name().into(),
            id: user.id.to_string().into(),
        };
        Candidate { created: user.created.0, ..Candidate::own(principal.to_string(), principal) }
    });
    let roles = view.roles_of(account, None).map(|role| Candidate {
        created: role.created.0,
        ..Candidate::own(role.arn().to_string(), simulated_session(role))
    });
    std::iter::once(Candidate::own(root.to_string(), root)).chain(users).chain(roles)
}

/// Returns the candidates for a key, of which there may be several versions.
pub(super) fn for_key<'a>(
    reviewer: &Reviewer<'a>,
    versions: &[&Key],
) -> impl Iterator<Item = Candidate> + use<'a> {
    let in_policies = versions.iter().flat_map(|key| key.policy.document.principals());
    let grants = versions.iter().take(1).flat_map(|key| reviewer.view.grants_on(key.id, None));
    let mut named: Vec<_> =
        in_policies.chain(grants.map(|grant| &grant.grantee.resolved)).collect();
    named.dedup();
    let others: BTreeMap<_, _> = named
        .into_iter()
        .filter_map(|named| named_candidate(reviewer, named))
        .map(|candidate| ((candidate.kind, candidate.name.clone()), candidate))
        .collect();
    of_account(reviewer).chain(others.into_values())
}

/// Returns `None` for a principal that is gone, or that [`of_account`] has.
fn named_candidate(reviewer: &Reviewer<'_>, named: &NamedPrincipal) -> Option<Candidate> {
    let explainer = reviewer.explainer();
    let arn = match named {
        NamedPrincipal::Wildcard => return Some(Candidate::anyone(explainer.unused_account_id())),
        NamedPrincipal::Service(name) => return Some(Candidate::service(name)),
        NamedPrincipal::Account(account) => Principal::Root(*account).to_string(),
        NamedPrincipal::UniqueId(id) => reviewer.view.principal_arn(id)?.to_string(),
        NamedPrincipal::Arn(arn) if named.is_federated_user() => {
            let (account, name) = (named.account()?, arn.rsplit('/').next()?);
            let candidate =
                Candidate::foreign(arn.clone(), Caller::federated_user(account, name), account);
            let kind =
                if account == reviewer.account { PrincipalKind::Session } else { candidate.kind };
            return Some(Candidate { kind, ..candidate });
        }
        NamedPrincipal::Arn(arn) => arn.clone(),
        NamedPrincipal::Federated(_) | NamedPrincipal::CanonicalUser(_) => return None,
    };
    let principal = explainer.resolve_principal(&arn).ok()?;
    if principal.account() != reviewer.account {
        return Some(Candidate::foreign(arn, Caller::from(&principal), principal.account()));
    }
    Some(Candidate::own(arn, principal))
        .filter(|candidate| candidate.kind == PrincipalKind::Session)
}
