//! Limits the requests of a node to a store that keeps refusing them, because each one costs money.
//!
//! Refusals are counted for each *lane*: one operation in one folder of one location. So a policy that
//! forbids only deletes, or only another prefix, does not slow the rest. The requests of all refused
//! lanes wait in one queue, which lets one pass in five seconds. A success clears its lane.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until};

use crate::driver::Operation;
use crate::error::{ErrorKind, Result, StorageError};
use crate::location::S3Location;
use crate::outage::Outage;

const TURN_INTERVAL: Duration = Duration::from_secs(5);
/// A lane counts as refused after this many refusals in a row.
const LASTING_REFUSALS: u32 = 3;
/// How long a refused lane slows others after its last use. The node may never use it again.
const SPREAD_TIME: Duration = Duration::from_secs(30);
/// How often a waiting request checks whether the store works again.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Deeper folders are named by dates or log indexes, and belong to the lane of their parent.
const LANE_DEPTH: usize = 2;

/// One call of a [`crate::Storage`].
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub location: &'a str,
    pub operation: Operation,
    pub path: &'a str,
    pub is_essential: bool,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    location: String,
    folder: String,
    operation: Operation,
}

struct Refusals {
    count: u32,
    /// The path of all refused requests, if they had the same one.
    only_path: Option<String>,
    is_essential: bool,
    last_at: Instant,
    /// When a request of the lane was last refused, or waited for its turn.
    used_at: Instant,
    last_error: StorageError,
}

#[derive(Default)]
pub(crate) struct Pace {
    /// Slows all lanes while the bucket cannot be reached.
    pub outage: Outage,
    state: Mutex<State>,
    /// Tokio's mutex is fair, so each task gets its turn.
    queue: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    lanes: BTreeMap<Lane, Refusals>,
    next_turn: Option<Instant>,
}

impl Call<'_> {
    fn lane(&self) -> Lane {
        let folders = self.path.split_inclusive('/').filter(|name| name.ends_with('/'));
        Lane {
            location: self.location.to_owned(),
            folder: folders.take(LANE_DEPTH).collect(),
            operation: self.operation,
        }
    }
}

impl Refusals {
    fn are_lasting(&self) -> bool {
        self.count >= LASTING_REFUSALS
    }

    fn apply_to(&self, path: &str) -> bool {
        self.are_lasting() && self.only_path.as_ref().is_none_or(|only| only == path)
    }
}

impl Pace {
    /// Returns the pace that all tasks of this process share for a bucket.
    pub fn of_bucket(location: &S3Location) -> Arc<Self> {
        static BUCKETS: Mutex<BTreeMap<String, Arc<Pace>>> = Mutex::new(BTreeMap::new());
        let endpoint = location.endpoint.as_deref().unwrap_or_default().trim_end_matches('/');
        let mut buckets = BUCKETS.lock();
        Arc::clone(buckets.entry(format!("{endpoint}/{}", location.bucket)).or_default())
    }

    /// Waits until a request may be sent.
    pub async fn admit(&self, call: Call<'_>) -> Result<()> {
        if let Some(error) = self.recent_refusal(call) {
            return Err(error);
        }
        let cleared = async {
            while self.slows(call) {
                self.note_waiting(call);
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = cleared => {}
            () = self.take_turn() => {}
        }
        Ok(())
    }

    pub fn slows(&self, call: Call<'_>) -> bool {
        let own = call.lane();
        self.lock().lanes.iter().any(|(lane, refusals)| {
            if *lane == own && refusals.apply_to(call.path) {
                return true;
            }
            let spreads = refusals.is_essential && refusals.used_at.elapsed() < SPREAD_TIME;
            spreads && refusals.are_lasting() && lane.location == own.location
        })
    }

    /// Notes the result of a request.
    pub fn record(&self, call: Call<'_>, error: Option<&StorageError>) {
        match error.map(|error| (error.kind(), error)) {
            Some((ErrorKind::Refused | ErrorKind::Throttled | ErrorKind::Exists, error)) => {
                self.count_refusal(call, error);
            }
            Some((ErrorKind::NoAnswer, _)) => {}
            _ => drop(self.lock().lanes.remove(&call.lane())),
        }
        if self.slows(call) {
            self.lock().next_turn = Some(Instant::now() + TURN_INTERVAL);
        }
    }

    fn note_waiting(&self, call: Call<'_>) {
        if let Some(refusals) = self.lock().lanes.get_mut(&call.lane()) {
            refusals.used_at = Instant::now();
        }
    }

    fn count_refusal(&self, call: Call<'_>, error: &StorageError) {
        let lanes = &mut self.lock().lanes;
        let mut refusals = Refusals {
            count: 1,
            only_path: Some(call.path.to_owned()),
            is_essential: call.is_essential && call.operation != Operation::Read,
            last_at: Instant::now(),
            used_at: Instant::now(),
            last_error: error.clone(),
        };
        if let Some(earlier) = lanes.remove(&call.lane()) {
            refusals.count = earlier.count.saturating_add(1);
            refusals.only_path = earlier.only_path.filter(|path| path == call.path);
        }
        lanes.insert(call.lane(), refusals);
    }

    /// Credentials may lack the right to read or to delete on purpose. A task that tries many files
    /// then gets the last answer again, so that it does not wait a turn for each of them.
    fn recent_refusal(&self, call: Call<'_>) -> Option<StorageError> {
        if matches!(call.operation, Operation::List | Operation::Write) {
            return None;
        }
        let state = self.lock();
        let refusals = state.lanes.get(&call.lane())?;
        if refusals.last_error.kind() == ErrorKind::Throttled {
            return None;
        }
        let is_recent = refusals.last_at.elapsed() < TURN_INTERVAL;
        (is_recent && refusals.apply_to(call.path)).then(|| refusals.last_error.clone())
    }

    async fn take_turn(&self) {
        let _first_in_queue = self.queue.lock().await;
        loop {
            let next_turn = self.lock().next_turn;
            match next_turn {
                Some(turn) if turn > Instant::now() => sleep_until(turn).await,
                _ => break,
            }
        }
        self.lock().next_turn = Some(Instant::now() + TURN_INTERVAL);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
