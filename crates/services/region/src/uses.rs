//! Tracks when keys, access keys and roles were last used. Each node keeps the uses in memory and
//! reports them to the replicated state in batches, so the cost does not grow with the use count.

use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::hash::{BuildHasher, Hash};
use std::sync::Arc;

use foldhash::HashMap;
use foldhash::quality::RandomState;
use keystead_state_machine::limits::{KEY_USES_PER_COMMAND, MAX_KEY_USE_SKEW_MS};
use keystead_state_machine::{IdentityUse, KeyUse, View};
use keystead_types::{KeyId, UnixMillis};
use parking_lot::{Mutex, MutexGuard};

/// The number of shards. Each has its own lock, which is held only for map operations.
const SHARDS: usize = 64;

/// One use of a key, access key or role. The resource may have been deleted since.
pub trait ResourceUse: Clone + PartialEq {
    type Id: Clone + Eq + Hash;

    fn id(&self) -> &Self::Id;

    fn used_at(&self) -> UnixMillis;

    /// Returns the time of the last use that `view` records: zero if the resource was never used,
    /// `None` if it was deleted.
    fn last_use_in(&self, view: &View) -> Option<UnixMillis>;
}

impl ResourceUse for KeyUse {
    type Id = KeyId;

    fn id(&self) -> &KeyId {
        &self.key
    }

    fn used_at(&self) -> UnixMillis {
        self.at
    }

    fn last_use_in(&self, view: &View) -> Option<UnixMillis> {
        view.key(&self.key)?;
        Some(view.last_use(&self.key).map_or(UnixMillis(0), |known| known.at))
    }
}

impl ResourceUse for IdentityUse {
    type Id = Arc<str>;

    fn id(&self) -> &Arc<str> {
        &self.id
    }

    fn used_at(&self) -> UnixMillis {
        self.used_at
    }

    fn last_use_in(&self, view: &View) -> Option<UnixMillis> {
        if let Some(sign_in) = &self.sign_in {
            // A new person, name or role is reported without delay.
            let known = view.people().get(&sign_in.link()).filter(|known| {
                let is_later = known.signed_in_ms >= self.used_at.0;
                let has_name = sign_in.name.is_empty()
                    || known.name == sign_in.name
                    || (is_later && !known.name.is_empty());
                has_name && sign_in.role_ids.iter().all(|id| known.role_ids.contains(id))
            });
            return Some(UnixMillis(known.map_or(0, |known| known.signed_in_ms)));
        }
        // A certificate that the state lacks counts as never used.
        if self.certificate.as_ref().is_some_and(|new| view.certificate(&self.id) != Some(new)) {
            return Some(UnixMillis(0));
        }
        let last = view.last_identity_use(&self.id);
        view.tracks_use_of(&self.id).then(|| last.map_or(UnixMillis(0), |known| known.used_at))
    }
}

/// The latest use of each resource on this node, kept until the replicated state has caught up.
pub struct UsageTracker<U: ResourceUse> {
    shards: [Mutex<HashMap<U::Id, U>>; SHARDS],
    hasher: RandomState,
}

pub type KeyUseTracker = UsageTracker<KeyUse>;

/// The latest uses of access keys and roles.
pub type IdentityUseTracker = UsageTracker<IdentityUse>;

impl<U: ResourceUse> Default for UsageTracker<U> {
    fn default() -> Self {
        Self::new()
    }
}

impl<U: ResourceUse> UsageTracker<U> {
    pub fn new() -> Self {
        let shards = std::array::from_fn(|_| Mutex::default());
        Self { shards, hasher: RandomState::default() }
    }

    /// Records a use, unless a later use of the resource is already recorded.
    pub fn record(&self, noted: U) {
        match self.shard(noted.id()).entry(noted.id().clone()) {
            Entry::Vacant(first) => {
                first.insert(noted);
            }
            Entry::Occupied(mut last) if last.get().used_at() <= noted.used_at() => {
                last.insert(noted);
            }
            Entry::Occupied(_) => {}
        }
    }

    /// Returns the resource's latest use, if this tracker still holds it.
    pub fn latest_use(&self, id: &U::Id) -> Option<U> {
        self.shard(id).get(id).cloned()
    }

    /// Returns the uses to report: those at least `min_lag_ms` newer than the last use in `view`.
    /// If they do not fit into one command, returns those with the largest lag.
    pub fn uses_to_report(&self, view: &View, min_lag_ms: u64) -> Vec<U> {
        let mut uses = self.lagging_uses(view, min_lag_ms);
        if uses.len() > KEY_USES_PER_COMMAND {
            uses.select_nth_unstable_by_key(KEY_USES_PER_COMMAND, |(change, _)| Reverse(*change));
            uses.truncate(KEY_USES_PER_COMMAND);
        }
        uses.into_iter().map(|(_, noted)| noted).collect()
    }

    /// Returns all uses that `view` lacks.
    pub fn unreported(&self, view: &View) -> Vec<U> {
        self.lagging_uses(view, 0).into_iter().map(|(_, noted)| noted).collect()
    }

    /// Returns the uses with at least this lag, each after its lag.
    /// Also forgets the uses that `view` already has, and the uses of deleted resources.
    fn lagging_uses(&self, view: &View, min_lag_ms: u64) -> Vec<(u64, U)> {
        let mut uses = Vec::new();
        for shard in &self.shards {
            lock(shard).retain(|_, noted| {
                let Some(known) = noted.last_use_in(view) else {
                    // The resource may also have been created after `view` was taken.
                    return noted.used_at().plus(MAX_KEY_USE_SKEW_MS) > view.clock();
                };
                let change = noted.used_at().0.saturating_sub(known.0);
                if change > 0 && change >= min_lag_ms {
                    uses.push((change, noted.clone()));
                }
                change > 0
            });
        }
        uses
    }

    /// Drops the uses that were reported, but keeps later uses of the same resources.
    pub fn remove_reported(&self, reported: &[U]) {
        for noted in reported {
            let mut shard = self.shard(noted.id());
            if shard.get(noted.id()) == Some(noted) {
                shard.remove(noted.id());
            }
        }
    }

    fn shard(&self, id: &U::Id) -> MutexGuard<'_, HashMap<U::Id, U>> {
        let hash = usize::try_from(self.hasher.hash_one(id) % 64).unwrap_or_default();
        lock(&self.shards[hash % SHARDS])
    }
}

fn lock<T>(shard: &Mutex<T>) -> MutexGuard<'_, T> {
    // A panic while the lock is held cannot leave a use half recorded.
    shard.lock()
}

#[cfg(test)]
mod tests {
    use keystead_state_machine::proto::command::Operation;
    use keystead_state_machine::proto::{self, Command};
    use keystead_types::{
        CryptographicOperation, KeySpec, KeyUsage, Origin, RequestId, UnixMillis,
    };

    use super::*;

    const ACCOUNT: u64 = 111_122_223_333;
    const MINUTE_MS: u64 = 60_000;

    fn key_id(number: u16) -> KeyId {
        let mut bytes = [0; 16];
        bytes[..2].copy_from_slice(&number.to_be_bytes());
        KeyId::new(bytes, false)
    }

    fn key_use(number: u16, at: u64) -> KeyUse {
        let request_id = RequestId::new([7; 16]);
        let (key, at, operation) =
            (key_id(number), UnixMillis(at), CryptographicOperation::Encrypt);
        KeyUse { key, at, operation, request_id, event_id: request_id }
    }

    fn apply_operation(view: &mut View, operation: Operation) {
        let time_ms = 1000 * MINUTE_MS;
        let command =
            Command { time_ms, version: 1, operation: Some(operation), ..Command::default() };
        let index = view.applied_index() + 1;
        let outcome = keystead_state_machine::apply(view, index, &command).unwrap().outcome;
        assert!(!matches!(outcome.result, Some(proto::outcome::Result::Rejected(_))));
    }

    fn view_with_keys(keys: std::ops::Range<u16>) -> View {
        let mut view = View::empty();
        let domain_key = Some(proto::DomainKeyRecord { epoch: 1, ..Default::default() });
        apply_operation(
            &mut view,
            Operation::Initialise(proto::Initialise {
                cluster_id: vec![7; 16],
                region: "eu-central-1".into(),
                sealed_roots: Vec::new(),
                domain_key,
            }),
        );
        let access_key_id = "ACCESS".into();
        let account =
            proto::CreateAccount { account: ACCOUNT, access_key_id, ..Default::default() };
        apply_operation(&mut view, Operation::CreateAccount(account));
        for number in keys {
            apply_operation(
                &mut view,
                Operation::CreateKey(proto::CreateKey {
                    key: Some(key_id(number).into()),
                    account: ACCOUNT,
                    spec: KeySpec::SymmetricDefault.code().into(),
                    usage: KeyUsage::EncryptDecrypt.code().into(),
                    origin: Origin::External.code().into(),
                    ..Default::default()
                }),
            );
        }
        view
    }

    fn report_uses(view: &mut View, uses: &[KeyUse]) {
        let uses = uses.iter().map(KeyUse::to_record).collect();
        apply_operation(
            view,
            Operation::RecordKeyUses(proto::RecordKeyUses { uses, ..Default::default() }),
        );
    }

    #[test]
    fn latest_use_is_kept_until_it_is_reported() {
        let (uses, mut view) = (KeyUseTracker::new(), view_with_keys(0..1));
        for at in [2 * MINUTE_MS, 3 * MINUTE_MS, MINUTE_MS] {
            uses.record(key_use(0, at));
        }
        assert_eq!(uses.latest_use(&key_id(0)), Some(key_use(0, 3 * MINUTE_MS)));
        let reported = uses.uses_to_report(&view, MINUTE_MS);
        assert_eq!(reported, [key_use(0, 3 * MINUTE_MS)]);
        report_uses(&mut view, &reported);
        uses.record(key_use(0, 5 * MINUTE_MS));
        uses.remove_reported(&reported);
        assert_eq!(
            uses.latest_use(&key_id(0)),
            Some(key_use(0, 5 * MINUTE_MS)),
            "a later one was not told"
        );
        let reported = uses.uses_to_report(&view, MINUTE_MS);
        uses.remove_reported(&reported);
        assert_eq!(uses.latest_use(&key_id(0)), None);
    }

    #[test]
    fn use_within_the_minimum_lag_is_not_reported() {
        let (uses, mut view) = (KeyUseTracker::new(), view_with_keys(0..1));
        report_uses(&mut view, &[key_use(0, 10 * MINUTE_MS)]);
        uses.record(key_use(0, 11 * MINUTE_MS - 1));
        assert_eq!(uses.uses_to_report(&view, MINUTE_MS), []);
        assert_eq!(uses.uses_to_report(&view, 0).len(), 1, "a node that stops tells it");
        uses.record(key_use(0, 11 * MINUTE_MS));
        assert_eq!(uses.uses_to_report(&view, MINUTE_MS), [key_use(0, 11 * MINUTE_MS)]);
    }

    #[test]
    fn already_reported_uses_and_uses_of_missing_keys_are_dropped() {
        let (uses, mut view) = (KeyUseTracker::new(), view_with_keys(0..1));
        report_uses(&mut view, &[key_use(0, 10 * MINUTE_MS)]);
        uses.record(key_use(0, 10 * MINUTE_MS));
        uses.record(key_use(1, 10 * MINUTE_MS));
        assert_eq!(uses.uses_to_report(&view, 0), []);
        assert_eq!((uses.latest_use(&key_id(0)), uses.latest_use(&key_id(1))), (None, None));
    }

    #[test]
    fn use_of_a_key_that_is_newer_than_the_view_is_kept() {
        let uses = KeyUseTracker::new();
        let recent = key_use(1, 1000 * MINUTE_MS);
        uses.record(recent);
        assert_eq!(uses.unreported(&view_with_keys(0..1)), []);
        assert_eq!(uses.unreported(&view_with_keys(0..2)), [recent]);
    }

    #[test]
    fn report_is_capped_and_prefers_uses_with_the_largest_lag() {
        let all = u16::try_from(KEY_USES_PER_COMMAND).unwrap() + 10;
        let (uses, view) = (KeyUseTracker::new(), view_with_keys(0..all));
        for number in 0..all {
            uses.record(key_use(number, u64::from(all - number) * MINUTE_MS));
        }
        let reported = uses.uses_to_report(&view, MINUTE_MS);
        assert_eq!(reported.len(), KEY_USES_PER_COMMAND);
        assert!(
            (0..10)
                .all(|late| !reported.iter().any(|key_use| key_use.key == key_id(all - 1 - late)))
        );
        uses.remove_reported(&reported);
        assert_eq!(uses.uses_to_report(&view, MINUTE_MS).len(), 10);
    }
}
