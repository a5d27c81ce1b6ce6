//! Collects the measurements, formats them as one line and checks them against the threshold.

use std::collections::BTreeMap;

use super::{System, WriteRoute};
use crate::checks::CheckReport;
use crate::checks::bench::with_release;
use crate::checks::rounds::median;

/// What is measured. Rates are per second, and other times in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Sync,
    LeaderBarrier,
    FollowerBarrier,
    Changes(WriteRoute),
    ChangesBesideEncrypt,
    /// `busy` says whether other clients were writing at the same time.
    EncryptRate {
        busy: bool,
    },
    EncryptP99 {
        busy: bool,
    },
    LearnerRate,
    /// The processor time for each Encrypt on a learner: its own, and that of all voters.
    LearnerMicros,
    VoterMicros,
}

/// The measurements, with one value per round.
#[derive(Default)]
pub(super) struct Measurements(BTreeMap<(System, Work), Vec<f64>>);

impl Measurements {
    pub(super) fn record(&mut self, side: System, work: Work, value: f64) {
        self.0.entry((side, work)).or_default().push(value);
    }

    fn median(&self, side: System, work: Work) -> Option<f64> {
        Some(median(self.0.get(&(side, work))?.iter().copied()))
    }

    /// Returns the median of the ratios in each round.
    fn ratio(&self, one: (System, Work), other: (System, Work)) -> Option<f64> {
        let rounds = self.0.get(&one)?.iter().zip(self.0.get(&other)?);
        Some(median(rounds.map(|(one, other)| one / other)))
    }

    fn ratio_to_etcd(&self, side: System, route: WriteRoute) -> Option<f64> {
        self.ratio((side, Work::Changes(route)), (System::Etcd, Work::Changes(route)))
    }

    pub(super) fn summary(&self) -> String {
        let both = |figure: &dyn Fn(System) -> Option<String>| {
            Some(with_release(figure(System::Keystead)?, figure(System::Released)))
        };
        let changes = WriteRoute::ALL.map(|route| both(&|side| self.changes(side, route)));
        let others = [
            self.encrypt(),
            both(&|side| self.latency(side)),
            both(&|side| self.barrier(side)),
            self.learner(),
            self.median(System::Keystead, Work::Sync).map(|millis| format!("{millis:.2} ms")),
        ];
        Vec::from_iter(changes.into_iter().chain(others).flatten()).join("; ")
    }

    fn changes(&self, side: System, route: WriteRoute) -> Option<String> {
        let ratio = self.ratio_to_etcd(side, route).map(|ratio| format!(", {ratio:.2} times etcd"));
        Some(format!(
            "{:.0}/s{}",
            self.median(side, Work::Changes(route))?,
            ratio.unwrap_or_default()
        ))
    }

    fn encrypt(&self) -> Option<String> {
        let work = Work::EncryptRate { busy: false };
        let ratio = self.ratio((System::Keystead, work), (System::Released, work));
        let ratio = ratio.map(|ratio| format!(", {ratio:.2} times the release"));
        Some(format!("{:.0}/s{}", self.median(System::Keystead, work)?, ratio.unwrap_or_default()))
    }

    fn latency(&self, side: System) -> Option<String> {
        let [alone, busy] = [false, true].map(|busy| Work::EncryptP99 { busy });
        // Beside Encrypt, the writers call all three nodes.
        let writers_alone = Work::Changes(WriteRoute::All);
        Some(format!(
            "{:.1} ms, {:.2} times that without, at {:.0} changes/s, {:.2} of their rate alone",
            self.median(side, busy)?,
            self.ratio((side, busy), (side, alone))?,
            self.median(side, Work::ChangesBesideEncrypt)?,
            self.ratio((side, Work::ChangesBesideEncrypt), (side, writers_alone))?,
        ))
    }

    fn barrier(&self, side: System) -> Option<String> {
        let leader = self.median(side, Work::LeaderBarrier)?;
        Some(format!(
            "leader {leader:.2} ms, follower {:.2} ms",
            self.median(side, Work::FollowerBarrier)?
        ))
    }

    fn learner(&self) -> Option<String> {
        let own = |work| self.median(System::Keystead, work);
        Some(format!(
            "{:.0}/s. A call costs the learner {:.0} µs, and all voters together {:.0} µs",
            own(Work::LearnerRate)?,
            own(Work::LearnerMicros)?,
            own(Work::VoterMicros)?,
        ))
    }

    /// Adds a violation for each route on which Keystead's rate is below `least` times etcd's.
    pub(super) fn report_violations(&self, least: f64, outcome: &mut CheckReport) {
        for route in WriteRoute::ALL {
            if let Some(ratio) = self.ratio_to_etcd(System::Keystead, route) {
                outcome.require(ratio >= least, || {
                    format!(
                        "changes through {} are {ratio:.2} of etcd's, below {least}",
                        route.name()
                    )
                });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns three rounds of Keystead's (`ours`) and etcd's (`theirs`) changes through the leader.
    fn measurements(ours: &[f64], theirs: &[f64]) -> Measurements {
        let mut measured = Measurements::default();
        for (side, rates) in [(System::Keystead, ours), (System::Etcd, theirs)] {
            rates
                .iter()
                .for_each(|rate| measured.record(side, Work::Changes(WriteRoute::Leader), *rate));
        }
        measured
    }

    fn violation_count(measured: &Measurements) -> usize {
        let mut outcome = CheckReport::default();
        measured.report_violations(1.0, &mut outcome);
        outcome.violations.len()
    }

    #[test]
    fn reported_ratio_is_the_median_of_per_round_ratios() {
        let measured = measurements(&[100.0, 95.0, 20.0], &[50.0, 190.0, 25.0]);
        assert_eq!(measured.summary(), "95/s, 0.80 times etcd");
    }

    #[test]
    fn writers_beside_encrypt_are_compared_with_writers_on_all_nodes() {
        let mut measured = measurements(&[500.0], &[]);
        measured.record(System::Keystead, Work::Changes(WriteRoute::All), 400.0);
        measured.record(System::Keystead, Work::ChangesBesideEncrypt, 100.0);
        measured.record(System::Keystead, Work::EncryptP99 { busy: false }, 4.0);
        measured.record(System::Keystead, Work::EncryptP99 { busy: true }, 6.0);
        let figure = "6.0 ms, 1.50 times that without, at 100 changes/s, 0.25 of their rate alone";
        assert_eq!(measured.latency(System::Keystead).as_deref(), Some(figure));
    }

    #[test]
    fn ratio_below_the_minimum_is_a_violation() {
        assert_eq!(violation_count(&measurements(&[100.0], &[100.0])), 0);
        assert_eq!(violation_count(&measurements(&[99.0], &[100.0])), 1);
        assert_eq!(violation_count(&measurements(&[0.0], &[0.0])), 1);
    }

    #[test]
    fn no_ratio_is_reported_if_only_one_system_is_measured() {
        let measured = measurements(&[7.0], &[]);
        assert_eq!((violation_count(&measured), measured.summary().as_str()), (0, "7/s"));
    }
}
