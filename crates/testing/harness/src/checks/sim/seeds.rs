//! The short simulation of `cargo test`. `scripts/long simulation` and `disasters` run many more seeds.

use clap::Parser;

use super::{Options, run};

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    options: Options,
}

/// Runs one seed as `keystead-harness sim` does. A violation names the command that repeats it.
fn simulate(flags: &[&str], seed: u64) {
    let seed = seed.to_string();
    let arguments = Arguments::parse_from([&["sim", "--seeds=1", "--seed", &seed], flags].concat());
    let violations = run(&arguments.options).unwrap().violations;
    assert!(violations.is_empty(), "{violations:#?}");
}

fn sample_seed() -> u64 {
    std::env::var("KEYSTEAD_SEED").map_or(2, |seed| seed.parse().unwrap())
}

#[test]
fn the_seed_of_this_run() {
    simulate(&[], sample_seed());
}

#[test]
fn a_region_keeps_its_promises() {
    simulate(&[], 1);
}

#[test]
fn a_member_joins_during_a_power_failure() {
    simulate(&[], 722_925_911);
}

#[test]
fn a_removed_leader_is_asked_to_change_the_membership() {
    simulate(&[], 1_460_466_983);
}

#[test]
fn a_region_recovers_from_disasters() {
    simulate(&["--disasters"], 2);
}

#[test]
fn the_archive_is_ahead_of_the_survivor() {
    simulate(&["--disasters"], 9);
}

#[test]
fn clones_write_to_the_bucket_and_a_lost_site_returns() {
    simulate(&["--disasters"], 11);
}

#[test]
fn the_snapshots_are_older_than_the_intact_member() {
    simulate(&["--disasters"], 116);
    simulate(&["--disasters"], 216);
}

#[test]
fn a_wrong_clock_recovers() {
    simulate(&["--disasters"], 227);
}

#[test]
fn a_rolled_back_disk_knows_no_member_that_runs() {
    simulate(&["--disasters"], 636);
}

#[test]
fn the_archive_restores_what_has_served() {
    for seed in [1, 5] {
        simulate(&["--archive"], seed + sample_seed() % 4);
    }
}

#[test]
fn three_members_heal() {
    simulate(&["--healing"], 1);
}

#[test]
fn five_members_heal() {
    simulate(&["--healing"], 2);
}
