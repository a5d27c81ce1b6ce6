//! Matches the records that a segment has with those that it should have, by their fingerprints.

use std::collections::HashMap;

use crate::merkle::Fingerprint;

/// Bounds the work for a forged journal whose fingerprints are all equal.
const MAX_EQUAL_FINGERPRINTS: usize = 4;

/// Returns the positions in `expected` and `actual` of a longest common subsequence, in order.
/// This is the algorithm of Hunt and Szymanski, which is fast if few items are equal.
pub(crate) fn align(expected: &[Fingerprint], actual: &[Fingerprint]) -> Vec<(usize, usize)> {
    if expected == actual {
        return (0..expected.len()).map(|at| (at, at)).collect();
    }
    let mut positions: HashMap<Fingerprint, Vec<usize>> = HashMap::new();
    for (at, fingerprint) in expected.iter().enumerate() {
        positions.entry(*fingerprint).or_default().push(at);
    }
    // Each link is a pair and the link before it. `ends[n]` ends the best chain of `n + 1` links.
    let mut links: Vec<((usize, usize), Option<usize>)> = Vec::new();
    let mut ends: Vec<usize> = Vec::new();
    for (found, fingerprint) in actual.iter().enumerate() {
        let candidates = positions.get(fingerprint).into_iter().flatten().rev();
        for &wanted in candidates.take(MAX_EQUAL_FINGERPRINTS) {
            let length = ends.partition_point(|link| links[*link].0.0 < wanted);
            if ends.get(length).is_some_and(|link| links[*link].0.0 == wanted) {
                continue;
            }
            links.push(((wanted, found), length.checked_sub(1).map(|before| ends[before])));
            ends.resize(ends.len().max(length + 1), 0);
            ends[length] = links.len() - 1;
        }
    }
    let chain = std::iter::successors(ends.last().copied(), |link| links[*link].1);
    let mut pairs: Vec<_> = chain.map(|link| links[link].0).collect();
    pairs.reverse();
    pairs
}
