//! The settings of healing, and what a node remembers for it. `crate::healing` has the decisions.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// A longer round of calls means that this node stood still, which says nothing about the others.
const MAX_ROUND: Duration = Duration::from_secs(30);

/// What a node is about to do without an operator. Each member has its id and its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealingAct {
    PassVote {
        dead: (NodeId, String),
        successor: (NodeId, String),
    },
    /// A member that has moved may have left its former disk behind.
    ConfirmDamagedMember {
        member: (NodeId, String),
        has_moved: bool,
    },
    HandOver {
        leader: (NodeId, String),
        term: u64,
    },
}

type Recording = BoxFuture<'static, Result<(), String>>;

#[derive(Clone)]
pub struct HealingOptions {
    /// A voter that has been silent for this long loses its vote to a successor.
    pub dead_after: Duration,
    /// Records an act before it begins, so that a power cut leaves no act without a record.
    pub record: Arc<dyn Fn(HealingAct) -> Recording + Send + Sync>,
}

#[derive(Default)]
pub(crate) struct Healer {
    /// Unset while healing is off.
    pub(crate) options: OnceLock<HealingOptions>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    silences: BTreeMap<NodeId, Duration>,
    last_round: Option<Instant>,
    last_act: Option<HealingAct>,
}

impl Healer {
    /// Takes the members that did not answer in a round of calls. Without a majority the fault may
    /// be this node's, so the time of such a round does not count.
    pub(crate) fn note_round(&self, silent: &[NodeId], has_majority: bool, now: Instant) {
        let mut state = self.lock();
        let round = state.last_round.replace(now).map(|last| now.saturating_duration_since(last));
        let counted = round.filter(|round| has_majority && *round <= MAX_ROUND).unwrap_or_default();
        state.silences.retain(|id, _| silent.contains(id));
        for id in silent {
            state.silences.entry(*id).and_modify(|silence| *silence += counted).or_default();
        }
    }

    /// The silence of a member that has shown a sign of life begins again.
    pub(crate) fn forget_silence_of(&self, id: NodeId) {
        self.lock().silences.remove(&id);
    }

    pub(crate) fn silence_of(&self, id: NodeId) -> Duration {
        self.lock().silences.get(&id).copied().unwrap_or_default()
    }

    pub(crate) fn counts_as_dead(&self, id: NodeId) -> bool {
        self.options.get().is_some_and(|options| self.silence_of(id) >= options.dead_after)
    }

    /// Records an act, unless it is another attempt at the last one that was recorded.
    pub(crate) async fn record(&self, act: HealingAct) -> Result<(), String> {
        let is_recorded = self.lock().last_act.as_ref() == Some(&act);
        if let Some(options) = self.options.get().filter(|_| !is_recorded) {
            (options.record)(act.clone()).await?;
            self.lock().last_act = Some(act);
        }
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, future};

    use super::*;

    #[test]
    fn a_record_is_tried_until_it_is_written_once() {
        let results = Mutex::new(vec![Ok(()), Err("full".to_owned()), Err("full".to_owned())]);
        let record =
            Arc::new(move |_: HealingAct| future::ready(results.lock().pop().unwrap()).boxed());
        let (healer, options) =
            (Healer::default(), HealingOptions { dead_after: MAX_ROUND, record });
        healer.options.get_or_init(|| options);
        for is_written in [false, false, true, true] {
            let act = HealingAct::HandOver { leader: (NodeId(1), "a".to_owned()), term: 1 };
            assert_eq!(healer.record(act).now_or_never().unwrap().is_ok(), is_written);
        }
    }

    #[test]
    fn silence_counts_only_while_this_node_runs_and_reaches_a_majority() {
        let (healer, start, member) = (Healer::default(), Instant::now(), NodeId(1));
        let silence_at = |second, silent: &[NodeId], has_majority| {
            healer.note_round(silent, has_majority, start + Duration::from_secs(second));
            healer.silence_of(member).as_secs()
        };
        assert_eq!(silence_at(0, &[member], true), 0);
        assert_eq!(silence_at(2, &[member], true), 2);
        assert_eq!(silence_at(4, &[member], false), 2);
        assert_eq!(silence_at(1000, &[member], true), 2);
        assert_eq!(silence_at(1001, &[member], true), 3);
        assert_eq!(silence_at(1002, &[], true), 0);
        assert_eq!(silence_at(1003, &[member], true), 0);
    }
}
