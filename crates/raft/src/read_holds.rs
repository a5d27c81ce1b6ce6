//! Lets reads wait while a starting node asks a witness outside the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct ReadHolds {
    count: AtomicUsize,
    released: Notify,
}

/// No barrier of the node returns a View until this is dropped.
pub struct ReadHold(Arc<ReadHolds>);

impl ReadHolds {
    pub(crate) fn add(self: &Arc<Self>) -> ReadHold {
        self.count.fetch_add(1, Ordering::AcqRel);
        ReadHold(Arc::clone(self))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    pub(crate) async fn wait_until_empty(&self) {
        loop {
            let released = self.released.notified();
            if self.is_empty() {
                return;
            }
            released.await;
        }
    }
}

impl Drop for ReadHold {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::AcqRel);
        self.0.released.notify_waiters();
    }
}
