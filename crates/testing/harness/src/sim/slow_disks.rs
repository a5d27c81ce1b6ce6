//! Tests of elections among members whose syncs take longer than the election timeout.

use std::sync::Arc;
use std::time::Duration;

use keystead_raft::{MembershipChange, MembershipChangeError, MembershipStatus};
use tokio::time::{Instant, sleep};

use super::clients::try_create_account;
use super::commands::create_account;
use super::host::RunningNode;
use super::run::new_runtime;
use super::world::World;

const MAX_OUTAGE: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[test]
fn a_new_leader_is_elected_and_stays() {
    let clusters: [&[u64]; 8] = [
        &[120; 3],
        &[250; 3],
        &[450; 3],
        &[1000; 3],
        &[1000; 5],
        &[0, 0, 1000],
        &[0, 250, 1000],
        &[0, 0, 0, 600, 1000],
    ];
    for sync_ms in clusters {
        for_each_seed(sync_ms, async |world| {
            replace_leader(world).await;
            let term = leader(world).node.status().term;
            for account in 1..=5 {
                assert!(try_create_account(world, account, &leader(world)).await);
                sleep(Duration::from_secs(1)).await;
            }
            assert_eq!(leader(world).node.status().term, term);
        });
    }
}

#[test]
fn elections_are_quick_again_when_the_disks_are() {
    for_each_seed(&[1000; 5], async |world| {
        replace_leader(world).await;
        world.hosts.iter().for_each(|host| host.set_extra_sync_ms(0));
        sleep(Duration::from_secs(10)).await;
        assert!(replace_leader(world).await < Duration::from_millis(1500));
    });
}

#[test]
fn leadership_moves_to_the_chosen_member_while_it_syncs() {
    for_each_seed(&[1000; 3], async |world| {
        let old = leader(world);
        assert!(try_create_account(world, 1, &old).await);
        let transfer = MembershipChange::TransferLeader(Some(world.hosts[1].node_id()));
        let transferring = async {
            sleep(POLL_INTERVAL).await;
            old.node.change_membership(transfer).await
        };
        let (_, transferred) = tokio::join!(old.node.propose(create_account(2)), transferring);
        assert_eq!(transferred, Ok(MembershipStatus::Voter));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(world.leader(), Some(1));
    });
}

#[test]
fn a_transfer_is_repeated_if_its_target_stalls() {
    for_each_seed(&[0, 900, 0], async |world| {
        let old = leader(world);
        assert!(try_create_account(world, 1, &old).await);
        sleep(5 * POLL_INTERVAL).await;
        world.hosts[1].set_extra_sync_ms(0);
        let term = old.node.status().term;
        let transfer = MembershipChange::TransferLeader(Some(world.hosts[1].node_id()));
        assert_eq!(old.node.change_membership(transfer).await, Ok(MembershipStatus::Voter));
        assert_eq!(old.node.status().leader, Some(world.hosts[1].node_id()));
        assert!(old.node.status().term > term + 1, "the first attempt has succeeded");
    });
}

#[test]
fn a_membership_change_waits_for_the_first_commit_of_its_leader() {
    for_each_seed(&[250; 3], async |world| {
        world.crash(0);
        while world.leader().is_none() {
            sleep(POLL_INTERVAL).await;
        }
        let removal = MembershipChange::Remove { id: world.hosts[0].node_id(), force: true };
        assert_eq!(
            leader(world).node.change_membership(removal).await,
            Ok(MembershipStatus::Absent)
        );
    });
}

#[test]
fn a_voter_whose_disk_hangs_does_not_count_for_the_quorum() {
    for_each_seed(&[0, 0, 600_000], async |world| {
        assert!(try_create_account(world, 1, &leader(world)).await);
        let removal = MembershipChange::Remove { id: world.hosts[1].node_id(), force: false };
        let result = leader(world).node.change_membership(removal).await;
        assert!(matches!(result, Err(MembershipChangeError::Refused(_))), "{result:?}");
        assert!(try_create_account(world, 2, &leader(world)).await);
    });
}

#[test]
fn a_removal_that_outlasts_its_call_has_an_unknown_outcome() {
    for_each_seed(&[0, 0, 12_000], async |world| {
        let removal = MembershipChange::Remove { id: world.hosts[1].node_id(), force: false };
        let result = leader(world).node.change_membership(removal).await;
        assert!(matches!(result, Err(MembershipChangeError::OutcomeUnknown(_))), "{result:?}");
    });
}

#[test]
fn a_removal_is_not_sent_to_a_leader_that_is_gone() {
    for_each_seed(&[250; 3], async |world| {
        world.crash(0);
        let removal = MembershipChange::Remove { id: world.hosts[0].node_id(), force: false };
        let follower = world.hosts[1].running_node().expect("a running follower");
        let result = follower.node.change_membership(removal).await;
        assert!(matches!(result, Err(MembershipChangeError::NoLeader { .. })), "{result:?}");
    });
}

#[test]
fn leadership_does_not_move_to_a_member_that_has_just_stopped() {
    for (stopped, running) in [(1, 2), (2, 1)] {
        for_each_seed(&[250; 3], async |world| {
            world.crash(stopped);
            let transfer = MembershipChange::TransferLeader(None);
            let result = leader(world).node.change_membership(transfer).await;
            assert_eq!((result, world.leader()), (Ok(MembershipStatus::Voter), Some(running)));
        });
    }
}

/// Runs `test` on clusters whose disks have just become slow. Host 0 leads.
fn for_each_seed(sync_ms: &[u64], test: impl AsyncFn(&Arc<World>)) {
    for seed in 1..=4 {
        println!("seed {seed}, syncs of {sync_ms:?} ms");
        new_runtime(seed).expect("a runtime").block_on(async {
            let world = World::new(seed, sync_ms.len()).expect("a Region");
            world.bootstrap().await.expect("a Region that serves");
            sleep(Duration::from_secs(1)).await;
            assert_eq!(world.leader(), Some(0));
            for (host, milliseconds) in world.hosts.iter().zip(sync_ms) {
                host.set_extra_sync_ms(*milliseconds);
            }
            let ended = tokio::time::timeout(3 * MAX_OUTAGE, test(&world)).await;
            ended.expect("the test ends");
        });
    }
}

fn leader(world: &World) -> RunningNode {
    world.hosts[world.leader().expect("a leader")].running_node().expect("a running leader")
}

/// Crashes the leader, and returns the time until all other members serve reads again.
async fn replace_leader(world: &World) -> Duration {
    world.crash(world.leader().expect("a leader"));
    let crashed_at = Instant::now();
    for running in world.hosts.iter().filter_map(|host| host.running_node()) {
        while running.node.barrier(crashed_at + MAX_OUTAGE).await.is_err() {
            assert!(crashed_at.elapsed() < MAX_OUTAGE, "the cluster does not serve again");
            sleep(POLL_INTERVAL).await;
        }
    }
    crashed_at.elapsed()
}
