//! Forces repeated leader changes while the test races uses of a key against revocations.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use fastrand::Rng;
use tokio::sync::watch;

use super::clock::Clock;
use crate::cluster::{Cluster, Leadership};

/// How long to wait after a disruption for all nodes to serve again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum and maximum time between two disruptions, in milliseconds.
const DISRUPTION_INTERVAL_MS: (u64, u64) = (600, 2000);
/// The minimum and maximum time before a killed leader is restarted.
const DOWNTIME_MS: (u64, u64) = (0, 1000);
/// The minimum and maximum length of a pause. Both exceed the longest election timeout, 400 ms.
const PAUSE_MS: (u64, u64) = (600, 1500);
/// How long to wait for a new term after a disruption.
const NEW_TERM_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A way to make the leader lose its leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Disruption {
    Kill,
    Pause,
    Transfer,
}

const DISRUPTIONS: [Disruption; 3] = [Disruption::Kill, Disruption::Transfer, Disruption::Pause];

#[derive(Debug, Default)]
pub(super) struct LeaderChanges {
    /// The number of disruptions of each kind that led to a new term.
    pub(super) by_disruption: BTreeMap<Disruption, usize>,
    /// The number of elections that no disruption caused.
    pub(super) unforced_elections: u64,
    /// The time intervals in which the leader may have changed.
    intervals: Vec<(u64, u64)>,
    /// The error, if the cluster did not recover from a disruption.
    pub(super) failure: Option<String>,
}

pub(super) struct LeaderDisruptor<'a> {
    pub(super) cluster: &'a mut Cluster,
    pub(super) clock: Clock,
    pub(super) rng: Rng,
}

impl LeaderDisruptor<'_> {
    /// Disrupts leaders until the races end or recovery fails, then heals the cluster.
    pub(super) async fn run(mut self, mut over: watch::Receiver<bool>) -> LeaderChanges {
        let mut changes = LeaderChanges::default();
        let mut result = self.disrupt_repeatedly(&mut changes, &mut over).await;
        if let Err(error) = self.cluster.heal() {
            result = result.and(Err(error));
        }
        changes.failure = result.err().map(|error| format!("{error:#}"));
        if changes.failure.is_some() {
            // After a failure, the leader may have changed at any time.
            changes.intervals.push((0, u64::MAX));
        }
        changes
    }

    async fn disrupt_repeatedly(
        &mut self,
        changes: &mut LeaderChanges,
        over: &mut watch::Receiver<bool>,
    ) -> Result<()> {
        let mut leadership = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
        for disruption in DISRUPTIONS.iter().cycle() {
            let began = self.clock.elapsed_nanos();
            let rest = self.random_duration(DISRUPTION_INTERVAL_MS);
            let ended = tokio::time::timeout(rest, over.wait_for(|over| *over)).await.is_ok();
            let before = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
            if before.term != leadership.term {
                changes.unforced_elections += before.term - leadership.term;
                changes.intervals.push((began, self.clock.elapsed_nanos()));
            }
            if ended {
                break;
            }
            let began = self.clock.elapsed_nanos();
            self.disrupt(*disruption, before).await?;
            leadership = self.wait_for_new_term(before).await?;
            changes.intervals.push((began, self.clock.elapsed_nanos()));
            if leadership.term != before.term {
                *changes.by_disruption.entry(*disruption).or_default() += 1;
            }
        }
        Ok(())
    }

    /// Waits until all nodes serve in a new term, or in any term after `NEW_TERM_TIMEOUT`.
    async fn wait_for_new_term(&mut self, before: Leadership) -> Result<Leadership> {
        let start = Instant::now();
        loop {
            let leadership = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
            if leadership.term != before.term || start.elapsed() > NEW_TERM_TIMEOUT {
                return Ok(leadership);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn disrupt(
        &mut self,
        disruption: Disruption,
        Leadership { leader, .. }: Leadership,
    ) -> Result<()> {
        match disruption {
            Disruption::Kill => {
                self.cluster.kill(leader)?;
                tokio::time::sleep(self.random_duration(DOWNTIME_MS)).await;
                self.cluster.start(leader)
            }
            Disruption::Pause => {
                self.cluster.pause(leader)?;
                tokio::time::sleep(self.random_duration(PAUSE_MS)).await;
                self.cluster.heal()
            }
            Disruption::Transfer => self.cluster.transfer_leadership(leader).await,
        }
    }

    fn random_duration(&mut self, (least, most): (u64, u64)) -> Duration {
        Duration::from_millis(self.rng.u64(least..=most))
    }
}

impl LeaderChanges {
    /// Returns the number of leader changes that disruptions caused.
    pub(super) fn forced_count(&self) -> usize {
        self.by_disruption.values().sum()
    }

    /// Returns whether the leader may have changed between `from` and `to`.
    pub(super) fn overlaps(&self, from: u64, to: u64) -> bool {
        self.intervals.iter().any(|(began, ended)| *began <= to && from <= *ended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlap_with_leader_changes_includes_the_endpoints() {
        let changes =
            LeaderChanges { intervals: vec![(10, 20), (30, 40)], ..LeaderChanges::default() };
        let touched = [(0, 9), (0, 10), (15, 16), (20, 29), (21, 29), (5, 50), (41, 50)];
        let touched = touched.map(|(from, to)| changes.overlaps(from, to));
        assert_eq!(touched, [false, true, true, true, false, true, false]);
    }
}
