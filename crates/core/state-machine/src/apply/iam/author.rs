//! Checks that a command's author (the caller) has lost no permission since it was authorised.

use std::str::FromStr;

use keystead_types::{AccountId, Arn, OidcProviderId, PolicyId, RoleId, UserId};

use super::sessions::check_session_not_revoked;
use super::{check_not_stale, parse};
use crate::apply::Refusal;
use crate::cluster_versions::AWS_POLICY_RULES_VERSION;
use crate::model::{Role, User};
use crate::proto::{Command, Reason};
use crate::transition::Transition;

/// Returns `Stale` if the command's author lost a permission after the request was authorised.
/// Checks the access key, the user or role, the session, the session's managed policies and OIDC
/// provider, and the accounts that own these.
pub(in crate::apply) fn check_author(
    next: &Transition<'_>,
    command: &Command,
) -> Result<(), Refusal> {
    let (at, issued) = (command.authorised_at, command.session_issued_ms);
    let user: Option<UserId> = parse_optional_id(&command.user_id)?;
    let role: Option<RoleId> = parse_optional_id(&command.role_id)?;
    check_access_key(next, command, user)?;
    check_forwarding_service(next, command)?;
    for id in &command.session_policy_ids {
        check_policy(next, parse(id)?, at)?;
    }
    if let Some(id) = user {
        let user = next.view.user(&id).ok_or(Refusal::Stale)?;
        check_account(next, user.account, at)?;
        check_user(next, user, at)?;
        check_session_not_revoked(user.sessions_valid_after, issued)?;
    }
    if let Some(id) = role {
        let role = next.view.role(&id).ok_or(Refusal::Stale)?;
        check_account(next, role.account, at)?;
        check_role(next, role, at)?;
        check_session_not_revoked(role.sessions_valid_after, issued)?;
    }
    if let Some(id) = parse_optional_id::<OidcProviderId>(&command.provider_id)? {
        next.view.oidc_provider(&id).ok_or(Refusal::Stale)?;
    }
    // Take the account from the ARN, because callers with a client certificate have no access key.
    let account = Arn::parse(&command.principal).and_then(|arn| arn.account.parse().ok());
    let Some(account) = account else { return Ok(()) };
    if user.is_none() && role.is_none() {
        let root = next.view.account(account).map(|account| account.sessions_valid_after);
        root.map_or(Ok(()), |valid_after| check_session_not_revoked(valid_after, issued))?;
    }
    check_account(next, account, at)
}

fn parse_optional_id<T: FromStr>(text: &str) -> Result<Option<T>, Reason> {
    if text.is_empty() { Ok(None) } else { parse(text).map(Some) }
}

fn check_access_key(
    next: &Transition<'_>,
    command: &Command,
    user: Option<UserId>,
) -> Result<(), Refusal> {
    if command.access_key_id.is_empty() {
        return Ok(());
    }
    let id = parse(&command.access_key_id)?;
    let key = next.view.access_key(&id).ok_or(Refusal::Stale)?;
    // In a role session, the access key belongs to whoever assumed the role, so any owner is valid.
    let owned = key.user == user || !command.role_id.is_empty();
    // `version` is the log index at which the access key was created or last deactivated. Ids can
    // be reused, so a request authorised before that index may have used an earlier access key.
    if !key.active || !owned || key.version > command.authorised_at {
        return Err(Refusal::Stale);
    }
    check_not_stale(key.rights_removed_at, command.authorised_at)?;
    check_account(next, key.account, command.authorised_at)
}

/// Checks that the access key of the service that forwarded the request is still valid.
fn check_forwarding_service(next: &Transition<'_>, command: &Command) -> Result<(), Refusal> {
    if command.via_access_key_id.is_empty() {
        return Ok(());
    }
    let (id, at) = (parse(&command.via_access_key_id)?, command.authorised_at);
    let key = next.view.access_key(&id).ok_or(Refusal::Stale)?;
    if !key.active || key.version > at {
        return Err(Refusal::Stale);
    }
    check_not_stale(key.rights_removed_at, at)?;
    let account = next.view.account(key.account).ok_or(Refusal::Stale)?;
    check_session_not_revoked(account.sessions_valid_after, command.session_issued_ms)?;
    check_account(next, key.account, at)
}

fn check_account(next: &Transition<'_>, id: AccountId, at: u64) -> Result<(), Refusal> {
    match next.view.account(id) {
        Some(account) if account.suspended => Err(Refusal::Stale),
        Some(account) => check_not_stale(account.rights_removed_at, at),
        None => Ok(()),
    }
}

fn check_user(next: &Transition<'_>, user: &User, at: u64) -> Result<(), Refusal> {
    check_not_stale(user.rights_removed_at, at)?;
    let policies = user.permissions.attached.iter().chain(&user.boundary);
    policies.into_iter().try_for_each(|id| check_policy(next, *id, at))?;
    for id in &user.groups {
        let group = next.view.group(id).ok_or(Refusal::Stale)?;
        check_not_stale(group.rights_removed_at, at)?;
        group.permissions.attached.iter().try_for_each(|id| check_policy(next, *id, at))?;
    }
    Ok(())
}

fn check_role(next: &Transition<'_>, role: &Role, at: u64) -> Result<(), Refusal> {
    check_not_stale(role.rights_removed_at, at)?;
    let policies = role.permissions.attached.iter().chain(&role.boundary);
    policies.into_iter().try_for_each(|id| check_policy(next, *id, at))
}

fn check_policy(next: &Transition<'_>, id: PolicyId, at: u64) -> Result<(), Refusal> {
    let policy = next.view.managed_policy(&id).ok_or(Refusal::Stale)?;
    if policy.account == AccountId::AWS && next.view.cluster_version() < AWS_POLICY_RULES_VERSION {
        return Err(Refusal::Stale);
    }
    check_not_stale(policy.rights_removed_at, at)
}
