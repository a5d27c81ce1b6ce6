//! Injects faults into the cluster in an order that the seed determines.

use std::collections::BTreeMap;
use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use fastrand::Rng;

use super::probe::OutageProbe;
use crate::cluster::{Cluster, Leadership};

/// How long the cluster may take, after the faults end, until all nodes serve again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The minimum and maximum duration of a fault, in milliseconds. A long fault exceeds the longest
/// election timeout, 400 ms; a brief one does not.
const LONG_FAULT_MS: (u64, u64) = (600, 4000);
const BRIEF_FAULT_MS: (u64, u64) = (100, 400);
/// The minimum and maximum time for which a killed leader stays down, in milliseconds.
const DOWNTIME_MS: (u64, u64) = (0, 1500);
const PAUSE_BETWEEN_FAULTS_MS: (u64, u64) = (600, 1200);
/// The minimum number of leader kills per minute: 20 in 5 minutes.
const MIN_KILLS_PER_MINUTE: u64 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultKind {
    Kill,
    /// Kills the node and damages its files before it restarts.
    DamageDisk,
    Pause,
    /// Blocks all traffic between the node and the other nodes. Clients still reach it.
    Isolate,
    /// Blocks traffic from the other nodes to the node.
    BlockInbound,
    /// Blocks traffic from the node to the other nodes.
    BlockOutbound,
    /// Blocks all traffic of the node, including that of clients.
    Unplug,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Victim {
    Leader,
    Follower,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fault(FaultKind, Victim);

/// The faults between leader kills. Every run must inject the first `REQUIRED_FAULT_COUNT` of them.
const FAULTS: [Fault; 13] = [
    Fault(FaultKind::Pause, Victim::Follower),
    Fault(FaultKind::Isolate, Victim::Leader),
    Fault(FaultKind::Isolate, Victim::Follower),
    Fault(FaultKind::Pause, Victim::Leader),
    Fault(FaultKind::Kill, Victim::Follower),
    Fault(FaultKind::DamageDisk, Victim::Follower),
    Fault(FaultKind::DamageDisk, Victim::Leader),
    Fault(FaultKind::BlockInbound, Victim::Leader),
    Fault(FaultKind::BlockInbound, Victim::Follower),
    Fault(FaultKind::BlockOutbound, Victim::Leader),
    Fault(FaultKind::BlockOutbound, Victim::Follower),
    Fault(FaultKind::Unplug, Victim::Leader),
    Fault(FaultKind::Unplug, Victim::Follower),
];

const REQUIRED_FAULT_COUNT: usize = 3;

/// The injected faults and the cluster's reaction to them.
#[derive(Debug, Default)]
pub(super) struct Report {
    /// How often each fault outlasted the election timeout. `brief_faults` counts shorter faults.
    long_faults: BTreeMap<Fault, usize>,
    brief_faults: usize,
    /// The time from each leader kill to the next successful mutation.
    pub(super) outages: Vec<Duration>,
    /// The number of elections in fault-free periods, whose total length is `fault_free_time`.
    pub(super) fault_free_elections: u64,
    pub(super) fault_free_time: Duration,
    /// Why the cluster did not recover, if it did not.
    pub(super) failure: Option<String>,
}

pub(super) struct Nemesis<'a> {
    cluster: &'a mut Cluster,
    probe: OutageProbe,
    rng: Rng,
    /// The faults that are still to be injected. The last element comes next.
    pending: Vec<Fault>,
    report: Report,
}

impl<'a> Nemesis<'a> {
    pub(super) async fn new(cluster: &'a mut Cluster, seed: u64) -> Result<Self> {
        let probe = OutageProbe::new(cluster).await?;
        let rng = Rng::with_seed(seed ^ 0x6e65_6d65_7369_7300);
        let (mut pending, report) = (FAULTS.to_vec(), Report::default());
        pending.reverse();
        Ok(Self { cluster, probe, rng, pending, report })
    }

    /// Alternates leader kills with other faults for `time`, or until the cluster fails to recover.
    /// Heals the cluster at the end.
    pub(super) async fn inject_faults(mut self, time: Duration) -> Report {
        let until = Instant::now() + time;
        while Instant::now() < until {
            if let Err(error) = self.run_round().await {
                self.report.failure = Some(format!("{error:#}"));
                break;
            }
        }
        self.finish()
    }

    /// Watches the cluster for `time` without injecting faults.
    pub(super) async fn watch(mut self, time: Duration) -> Report {
        if let Err(error) = self.wait_without_faults(time).await {
            self.report.failure = Some(format!("{error:#}"));
        }
        self.finish()
    }

    fn finish(mut self) -> Report {
        if let Err(error) = self.cluster.heal() {
            self.report.failure.get_or_insert(format!("{error:#}"));
        }
        self.report
    }

    async fn run_round(&mut self) -> Result<()> {
        let pause = self.random_duration(PAUSE_BETWEEN_FAULTS_MS);
        let leadership = self.wait_without_faults(pause).await?;
        self.kill_leader(leadership).await?;
        let pause = self.random_duration(PAUSE_BETWEEN_FAULTS_MS);
        let leadership = self.wait_without_faults(pause).await?;
        if self.pending.is_empty() {
            self.pending = FAULTS.to_vec();
            self.rng.shuffle(&mut self.pending);
        }
        match self.pending.pop() {
            Some(fault) => self.inject(fault, leadership).await,
            None => Ok(()),
        }
    }

    /// Waits until all nodes serve, then counts the elections during a fault-free `time`.
    async fn wait_without_faults(&mut self, time: Duration) -> Result<Leadership> {
        let before = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
        tokio::time::sleep(time).await;
        let after = self.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
        self.report.fault_free_elections += after.term.saturating_sub(before.term);
        self.report.fault_free_time += time;
        Ok(after)
    }

    async fn kill_leader(&mut self, Leadership { leader, .. }: Leadership) -> Result<()> {
        self.probe.warm_up().await;
        let since = Instant::now();
        self.cluster.kill(leader)?;
        let outage = self.probe.measure_outage(leader, since).await;
        self.report.outages.push(outage.context("after a leader's death nobody took a change")?);
        let down = self.random_duration(DOWNTIME_MS);
        tokio::time::sleep(down).await;
        self.cluster.start(leader)
    }

    async fn inject(&mut self, fault: Fault, leadership: Leadership) -> Result<()> {
        let Fault(kind, victim) = fault;
        let others: Vec<_> = self.cluster.network().other_nodes(leadership.leader).collect();
        let node = match victim {
            Victim::Leader => leadership.leader,
            Victim::Follower => others[self.rng.usize(..others.len())],
        };
        match kind {
            FaultKind::Kill | FaultKind::DamageDisk => self.cluster.kill(node)?,
            FaultKind::Pause => self.cluster.pause(node)?,
            FaultKind::Isolate => self.cut_links(node, true, true)?,
            FaultKind::BlockInbound => self.cut_links(node, true, false)?,
            FaultKind::BlockOutbound => self.cut_links(node, false, true)?,
            FaultKind::Unplug => self.cluster.network().unplug(node)?,
        }
        // The first occurrence of each fault always exceeds the election timeout.
        let first = !self.report.long_faults.contains_key(&fault);
        let brief = !first && self.rng.u8(..4) == 0;
        let lasts = self.random_duration(if brief { BRIEF_FAULT_MS } else { LONG_FAULT_MS });
        tokio::time::sleep(lasts).await;
        if brief {
            self.report.brief_faults += 1;
        } else {
            *self.report.long_faults.entry(fault).or_default() += 1;
        }
        if kind == FaultKind::DamageDisk {
            self.cluster.damage_database(node, &mut self.rng)?;
            self.cluster.restart_after_damage(node, RECOVERY_TIMEOUT).await?;
        }
        self.cluster.heal()
    }

    fn cut_links(&mut self, node: usize, to: bool, from: bool) -> Result<()> {
        for other in self.cluster.network().other_nodes(node) {
            if to {
                self.cluster.network().block_link(other, node)?;
            }
            if from {
                self.cluster.network().block_link(node, other)?;
            }
        }
        Ok(())
    }

    fn random_duration(&mut self, (least, most): (u64, u64)) -> Duration {
        Duration::from_millis(self.rng.u64(least..=most))
    }
}

impl Report {
    /// Describes what a run of `minutes` missed: required faults, or enough leader kills. A run
    /// that missed any proves little.
    pub(super) fn coverage_gaps(&self, minutes: u64) -> Vec<String> {
        let required = FAULTS[..REQUIRED_FAULT_COUNT]
            .iter()
            .filter(|fault| !self.long_faults.contains_key(fault));
        let mut gaps: Vec<_> = required.map(|fault| format!("there was no {fault}")).collect();
        let (kills, least) = (self.outages.len() as u64, minutes * MIN_KILLS_PER_MINUTE);
        if kills < least {
            gaps.push(format!("only {kills} leaders were killed, not {least}"));
        }
        gaps
    }

    /// Returns the given percentile of the outages after leader kills, in seconds.
    fn outage_percentile(&self, hundredths: usize) -> f64 {
        let mut outages = self.outages.clone();
        outages.sort_unstable();
        let rank = (outages.len() * hundredths).div_ceil(100);
        outages.get(rank.saturating_sub(1)).unwrap_or(&Duration::ZERO).as_secs_f64()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.outages.is_empty() {
            write!(f, "kill of the leader {}", self.outages.len())?;
            for (fault, times) in &self.long_faults {
                write!(f, ", {fault} {times}")?;
            }
            write!(
                f,
                ", too short to be noticed {}; out of service after a leader's death: p50 {:.2} s, \
                 p99 {:.2} s, max {:.2} s; ",
                self.brief_faults,
                self.outage_percentile(50),
                self.outage_percentile(99),
                self.outage_percentile(100),
            )?;
        }
        let fault_free_time = self.fault_free_time.as_secs_f64();
        write!(
            f,
            "{} elections without a fault in {fault_free_time:.0} s",
            self.fault_free_elections
        )
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(kind, victim) = self;
        let kind = match kind {
            FaultKind::Kill => "kill",
            FaultKind::DamageDisk => "damage to the disk",
            FaultKind::Pause => "pause",
            FaultKind::Isolate => "isolation",
            FaultKind::BlockInbound => "deafness",
            FaultKind::BlockOutbound => "muteness",
            FaultKind::Unplug => "unplugging",
        };
        let victim = match victim {
            Victim::Leader => "the leader",
            Victim::Follower => "a follower",
        };
        write!(f, "{kind} of {victim}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_percentiles_use_the_nearest_rank() {
        let report = |milliseconds: &[u64]| {
            let outages = milliseconds.iter().map(|time| Duration::from_millis(*time)).collect();
            Report { outages, ..Report::default() }
        };
        let some = report(&[300, 100, 200]);
        assert_eq!([50, 99, 100].map(|part| some.outage_percentile(part)), [0.2, 0.3, 0.3]);
        assert_eq!(report(&[700]).outage_percentile(50), 0.7);
        assert_eq!(report(&[]).outage_percentile(50), 0.0);
    }

    #[test]
    fn missing_required_faults_are_reported_as_coverage_gaps() {
        let outages = vec![Duration::from_millis(700); 19];
        let mut report = Report { outages, ..Report::default() };
        assert_eq!(
            report.coverage_gaps(5),
            [
                "there was no pause of a follower",
                "there was no isolation of the leader",
                "there was no isolation of a follower",
                "only 19 leaders were killed, not 20",
            ]
        );
        report.outages.push(Duration::ZERO);
        report.long_faults.extend(FAULTS[..REQUIRED_FAULT_COUNT].iter().map(|fault| (*fault, 1)));
        assert_eq!(report.coverage_gaps(5), Vec::<String>::new());
    }
}
