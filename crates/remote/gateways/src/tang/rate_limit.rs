//! Limits the calls of anonymous clients, each of which costs a node work and an audit record.

use std::collections::HashMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const MINUTE: Duration = Duration::from_secs(60);

/// Token buckets that each hold the calls of a minute, so that a whole site can boot at once.
pub struct RateLimit {
    /// The time in which the bucket of an address gains a token, and (below) that of all addresses.
    address_interval: Duration,
    total_interval: Duration,
    buckets: Mutex<Buckets>,
}

/// The times at which the buckets will be full again.
struct Buckets {
    /// Only an admitted call adds an address, so the total rate bounds their number.
    by_address: HashMap<IpAddr, Instant>,
    total: Instant,
    swept_at: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exceeded {
    OfAddress,
    Total,
}

impl RateLimit {
    pub fn per_minute(of_address: NonZeroU32, total: NonZeroU32) -> Self {
        let now = Instant::now();
        Self {
            address_interval: MINUTE / of_address.get(),
            total_interval: MINUTE / total.get(),
            buckets: Mutex::new(Buckets { by_address: HashMap::new(), total: now, swept_at: now }),
        }
    }

    /// Takes a token from both buckets, or from neither.
    pub(super) fn admit(&self, address: IpAddr, now: Instant) -> Result<(), Exceeded> {
        let mut buckets = self.buckets.lock();
        if now >= buckets.swept_at + MINUTE {
            buckets.by_address.retain(|_, full_at| *full_at > now);
            buckets.swept_at = now;
        }
        let take = |full_at: Instant, interval| {
            Some(full_at.max(now) + interval).filter(|full_at| *full_at <= now + MINUTE)
        };
        let own = buckets.by_address.get(&address).copied().unwrap_or(now);
        let own = take(own, self.address_interval).ok_or(Exceeded::OfAddress)?;
        buckets.total = take(buckets.total, self.total_interval).ok_or(Exceeded::Total)?;
        buckets.by_address.insert(address, own);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(of_address: u32, total: u32) -> RateLimit {
        RateLimit::per_minute(of_address.try_into().unwrap(), total.try_into().unwrap())
    }

    fn address(number: u32) -> IpAddr {
        number.to_be_bytes().into()
    }

    #[test]
    fn a_flood_from_one_address_leaves_the_others_their_calls() {
        let (limit, now) = (limit(6, 10), Instant::now());
        let admitted =
            |from, at| (0..99).filter(|_| limit.admit(address(from), at).is_ok()).count();
        assert_eq!((admitted(1, now), admitted(2, now)), (6, 4));
        assert_eq!(limit.admit(address(1), now), Err(Exceeded::OfAddress));
        assert_eq!(limit.admit(address(3), now), Err(Exceeded::Total));
        assert_eq!(admitted(1, now + MINUTE / 2), 3);
        assert_eq!(admitted(1, now + MINUTE * 9), 6);
    }

    #[test]
    fn changing_addresses_do_not_fill_the_memory() {
        let (limit, start) = (limit(1, 100), Instant::now());
        for number in 0..100_000 {
            let _ = limit.admit(address(number), start + Duration::from_millis(50) * number);
            assert!(limit.buckets.lock().by_address.len() <= 300);
        }
    }
}
