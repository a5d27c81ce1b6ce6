//! Uses a key on all nodes while the right to use it is revoked and the leader keeps changing.
//! A use must fail if it starts after the revocation was acknowledged. A mutation that needs the
//! right must not be applied after the revocation.

mod clock;
mod iam_fixture;
mod keys;
mod leader_changes;
mod owner;
mod race_runner;
mod right;
mod session;
mod setup;
mod worker;

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use anyhow::Result;
use clap::Args;
use fastrand::Rng;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::clock::Clock;
use self::leader_changes::{LeaderChanges, LeaderDisruptor};
use self::race_runner::{RaceResults, RaceRunner};
use self::right::KINDS;
use super::{CheckReport, CommonArgs};
use crate::checkers::race::{Counts, SuspectMutation};
use crate::checks::revocation::keys::OTHER_ACCOUNT;
use crate::cluster::Cluster;

/// At most this many violations of each kind are shown.
const MAX_SHOWN_VIOLATIONS: usize = 10;
/// The leader must change at least this often on average, or the run proves too little.
const MAX_SECONDS_PER_LEADER_CHANGE: f64 = 15.0;
/// How long a node waits for the leader's response before it resends a command, in nanoseconds.
const RESEND_AFTER_NS: u64 = 2_000_000_000;

/// Arguments of `revocation`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of races.
    #[arg(long, default_value_t = 2000)]
    races: usize,
    /// Number of concurrent races.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    lanes: u16,
    /// Succeed only if a key is used after its revocation. For deliberately broken builds.
    #[arg(long)]
    expect_caught: bool,
    /// Keep the nodes' directories even if there are no violations.
    #[arg(long)]
    keep: bool,
}

/// Forms a cluster, runs the races while the leader changes, and checks the results.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let folder = tempfile::Builder::new().prefix("keystead-revocation-").tempdir()?;
    let mut cluster = Cluster::form(&options.common.binary, folder.path()).await?;
    let tenant_key = cluster.add_account(OTHER_ACCOUNT).await?;
    let (seed, clock) = (options.common.seed, Clock::start());
    let left = Arc::new(AtomicUsize::new(options.races));
    let lane = |number: u16| {
        let (tenant_key, left) = (tenant_key.clone(), left.clone());
        tokio::spawn(RaceRunner::new(&cluster, number.into(), seed, clock, tenant_key, left).run())
    };
    let lanes: Vec<_> = (0..options.lanes).map(lane).collect();
    let (over, over_rx) = watch::channel(false);
    let rng = Rng::with_seed(seed ^ 0x7573_7572_7065_7200);
    let disruptor = LeaderDisruptor { cluster: &mut cluster, clock, rng };
    let (results, changes) = tokio::join!(join_lanes(lanes, over), disruptor.run(over_rx));
    let end = RevocationRun {
        results: results?,
        leader_changes: changes,
        elapsed_seconds: clock.elapsed_seconds(),
    };
    let outcome = end.evaluate(options, &cluster.panics()?);
    drop(cluster);
    Ok(outcome.keep_dir_if_needed(folder, options.keep, "the nodes' folders"))
}

/// Waits for all lanes (tasks that each run a sequence of races), then sets `over` to true.
async fn join_lanes(
    lanes: Vec<JoinHandle<RaceResults>>,
    over: watch::Sender<bool>,
) -> Result<RaceResults> {
    let mut results = RaceResults::default();
    let mut failure = None;
    for lane in lanes {
        match lane.await {
            Ok(more) => results.add(more),
            Err(error) => failure = Some(error),
        }
    }
    over.send_replace(true);
    failure.map_or(Ok(results), |error| Err(error.into()))
}

struct RevocationRun {
    results: RaceResults,
    leader_changes: LeaderChanges,
    elapsed_seconds: f64,
}

impl RevocationRun {
    fn evaluate(mut self, options: &Options, panics: &[String]) -> CheckReport {
        let changes = &self.leader_changes;
        let explained = |suspect: &SuspectMutation| {
            let SuspectMutation { invoked_at: invoked, returned_at: returned, .. } = *suspect;
            changes.overlaps(invoked, returned)
                || returned.saturating_sub(invoked) >= RESEND_AFTER_NS
        };
        let open = self.results.findings.resolve_suspects(explained);
        let mut outcome = CheckReport { summary: self.summary(open), ..CheckReport::default() };
        let caught = &self.results.findings.violations;
        if options.expect_caught {
            let outlived = self.results.findings.counts.succeeded_after_ack > 0;
            outcome.require(outlived, || "no right outlived its revocation".into());
            outcome.summary += &format!("; violations: {}", caught.len());
            return outcome;
        }
        let unexpected = self.results.unexpected_errors.iter();
        let unexpected: Vec<_> =
            unexpected.map(|(what, times)| format!("{what}, {times} times")).collect();
        for (sort, what) in [
            ("revocation", caught),
            ("race", &self.results.race_errors),
            ("unexpected reply", &unexpected),
            ("panic", &panics.to_vec()),
        ] {
            for violation in what.iter().take(MAX_SHOWN_VIOLATIONS) {
                outcome.add_violation(format!("{sort}: {violation}"));
            }
            outcome.require(what.len() <= MAX_SHOWN_VIOLATIONS, || {
                format!("{sort}: {} in all", what.len())
            });
        }
        if let Some(failure) = &self.leader_changes.failure {
            outcome.add_violation(format!("liveness: {failure}"));
        }
        self.check_coverage(options.races, &mut outcome);
        outcome
    }

    /// Requires enough races, uses during a revocation, and leader changes for a meaningful run.
    fn check_coverage(&self, races: usize, outcome: &mut CheckReport) {
        let Counts {
            overlapping,
            refused_after_ack: after_refused,
            mutations_succeeded: mutations_done,
            mutations_refused,
            ..
        } = self.results.findings.counts;
        for kind in KINDS {
            let times = self.results.race_counts.get(&kind).copied().unwrap_or_default();
            let least = races / KINDS.len();
            outcome.require(times >= least.max(1), || {
                format!("coverage: {times} races of {}, not {least}", kind.name())
            });
        }
        for (what, times, least) in [
            ("uses refused after an acknowledgement", after_refused, races * 3),
            ("uses that overlap a revocation", overlapping, races),
            ("mutations done", mutations_done, races / 4),
            ("mutations refused", mutations_refused, races / 4),
            (
                "changes of leadership",
                self.leader_changes.forced_count(),
                ((self.elapsed_seconds / MAX_SECONDS_PER_LEADER_CHANGE) as usize).max(1),
            ),
        ] {
            outcome.require(times >= least, || format!("coverage: {times} {what}, not {least}"));
        }
    }

    fn summary(&self, open: usize) -> String {
        let RaceResults {
            race_counts: races,
            findings,
            already_deleted_count: already_deleted,
            ..
        } = &self.results;
        let counts = &findings.counts;
        let mut text =
            format!("{} races in {:.0} s", races.values().sum::<usize>(), self.elapsed_seconds);
        for (at, (kind, times)) in races.iter().enumerate() {
            let before = if at == 0 { " (" } else { ", " };
            text += &format!("{before}{} {times}", kind.name());
        }
        let _ = write!(
            text,
            "); {} uses invoked before an acknowledgement, {} of them during the revocation ({} \
             refused), {} after it: {} refused, {} without a reply that tells, {} done; mutations \
             done {}, refused {}, possibly sent to two leaders {open}; found gone by a second attempt \
             {already_deleted}; leadership taken {} times",
            counts.before_ack,
            counts.overlapping,
            counts.overlapping_refused,
            counts.after_ack,
            counts.refused_after_ack,
            counts.after_ack - counts.refused_after_ack - counts.succeeded_after_ack,
            counts.succeeded_after_ack,
            counts.mutations_succeeded,
            counts.mutations_refused,
            self.leader_changes.forced_count(),
        );
        for (disruption, times) in &self.leader_changes.by_disruption {
            text += &format!(", by {disruption:?} {times}").to_lowercase();
        }
        text += &format!("; {} elections besides", self.leader_changes.unforced_elections);
        text
    }
}
