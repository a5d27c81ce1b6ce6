//! Lets reads wait while a starting node asks a witness outside the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use tokio::sync::Notify;

use crate::history::service_record::ArchiveCheck;

#[derive(Default)]
pub(crate) struct ReadHolds {
    count: AtomicUsize,
    was_held: AtomicBool,
    released: Notify,
}

/// No barrier of the node returns a View until this is dropped.
pub struct ReadHold(Arc<ReadHolds>);

impl ReadHolds {
    pub(crate) fn add(self: &Arc<Self>) -> ReadHold {
        self.count.fetch_add(1, Ordering::AcqRel);
        self.was_held.store(true, Ordering::Release);
        ReadHold(Arc::clone(self))
    }

    pub(crate) fn archive_check(&self) -> ArchiveCheck {
        if !self.was_held.load(Ordering::Acquire) {
            return ArchiveCheck::NotBegun;
        }
        if self.is_empty() { ArchiveCheck::Ended } else { ArchiveCheck::Running }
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
