//! ListKeyAccess and ListReachableKeys: the principals of one key, and the keys of one principal.

use keystead_access::json_service::Fault;
use keystead_policy::NamedPrincipal;
use keystead_review_api::{self as api, PrincipalKind, action};
use keystead_types::{IamArn, Principal};

use super::candidates::{self, Candidate, Identity};
use super::keys::summarise;
use super::reviewer::{Reviewer, parse_marker};
use super::rights::{group, permissions};

pub(super) const MAX_PRINCIPALS: usize = 1000;
const MAX_ASSUMERS: usize = 20;
const PAGE_KEYS: usize = 50;

pub(super) fn list(
    reviewer: &mut Reviewer<'_>,
    input: &api::ListKeyAccess,
) -> Result<api::KeyAccess, Fault> {
    let key = reviewer.require_key(action::LIST_KEY_ACCESS, &input.key_id)?;
    let mut access = api::KeyAccess { principals: Vec::new(), is_complete: true };
    for candidate in candidates::for_key(reviewer, &[&key]) {
        if reviewer.is_at_limit() || access.principals.len() == MAX_PRINCIPALS {
            access.is_complete = false;
            break;
        }
        let rights = reviewer.count(group(permissions(reviewer, &candidate, &key)));
        if !rights.is_empty() {
            let Candidate { name: principal, kind, created, .. } = candidate;
            access.principals.push(api::PrincipalAccess {
                principal,
                kind,
                created,
                assumed_by: Vec::new(),
                rights,
            });
        }
    }
    for role in access.principals.iter_mut().filter(|one| one.kind == PrincipalKind::Role) {
        if reviewer.is_at_limit() {
            access.is_complete = false;
            break;
        }
        role.assumed_by = reviewer.count(assumers(reviewer, &role.principal).unwrap_or_default());
    }
    Ok(access)
}

fn assumers(reviewer: &Reviewer<'_>, arn: &str) -> Option<Vec<String>> {
    let role =
        reviewer.view.role_named(reviewer.account, arn.parse::<IamArn>().ok()?.role_name()?)?;
    let may_assume = |one: &Candidate| match &one.identity {
        Identity::Own(Principal::Root(_)) | Identity::Outside(..) => false,
        Identity::Own(principal) => {
            one.name != arn && reviewer.explainer().may_assume(principal, role)
        }
    };
    let trusted = role.trust_policy.document.principals().filter_map(|named| match named {
        NamedPrincipal::Service(name) | NamedPrincipal::Federated(name) => Some(name.clone()),
        NamedPrincipal::Wildcard => Some("*".to_owned()),
        NamedPrincipal::UniqueId(id) => reviewer
            .view
            .principal_arn(id)
            .filter(|arn| arn.account != role.account)
            .map(|arn| arn.to_string()),
        _ => named
            .account()
            .filter(|account| *account != role.account)
            .map(|account| Principal::Root(account).to_string()),
    });
    let own = candidates::of_account(reviewer).filter(may_assume).map(|one| one.name);
    let mut names: Vec<_> = trusted.chain(own).take(MAX_ASSUMERS + 1).collect();
    if let Some(last) = names.get_mut(MAX_ASSUMERS) {
        "and more".clone_into(last);
    }
    Some(names)
}

pub(super) fn reachable_keys(
    reviewer: &mut Reviewer<'_>,
    input: &api::ListReachableKeys,
) -> Result<api::ReachableKeys, Fault> {
    reviewer.require(action::LIST_REACHABLE_KEYS, "*")?;
    reviewer.require("kms:ListKeys", "*")?;
    let candidate =
        Candidate::own(input.principal.clone(), reviewer.own_principal(&input.principal)?);
    let mut page = api::ReachableKeys::default();
    let mut keys = reviewer.view.keys_of(reviewer.account, parse_marker(&input.marker)?).peekable();
    while let Some(key) = keys.next() {
        if reviewer.may("kms:GetKeyPolicy", key) {
            let rights = reviewer.count(group(permissions(reviewer, &candidate, key)));
            let reachable = (!rights.is_empty())
                .then(|| api::ReachableKey { key: summarise(reviewer, key), rights });
            page.keys.extend(reachable);
        } else {
            page.hidden_count += 1;
        }
        if page.keys.len() == PAGE_KEYS || reviewer.is_at_limit() {
            page.next_marker = keys.peek().map(|_| key.id.to_string());
            break;
        }
    }
    Ok(page)
}
