//! Collects the measurements, formats them as one line and checks them against the thresholds.

use std::collections::BTreeMap;
use std::fmt;

use super::load::{LoadRun, Percentiles};
use super::{Options, System, WriteRoute};
use crate::checks::CheckReport;
use crate::checks::bench::median;

/// The measurements, with one value per round.
#[derive(Default)]
pub(super) struct Measurements {
    fdatasync_ms: Vec<f64>,
    /// The read barrier latency in an idle cluster, in milliseconds: (leader, follower).
    read_barrier_ms: Option<(f64, f64)>,
    mutations_per_sec: BTreeMap<(System, WriteRoute), Vec<f64>>,
    /// Encrypt latencies. The map key says whether other clients were writing at the same time.
    encrypt_latencies: BTreeMap<bool, Vec<Latency>>,
}

/// Call latencies on all nodes, on the leader and on the followers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Latency {
    all: Percentiles,
    leader: Percentiles,
    followers: Percentiles,
}

impl Measurements {
    pub(super) fn record_fdatasync(&mut self, milliseconds: f64) {
        self.fdatasync_ms.push(milliseconds);
    }

    pub(super) fn record_read_barrier(&mut self, leader: f64, follower: f64) {
        self.read_barrier_ms = Some((leader, follower));
    }

    /// Records a rate in mutations per second.
    pub(super) fn record_rate(&mut self, side: System, route: WriteRoute, rate: f64) {
        self.mutations_per_sec.entry((side, route)).or_default().push(rate);
    }

    pub(super) fn record_encrypt(&mut self, busy: bool, latency: Latency) {
        self.encrypt_latencies.entry(busy).or_default().push(latency);
    }

    /// Formats the median of each measurement. Ratios to etcd are computed per round first.
    pub(super) fn summary(&self, options: &Options, etcd: Option<&str>) -> String {
        let Options { writers, connections, rounds, seconds, .. } = options;
        let mut parts = vec![format!(
            "mutations per second with {writers} writers, medians of {rounds} rounds of {seconds} \
             s, etcd {}",
            etcd.unwrap_or("not measured")
        )];
        parts.extend(WriteRoute::ALL.map(|route| self.format_route(route)));
        let sync = median(self.fdatasync_ms.iter().copied());
        parts.push(format!("fdatasync of 4 KiB p50 {sync:.2} ms"));
        if let Some((leader, follower)) = self.read_barrier_ms {
            parts.push(format!(
                "barrier at p50, idle: leader {leader:.3} ms, follower {follower:.3} ms, which is \
                 {:.2} round trips",
                follower / leader
            ));
        }
        let beside = format!("while {writers} write");
        for (busy, latencies) in &self.encrypt_latencies {
            let when = if *busy { beside.as_str() } else { "idle" };
            let latency = Latency::median(latencies);
            parts.push(format!("Encrypt at {connections} connections, {when}: {latency} ms"));
        }
        parts.join("; ")
    }

    /// Adds a violation for each route on which Keystead's rate, relative to etcd's, is too low.
    pub(super) fn report_violations(&self, options: &Options, outcome: &mut CheckReport) {
        for (route, least) in
            [(WriteRoute::Leader, options.least_leader), (WriteRoute::All, options.least_all)]
        {
            if let Some(ratio) = self.ratio(route, route) {
                outcome.require(ratio >= least, || {
                    format!(
                        "mutations through {} are {ratio:.2} of etcd's, below {least}",
                        route.name()
                    )
                });
            }
        }
    }

    fn format_route(&self, route: WriteRoute) -> String {
        let mut parts = Vec::new();
        for side in [System::Keystead, System::Etcd] {
            if let Some(rates) = self.mutations_per_sec.get(&(side, route)) {
                parts.push(format!("{} {:.0}", side.name(), median(rates.iter().copied())));
            }
        }
        parts.extend(self.ratio(route, route).map(|ratio| format!("ratio {ratio:.2}")));
        if route != WriteRoute::Leader {
            let ratio = self.ratio(route, WriteRoute::Leader);
            parts.extend(ratio.map(|ratio| format!("to etcd's leader {ratio:.2}")));
        }
        format!("through {}: {}", route.name(), parts.join(", "))
    }

    /// Returns the median ratio of Keystead's rate on route `ours` to etcd's on route `theirs`.
    fn ratio(&self, ours: WriteRoute, theirs: WriteRoute) -> Option<f64> {
        let ours = self.mutations_per_sec.get(&(System::Keystead, ours))?;
        let theirs = self.mutations_per_sec.get(&(System::Etcd, theirs))?;
        Some(median(ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs)))
    }
}

impl Latency {
    /// Computes the latencies of a run during which `leader` was the leader.
    pub(super) fn from_run(load: &LoadRun, leader: usize) -> Self {
        Self {
            all: load.percentiles(|_| true),
            leader: load.percentiles(|node| node == leader),
            followers: load.percentiles(|node| node != leader),
        }
    }

    fn median(rounds: &[Self]) -> Self {
        let of = |part: fn(&Self) -> Percentiles| Percentiles {
            p50_ms: median(rounds.iter().map(|round| part(round).p50_ms)),
            p99_ms: median(rounds.iter().map(|round| part(round).p99_ms)),
        };
        Self {
            all: of(|round| round.all),
            leader: of(|round| round.leader),
            followers: of(|round| round.followers),
        }
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { all, leader, followers } = self;
        write!(f, "p50/p99 {all} (leader {leader}, followers {followers})")
    }
}

impl fmt::Display for Percentiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2}/{:.2}", self.p50_ms, self.p99_ms)
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};

    use super::*;

    fn options() -> Options {
        let argv = ["bench", "--binary", "keystead", "--folder", "."];
        let matches = Options::augment_args(Command::new("bench")).get_matches_from(argv);
        Options::from_arg_matches(&matches).unwrap()
    }

    /// Returns three rounds of Keystead's (`ours`) and etcd's (`theirs`) rates, on both routes.
    fn measurements_with_rates(ours: [f64; 3], theirs: [f64; 3]) -> Measurements {
        let mut measured = Measurements::default();
        for route in [WriteRoute::Leader, WriteRoute::All] {
            for (ours, theirs) in ours.into_iter().zip(theirs) {
                measured.record_rate(System::Keystead, route, ours);
                measured.record_rate(System::Etcd, route, theirs);
            }
        }
        measured
    }

    fn violation_count(measured: &Measurements) -> usize {
        let mut outcome = CheckReport::default();
        measured.report_violations(&options(), &mut outcome);
        outcome.violations.len()
    }

    #[test]
    fn reported_ratio_is_the_median_of_per_round_ratios() {
        let measured = measurements_with_rates([100.0, 90.0, 20.0], [200.0, 100.0, 10.0]);
        let summary = measured.summary(&options(), Some("3"));
        let text = "through the leader: Keystead 90, etcd 100, ratio 0.90;";
        assert!(summary.contains(text), "{summary}");
    }

    #[test]
    fn ratio_below_the_minimum_is_a_violation() {
        assert_eq!(violation_count(&measurements_with_rates([100.0; 3], [100.0; 3])), 0);
        assert_eq!(violation_count(&measurements_with_rates([99.0; 3], [100.0; 3])), 1);
        assert_eq!(violation_count(&measurements_with_rates([69.0; 3], [100.0; 3])), 2);
        assert_eq!(violation_count(&measurements_with_rates([0.0; 3], [0.0; 3])), 2);
    }

    #[test]
    fn no_ratio_is_reported_if_only_one_system_is_measured() {
        let mut measured = Measurements::default();
        measured.record_rate(System::Etcd, WriteRoute::All, 7.0);
        assert_eq!(violation_count(&measured), 0);
        let summary = measured.summary(&options(), None);
        assert!(summary.contains("through all three: etcd 7;"), "{summary}");
        assert!(!summary.contains("ratio"), "{summary}");
    }
}
