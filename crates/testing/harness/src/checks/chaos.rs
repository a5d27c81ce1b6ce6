//! Runs clients against a cluster while its nodes are killed, paused and partitioned. No
//! acknowledged mutation may be lost, and no response may be wrong.

mod final_check;
mod nemesis;
mod probe;
mod recording_client;
mod workload;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::Args;

use self::final_check::{FinalCheckResult, FinalChecker};
use self::nemesis::{Nemesis, Report};
use self::recording_client::ClientLog;
use self::workload::{CLIENTS, Workload};
use super::{CheckReport, CommonArgs};
use crate::checkers::{Verdict, durability, linearisability, log_index, revocation};
use crate::cluster::{Cluster, NODES};
use crate::history::{self, ObservedResult};

/// How long the cluster may take to serve again after all three nodes were killed at once.
const RESTART_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of violations of each kind that are shown.
const MAX_SHOWN_VIOLATIONS: usize = 10;

/// Arguments of `chaos`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Duration of the run in minutes, not including the final check.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// The longest pause of a client between two operations, in milliseconds.
    #[arg(long, default_value_t = 10)]
    think: u64,
    /// Inject no faults, and require that no election happens.
    #[arg(long)]
    calm: bool,
    /// Succeed only if a checker finds a violation. For deliberately broken builds.
    #[arg(long)]
    expect_caught: bool,
    /// Keep the history and the nodes' directories even if there are no violations.
    #[arg(long)]
    keep: bool,
}

/// Forms a cluster, injects faults under load, and checks the history and the final state.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let folder = tempfile::Builder::new().prefix("keystead-chaos-").tempdir()?;
    let mut cluster = Cluster::form(&options.common.binary, folder.path()).await?;
    let (seed, run_start) = (options.common.seed, Instant::now());
    let workload = Workload::start(&cluster, seed, options.think, run_start);
    let nemesis = Nemesis::new(&mut cluster, seed).await?;
    let time = Duration::from_secs(options.minutes * 60);
    let report =
        if options.calm { nemesis.watch(time).await } else { nemesis.inject_faults(time).await };
    let log = workload.finish().await?;

    let (restart_time, final_check) = match kill_and_restart_all(&mut cluster).await {
        Ok(restart_time) => {
            let checker =
                FinalChecker { cluster: &cluster, run_start, next_client_number: CLIENTS };
            (Ok(restart_time), checker.run(&log).await?)
        }
        Err(error) => (Err(error), FinalCheckResult::default()),
    };
    let (panics, divergences) = (cluster.panics()?, cluster.divergence_alarms()?);
    let end =
        ChaosRun { log, nemesis_report: report, restart_time, final_check, panics, divergences };
    drop(cluster);
    history::write(&folder.path().join("history.jsonl"), &end.history())?;
    let outcome = end.evaluate(options);
    Ok(outcome.keep_dir_if_needed(folder, options.keep, "history and logs"))
}

/// Kills all nodes at once, restarts them, and returns how long they took to serve again.
async fn kill_and_restart_all(cluster: &mut Cluster) -> Result<Duration> {
    for node in 0..NODES {
        cluster.kill(node)?;
    }
    let since = Instant::now();
    for node in 0..NODES {
        cluster.start(node)?;
    }
    cluster.wait_for_leader(RESTART_TIMEOUT).await?;
    Ok(since.elapsed())
}

/// Everything that a chaos run recorded.
struct ChaosRun {
    log: ClientLog,
    nemesis_report: Report,
    /// How long the cluster took to serve again after all nodes were killed at the end of the run.
    restart_time: Result<Duration>,
    final_check: FinalCheckResult,
    panics: Vec<String>,
    /// The nodes' log lines that report diverging states.
    divergences: Vec<String>,
}

impl ChaosRun {
    fn history(&self) -> Vec<history::Operation> {
        [&self.log.history[..], &self.final_check.log.history].concat()
    }

    fn evaluate(&self, options: &Options) -> CheckReport {
        let history = self.history();
        let verdicts = [
            ("index", log_index::check(&history)),
            ("revocation", revocation::check(&history)),
            ("linearizability", linearisability::check(&history)),
            (
                "survival",
                durability::check(&self.log.history, &self.final_check.final_reads, NODES),
            ),
        ];
        let mut outcome =
            CheckReport { summary: self.summary(&verdicts), ..CheckReport::default() };
        if options.expect_caught {
            let caught = verdicts.iter().filter(|(_, verdict)| !verdict.violations.is_empty());
            let caught: Vec<_> =
                caught.map(|(by, found)| format!("{by} {}", found.violations.len())).collect();
            outcome.require(!caught.is_empty(), || "a broken build was not caught".into());
            outcome.summary += &format!("; violations: {}", caught.join(", "));
            return outcome;
        }
        for (by, what) in self.violations_by_source(&verdicts) {
            for violation in what.iter().take(MAX_SHOWN_VIOLATIONS) {
                outcome.add_violation(format!("{by}: {violation}"));
            }
            outcome.require(what.len() <= MAX_SHOWN_VIOLATIONS, || {
                format!("{by}: {} in all", what.len())
            });
        }
        self.check_liveness_and_coverage(options, &verdicts, &mut outcome);
        outcome
    }

    /// Returns the safety violations, grouped by the check that found them.
    fn violations_by_source(
        &self,
        verdicts: &[(&'static str, Verdict)],
    ) -> Vec<(&str, Vec<String>)> {
        let mut unexpected = BTreeMap::<&str, usize>::new();
        for (what, times) in
            self.log.unexpected_errors.iter().chain(&self.final_check.log.unexpected_errors)
        {
            *unexpected.entry(what).or_default() += times;
        }
        let unexpected = unexpected.iter().map(|(what, times)| format!("{what}, {times} times"));
        let checkers = verdicts.iter().map(|(by, verdict)| (*by, verdict.violations.clone()));
        let others = [
            ("reckoning", self.final_check.violations.clone()),
            ("comparison of states", self.divergences.clone()),
            ("unexpected reply", unexpected.collect()),
        ];
        checkers.chain(others).filter(|(_, what)| !what.is_empty()).collect()
    }

    /// Checks that the cluster kept serving, and that the run had enough faults and checked cases.
    fn check_liveness_and_coverage(
        &self,
        options: &Options,
        verdicts: &[(&str, Verdict)],
        outcome: &mut CheckReport,
    ) {
        for panic in &self.panics {
            outcome.add_violation(format!("a panic: {panic}"));
        }
        if let Some(failure) = &self.nemesis_report.failure {
            outcome.add_violation(format!("liveness: {failure}"));
        }
        if let Err(error) = &self.restart_time {
            outcome.add_violation(format!("liveness, after all nodes were killed: {error:#}"));
        }
        for (by, verdict) in verdicts {
            outcome
                .require(verdict.checked_cases > 0, || format!("{by}: there was nothing to judge"));
        }
        if options.calm {
            let elections = self.nemesis_report.fault_free_elections;
            outcome.require(elections == 0, || format!("{elections} elections without a fault"));
        } else {
            for gap in self.nemesis_report.coverage_gaps(options.minutes) {
                outcome.add_violation(format!("coverage: {gap}"));
            }
        }
    }

    fn summary(&self, verdicts: &[(&str, Verdict)]) -> String {
        let all = &self.log.history;
        let count = |of: fn(&history::Operation) -> bool| all.iter().filter(|op| of(op)).count();
        let checked: Vec<_> = verdicts
            .iter()
            .map(|(by, verdict)| format!("{by} {}", verdict.checked_cases))
            .collect();
        let restart_time = match &self.restart_time {
            Ok(restart_time) => {
                format!("all killed at once served again after {:.2} s", restart_time.as_secs_f64())
            }
            Err(_) => "all killed at once did not serve again".into(),
        };
        format!(
            "{} operations of {CLIENTS} clients ({} acknowledged mutations, {} of unknown outcome, \
             {} sent more than once); {}; {restart_time}; {} keys and {} ciphertexts on {NODES} nodes, {} \
             opened; judged: {}",
            all.len(),
            count(|operation| operation.known_effect().is_some()),
            count(|operation| operation.observed == ObservedResult::Unknown),
            count(|operation| operation.attempts > 1),
            self.nemesis_report,
            self.final_check.key_count,
            self.log.ciphertexts.len(),
            self.final_check.decryption_count,
            checked.join(", "),
        )
    }
}
