//! Event ids. They are version 7 UUIDs (RFC 9562), so they order the events within one second.

use std::sync::atomic::{AtomicU64, Ordering};

use keystead_crypto::random;
use keystead_types::{AccountId, RequestId, UnixMillis};

const COUNTER_BITS: u32 = 12;

/// Returns an id that is greater than the previous one of the same millisecond.
pub fn event_id(time: UnixMillis, random: [u8; 8]) -> RequestId {
    static LAST: AtomicU64 = AtomicU64::new(0);
    let next =
        |last: u64| if last >> COUNTER_BITS == time.0 { last + 1 } else { time.0 << COUNTER_BITS };
    let tick = next(LAST.update(Ordering::Relaxed, Ordering::Relaxed, next));
    compose(UnixMillis(tick >> COUNTER_BITS), tick, random)
}

pub fn random_event_id(time: UnixMillis) -> RequestId {
    // If the generator fails, time and counter still keep this node's ids apart.
    event_id(time, random::bytes().unwrap_or_default())
}

pub(crate) fn compose(time: UnixMillis, counter: u64, random: [u8; 8]) -> RequestId {
    let high = (time.0 << 16) | 0x7000 | (counter & ((1 << COUNTER_BITS) - 1));
    let low = (u64::from_be_bytes(random) >> 2) | (1 << 63);
    RequestId::new(((u128::from(high) << 64) | u128::from(low)).to_be_bytes())
}

/// Returns the id of the copy of an event that the owner of a resource gets.
pub fn owner_event_id(id: RequestId, owner: AccountId) -> RequestId {
    let mask = u128::from(owner.number()) + 1;
    RequestId::new((u128::from_be_bytes(*id.bytes()) ^ mask).to_be_bytes())
}
