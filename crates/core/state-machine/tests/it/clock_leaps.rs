//! A leap of the replicated clock shortens no waiting period.

use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Command, proto};
use keystead_types::KeyState;
use proptest::prelude::*;

use crate::common::*;

const HOUR: u64 = DAY / 24;

fn with_doomed_key(window_days: u32) -> TestNode {
    let mut replica = TestNode::initialised();
    replica.raise_version();
    replica.run(create_key(1));
    replica.run(schedule_deletion(1, window_days));
    replica
}

/// Does what the scheduler does, and returns whether the key is gone.
fn is_deleted(replica: &mut TestNode, key: u8) -> bool {
    let is_due = replica.view.deletions_due(replica.view.clock()).any(|id| id == key_id(key));
    replica.run(delete_due_keys(&[key]));
    assert_eq!(replica.key_state(key).is_none(), is_due);
    is_due
}

#[test]
fn a_held_key_can_be_saved() {
    let mut replica = with_doomed_key(30);
    replica.leap(400 * DAY);
    replica.reload();
    assert!(!is_deleted(&mut replica, 1));
    assert_eq!(replica.run(cancel_deletion(1)), done());
    assert_eq!(replica.key_state(1), Some(KeyState::Disabled));
}

#[test]
fn a_confirmation_covers_only_the_leaps_that_the_operator_saw() {
    let mut replica = with_doomed_key(7);
    replica.leap(DAY);
    let seen = replica.view.clock().0;
    replica.leap(400 * DAY);
    replica.confirm_time(seen);
    assert!(!is_deleted(&mut replica, 1));
    replica.confirm_time(replica.view.clock().0);
    assert!(is_deleted(&mut replica, 1));
}

#[test]
fn a_key_that_is_scheduled_after_a_long_leap_waits_only_its_period() {
    let mut replica = with_doomed_key(30);
    replica.leap(400 * DAY);
    replica.run(create_key(2));
    replica.run(schedule_deletion(2, 7));
    replica.advance_clock(7 * DAY);
    assert!(is_deleted(&mut replica, 2) && !is_deleted(&mut replica, 1));
    replica.advance_clock(23 * DAY + 1);
    assert_eq!(replica.view.certain_clock(), replica.view.clock(), "the hold ends by itself");
    assert!(is_deleted(&mut replica, 1));
}

#[test]
fn more_leaps_than_the_state_keeps_shorten_no_waiting_period() {
    let mut replica = with_doomed_key(7);
    for _ in 0..100 {
        replica.leap(400 * DAY);
        assert!(!is_deleted(&mut replica, 1));
    }
    replica.advance_clock(7 * DAY);
    assert!(is_deleted(&mut replica, 1));
}

#[test]
fn commands_that_name_the_same_leap_count_it_once() {
    let mut replica = with_doomed_key(7);
    replica.leap(DAY);
    let next = replica.view.clock().plus(5).0;
    replica.apply_command(&Command { leap_ms: DAY, ..command(next, tick()) });
    assert_eq!(replica.view.clock().0 - replica.view.certain_clock().0, DAY);
}

#[test]
fn a_recovery_with_a_wrong_clock_shortens_no_waiting_period() {
    let mut replica = with_doomed_key(30);
    let begin = proto::BeginIncarnation { incarnation: 1, ..Default::default() };
    let begin = command(replica.view.clock().plus(400 * DAY).0, Operation::BeginIncarnation(begin));
    assert_eq!(replica.apply_command(&Command { leap_ms: u64::MAX, ..begin }), done());
    replica.advance_clock(29 * DAY);
    assert!(!is_deleted(&mut replica, 1));
    replica.advance_clock(DAY);
    assert!(is_deleted(&mut replica, 1));
}

fn reset_time(replica: &mut TestNode, to_ms: u64) {
    assert_eq!(replica.run(Operation::ResetTime(proto::ResetTime { to_ms })), done());
    replica.reload();
}

fn tick_after_reset(replica: &mut TestNode, time_ms: u64) {
    let set_back_ms = replica.view.clock_set_back_ms();
    replica.apply_command(&Command { set_back_ms, ..command(time_ms, tick()) });
}

#[test]
fn after_a_reset_a_key_waits_its_period_and_commands_of_the_wrong_time_move_no_clock() {
    let mut replica = with_doomed_key(7);
    replica.leap(400 * DAY);
    let wrong = replica.view.clock().0;
    reset_time(&mut replica, START_MS + MINUTE);
    replica.apply_command(&command(wrong + 1, tick()));
    assert_eq!(replica.view.certain_clock().0, START_MS + MINUTE);
    tick_after_reset(&mut replica, START_MS + 7 * DAY - 1);
    assert!(!is_deleted(&mut replica, 1));
    tick_after_reset(&mut replica, START_MS + 7 * DAY);
    assert!(is_deleted(&mut replica, 1));
}

#[test]
fn a_reset_to_a_wrong_time_lets_no_later_leap_delete_a_key() {
    let mut replica = with_doomed_key(7);
    reset_time(&mut replica, START_MS - 400 * DAY);
    let (set_back_ms, leap_ms) = (replica.view.clock_set_back_ms(), 800 * DAY);
    replica.apply_command(&Command {
        set_back_ms,
        leap_ms,
        ..command(START_MS + 400 * DAY, tick())
    });
    assert!(!is_deleted(&mut replica, 1));
    tick_after_reset(&mut replica, START_MS + 431 * DAY);
    assert!(is_deleted(&mut replica, 1), "the hold ends by itself");
}

#[test]
fn a_reset_ends_all_sessions_and_later_revocations_still_count() {
    let cutoff = |replica: &TestNode| {
        replica.view.account(account(ACCOUNTS[0])).unwrap().sessions_valid_after
    };
    let mut replica = with_doomed_key(7);
    replica.leap(400 * DAY);
    let issued = replica.view.session_clock();
    reset_time(&mut replica, START_MS);
    assert!(cutoff(&replica) > issued);

    tick_after_reset(&mut replica, START_MS + MINUTE);
    let issued = replica.view.session_clock();
    assert!(cutoff(&replica) <= issued);
    let revoke = proto::RevokeSessions { account: ACCOUNTS[0], ..Default::default() };
    assert_eq!(replica.run(Operation::RevokeSessions(revoke)), done());
    assert!(cutoff(&replica) > issued);
}

#[test]
fn a_reset_brings_a_rotation_of_the_wrong_time_forward() {
    let mut replica = with_doomed_key(7);
    replica.run(create_key(2));
    replica.leap(400 * DAY);
    replica.run(enable_rotation(2, 90));
    reset_time(&mut replica, START_MS);
    let next = replica.view.key(&key_id(2)).unwrap().next_rotation_at();
    assert_eq!(next.unwrap().0, START_MS + 90 * DAY);
}

#[test]
fn earlier_cluster_versions_know_no_leaps() {
    let mut replica = TestNode::initialised();
    replica.run(create_key(1));
    replica.run(schedule_deletion(1, 7));
    replica.leap(7 * DAY);
    assert!(is_deleted(&mut replica, 1));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// The cluster runs for some hours, and is then off or has wrong clocks, again and again.
    #[test]
    fn a_key_is_deleted_when_the_cluster_has_run_for_its_waiting_period(
        window_days in 7..=30u32,
        earlier_leaps in 0..70usize,
        longest_run in 1..100u64,
        steps in prop::collection::vec((1..100u64, 1..10_000u64), 1..120),
    ) {
        let mut replica = TestNode::initialised();
        replica.raise_version();
        (0..earlier_leaps).for_each(|_| replica.leap(HOUR));
        replica.run(create_key(1));
        replica.run(schedule_deletion(1, window_days));
        let mut ran = 0;
        for (hours, leap_hours) in steps {
            replica.leap(leap_hours * HOUR);
            replica.advance_clock(hours.min(longest_run) * HOUR);
            ran += hours.min(longest_run) * HOUR;
            if is_deleted(&mut replica, 1) {
                prop_assert!(ran >= u64::from(window_days) * DAY);
                break;
            }
            prop_assert!(ran <= 30 * DAY + 70 * HOUR, "the hold has no end");
        }
    }
}
