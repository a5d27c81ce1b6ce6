//! Tells a member from a process that runs on a copy of its data directory.
//!
//! Both have the same certificate, and may even advertise the same name, which another Kubernetes
//! namespace resolves differently. But a member that has moved has left its recorded address. So
//! each process has a random id, and this node asks once for each: is the caller's node still at its
//! recorded address, as another process? Then the caller is a copy.

use std::collections::VecDeque;
use std::sync::Arc;

use keystead_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::OnceCell;

/// Beyond this many, the processes that called longest ago are forgotten.
const MAX_PROCESSES: usize = 256;

/// A node, and the id of its process.
pub(crate) type Caller = (NodeId, u128);
/// Whether a process is a copy. Its connections share one answer.
type Verdict = Arc<OnceCell<bool>>;

#[derive(Default)]
pub(crate) struct CopyVerdicts(Mutex<VecDeque<(Caller, Verdict)>>);

impl CopyVerdicts {
    /// A copy stays one for as long as it runs, also while its original restarts.
    pub(crate) fn of(&self, caller: Caller) -> Verdict {
        let mut verdicts = self.0.lock();
        let known = verdicts.iter().position(|(known, _)| *known == caller);
        let (_, verdict) = known.and_then(|at| verdicts.remove(at)).unzip();
        let verdict = verdict.unwrap_or_default();
        verdicts.push_front((caller, Arc::clone(&verdict)));
        verdicts.truncate(MAX_PROCESSES);
        verdict
    }
}
