//! The requests among which the solver searches, and the limit on its work.

use std::cell::Cell;

use crate::context::Context;

/// The work for one formula. A step is about one comparison with a value of a policy.
const MAX_STEPS: usize = 2_000_000;

/// The values that a request can give to a condition key.
#[derive(Debug, Clone)]
pub struct Domain {
    pub values: Values,
    pub is_optional: bool,
    pub is_multi_valued: bool,
}

#[derive(Debug, Clone)]
pub enum Values {
    Text,
    OneOf(Vec<String>),
    /// Whole numbers from this one on.
    NumbersFrom(u64),
    /// Times in whole seconds, from this second on.
    TimesFrom(u64),
    Address,
}

impl Values {
    pub fn one_of(values: impl IntoIterator<Item = impl ToString>) -> Self {
        Self::OneOf(values.into_iter().map(|value| value.to_string()).collect())
    }

    pub fn required(self) -> Domain {
        Domain { values: self, is_optional: false, is_multi_valued: false }
    }

    pub fn optional(self) -> Domain {
        Domain { is_optional: true, ..self.required() }
    }

    pub fn any_number(self) -> Domain {
        Domain { is_multi_valued: true, ..self.optional() }
    }
}

/// All requests of one caller for one action on one resource.
#[derive(Clone, Copy)]
pub struct Space<'a> {
    /// The condition keys of a request without optional parameters. The solver stays close to it.
    pub usual: &'a Context,
    /// Takes a key in lower case. Returns `None` if the key always has its usual value.
    pub domain: &'a dyn Fn(&str) -> Option<Domain>,
}

/// The condition keys in which a request differs from the usual one. A key without values is absent.
/// Each pair of an encryption context, and each tag of a request, has an entry of its own.
pub type Assignment = Vec<(String, Vec<String>)>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// No request satisfies the formula.
    Impossible,
    /// The solver found neither a request nor a proof that there is none.
    Undecided,
}

impl Failure {
    /// Returns the result of a search that found nothing.
    pub(super) fn after_search(was_exhaustive: bool) -> Self {
        if was_exhaustive { Self::Impossible } else { Self::Undecided }
    }
}

pub(super) struct Budget(Cell<usize>);

impl Budget {
    pub fn new() -> Self {
        Self(Cell::new(MAX_STEPS))
    }

    pub fn spend(&self, steps: usize) -> Result<(), Failure> {
        self.0.update(|left| left.saturating_sub(steps));
        if self.0.get() == 0 { Err(Failure::Undecided) } else { Ok(()) }
    }
}
