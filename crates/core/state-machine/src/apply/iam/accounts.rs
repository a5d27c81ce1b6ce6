//! The operator's command that suspends or resumes an account.

use keystead_types::UnixMillis;

use super::{OpResult, done, existing_account};
use crate::cluster_versions::SESSION_CUTOFF_VERSION;
use crate::proto::{self, Reason};
use crate::transition::Transition;

pub(crate) fn set_suspended(
    next: &mut Transition<'_>,
    op: &proto::SetAccountSuspended,
) -> OpResult {
    let id = existing_account(next, op.account)?;
    let mut account = next.view.account(id).ok_or(Reason::AccountNotFound)?.clone();
    if account.suspended != op.suspended {
        if !op.suspended {
            // Move the clock up to the cutoff, or new sessions would count as ended too.
            let cutoff = account.suspension_cutoff.0.saturating_sub(next.view.clock_set_back_ms());
            next.advance_clock(UnixMillis(cutoff));
        } else {
            account.rights_removed_at = next.index();
            if next.view.cluster_version() >= SESSION_CUTOFF_VERSION {
                // Add 1 so that a session issued in this millisecond also ends.
                account.suspension_cutoff = next.view.session_clock().plus(1);
            }
        }
        account.suspended = op.suspended;
        next.put_account(account);
    }
    Ok(done())
}
