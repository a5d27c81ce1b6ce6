//! Forces repeated leader changes while the races run.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use fastrand::Rng;
use tokio::sync::watch;

use super::clock::Clock;
use crate::cluster::{Cluster, Standing};

/// How long the cluster may take, after a disruption ends, until all nodes serve again.
const RECOVERY: Duration = Duration::from_secs(30);
/// The minimum and maximum time between two disruptions, in milliseconds.
const REST: (u64, u64) = (600, 2000);
/// Millisecond ranges for how long a leader stays killed (`DOWN`) or paused (`PAUSED`). A pause is
/// longer than the longest election timeout, 400 ms.
const DOWN: (u64, u64) = (0, 1000);
const STILL: (u64, u64) = (600, 1500);
/// How long to wait for a new term after a disruption.
const SUCCESSION: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

/// A way to make the leader lose its leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Deed {
    Kill,
    Pause,
    Transfer,
}

const DEEDS: [Deed; 3] = [Deed::Kill, Deed::Transfer, Deed::Pause];

/// The leader changes of a run.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The number of disruptions of each kind that led to a new term.
    pub(super) done: BTreeMap<Deed, usize>,
    /// The number of elections without a disruption.
    pub(super) unasked: u64,
    /// The time intervals in which the leader may have changed.
    spans: Vec<(u64, u64)>,
    /// Why the cluster did not recover, if it did not.
    pub(super) failure: Option<String>,
}

pub(super) struct Usurper<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) clock: Clock,
    pub(super) rng: Rng,
}

impl Usurper<'_> {
    /// Disrupts leaders until the races end or the cluster fails to recover, then heals it.
    pub(super) async fn run(mut self, mut over: watch::Receiver<bool>) -> Changes {
        let mut changes = Changes::default();
        let mut result = self.usurp(&mut changes, &mut over).await;
        if let Err(error) = self.cluster.heal() {
            result = result.and(Err(error));
        }
        changes.failure = result.err().map(|error| format!("{error:#}"));
        if changes.failure.is_some() {
            // After a failure, the leader may have changed at any time.
            changes.spans.push((0, u64::MAX));
        }
        changes
    }

    async fn usurp(
        &mut self,
        changes: &mut Changes,
        over: &mut watch::Receiver<bool>,
    ) -> Result<()> {
        let mut standing = self.cluster.settled(RECOVERY).await?;
        for deed in DEEDS.iter().cycle() {
            let began = self.clock.now();
            let rest = self.milliseconds(REST);
            let ended = tokio::time::timeout(rest, over.wait_for(|over| *over)).await.is_ok();
            let before = self.cluster.settled(RECOVERY).await?;
            if before.term != standing.term {
                changes.unasked += before.term - standing.term;
                changes.spans.push((began, self.clock.now()));
            }
            if ended {
                break;
            }
            let began = self.clock.now();
            self.carry_out(*deed, before).await?;
            standing = self.succession(before).await?;
            changes.spans.push((began, self.clock.now()));
            if standing.term != before.term {
                *changes.done.entry(*deed).or_default() += 1;
            }
        }
        Ok(())
    }

    /// Waits until all nodes serve in a new term, or in the old one after `NEW_TERM_TIMEOUT`.
    async fn succession(&mut self, before: Standing) -> Result<Standing> {
        let start = Instant::now();
        loop {
            let standing = self.cluster.settled(RECOVERY).await?;
            if standing.term != before.term || start.elapsed() > SUCCESSION {
                return Ok(standing);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn carry_out(&mut self, deed: Deed, Standing { leader, .. }: Standing) -> Result<()> {
        match deed {
            Deed::Kill => {
                self.cluster.kill(leader)?;
                tokio::time::sleep(self.milliseconds(DOWN)).await;
                self.cluster.start(leader)
            }
            Deed::Pause => {
                self.cluster.pause(leader)?;
                tokio::time::sleep(self.milliseconds(STILL)).await;
                self.cluster.heal()
            }
            Deed::Transfer => self.cluster.transfer_leadership(leader).await,
        }
    }

    fn milliseconds(&mut self, (least, most): (u64, u64)) -> Duration {
        Duration::from_millis(self.rng.u64(least..=most))
    }
}

impl Changes {
    /// Returns the number of leader changes that disruptions caused.
    pub(super) fn count(&self) -> usize {
        self.done.values().sum()
    }

    /// Returns whether the leader may have changed between `from` and `to`.
    pub(super) fn touch(&self, from: u64, to: u64) -> bool {
        self.spans.iter().any(|(began, ended)| *began <= to && from <= *ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_touches_what_overlaps_it() {
        let changes = Changes { spans: vec![(10, 20), (30, 40)], ..Changes::default() };
        let touched = [(0, 9), (0, 10), (15, 16), (20, 29), (21, 29), (5, 50), (41, 50)];
        let touched = touched.map(|(from, to)| changes.touch(from, to));
        assert_eq!(touched, [false, true, true, true, false, true, false]);
    }
}
