//! Checks that no request uses a key after the caller's right to use it was revoked. The checker
//! assumes that the right existed before the race and is never restored.

use std::fmt;
use std::ops::AddAssign;

/// One revocation and the key uses that race with it. All times are nanoseconds on one clock.
#[derive(Debug)]
pub struct Race {
    /// The name of the kind of revocation, such as `RevokeGrant`.
    pub kind: &'static str,
    /// When the first attempt to revoke began.
    pub invoked_at: u64,
    pub acknowledged_at: u64,
    /// The log index in the response that acknowledged the revocation.
    pub index: Option<u64>,
    pub uses: Vec<KeyUse>,
}

/// One request that uses the key, sent without retries.
#[derive(Debug)]
pub struct KeyUse {
    pub operation: &'static str,
    pub is_mutation: bool,
    /// The node that received the request.
    pub node: usize,
    pub invoked_at: u64,
    /// When the response arrived, or the client gave up.
    pub returned_at: u64,
    pub outcome: UseOutcome,
    /// The log index in the response.
    pub index: Option<u64>,
}

/// The outcome of a use, as the client observed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UseOutcome {
    Succeeded,
    /// The request was rejected because the caller has no right to use the key.
    Refused,
    /// There was no response, or the service failed.
    Unknown,
}

/// The results of one or more races.
#[derive(Debug, Default)]
pub struct Findings {
    /// Descriptions of definite violations.
    pub violations: Vec<String>,
    /// Mutations that look like violations. A resend after a leader change may explain them.
    pub suspects: Vec<SuspectMutation>,
    pub counts: Counts,
}

/// A successful mutation whose response has a log index at or after the revocation. This can be
/// correct: a mutation that is resent to a new leader returns its first result with a new index.
#[derive(Debug)]
pub struct SuspectMutation {
    pub invoked_at: u64,
    pub returned_at: u64,
    /// The violation to report if nothing explains the index.
    pub violation: String,
}

/// Numbers of uses, by timing and outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    /// Uses invoked before the revocation was acknowledged.
    pub before_ack: usize,
    /// Those of `before_ack` that overlap the revocation in time, and so may succeed or fail.
    pub overlapping: usize,
    pub overlapping_refused: usize,
    /// Uses invoked after the revocation was acknowledged.
    pub after_ack: usize,
    pub refused_after_ack: usize,
    pub succeeded_after_ack: usize,
    pub mutations_succeeded: usize,
    pub mutations_refused: usize,
}

pub fn check(race: &Race) -> Findings {
    let mut found = Findings::default();
    // If a use was rejected at some index, the revocation had been applied by that index.
    let refused = race
        .uses
        .iter()
        .filter(|one| one.outcome == UseOutcome::Refused && !race.returned_before_revoking(one));
    let revoked_at = refused.filter_map(|one| one.index).chain(race.index).min();
    for one in &race.uses {
        found.counts.count_use(race, one);
        let after = one.invoked_at > race.acknowledged_at;
        let later = one.index.zip(revoked_at).is_some_and(|(index, revoked)| index >= revoked);
        match one.outcome {
            UseOutcome::Succeeded if after => {
                found
                    .violations
                    .push(race.describe(one, "done, invoked after the acknowledgement"));
            }
            UseOutcome::Succeeded if later && one.is_mutation => {
                found.suspects.push(SuspectMutation {
                    invoked_at: one.invoked_at,
                    returned_at: one.returned_at,
                    violation: race.describe(one, "applied after the revocation"),
                })
            }
            UseOutcome::Succeeded if later => {
                found.violations.push(race.describe(one, "done in a state without the right"));
            }
            UseOutcome::Refused if race.returned_before_revoking(one) => {
                found.violations.push(race.describe(one, "refused before the revocation began"));
            }
            _ => {}
        }
    }
    found
}

impl Findings {
    pub fn merge(&mut self, other: Self) {
        self.violations.extend(other.violations);
        self.suspects.extend(other.suspects);
        self.counts += other.counts;
    }

    /// Turns each suspect that is not `explained` into a violation. Returns how many are explained.
    pub fn resolve_suspects(&mut self, explained: impl Fn(&SuspectMutation) -> bool) -> usize {
        let (open, unexplained): (Vec<_>, Vec<_>) = self.suspects.drain(..).partition(explained);
        self.violations.extend(unexplained.into_iter().map(|suspect| suspect.violation));
        open.len()
    }
}

impl Race {
    fn returned_before_revoking(&self, one: &KeyUse) -> bool {
        one.returned_at < self.invoked_at
    }

    fn describe(&self, one: &KeyUse, what: &str) -> String {
        let milliseconds = |time: u64| time as f64 / 1e6;
        let (from, to) = (milliseconds(self.invoked_at), milliseconds(self.acknowledged_at));
        let index = IndexSuffix(self.index);
        format!("{one}: {what}; {} lasted from {from:.3} to {to:.3} ms{index}", self.kind)
    }
}

impl fmt::Display for KeyUse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = |time: u64| time as f64 / 1e6;
        let (from, to) = (milliseconds(self.invoked_at), milliseconds(self.returned_at));
        let (operation, node) = (self.operation, self.node);
        write!(
            f,
            "{operation} through node {node}, {from:.3} to {to:.3} ms{}",
            IndexSuffix(self.index)
        )
    }
}

struct IndexSuffix(Option<u64>);

impl fmt::Display for IndexSuffix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.map_or(Ok(()), |index| write!(f, " at index {index}"))
    }
}

impl Counts {
    fn count_use(&mut self, race: &Race, one: &KeyUse) {
        let (done, refused) =
            (one.outcome == UseOutcome::Succeeded, one.outcome == UseOutcome::Refused);
        if one.invoked_at > race.acknowledged_at {
            self.after_ack += 1;
            self.refused_after_ack += usize::from(refused);
            self.succeeded_after_ack += usize::from(done);
        } else {
            self.before_ack += 1;
            let overlaps = !race.returned_before_revoking(one);
            self.overlapping += usize::from(overlaps);
            self.overlapping_refused += usize::from(overlaps && refused);
        }
        self.mutations_succeeded += usize::from(one.is_mutation && done);
        self.mutations_refused += usize::from(one.is_mutation && refused);
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.before_ack += other.before_ack;
        self.overlapping += other.overlapping;
        self.overlapping_refused += other.overlapping_refused;
        self.after_ack += other.after_ack;
        self.refused_after_ack += other.refused_after_ack;
        self.succeeded_after_ack += other.succeeded_after_ack;
        self.mutations_succeeded += other.mutations_succeeded;
        self.mutations_refused += other.mutations_refused;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a race with one use. The revocation lasts from time 10 to 20 and has log index 100.
    fn race(invoked: u64, returned: u64, outcome: UseOutcome, index: u64) -> Race {
        let (operation, mutation, node, index) = ("Encrypt", false, 0, Some(index));
        let one = KeyUse {
            operation,
            is_mutation: mutation,
            node,
            invoked_at: invoked,
            returned_at: returned,
            outcome,
            index,
        };
        let (invoked, acknowledged) = (10, 20);
        Race {
            kind: "RevokeGrant",
            invoked_at: invoked,
            acknowledged_at: acknowledged,
            index: Some(100),
            uses: vec![one],
        }
    }

    fn with_mutation(mut race: Race) -> Race {
        race.uses[0].is_mutation = true;
        race
    }

    fn violation_count(race: &Race) -> usize {
        check(race).violations.len()
    }

    #[test]
    fn a_use_invoked_after_the_acknowledgement_must_not_succeed() {
        assert_eq!(violation_count(&race(21, 30, UseOutcome::Succeeded, 99)), 1);
        assert_eq!(violation_count(&with_mutation(race(21, 30, UseOutcome::Succeeded, 99))), 1);
        assert_eq!(violation_count(&race(20, 30, UseOutcome::Succeeded, 99)), 0, "it overlaps");
        assert_eq!(violation_count(&race(21, 30, UseOutcome::Refused, 101)), 0);
        assert_eq!(violation_count(&race(21, 30, UseOutcome::Unknown, 101)), 0);
    }

    #[test]
    fn success_at_or_after_the_revocation_index_is_a_violation() {
        assert_eq!(violation_count(&race(15, 30, UseOutcome::Succeeded, 100)), 1);
        assert_eq!(violation_count(&race(15, 30, UseOutcome::Succeeded, 99)), 0);
        let mut unnamed = race(15, 30, UseOutcome::Succeeded, 90);
        unnamed.index = None;
        assert_eq!(violation_count(&unnamed), 0);
        unnamed.uses.extend(race(12, 30, UseOutcome::Refused, 90).uses);
        assert_eq!(violation_count(&unnamed), 1, "another was refused in that state");
    }

    #[test]
    fn mutation_after_revocation_is_a_violation_unless_explained() {
        let late = with_mutation(race(15, 30, UseOutcome::Succeeded, 101));
        let mut found = check(&late);
        assert_eq!((found.violations.len(), found.resolve_suspects(|_| true)), (0, 1));
        let mut found = check(&late);
        let lasted = |suspect: &SuspectMutation| suspect.returned_at - suspect.invoked_at > 15;
        assert_eq!((found.resolve_suspects(lasted), found.violations.len()), (0, 1));
        let mut early = check(&with_mutation(race(15, 30, UseOutcome::Succeeded, 99)));
        assert_eq!((early.resolve_suspects(|_| false), early.violations.len()), (0, 0));
    }

    #[test]
    fn rejection_before_the_revocation_began_is_a_violation() {
        assert_eq!(violation_count(&race(1, 9, UseOutcome::Refused, 90)), 1);
        assert_eq!(violation_count(&race(1, 10, UseOutcome::Refused, 100)), 0);
        assert_eq!(violation_count(&race(1, 9, UseOutcome::Unknown, 90)), 0);
        let mut early = race(1, 9, UseOutcome::Refused, 80);
        early.uses.extend(race(1, 9, UseOutcome::Succeeded, 90).uses);
        assert_eq!(violation_count(&early), 1, "it tells nothing of the revocation");
    }

    #[test]
    fn uses_are_counted_by_timing_and_outcome() {
        let mut found = check(&race(1, 5, UseOutcome::Succeeded, 90));
        found.merge(check(&with_mutation(race(15, 30, UseOutcome::Refused, 100))));
        found.merge(check(&race(21, 30, UseOutcome::Refused, 101)));
        found.merge(check(&race(21, 30, UseOutcome::Unknown, 101)));
        let (before, overlapping, overlapping_refused) = (2, 1, 1);
        let (after, after_refused, after_done) = (2, 1, 0);
        let (mutations_done, mutations_refused) = (0, 1);
        let expected = Counts {
            before_ack: before,
            overlapping,
            overlapping_refused,
            after_ack: after,
            refused_after_ack: after_refused,
            succeeded_after_ack: after_done,
            mutations_succeeded: mutations_done,
            mutations_refused,
        };
        assert_eq!(found.counts, expected);
    }
}
