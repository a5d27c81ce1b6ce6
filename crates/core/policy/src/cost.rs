//! The cost of a comparison in a policy, in steps. A step is about one comparison of a character.

use std::iter::Sum;
use std::ops::Add;

/// The cost in steps of visiting a statement or looking up a condition key.
pub(crate) const LOOKUP_STEPS: u64 = 16;

/// The cost of a comparison with a string: a fixed number of steps, plus steps for each byte.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) per_string: u64,
    pub(crate) per_byte: u64,
}

impl Cost {
    /// The cost of one pass over the string.
    pub(crate) const SCAN: Self = Self { per_string: 1, per_byte: 1 };

    pub(crate) fn steps_for(self, texts: usize, bytes: usize) -> u64 {
        let fixed = self.per_string.saturating_mul(texts as u64);
        fixed.saturating_add(self.per_byte.saturating_mul(bytes as u64))
    }
}

impl Add for Cost {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            per_string: self.per_string + other.per_string,
            per_byte: self.per_byte + other.per_byte,
        }
    }
}

impl Sum for Cost {
    fn sum<I: Iterator<Item = Self>>(costs: I) -> Self {
        costs.fold(Self::default(), Add::add)
    }
}
