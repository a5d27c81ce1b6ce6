//! Bounds the work that runs at once, without letting one party keep the others out.
//!
//! Each party waits in a queue of its own, and only the first few of each queue compete for the
//! shared places. Nothing is refused, and nothing is remembered once its request has ended.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

type ByParty = Arc<Mutex<HashMap<String, Arc<Semaphore>>>>;

pub(super) struct Queues {
    places: Arc<Semaphore>,
    places_of_one: usize,
    by_party: ByParty,
}

/// The work may run until this is dropped.
pub(super) struct Turn {
    permits: Vec<OwnedSemaphorePermit>,
    queue: Option<Arc<Semaphore>>,
    party: String,
    by_party: ByParty,
}

impl Queues {
    pub fn new(places: usize, places_of_one: usize) -> Self {
        Self { places: Arc::new(Semaphore::new(places)), places_of_one, by_party: Arc::default() }
    }

    pub async fn wait(&self, party: &str) -> Turn {
        let queue = {
            let mut all = self.by_party.lock();
            let new = || Arc::new(Semaphore::new(self.places_of_one));
            all.entry(party.to_owned()).or_insert_with(new).clone()
        };
        let (party, by_party) = (party.to_owned(), self.by_party.clone());
        let mut turn = Turn { permits: Vec::new(), queue: Some(queue.clone()), party, by_party };
        // No semaphore is ever closed.
        turn.permits.extend(queue.acquire_owned().await);
        turn.permits.extend(self.places.clone().acquire_owned().await);
        turn
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut all = self.by_party.lock();
        self.permits.clear();
        self.queue = None;
        if all.get(&self.party).is_some_and(|queue| Arc::strong_count(queue) == 1) {
            all.remove(&self.party);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_flood_of_one_party_delays_no_other_and_leaves_nothing_behind() {
        let queues = Queues::new(4, 2);
        let mut flood = Vec::from_iter((0..100).map(|_| Box::pin(queues.wait("flood"))));
        let running = Vec::from_iter(flood.iter_mut().filter_map(FutureExt::now_or_never));
        assert_eq!(running.len(), 2);
        assert!(queues.wait("colleague").now_or_never().is_some());
        drop((running, flood));
        assert!(queues.by_party.lock().is_empty());
    }

    #[test]
    fn all_parties_together_have_a_limit() {
        let queues = Queues::new(4, 2);
        let turns = (0..10).filter_map(|party| queues.wait(&party.to_string()).now_or_never());
        assert_eq!(Vec::from_iter(turns).len(), 4);
    }
}
