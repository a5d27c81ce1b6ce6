//! The uses of one key.

use std::collections::BTreeMap;

use keystead_audit_store::{Caller, Count, DAY_SECONDS, Span};
use serde::{Deserialize, Serialize};

/// What the counts of a cluster say about a key, for the period of a search.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Counted {
    pub usage: Usage,
    /// The parts of the first and the last day, if their counts include calls outside the period.
    /// `usage` leaves these days out.
    pub partial_days: Vec<(Span, Usage)>,
    /// The periods whose counts had no room for the key. Only records tell about them.
    pub uncounted: Vec<Span>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    #[serde(with = "pairs")]
    pub callers: BTreeMap<Caller, Count>,
    /// The successes and the failures of each day since 1970, without dry runs.
    pub days: BTreeMap<u64, [u64; 2]>,
}

impl Usage {
    pub const DRY_RUN: &str = "DryRunOperationException";

    /// Adds calls of one day.
    pub fn add(&mut self, caller: &Caller, count: Count) {
        if caller.error != Self::DRY_RUN {
            let day = self.days.entry(count.first / DAY_SECONDS).or_default();
            day[usize::from(!caller.error.is_empty())] += count.calls;
        }
        match self.callers.get_mut(caller) {
            Some(known) => known.add(count),
            None => _ = self.callers.insert(caller.clone(), count),
        }
    }

    /// Adds the calls of other days.
    pub fn add_days(&mut self, other: Self) {
        self.days.extend(other.days);
        for (caller, count) in other.callers {
            self.callers.entry(caller).or_default().add(count);
        }
    }

    /// Removes a detail from each caller, and adds up the counts that differed only in it.
    pub fn forget(&mut self, remove_detail: impl Fn(&mut Caller)) {
        for (mut caller, count) in std::mem::take(&mut self.callers) {
            remove_detail(&mut caller);
            self.callers.entry(caller).or_default().add(count);
        }
    }

    pub fn calls(&self) -> u64 {
        self.callers.values().map(|count| count.calls).sum()
    }
}

/// The keys of a JSON object can only be texts.
mod pairs {
    use serde::{Deserializer, Serializer};

    use super::*;

    pub fn serialize<S: Serializer>(
        all: &BTreeMap<Caller, Count>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(all)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeMap<Caller, Count>, D::Error> {
        Vec::deserialize(from).map(BTreeMap::from_iter)
    }
}
