//! Replay protection for the calls with which services forward requests.

use keystead_types::UnixMillis;

use super::{Execution, done};
use crate::forwarded::Forwarding;
use crate::limits::{FORWARDED_MEMORY_COUNT, FORWARDED_MEMORY_MS};
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// More than the one entry that a command adds, so that expired entries do not pile up.
const FORGOTTEN_AT_ONCE: usize = 4;

/// Records a call, and rejects a replay. Also rejects a call that is old enough to have been
/// pruned, so that a wrong clock on a node cannot allow a replay.
pub(super) fn record(next: &mut Transition<'_>, op: &proto::RecordForwarded) -> Execution {
    let digest = op.digest.as_slice().try_into().map_err(|_| Reason::Malformed)?;
    let forwarding = Forwarding { signed: UnixMillis(op.signed_ms), digest };
    if is_over(next, forwarding) || next.view.forwarded.contains(&forwarding) {
        return Err(Reason::AlreadyForwarded.into());
    }
    forget_old(next);
    if next.view.forwarded.count() >= FORWARDED_MEMORY_COUNT {
        return Err(Reason::ForwardedLimit.into());
    }
    next.put_forwarded(forwarding);
    Ok(done())
}

fn forget_old(next: &mut Transition<'_>) {
    for _ in 0..FORGOTTEN_AT_ONCE {
        let Some(first) = next.view.forwarded.first().filter(|first| is_over(next, *first)) else {
            return;
        };
        next.forget_forwarded(first);
    }
}

fn is_over(next: &Transition<'_>, forwarding: Forwarding) -> bool {
    forwarding.signed.plus(FORWARDED_MEMORY_MS) <= next.view.clock
}
