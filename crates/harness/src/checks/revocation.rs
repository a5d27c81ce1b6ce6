//! Races uses of a key against the revocation of the right to use it, through all nodes of a
//! cluster whose leader keeps changing. No use invoked after the revocation is acknowledged may
//! succeed, and no mutation may be applied after the revocation.

mod clock;
mod iam_fixture;
mod keys;
mod lane;
mod leader_changes;
mod owner;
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
use self::lane::{Lane, Results};
use self::leader_changes::{LeaderChanges, LeaderDisruptor};
use self::right::KINDS;
use super::{Common, Outcome};
use crate::checkers::race::{Counts, Suspect};
use crate::checks::revocation::keys::TENANT;
use crate::cluster::Cluster;

/// The number of violations of each kind that are shown.
const MAX_SHOWN: usize = 10;
/// The longest average time between leader changes. With fewer changes, a run proves little.
const SECONDS_PER_CHANGE: f64 = 15.0;
/// How long a node waits for the leader's response before it resends a command, in nanoseconds.
const RESEND_AFTER_NS: u64 = 2_000_000_000;

/// Arguments of `revocation`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: Common,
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
///
/// # Errors
/// The cluster did not form, or a client of the harness panicked.
pub async fn run(options: &Options) -> Result<Outcome> {
    let folder = tempfile::Builder::new().prefix("keystead-revocation-").tempdir()?;
    let mut cluster = Cluster::form(&options.common.binary, folder.path()).await?;
    let tenant_key = cluster.add_account(TENANT).await?;
    let (seed, clock) = (options.common.seed, Clock::start());
    let left = Arc::new(AtomicUsize::new(options.races));
    let lane = |number: u16| {
        let (tenant_key, left) = (tenant_key.clone(), left.clone());
        tokio::spawn(Lane::new(&cluster, number.into(), seed, clock, tenant_key, left).run())
    };
    let lanes: Vec<_> = (0..options.lanes).map(lane).collect();
    let (over, over_rx) = watch::channel(false);
    let rng = Rng::with_seed(seed ^ 0x7573_7572_7065_7200);
    let disruptor = LeaderDisruptor { cluster: &mut cluster, clock, rng };
    let (results, changes) = tokio::join!(finish(lanes, over), disruptor.run(over_rx));
    let end = RevocationRun { results: results?, changes, seconds: clock.seconds() };
    let outcome = end.evaluate(options, &cluster.panics()?);
    drop(cluster);
    Ok(outcome.keep_folder(folder, options.keep, "the nodes' folders"))
}

/// Waits for all lanes, then signals `over`.
async fn finish(lanes: Vec<JoinHandle<Results>>, over: watch::Sender<bool>) -> Result<Results> {
    let mut results = Results::default();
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

/// Everything that a revocation run recorded.
struct RevocationRun {
    results: Results,
    changes: LeaderChanges,
    seconds: f64,
}

impl RevocationRun {
    fn evaluate(mut self, options: &Options, panics: &[String]) -> Outcome {
        let changes = &self.changes;
        let explained = |suspect: &Suspect| {
            let Suspect { invoked, returned, .. } = *suspect;
            changes.overlaps(invoked, returned)
                || returned.saturating_sub(invoked) >= RESEND_AFTER_NS
        };
        let open = self.results.findings.resolve_suspects(explained);
        let mut outcome = Outcome { summary: self.summary(open), ..Outcome::default() };
        let caught = &self.results.findings.violations;
        if options.expect_caught {
            let outlived = self.results.findings.counts.after_done > 0;
            outcome.require(outlived, || "no right outlived its revocation".into());
            outcome.summary += &format!("; violations: {}", caught.len());
            return outcome;
        }
        let unexpected = self.results.unexpected.iter();
        let unexpected: Vec<_> =
            unexpected.map(|(what, times)| format!("{what}, {times} times")).collect();
        for (sort, what) in [
            ("revocation", caught),
            ("race", &self.results.race_errors),
            ("unexpected reply", &unexpected),
            ("panic", &panics.to_vec()),
        ] {
            for violation in what.iter().take(MAX_SHOWN) {
                outcome.violation(format!("{sort}: {violation}"));
            }
            outcome.require(what.len() <= MAX_SHOWN, || format!("{sort}: {} in all", what.len()));
        }
        if let Some(failure) = &self.changes.failure {
            outcome.violation(format!("liveness: {failure}"));
        }
        self.check_coverage(options.races, &mut outcome);
        outcome
    }

    /// Checks that the run had enough races, overlaps and leader changes to prove something.
    fn check_coverage(&self, races: usize, outcome: &mut Outcome) {
        let Counts { overlapping, after_refused, mutations_done, mutations_refused, .. } =
            self.results.findings.counts;
        for kind in KINDS {
            let times = self.results.races.get(&kind).copied().unwrap_or_default();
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
                self.changes.count(),
                ((self.seconds / SECONDS_PER_CHANGE) as usize).max(1),
            ),
        ] {
            outcome.require(times >= least, || format!("coverage: {times} {what}, not {least}"));
        }
    }

    fn summary(&self, open: usize) -> String {
        let Results { races, findings, already_deleted, .. } = &self.results;
        let counts = &findings.counts;
        let mut text = format!("{} races in {:.0} s", races.values().sum::<usize>(), self.seconds);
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
            counts.before,
            counts.overlapping,
            counts.overlapping_refused,
            counts.after,
            counts.after_refused,
            counts.after - counts.after_refused - counts.after_done,
            counts.after_done,
            counts.mutations_done,
            counts.mutations_refused,
            self.changes.count(),
        );
        for (disruption, times) in &self.changes.by_disruption {
            text += &format!(", by {disruption:?} {times}").to_lowercase();
        }
        text += &format!("; {} elections besides", self.changes.unforced_elections);
        text
    }
}
