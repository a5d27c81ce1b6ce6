//! Tests that the policies under `tests/policies` give their documented decisions.

use keystead_policy::RulesVersion;
use serde_json::Value;

use crate::support::json_cases::{parse_case, to_list, to_static_str};
use crate::support::{CompiledCase, naive};

/// Cases with their verdicts under `RulesVersion::Version8` and `RulesVersion::Current`. The stored state of
/// version 8 clusters depends on the former, so no line of the file may ever change.
const VERDICTS: &str = include_str!("../data/verdicts.txt");

#[test]
fn example_policies_give_their_documented_decisions() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/policies");
    let (mut files, mut decisions, mut wrong) = (0, 0, vec![]);
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        files += 1;
        for decision in to_list(&file["decisions"]) {
            let case = parse_case(&file, &decision);
            let expected = to_static_str(&decision["expect"]);
            let got = (CompiledCase::new(&case).answer(&case), naive::evaluate(&case));
            if (got.0.name(), got.1.name()) != (expected, expected) {
                wrong.push(format!("{}: {decision}: {got:?}", path.display()));
            }
            decisions += 1;
        }
    }
    println!("{files} files, {decisions} decisions");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(files >= 100 && decisions >= 400, "{files} files, {decisions} decisions");
}

#[test]
fn recorded_verdicts_are_unchanged_under_both_rule_versions() {
    for line in VERDICTS.lines() {
        let [of_version_8, current, file] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let file: Value = serde_json::from_str(file).unwrap();
        let case = parse_case(&file, &file["decision"]);
        let compiled = CompiledCase::new(&case);
        let got = [RulesVersion::Version8, RulesVersion::Current]
            .map(|rules| compiled.answer_with_rules(&case, rules).name());
        assert_eq!(got, [of_version_8, current], "{file}");
    }
}
