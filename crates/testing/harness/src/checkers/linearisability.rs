//! Checks that the history of each key is linearisable.
//!
//! This is the search of Wing and Gong with Lowe's memoisation. Each key is an independent
//! register, so a history is linearisable if each key's history is. The search visits invocations
//! and returns in time order. Instead of trying one order at a time, it keeps the set of all
//! reachable *configurations*: the key's state, and which in-flight operations are already
//! linearised.
//!
//! - The search linearises a mutation as late as possible: when a returning operation needs it.
//! - It linearises a read as soon as the state matches. That is safe, as a read changes nothing.
//! - An operation with an unknown outcome never returns: it may be linearised at any later time, or
//!   never.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};

use super::Verdict;
use crate::history::{KeyState, ObservedResult, Operation, OperationKind};

/// The number of configurations above which the search gives up.
const MAX_CONFIGURATIONS: usize = 1 << 20;
/// The limit on operations in flight: the number of bits in [`Configuration::linearised`].
const MAX_IN_FLIGHT: usize = 128;
/// The number of completed operations that are shown with a violation.
const MAX_SHOWN_OPS: usize = 8;

/// Searches for a valid order of each key's operations.
pub fn check(history: &[Operation]) -> Verdict {
    let mut keys = BTreeMap::<&str, Vec<&Operation>>::new();
    for operation in history {
        // A read with an unknown outcome constrains nothing, so it is left out.
        if operation.kind.effect().is_some() || operation.observed != ObservedResult::Unknown {
            keys.entry(&operation.key).or_default().push(operation);
        }
    }
    let mut verdict = Verdict::default();
    for (key, operations) in keys {
        let explained = linearise(&operations);
        verdict.checked_cases += 1;
        verdict.violations.extend(explained.err().map(|why| format!("{key}: {why}")));
    }
    verdict
}

/// Returns the key's state after `operation`, or `None` if its response contradicts `state`.
fn state_after(state: KeyState, operation: &Operation) -> Option<KeyState> {
    match (operation.observed, operation.kind) {
        (ObservedResult::State(observed), _) => (observed == state).then_some(state),
        (_, OperationKind::Create) => (state == KeyState::Absent).then_some(KeyState::Enabled),
        (_, OperationKind::Enable) => (state != KeyState::Absent).then_some(KeyState::Enabled),
        (_, OperationKind::Disable) => (state != KeyState::Absent).then_some(KeyState::Disabled),
        (_, OperationKind::Encrypt | OperationKind::Decrypt) => {
            (state == KeyState::Enabled).then_some(state)
        }
        (_, OperationKind::Describe) => Some(state),
    }
}

/// Searches for a valid order of the operations on one key.
fn linearise(operations: &[&Operation]) -> Result<(), String> {
    let mut events = Vec::new();
    for (number, operation) in operations.iter().enumerate() {
        events.push((operation.invoked_at, false, number));
        if operation.observed != ObservedResult::Unknown {
            events.push((operation.returned_at, true, number));
        }
    }
    // On a tie, invocations sort first, so the operations overlap and more orders are allowed.
    events.sort_unstable();
    let mut search = Search::new();
    let mut slots = vec![0; operations.len()];
    for (_, is_return, number) in events {
        if is_return {
            search.record_return(slots[number])?;
        } else {
            slots[number] = search.record_invocation(operations[number])?;
        }
    }
    Ok(())
}

/// The result of one valid order of the operations so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Configuration {
    state: KeyState,
    /// One bit for each in-flight operation, set if the operation is already linearised.
    linearised: u128,
}

impl Configuration {
    fn is_linearised(self, slot: usize) -> bool {
        self.linearised & bit(slot) != 0
    }

    fn with_linearised(self, slot: usize, state: KeyState) -> Self {
        Self { state, linearised: self.linearised | bit(slot) }
    }

    fn without_slot(self, slot: usize) -> Self {
        Self { linearised: self.linearised & !bit(slot), ..self }
    }
}

fn bit(slot: usize) -> u128 {
    1 << slot
}

struct Search<'a> {
    /// The operations in flight, indexed by slot.
    in_flight_slots: Vec<Option<&'a Operation>>,
    configurations: HashSet<Configuration>,
    completed: Vec<&'a Operation>,
}

impl<'a> Search<'a> {
    fn new() -> Self {
        let start = Configuration { state: KeyState::Absent, linearised: 0 };
        Self {
            in_flight_slots: Vec::new(),
            configurations: HashSet::from([start]),
            completed: Vec::new(),
        }
    }

    /// Records the invocation of an operation and returns its slot.
    fn record_invocation(&mut self, operation: &'a Operation) -> Result<usize, String> {
        let free = self
            .in_flight_slots
            .iter()
            .position(Option::is_none)
            .unwrap_or(self.in_flight_slots.len());
        if free == MAX_IN_FLIGHT {
            return Err(format!("not decided: more than {MAX_IN_FLIGHT} operations are under way"));
        }
        self.in_flight_slots.resize(self.in_flight_slots.len().max(free + 1), None);
        self.in_flight_slots[free] = Some(operation);
        if operation.kind.effect().is_none() {
            let known = std::mem::take(&mut self.configurations);
            self.configurations =
                known.into_iter().map(|known| self.linearise_matching_reads(known)).collect();
        }
        Ok(free)
    }

    /// Records an operation's return. Keeps only the configurations in which it can be linearised.
    fn record_return(&mut self, slot: usize) -> Result<(), String> {
        let mut todo: Vec<_> = self.configurations.drain().collect();
        let (mut seen, mut remaining) = (HashSet::new(), HashSet::new());
        while let Some(configuration) = todo.pop() {
            if configuration.is_linearised(slot) {
                remaining.insert(configuration.without_slot(slot));
            } else if seen.insert(configuration) {
                self.push_successors(configuration, &mut todo);
            }
            if seen.len() > MAX_CONFIGURATIONS {
                return Err("not decided: there are too many orders".into());
            }
        }
        let operation = self.in_flight_slots[slot].take();
        self.configurations = remaining;
        match operation {
            Some(operation) if self.configurations.is_empty() => {
                Err(self.describe_violation(operation))
            }
            operation => {
                self.completed.extend(operation);
                Ok(())
            }
        }
    }

    /// Adds to `to` every configuration that linearises one more mutation. Mutations with the same
    /// effect are interchangeable, so only the one that returns first is tried.
    fn push_successors(&self, configuration: Configuration, to: &mut Vec<Configuration>) {
        let does = |operation: &Operation| (operation.kind, operation.possible_effect());
        let mut next = Vec::<(usize, &Operation)>::new();
        for (slot, operation) in self.in_flight() {
            if operation.kind.effect().is_none() || configuration.is_linearised(slot) {
                continue;
            }
            match next.iter_mut().find(|(_, other)| does(other) == does(operation)) {
                None => next.push((slot, operation)),
                Some(twin) if operation.latest_effect_time() < twin.1.latest_effect_time() => {
                    *twin = (slot, operation)
                }
                Some(_) => {}
            }
        }
        for (slot, operation) in next {
            if let Some(state) = state_after(configuration.state, operation) {
                to.push(self.linearise_matching_reads(configuration.with_linearised(slot, state)));
            }
        }
    }

    /// Returns `configuration` after linearising every in-flight read that matches its state.
    fn linearise_matching_reads(&self, configuration: Configuration) -> Configuration {
        let fitting = self.in_flight().filter(|(_, operation)| {
            operation.kind.effect().is_none()
                && state_after(configuration.state, operation).is_some()
        });
        fitting.fold(configuration, |so_far, (slot, _)| {
            so_far.with_linearised(slot, configuration.state)
        })
    }

    fn in_flight(&self) -> impl Iterator<Item = (usize, &'a Operation)> {
        let slots = self.in_flight_slots.iter().enumerate();
        slots.filter_map(|(slot, operation)| operation.map(|operation| (slot, operation)))
    }

    fn describe_violation(&self, operation: &Operation) -> String {
        let before = self
            .completed
            .iter()
            .rev()
            .take(MAX_SHOWN_OPS)
            .rev()
            .map(|before| format!("\n  {before}"));
        let in_flight = self.in_flight().map(|(_, other)| format!("\n  {other}"));
        format!(
            "no order explains {operation}; completed before:{}\nunder way:{}",
            before.collect::<String>(),
            in_flight.collect::<String>(),
        )
    }
}
