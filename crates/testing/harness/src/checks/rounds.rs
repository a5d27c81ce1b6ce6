//! Measures several things in turn, so that all get the same machine.

use anyhow::Result;

/// The results of each round, in the order of the things.
pub(super) struct Rounds(Vec<Vec<f64>>);

impl Rounds {
    /// Calls `measure` with the number of each of the `things`, once in each round.
    pub(super) async fn measure(
        rounds: usize,
        things: usize,
        mut measure: impl AsyncFnMut(usize) -> Result<f64>,
    ) -> Result<Self> {
        let mut all = vec![Vec::new(); rounds];
        for round in &mut all {
            for thing in 0..things {
                round.push(measure(thing).await?);
            }
        }
        Ok(Self(all))
    }

    pub(super) fn median(&self, thing: usize) -> f64 {
        median(self.0.iter().map(|round| round[thing]))
    }

    /// Returns the median of the ratios in each round.
    pub(super) fn ratio(&self, thing: usize, other: usize) -> f64 {
        median(self.0.iter().map(|round| round[thing] / round[other]))
    }
}

/// Returns the median of `values`, or 0 if there are none.
pub(super) fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}
