//! Records each GetForwardAccessToken call of a service, so that the call cannot be replayed.

use keystead_types::UnixMillis;

use super::{OpResult, done};
use crate::forward_access_calls::ForwardedCall;
use crate::limits::{FORWARDED_CALL_RETENTION_MS, MAX_FORWARDED_CALLS};
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// Each command adds one call and prunes up to this many expired calls, so they do not pile up.
const MAX_PRUNED_PER_COMMAND: usize = 4;

/// Records a call, and rejects a replay. Also rejects a call that is old enough to have been
/// pruned, so that a wrong clock on a node cannot allow a replay.
pub(super) fn record(next: &mut Transition<'_>, op: &proto::RecordForwarded) -> OpResult {
    let digest = op.digest.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    let forwarding = ForwardedCall { signed_at: UnixMillis(op.signed_ms), digest };
    if is_expired(next, forwarding) || next.view.forwarded_calls.contains(&forwarding) {
        return Err(Reason::AlreadyForwarded.into());
    }
    prune_expired(next);
    if next.view.forwarded_calls.count() >= MAX_FORWARDED_CALLS {
        return Err(Reason::ForwardedLimit.into());
    }
    next.put_forwarded_call(forwarding);
    Ok(done())
}

fn prune_expired(next: &mut Transition<'_>) {
    for _ in 0..MAX_PRUNED_PER_COMMAND {
        let Some(first) =
            next.view.forwarded_calls.oldest().filter(|first| is_expired(next, *first))
        else {
            return;
        };
        next.remove_forwarded_call(first);
    }
}

fn is_expired(next: &Transition<'_>, forwarding: ForwardedCall) -> bool {
    forwarding.signed_at.plus(FORWARDED_CALL_RETENTION_MS) <= next.view.clock
}
