//! Keeps a node from answering requests while the cluster takes its trail for closed. If the node were
//! lost then, no answer could name the gap.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// A node that cannot propose, as with a full disk, must still serve.
const MAX_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// It is open by default.
#[derive(Default)]
pub struct Gate {
    holds: AtomicBool,
    refuses: AtomicBool,
}

impl Gate {
    /// Lets requests wait until the node has reported its trail.
    pub fn hold(&self) {
        self.holds.store(true, Ordering::SeqCst);
        self.refuses.store(false, Ordering::SeqCst);
    }

    pub fn release(&self) {
        self.holds.store(false, Ordering::SeqCst);
    }

    /// Lets requests fail, because the node hands its trail over.
    pub fn refuse(&self) {
        self.refuses.store(true, Ordering::SeqCst);
    }

    pub fn is_holding(&self) -> bool {
        self.holds.load(Ordering::SeqCst)
    }

    pub fn is_refusing(&self) -> bool {
        self.refuses.load(Ordering::SeqCst)
    }

    pub(crate) async fn wait(&self) {
        let start = Instant::now();
        while self.is_holding() && start.elapsed() < MAX_WAIT {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.release();
    }
}
