//! Compares the evaluator with the reference evaluator (`naive`) on random cases.
//! `KEYSTEAD_POLICY_CASES` sets the number of cases, and `KEYSTEAD_POLICY_SEED` the first seed.

use std::collections::HashMap;

use crate::support::{Answer, CompiledCase, cases, naive};

fn env_number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

#[test]
fn evaluator_agrees_with_the_reference_on_random_cases() {
    let count = env_number("KEYSTEAD_POLICY_CASES", 50_000);
    let first = env_number("KEYSTEAD_POLICY_SEED", 0);
    let mut answers: HashMap<Answer, u64> = HashMap::new();
    for seed in first..first + count {
        let case = cases::case_from_seed(seed);
        let expected = naive::evaluate(&case);
        let got = CompiledCase::new(&case).answer(&case);
        assert_eq!(got, expected, "seed {seed}: {case:#?}");
        *answers.entry(got).or_default() += 1;
    }
    println!("{answers:?}");
    // The test would prove little if most cases had the same result.
    for answer in [Answer::Allow, Answer::ExplicitDeny, Answer::ImplicitDeny] {
        assert!(answers[&answer] * 10 > count, "{answers:?}");
    }
}
