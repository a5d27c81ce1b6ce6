//! Records the last use of keys, access keys and roles, which nodes report in batches.

use keystead_types::UnixMillis;

use super::{Execution, done};
use crate::limits::KEY_USES_AT_ONCE;
use crate::model::{IdentityUse, KeyUse};
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// Records a batch of uses. Needs no rights and removes none, so it makes no request stale.
pub(super) fn record(next: &mut Transition<'_>, op: &proto::RecordKeyUses) -> Execution {
    if op.uses.len().max(op.identities.len()) > KEY_USES_AT_ONCE {
        return Err(Reason::Malformed.into());
    }
    // Parse all uses before storing any: a rejected command must change nothing.
    let uses: Option<Vec<_>> = op.uses.iter().map(KeyUse::from_record).collect();
    let uses = uses.ok_or(Reason::Malformed)?;
    next.know_uses();
    // Cap the time, or a node with a fast clock would hide all later uses. Allow some slack: the
    // replicated clock lags until a new leader has heard the clocks of the other members.
    let latest = UnixMillis(next.view.clock.0.saturating_add(op.ahead_ms));
    for told in uses {
        let told = KeyUse { at: told.at.min(latest), ..told };
        let later = next.view.last_use(&told.key).is_none_or(|known| known.at < told.at);
        if later && next.view.key(&told.key).is_some() {
            next.put_use(told);
        }
    }
    for told in op.identities.iter().map(IdentityUse::from_record) {
        let told = IdentityUse { at: told.at.min(latest), ..told };
        let known = next.view.last_identity_use(&told.id);
        if known.is_none_or(|known| known.at < told.at) && next.view.has_identity(&told.id) {
            next.put_identity_use(told);
        }
    }
    Ok(done())
}
