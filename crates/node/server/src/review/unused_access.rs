//! ListUnusedAccess: who may use a key, and has not done so in a period.
//!
//! The analysis finds who may. If the key's last use is before the period, nobody has. Otherwise the
//! counts of the key tell who has, and those principals are taken off the page.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use keystead_access_analysis::{Actor, Analysis};
use keystead_audit_api::{Caller, Searched};
use keystead_auth::json_service::Fault;
use keystead_policy::action;
use keystead_region::use_source::UsesOf;
use keystead_review_api::{
    IdlePrincipal, ListUnusedAccess, PrincipalKind, UnusedAccess, UnusedAccessPage, action,
};
use keystead_state_machine::Key;
use keystead_types::{AccountId, KeyManager, UnixMillis};

use super::keys::summarise;
use super::reviewer::{Reviewer, parse_marker};
use crate::served_region::ServedRegion;

const PAGE_KEYS: usize = 500;
/// All members are asked for the counts of each key that was used.
const PAGE_USED_KEYS: usize = 50;
/// The principal under which the counts put the callers that they had no room for.
const OTHERS: &str = "*";

pub(super) fn list(
    reviewer: &mut Reviewer<'_>,
    input: &ListUnusedAccess,
) -> Result<UnusedAccessPage, Fault> {
    reviewer.require(action!("kms:ListKeys"), "*")?;
    reviewer.require(action!("cloudtrail:LookupEvents"), "*")?;
    let (view, analysis) = (reviewer.view, reviewer.analysis());
    let total = view.customer_key_count(reviewer.account);
    let (mut page, mut used_keys) =
        (UnusedAccessPage { total, by_action: input.by_action, ..Default::default() }, 0);
    let mut keys = view.keys_of(reviewer.account, parse_marker(&input.marker)?).peekable();
    while let Some(key) = keys.next() {
        page.examined += 1;
        if key.manager != KeyManager::Customer {
            // Nobody can take a permission out of the policy of an AWS managed key.
        } else if reviewer.may(action!("kms:GetKeyPolicy"), key)
            && reviewer.may_review(action::LIST_KEY_ACCESS, key)
        {
            let actors = analysis.actors_for(&[key]);
            let principals =
                actors.filter_map(|actor| permitted(&analysis, &actor, key, input.since)).collect();
            let key_summary = summarise(reviewer, key);
            let access = UnusedAccess { key: key_summary, principals, gaps: Vec::new() };
            page.keys.push(reviewer.count(access));
            let last_use = reviewer.region.last_use(key);
            used_keys += usize::from(last_use.is_some_and(|last| last.at.0 >= input.since));
        } else {
            page.hidden_keys.push(reviewer.arn_of(key));
        }
        if page.examined == PAGE_KEYS || used_keys == PAGE_USED_KEYS || reviewer.is_at_limit() {
            page.next_marker = keys.peek().map(|_| key.id.to_string());
            break;
        }
    }
    Ok(page)
}

fn permitted(
    analysis: &Analysis<'_>,
    actor: &Actor,
    key: &Arc<Key>,
    since: u64,
) -> Option<IdlePrincipal> {
    let rights = analysis.rights_to_use(actor, key);
    let has_conditions =
        rights.iter().map(|right| right.is_undecided || !right.conditions.is_empty()).min()?;
    let mut actions = Vec::from_iter(rights.into_iter().flat_map(|right| right.actions));
    actions.sort_unstable();
    actions.dedup();
    Some(IdlePrincipal {
        principal: actor.name.clone(),
        kind: actor.kind,
        actions,
        has_conditions,
        idle_since: since.max(key.created.0).max(actor.created),
        doubt: None,
    })
}

/// Takes the principals off the page that have used their key, and names the gaps.
pub(super) async fn remove_users(
    served: &ServedRegion,
    account: AccountId,
    page: &mut UnusedAccessPage,
) {
    let (region, by_action) = (&served.server, page.by_action);
    let ids = page.keys.iter().map(|access| access.key.id.clone()).collect();
    let (gaps, view) = (&region.gather_uses(UsesOf::Keys(ids)).await, &region.view());
    let users = &BTreeSet::from_iter(view.users_of(account, None).map(|one| one.arn().to_string()));
    let checks = page.keys.iter_mut().map(|access| async move {
        let key = access.key.id.parse().ok().and_then(|id| view.key(&id));
        let since = access.principals.iter().map(|one| UnixMillis(one.idle_since)).min();
        let (Some(key), Some(since)) = (key, since) else { return access.principals.clear() };
        let is_tracked = view.usage_tracked_since().is_some_and(|start| start <= since);
        let is_idle = region.last_use(key).is_none_or(|last| last.at < since);
        if is_idle && is_tracked && gaps.after(since).0.is_empty() {
            return;
        }
        match served.cloudtrail.counts_of_key(account, key.id, since).await {
            Some(counts) => remove_counted(access, (account, users), counts, by_action),
            None if is_idle => access.gaps = gaps.after(since).descriptions(),
            None => {
                access.gaps.push("the key was used, and this cluster does not count by whom".into())
            }
        }
    });
    join_all(checks).await;
    page.keys.retain(|access| !access.principals.is_empty());
}

/// `users` has the ARNs that the users of the account have now.
fn remove_counted(
    access: &mut UnusedAccess,
    (account, users): (AccountId, &BTreeSet<String>),
    counts: Searched,
    by_action: bool,
) {
    let Searched { page, failures, counted, .. } = counts;
    access.gaps = failures.into_iter().chain(page.gaps.iter().map(ToString::to_string)).collect();
    let counted = counted.unwrap_or_default();
    if !counted.uncounted.is_empty() {
        access.gaps.push("for a part of the period, the counts had no room for this key".into());
    }
    let days = counted.partial_days.iter().map(|(_, usage)| usage).chain([&counted.usage]);
    let calls = days.flat_map(|usage| &usage.callers).filter(|(caller, _)| caller.error.is_empty());
    let (uses, own) = (Vec::from_iter(calls), account.to_string());
    if uses.iter().any(|(caller, _)| caller.principal == OTHERS) {
        access.gaps.push("the key had so many callers that some were counted together".into());
    }
    let named_accounts = Vec::from_iter(access.principals.iter().filter_map(account_of));
    access.principals.retain_mut(|one| {
        let since = UnixMillis(one.idle_since).seconds();
        let later = uses.iter().filter(|(_, count)| count.last >= since);
        let callers = later.map(|(caller, _)| *caller);
        one.doubt = callers.clone().find_map(|caller| doubt(one, caller, users)).map(str::to_owned);
        let own_calls = Vec::from_iter(callers.filter(|caller| match one.kind {
            PrincipalKind::Anyone => {
                !caller.account.is_empty()
                    && caller.account != own
                    && !named_accounts.contains(&caller.account)
            }
            _ => is_caller(one, caller),
        }));
        one.actions.retain(|action| !own_calls.iter().any(|call| needs(&call.operation, action)));
        own_calls.is_empty() || (by_action && !one.actions.is_empty())
    });
}

/// The counts do not say whether a key was the source or the destination of ReEncrypt.
fn needs(operation: &str, action: &str) -> bool {
    matches!(action.trim_start_matches("kms:").strip_prefix(operation), Some("" | "From" | "To"))
}

/// A service that acts for a user needs the user's permission, and not its own.
fn is_caller(principal: &IdlePrincipal, caller: &Caller) -> bool {
    // The counts know a caller of another account only by its account and its unique id.
    account_of(principal).is_some_and(|account| account == caller.account)
        || [&caller.principal, &caller.session_of].contains(&&principal.principal)
        // A service's own calls have the id of its account in the place of an ARN.
        || (caller.via == principal.principal && caller.principal.parse::<AccountId>().is_ok())
}

/// Returns why a caller may be the principal, although the counts have it under another name.
fn doubt(
    principal: &IdlePrincipal,
    caller: &Caller,
    users: &BTreeSet<String>,
) -> Option<&'static str> {
    let is_former_user = |arn: &String| arn.contains(":user/") && !users.contains(arn);
    match principal.kind {
        PrincipalKind::Anyone => {
            Some("the counts do not show whether a call needed the statement for everyone")
        }
        PrincipalKind::Session if caller.principal == caller.session_of => {
            Some("a key had so many sessions that some were counted for their role")
        }
        PrincipalKind::User
            if is_former_user(&caller.principal) || is_former_user(&caller.session_of) =>
        {
            Some("a key was used by a user who was renamed or deleted since")
        }
        _ => None,
    }
}

/// Returns the account of a principal of another account.
fn account_of(principal: &IdlePrincipal) -> Option<String> {
    let account = principal.principal.split(':').nth(4);
    account.filter(|_| principal.kind == PrincipalKind::Foreign).map(str::to_owned)
}
