//! Runs one simulated Region per seed, and checks that its guarantees hold under faults.

#[cfg(test)]
mod seeds;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Instant;

use anyhow::{Result, anyhow};
use clap::Args;

use super::CheckReport;
use crate::sim::{self, Report};

/// Each of these events must occur in some seed, or the run has tested too little. A "guest" is a
/// temporary member, a "storm" makes the network slow and lossy, and a "cut" blocks a link.
const REQUIRED_EVENTS: [&str; 18] = [
    "clocks attacked",
    "commands acknowledged",
    "crashes",
    "crashes of a leader",
    "cuts",
    "cuts of a leader",
    "damaged disks found out",
    "disks failed",
    "guests removed",
    "guests with a vote",
    "leaderships transferred",
    "members replaced",
    "one-way cuts",
    "power failures",
    "reads",
    "snapshots sent",
    "states compared",
    "storms",
];

/// The events that must occur with `--disasters`.
const REQUIRED_DISASTERS: [&str; 20] = [
    "Regions serving",
    "Regions stopped",
    "clocks set back",
    "clones started",
    "copies started",
    "disks moved aside",
    "disks rolled back",
    "early deletions proposed",
    "histories kept",
    "keys acknowledged",
    "keys salvaged",
    "outages of the store",
    "proposals overruled",
    "recoveries",
    "recoveries in a row",
    "restores",
    "revocations acknowledged",
    "revocations repeated",
    "rollbacks found out",
    "sites returned",
];

/// The events that must occur with `--archive`.
const REQUIRED_OF_ARCHIVE: [&str; 9] = [
    "archives shortened",
    "crashes of a leader",
    "cuts of a leader",
    "first uses of material",
    "outages of the store",
    "quiet periods",
    "restores over a gap",
    "rollbacks found out",
    "uses of earlier material",
];

/// The events that must occur with `--healing`.
const REQUIRED_OF_HEALING: [&str; 8] = [
    "damaged majorities refused",
    "damaged members healed",
    "dead voters returned",
    "hung leaders handed over",
    "pairs of damaged members healed",
    "successions disturbed",
    "voters back in time",
    "votes passed",
];

/// Runs with fewer seeds than this are not checked for `REQUIRED_EVENTS`.
const MIN_SEEDS_FOR_COVERAGE: u64 = 20;

/// Arguments of `sim`.
#[derive(Debug, Args)]
pub struct Options {
    /// Number of seeds to run.
    #[arg(long, default_value_t = 20)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of faults per seed; default: 30, 6 with --disasters or --archive, and 4 with --healing.
    #[arg(long)]
    steps: Option<usize>,
    /// Roll back, lose and copy any set of disks, let any clocks go wrong, and follow `keystead recover`.
    #[arg(long)]
    disasters: bool,
    /// Write an archive to a store with outages, and restore it again and again.
    #[arg(long, conflicts_with = "disasters")]
    archive: bool,
    /// Kill voters, damage databases and let disks hang, and wait until the members have healed.
    #[arg(long, conflicts_with_all = ["disasters", "archive"])]
    healing: bool,
    /// Print every event of the simulation.
    #[arg(long)]
    trace: bool,
}

impl Options {
    fn steps(&self) -> usize {
        self.steps.unwrap_or(if self.disasters || self.archive {
            6
        } else if self.healing {
            4
        } else {
            30
        })
    }

    fn kind(&self) -> Kind {
        if self.disasters {
            Kind { flag: " --disasters", run: sim::disaster::run, required: &REQUIRED_DISASTERS }
        } else if self.archive {
            Kind { flag: " --archive", run: sim::archive::run, required: &REQUIRED_OF_ARCHIVE }
        } else if self.healing {
            Kind { flag: " --healing", run: sim::healing::run, required: &REQUIRED_OF_HEALING }
        } else {
            Kind { flag: "", run: sim::run, required: &REQUIRED_EVENTS }
        }
    }
}

struct Kind {
    flag: &'static str,
    run: fn(u64, usize) -> Result<Report>,
    required: &'static [&'static str],
}

/// Runs the seeds, as many at a time as there are processors.
pub fn run(options: &Options) -> Result<CheckReport> {
    let began = Instant::now();
    let reports = run_all_seeds(options)?;
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let mut outcome = CheckReport::default();
    for report in &reports {
        for (what, count) in &report.counts {
            *counts.entry(what).or_default() += count;
        }
        let (seed, steps) = (report.seed, options.steps());
        let kind = options.kind().flag;
        let again = format!("--seed {seed} --seeds 1 --steps {steps} --trace{kind}");
        for violation in &report.violations {
            outcome.add_violation(format!(
                "seed {}: {violation}. Again: keystead-harness sim {again}",
                report.seed
            ));
        }
    }
    let required = options.kind().required;
    for what in required.iter().filter(|_| options.seeds >= MIN_SEEDS_FOR_COVERAGE) {
        outcome.require(counts.get(what) > Some(&0), || format!("nothing shown: no {what}"));
    }
    let summaries: Vec<String> =
        counts.iter().map(|(what, count)| format!("{count} {what}")).collect();
    let (seeds, took) = (options.seeds, began.elapsed().as_secs());
    outcome.summary = format!("{seeds} seeds in {took} s: {}", summaries.join(", "));
    Ok(outcome)
}

fn run_all_seeds(options: &Options) -> Result<Vec<Report>> {
    let next = AtomicU64::new(0);
    let work = || {
        let take = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|at| *at < options.seeds);
        let run = |at| run_seed(options.seed.wrapping_add(at), options);
        std::iter::from_fn(take).map(run).collect::<Result<Vec<_>>>()
    };
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let mut reports = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let joined = workers
            .into_iter()
            .map(|worker| worker.join().map_err(|_| anyhow!("a simulation panicked")).flatten());
        joined.collect::<Result<Vec<_>>>()
    })?
    .concat();
    reports.sort_by_key(|report| report.seed.wrapping_sub(options.seed));
    Ok(reports)
}

fn run_seed(seed: u64, options: &Options) -> Result<Report> {
    let run = options.kind().run;
    let report = run(seed, options.steps())?;
    if options.trace {
        let mut output = io::stdout().lock();
        for line in &report.trace {
            writeln!(output, "{line}")?;
        }
    }
    Ok(report)
}
