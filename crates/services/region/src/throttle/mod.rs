//! Admission control: limits a Region's concurrent requests, and each account's requests per
//! second.
//!
//! Each node counts only its own requests. A request counts against the caller's account, not the
//! key owner's. Excess requests fail at once with `ThrottlingException`, which SDKs retry.

mod bucket;
mod change_pacer;
mod class;
mod fair_scheduler;
mod fair_semaphore;
mod sign_in_shares;

use std::collections::HashMap;
use std::convert::Infallible;
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::available_parallelism;
use std::time::Instant;

use bucket::Bucket;
use keystead_api::{Error, messages};
use keystead_types::AccountId;
use quick_cache::sync::Cache;
use sign_in_shares::SignInShares;

pub use change_pacer::{ChangePacer, KeyUseInProgress};
pub use class::Class;
pub use fair_scheduler::{Connection, FairScheduler, waive_further_turns};
pub use fair_semaphore::FairSemaphore;

/// The maximum number of concurrent requests, including unauthenticated ones.
const MAX_IN_FLIGHT: usize = 10_000;
/// The maximum number of concurrent authenticated requests. More would only add latency, because a
/// hundred requests already keep a node busy.
const MAX_ADMITTED: usize = 4096;
/// The maximum number of accounts whose usage is tracked. An account that is evicted from the cache
/// starts again with full token buckets.
const MAX_TRACKED_ACCOUNTS: usize = 16_384;

/// How many requests per second each account may make, by class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestQuotas {
    default_rates: Rates,
    account_rates: HashMap<AccountId, Rates>,
}

/// The quota of each class, in requests per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rates([u32; Class::COUNT]);

impl Default for Rates {
    fn default() -> Self {
        let mut rates = Self([0; Class::COUNT]);
        for class in Class::ALL {
            rates.set(*class, class.default_rate());
        }
        rates
    }
}

impl Rates {
    /// Sets the rate of a class. A rate of zero rejects all requests.
    pub fn set(&mut self, class: Class, rate: u32) {
        self.0[class as usize] = rate;
    }

    pub fn get(&self, class: Class) -> u32 {
        self.0[class as usize]
    }
}

impl Default for RequestQuotas {
    fn default() -> Self {
        Self::new(Rates::default(), HashMap::new())
    }
}

impl RequestQuotas {
    pub fn new(default_rates: Rates, accounts: HashMap<AccountId, Rates>) -> Self {
        Self { default_rates, account_rates: accounts }
    }

    pub fn rates_of(&self, account: AccountId) -> &Rates {
        self.account_rates.get(&account).unwrap_or(&self.default_rates)
    }
}

/// The admission control of one Region.
#[derive(Debug)]
pub struct Throttle {
    pub changes: ChangePacer,
    quotas: RequestQuotas,
    started: Instant,
    in_flight: AtomicUsize,
    admitted_count: AtomicUsize,
    usage_by_account: Cache<AccountId, Arc<AccountUsage>>,
    sign_in_shares: SignInShares,
}

/// An account's concurrent requests and token buckets.
#[derive(Debug, Default)]
struct AccountUsage {
    admitted_count: AtomicUsize,
    buckets: [Bucket; Class::COUNT],
}

/// A guard that counts a request as in flight until it is dropped.
#[derive(Debug)]
pub struct InFlight<'a>(&'a Throttle);

/// A guard that counts a request as admitted for its account until it is dropped.
#[derive(Debug)]
pub struct Admitted<'a> {
    throttle: &'a Throttle,
    usage: Arc<AccountUsage>,
}

impl Throttle {
    pub fn new(quotas: RequestQuotas) -> Self {
        Self {
            changes: ChangePacer::new(available_parallelism().map_or(1, usize::from)),
            quotas,
            started: Instant::now(),
            in_flight: AtomicUsize::new(0),
            admitted_count: AtomicUsize::new(0),
            usage_by_account: Cache::new(MAX_TRACKED_ACCOUNTS),
            sign_in_shares: SignInShares::new(),
        }
    }

    /// Counts a new request as in flight, or rejects it beyond `MAX_IN_FLIGHT`. This runs before
    /// authentication; `admit` and `charge_quota` apply the per-account limits afterwards.
    pub fn begin_request(&self) -> Result<InFlight<'_>, Error> {
        let in_flight = InFlight(self);
        if self.in_flight.fetch_add(1, Ordering::Relaxed) >= MAX_IN_FLIGHT {
            return Err(throttling_error("inside", "none"));
        }
        Ok(in_flight)
    }

    /// Counts a request against the account's quota.
    pub fn charge_quota(&self, account: AccountId, class: Class) -> Result<(), Error> {
        let now = self.nanos_since_start();
        let rate = self.quotas.rates_of(account).get(class);
        if self.usage(account).buckets[class as usize].try_take(now, rate) {
            return Ok(());
        }
        Err(throttling_error("quota", class.name()))
    }

    /// Counts a sign-in against the account's quota for IAM and STS. When that is used up, a caller
    /// within its share borrows from the next second, so only the busy callers are throttled.
    ///
    /// `caller` must not be something that the caller can choose, such as the name of a session.
    pub fn charge_sign_in(&self, account: AccountId, caller: impl Hash) -> Result<(), Error> {
        let now = self.nanos_since_start();
        let rate = self.quotas.rates_of(account).get(Class::Iam);
        let is_within_share = self.sign_in_shares.count((account, caller), now, rate);
        let usage = self.usage(account);
        let bucket = &usage.buckets[Class::Iam as usize];
        if bucket.try_take(now, rate) || (is_within_share && bucket.try_borrow(now, rate)) {
            return Ok(());
        }
        Err(throttling_error("quota", Class::Iam.name()))
    }

    fn nanos_since_start(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX / 2)
    }

    /// Gives a request one of the `MAX_ADMITTED` slots, unless its account already holds as many
    /// slots as are still free. One busy account can thus take half of the slots, and two a third
    /// each. Some slots always remain for other accounts.
    pub fn admit(&self, account: AccountId) -> Result<Admitted<'_>, Error> {
        let usage = self.usage(account);
        let all = self.admitted_count.fetch_add(1, Ordering::Relaxed);
        let own = usage.admitted_count.fetch_add(1, Ordering::Relaxed);
        let admitted = Admitted { throttle: self, usage };
        if own >= MAX_ADMITTED.saturating_sub(all) {
            return Err(throttling_error("share", "none"));
        }
        Ok(admitted)
    }

    fn usage(&self, account: AccountId) -> Arc<AccountUsage> {
        let usage = self
            .usage_by_account
            .get_or_insert_with(&account, || Ok::<_, Infallible>(Arc::default()));
        match usage {
            Ok(usage) => usage,
            Err(never) => match never {},
        }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.usage.admitted_count.fetch_sub(1, Ordering::Relaxed);
        self.throttle.admitted_count.fetch_sub(1, Ordering::Relaxed);
    }
}

fn throttling_error(reason: &'static str, class: &'static str) -> Error {
    crate::metrics::count_throttled(reason, class);
    messages::throttled()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    fn admit_until_rejected<'a>(throttle: &'a Throttle, number: u64) -> Vec<Admitted<'a>> {
        std::iter::from_fn(|| throttle.admit(account(number)).ok()).collect()
    }

    #[test]
    fn one_account_cannot_take_all_admission_slots() {
        let throttle = Throttle::new(RequestQuotas::default());
        let first = admit_until_rejected(&throttle, 1);
        assert_eq!(first.len(), MAX_ADMITTED / 2);
        let others: Vec<_> = (2..8).map(|number| admit_until_rejected(&throttle, number)).collect();
        assert!(others.iter().all(|other| !other.is_empty()), "there is a place for each");
        drop((first, others));
        assert_eq!(
            admit_until_rejected(&throttle, 9).len(),
            MAX_ADMITTED / 2,
            "all places are given back"
        );
    }

    #[test]
    fn quotas_are_separate_per_account_and_class() {
        let mut few = Rates::default();
        few.set(Class::Symmetric, 2);
        let quotas = RequestQuotas::new(Rates::default(), HashMap::from([(account(1), few)]));
        let throttle = Throttle::new(quotas);
        let charge = |number, class| throttle.charge_quota(account(number), class).is_ok();
        assert!(charge(1, Class::Symmetric) && charge(1, Class::Symmetric));
        assert!(!charge(1, Class::Symmetric));
        assert!(charge(1, Class::Rsa) && charge(2, Class::Symmetric));
    }

    #[test]
    fn a_busy_caller_gets_the_whole_quota_of_sign_ins_and_leaves_room_for_others() {
        let mut few = Rates::default();
        few.set(Class::Iam, 3);
        let throttle = Throttle::new(RequestQuotas::new(few, HashMap::new()));
        let signs_in = |caller| throttle.charge_sign_in(account(1), caller).is_ok();
        assert_eq!((0..100).filter(|_| signs_in(0)).count(), 3);
        assert!(signs_in(1) && !signs_in(1));
        assert_eq!((2..100).filter(|caller| signs_in(*caller)).count(), 2, "one second is lent");
    }

    #[test]
    fn requests_beyond_max_in_flight_are_rejected() {
        let throttle = Throttle::new(RequestQuotas::default());
        let in_flight: Vec<_> = std::iter::from_fn(|| throttle.begin_request().ok()).collect();
        assert_eq!(in_flight.len(), MAX_IN_FLIGHT);
        assert!(throttle.begin_request().is_err());
        drop(in_flight);
        assert!(throttle.begin_request().is_ok());
    }
}
