//! For how long a node has been serving with a quorum. `crate::history::serving` uses that.

use std::time::Duration;

use tokio::time::Instant;

/// A node may lack a quorum for this long, as in an election or while a member restarts.
const MAX_QUORUM_GAP: Duration = Duration::from_secs(30);
/// Members that start together have asked their archives after this time, or have given up.
pub(crate) const START_PERIOD: Duration = Duration::from_secs(15);

/// How far a node's comparison with its archive has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ArchiveCheck {
    /// A node without an archive stays here.
    NotBegun,
    Running,
    Ended,
}

/// All times are from `Clock::boottime`, so a machine that was suspended has had no quorum meanwhile.
#[derive(Debug, Default)]
pub(crate) struct ServiceRecord {
    quorum: Option<QuorumPeriod>,
    check_ended_at: Option<Instant>,
    service: Option<Service>,
}

/// The first and the last confirmation of a quorum, without a long gap between them.
#[derive(Debug, Clone, Copy)]
struct QuorumPeriod {
    first: Instant,
    last: Instant,
}

/// The cluster had been serving for `duration` at the time `at`.
#[derive(Debug, Clone, Copy)]
struct Service {
    at: Instant,
    duration: Duration,
}

impl ServiceRecord {
    pub(crate) fn note_quorum(&mut self, at: Instant) {
        match &mut self.quorum {
            Some(period) if at <= period.last + MAX_QUORUM_GAP => period.last = period.last.max(at),
            _ => {
                self.quorum = Some(QuorumPeriod { first: at, last: at });
                self.service = None;
            }
        }
    }

    pub(crate) fn last_quorum(&self) -> Option<Instant> {
        self.quorum.map(|period| period.last)
    }

    /// Takes over the longer service of a member, so that it outlasts a rolling restart.
    pub(crate) fn note_service_of_member(&mut self, duration: Duration, now: Instant) {
        if self.duration(now).is_some_and(|own| own < duration) {
            self.service = Some(Service { at: now, duration });
        }
    }

    /// Begins the service if the node's start is over. A later check does not interrupt it.
    pub(crate) fn advance(&mut self, check: ArchiveCheck, now: Instant) {
        if check == ArchiveCheck::Ended {
            self.check_ended_at.get_or_insert(now);
        }
        let Some(quorum) = self.quorum else { return };
        if self.service.is_some() || check == ArchiveCheck::Running {
            return;
        }
        // A check from long before the quorum says nothing about what the archive has now.
        let has_checked = self.check_ended_at.is_some_and(|at| quorum.first <= at + MAX_QUORUM_GAP);
        if has_checked {
            self.service = Some(Service { at: now, duration: Duration::ZERO });
        } else if quorum.last >= quorum.first + START_PERIOD {
            self.service = Some(Service { at: quorum.first, duration: Duration::ZERO });
        }
    }

    /// Returns `None` during the start, and after a long time without a quorum.
    pub(crate) fn duration(&self, now: Instant) -> Option<Duration> {
        if now > self.last_quorum()? + MAX_QUORUM_GAP {
            return None;
        }
        let service = self.service?;
        Some(service.duration.saturating_add(now.saturating_duration_since(service.at)))
    }
}
