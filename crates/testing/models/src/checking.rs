//! Runs the checker on a model.
#![allow(clippy::print_stdout, reason = "`scripts/long models` shows the figures")]

use std::fmt::Debug;
use std::hash::Hash;
use std::time::Instant;

use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};

/// Visits every state, and prints the bounds and the number of states.
///
/// # Panics
/// A state breaks an `always` property, or no state has a `sometimes` property.
pub fn verify<M>(name: &str, bounds: &impl Debug, model: M)
where
    M: Model + Send + Sync + 'static,
    M::State: Debug + Hash + PartialEq + Send + Sync + Clone,
    M::Action: Debug + PartialEq + Clone,
{
    let began = Instant::now();
    let checker = model.checker().finish_when(HasDiscoveries::AnyFailures).spawn_dfs().join();
    // A broken promise ends the search early, so it must be reported before a missing example.
    for property in checker.model().properties() {
        if property.expectation == Expectation::Always {
            checker.assert_no_discovery(property.name);
        }
    }
    checker.assert_properties();
    let states = checker.unique_state_count();
    println!("{name}: {states} states in {:.1?}, within {bounds:?}", began.elapsed());
}

/// Finds a shortest way to a state that breaks `promise`, and prints its steps.
///
/// # Panics
/// The promise holds in every state.
pub fn refute<M>(model: M, promise: &'static str)
where
    M: Model + Send + Sync + 'static,
    M::State: Debug + Hash + PartialEq + Send + Sync + Clone,
    M::Action: Debug + PartialEq + Clone + Send + Sync,
{
    let property = model.property(promise);
    let checker = OnePromise { model, property }.checker().spawn_bfs().join();
    let steps = checker.assert_any_discovery(promise).into_actions();
    println!("These steps break the promise that {promise}: {steps:?}");
}

/// A model with only one of its properties, so that the search ends at the first counterexample.
struct OnePromise<M: Model> {
    model: M,
    property: Property<M>,
}

impl<M: Model> Model for OnePromise<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        self.model.next_state(state, action)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let holds =
            |checked: &Self, state: &M::State| (checked.property.condition)(&checked.model, state);
        vec![Property::always(self.property.name, holds)]
    }
}
