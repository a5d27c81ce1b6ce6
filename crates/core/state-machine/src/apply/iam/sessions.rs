//! Revocation of sessions.

use keystead_types::UnixMillis;

use super::entity::{self, put_role_and_mark_stale, put_user_and_mark_stale};
use super::{OpResult, done, existing_account};
use crate::apply::Refusal;
use crate::model::{AccessKey, Account, Role, User};
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn revoke(next: &mut Transition<'_>, at: u64, op: &proto::RevokeSessions) -> OpResult {
    // Add 1 ms, so that a session that was issued in this millisecond is revoked too.
    let from = next.view.session_clock().plus(1);
    let mut holder = String::new();
    match (op.user.as_str(), op.role.as_str()) {
        ("", "") => {
            let id = existing_account(next, op.account)?;
            let account = next.view.account(id).ok_or(Reason::AccountNotFound)?.clone();
            next.put_account(Account { sessions_valid_after: from, ..account });
        }
        (user, "") => {
            let mut user = entity::user_unless_stale(next, at, op.account, user)?;
            (user.sessions_valid_after, holder) = (from, user.id.to_string());
            let keys =
                next.view.access_keys_of(user.account, Some(&user.id)).filter(|_| op.chained);
            for key in Vec::from_iter(keys.cloned()) {
                // Each session of a chain records the version of the access key that began it.
                let (version, rights_removed_at) = (next.index(), next.index());
                next.put_access_key(AccessKey {
                    version,
                    rights_removed_at,
                    ..AccessKey::clone(&key)
                });
            }
            put_user_and_mark_stale(next, user);
        }
        ("", role) => {
            let mut role = entity::role_unless_stale(next, at, op.account, role)?;
            (role.sessions_valid_after, holder) = (from, role.id.to_string());
            put_role_and_mark_stale(next, role);
        }
        _ => return Err(Reason::Malformed.into()),
    }
    next.remove_tokens_of(op.account, &holder);
    Ok(done())
}

/// Revokes every session issued so far, in all accounts.
pub(crate) fn revoke_all(next: &mut Transition<'_>) {
    let from = next.view.session_clock().plus(1);
    next.remove_all_tokens();
    let accounts: Vec<Account> = next.view.accounts().cloned().collect();
    for account in accounts {
        let users: Vec<_> = next.view.users_of(account.id, None).cloned().collect();
        for user in users {
            put_user_and_mark_stale(
                next,
                User { sessions_valid_after: from, ..User::clone(&user) },
            );
        }
        let roles: Vec<_> = next.view.roles_of(account.id, None).cloned().collect();
        for role in roles {
            put_role_and_mark_stale(
                next,
                Role { sessions_valid_after: from, ..Role::clone(&role) },
            );
        }
        next.put_account(Account { sessions_valid_after: from, ..account });
    }
}

/// Returns `Stale` if the caller's session was revoked. `issued_ms` is 0 if it has no session.
pub(super) fn check_session_not_revoked(
    valid_after: UnixMillis,
    issued_ms: u64,
) -> Result<(), Refusal> {
    if issued_ms != 0 && issued_ms < valid_after.0 { Err(Refusal::Stale) } else { Ok(()) }
}
