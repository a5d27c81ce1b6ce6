//! Time by which the replicated clock has advanced while no member was running to see it pass.
//!
//! Nothing tells a cluster that was switched off from one that starts with wrong clocks. So a leap
//! does not count for work that cannot be undone, until an operator confirms it, or the cluster has
//! run for as long as the longest waiting period.

use keystead_types::UnixMillis;

/// The longest waiting period of a deletion.
const LONGEST_WAIT_MS: u64 = 30 * UnixMillis::DAY_MS;
/// Beyond this number, the two oldest leaps become one.
const MAX_LEAPS: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockLeap {
    /// The replicated clock after the leap.
    pub to: UnixMillis,
    pub length_ms: u64,
}

impl ClockLeap {
    /// A shorter advance is no leap.
    pub const MIN_MS: u64 = 10 * 60_000;

    /// A cluster may be off for a long weekend. A longer leap may be a wrong clock's.
    pub const LONG_MS: u64 = 5 * UnixMillis::DAY_MS;

    pub fn start(&self) -> UnixMillis {
        UnixMillis(self.to.0.saturating_sub(self.length_ms))
    }
}

/// The unconfirmed leaps, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClockLeaps(Vec<ClockLeap>);

impl ClockLeaps {
    pub(crate) const NONE: Self = Self(Vec::new());

    pub fn iter(&self) -> impl Iterator<Item = ClockLeap> {
        self.0.iter().copied()
    }

    pub fn longest_ms(&self) -> u64 {
        self.iter().map(|leap| leap.length_ms).max().unwrap_or_default()
    }

    /// Returns the end of the first leap that is longer than a weekend.
    pub fn end_of_first_long_leap(&self) -> Option<UnixMillis> {
        self.iter().find(|leap| leap.length_ms > ClockLeap::LONG_MS).map(|leap| leap.to)
    }

    /// Returns `time` without the leaps: so much time has certainly passed.
    pub fn subtract_from(&self, time: UnixMillis) -> UnixMillis {
        UnixMillis(self.iter().fold(time.0, |time, leap| time.saturating_sub(leap.length_ms)))
    }

    /// Returns when a key with this deletion date is deleted. A leap postpones a date if the key
    /// can have been waiting when the leap began. Its waiting period may have begun `set_back_ms`
    /// later than the leap, by a clock that was set back since.
    pub(crate) fn postpone(&self, date: UnixMillis, set_back_ms: u64) -> UnixMillis {
        let is_earlier =
            |leap: &ClockLeap| leap.start().plus(set_back_ms).plus(LONGEST_WAIT_MS) < date;
        self.iter().skip_while(is_earlier).fold(date, |date, leap| date.plus(leap.length_ms))
    }

    /// Returns the parts of the leaps that are before `time`.
    pub(crate) fn before(&self, time: UnixMillis) -> Self {
        let cut = |leap: ClockLeap| {
            let to = leap.to.min(time);
            ClockLeap { to, length_ms: to.0.saturating_sub(leap.start().0) }
        };
        self.iter().map(cut).filter(|leap| leap.length_ms >= ClockLeap::MIN_MS).collect()
    }

    /// Adds a leap, and drops those that postpone nothing any more. Returns `None` for no change.
    pub(crate) fn updated(&self, new: Option<ClockLeap>, now: UnixMillis) -> Option<Self> {
        let may_end = self.0.first().is_some_and(|first| first.to.plus(LONGEST_WAIT_MS) < now);
        if new.is_none() && !may_end {
            return None;
        }
        let mut leaps = Self::from_iter(self.iter().chain(new));
        while let Some(first) = leaps.0.first()
            && leaps.postpone(first.start().plus(LONGEST_WAIT_MS), 0) < now
        {
            leaps.0.remove(0);
        }
        if leaps.0.len() > MAX_LEAPS {
            let first = leaps.0.remove(0);
            // The second leap keeps its start, so that it still postpones the same keys.
            leaps.0[0].to = leaps.0[0].to.plus(first.length_ms);
            leaps.0[0].length_ms = leaps.0[0].length_ms.saturating_add(first.length_ms);
        }
        Some(leaps).filter(|leaps| leaps != self)
    }
}

impl FromIterator<ClockLeap> for ClockLeaps {
    fn from_iter<I: IntoIterator<Item = ClockLeap>>(leaps: I) -> Self {
        Self(leaps.into_iter().collect())
    }
}
