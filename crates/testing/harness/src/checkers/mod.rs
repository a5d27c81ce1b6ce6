//! Checkers that decide whether a correct service could have produced a history.
//!
//! A checker sees only the history and knows nothing of the service. The checkers overlap on
//! purpose. [`linearisability`] relies only on the responses, but gives up if its search grows too
//! large. The simpler checkers always reach a verdict.

pub mod durability;
pub mod linearisability;
pub mod log_index;
pub mod race;
pub mod revocation;

#[cfg(test)]
pub(crate) mod test_histories;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// The number of cases checked. If it is zero, the verdict proves nothing.
    pub checked_cases: usize,
    /// Descriptions of the incorrect behaviour that was found.
    pub violations: Vec<String>,
}

impl Verdict {
    fn check_case(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        self.checked_cases += 1;
        if !holds {
            self.violations.push(violation());
        }
    }
}

/// A lookup table for the greatest value recorded before a given time.
struct PrefixMax(Vec<(u64, u64)>);

impl PrefixMax {
    /// Builds the table from `(time, value)` pairs.
    fn new(pairs: impl Iterator<Item = (u64, u64)>) -> Self {
        let mut pairs: Vec<_> = pairs.collect();
        pairs.sort_unstable();
        let mut greatest = 0;
        for (_, value) in &mut pairs {
            greatest = greatest.max(*value);
            *value = greatest;
        }
        Self(pairs)
    }

    fn max_before(&self, time: u64) -> Option<u64> {
        let earlier = self.0.partition_point(|(other, _)| *other < time);
        self.0[..earlier].last().map(|(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_returns_the_maximum_of_all_earlier_values() {
        let greatest = PrefixMax::new([(30, 1), (10, 5), (20, 2), (40, 9)].into_iter());
        let at = [10, 11, 21, 31, 40, 41].map(|time| greatest.max_before(time));
        assert_eq!(at, [None, Some(5), Some(5), Some(5), Some(5), Some(9)]);
    }
}
