//! The B+ tree behaves like the standard library's map.

#[path = "../../src/large_map.rs"]
#[allow(dead_code)]
mod tree;

use std::collections::BTreeMap;
use std::ops::Bound;

use fastrand::Rng;
use tree::LargeMap;

type Both = (LargeMap<u32, u32>, BTreeMap<u32, u32>);

fn check((map, model): &Both, keys: u32, rng: &mut Rng) {
    assert_eq!(map.len(), model.len());
    assert!(map.range(..).eq(model));
    for _ in 0..100 {
        let start = rng.u32(..keys);
        let end = start + rng.u32(1..100);
        assert_eq!(map.get(&start), model.get(&start));
        let mut bound =
            |key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][rng.usize(..3)];
        let range = (bound(start), bound(end));
        assert!(map.range(range).take(120).eq(model.range(range).take(120)), "{range:?}");
    }
}

#[test]
fn random_changes_agree_with_a_model_and_leave_copies_alone() {
    // Sizes at which the last node of a level has a single entry.
    for (seed, loaded) in [0, 1, 33, 1025, 2049, 32_769].into_iter().enumerate() {
        let (mut rng, keys) = (Rng::with_seed(seed as u64), (2 * loaded).max(5000));
        let entries = || (0..loaded).rev().map(|key| (2 * key, key));
        let mut both: Both = (LargeMap::default(), entries().collect());
        both.0.extend(entries());
        for inserts_of_ten in [0, 9, 5, 1, 8] {
            let copy = both.clone();
            for step in 0..4000 {
                // Some changes go through the keys from the end, and some from the start.
                let key =
                    [rng.u32(..keys), (2 * loaded).saturating_sub(step), step][rng.usize(..3)];
                if rng.u8(..10) < inserts_of_ten {
                    both.0.insert(key, step);
                    both.1.insert(key, step);
                } else {
                    assert_eq!(both.0.remove(&key), both.1.remove(&key));
                }
                assert_eq!(both.0.last_key(), both.1.keys().next_back());
            }
            check(&both, keys, &mut rng);
            check(&copy, keys, &mut rng);
        }
        let mut rest = Vec::from_iter(both.1.keys().copied());
        rng.shuffle(&mut rest);
        for key in rest {
            assert_eq!(both.0.remove(&key), both.1.remove(&key));
        }
        check(&both, keys, &mut rng);
    }
}
