//! Tests which clusters an archive may stop, and what their members then say about themselves.

use std::sync::Arc;
use std::time::Duration;

use keystead_raft::{DiskVerdict, ForkCause, Node, ReadHold};
use keystead_types::Incarnation;
use tokio::time::{Instant, sleep};

use super::commands::create_account;
use super::network::HostId;
use super::run::new_runtime;
use super::world::World;

const HOSTS: [HostId; 3] = [0, 1, 2];

/// Runs a story on clusters of three members that have been serving for a while.
fn with_cluster(story: impl AsyncFn(&World)) {
    for seed in 1..=2 {
        new_runtime(seed).expect("a runtime").block_on(async {
            let world = World::new(seed, HOSTS.len()).expect("a region");
            world.bootstrap().await.expect("a region that serves");
            wait(20).await;
            story(&world).await;
        });
    }
}

async fn wait(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

fn node(world: &World, host: HostId) -> Arc<Node> {
    world.hosts[host].running_node().expect("a running node").node
}

fn crash_all(world: &World) {
    for host in HOSTS {
        world.crash(host);
    }
}

/// Restarts a node that has an archive. Its start lasts until the result is dropped.
async fn restart(world: &World, host: HostId) -> ReadHold {
    world.crash(host);
    world.start_node(host).await;
    node(world, host).hold_reads()
}

#[test]
fn a_rolling_restart_does_not_end_the_service() {
    with_cluster(async |world| {
        for host in HOSTS {
            let start = restart(world, host).await;
            assert!(node(world, host).has_been_serving().await, "host {host}");
            drop(start);
            wait(3).await;
        }
        // A member that could not ask the others stops alone.
        node(world, 0).stop_behind_archive("bucket".into()).await;
        wait(5).await;
        for host in [1, 2] {
            let deadline = Instant::now() + Duration::from_secs(2);
            assert!(node(world, host).barrier(deadline).await.is_ok(), "host {host}");
        }
    });
}

#[test]
fn members_that_start_together_leave_each_other_time_to_ask_the_archive() {
    with_cluster(async |world| {
        crash_all(world);
        let _slow = restart(world, 0).await;
        wait(1).await;
        drop(restart(world, 1).await);
        // This member has no archive.
        world.start_node(2).await;
        wait(9).await;
        assert!(node(world, 1).has_been_serving().await);
        assert!(!node(world, 0).has_been_serving().await);
        wait(15).await;
        assert!(node(world, 0).has_been_serving().await);
    });
}

#[test]
fn members_without_an_archive_do_not_vouch_for_a_cold_start() {
    with_cluster(async |world| {
        crash_all(world);
        world.start_node(0).await;
        world.start_node(1).await;
        wait(8).await;
        let _start = restart(world, 2).await;
        assert!(!node(world, 2).has_been_serving().await);
    });
}

#[test]
fn a_lone_member_counts_only_for_a_short_time() {
    with_cluster(async |world| {
        drop(node(world, 0).hold_reads());
        assert!(!node(world, 0).lacks_quorum());
        world.crash(1);
        world.crash(2);
        wait(10).await;
        assert!(node(world, 0).lacks_quorum());
        assert!(node(world, 0).has_been_serving().await);
        wait(30).await;
        assert!(!node(world, 0).has_been_serving().await);
        let _second = restart(world, 1).await;
        wait(8).await;
        assert!(!node(world, 0).lacks_quorum());
        let _third = restart(world, 2).await;
        for host in HOSTS {
            assert!(!node(world, host).has_been_serving().await, "host {host}");
        }
    });
}

#[test]
fn all_members_of_a_starting_cluster_stop_for_the_same_successor() {
    with_cluster(async |world| {
        crash_all(world);
        for host in HOSTS {
            world.start_node(host).await;
        }
        node(world, 0).stop_for_successor("bucket".into(), Incarnation(7)).await;
        let fork = node(world, 0).fork().cloned().expect("a fork");
        assert_eq!((fork.cause(), fork.successor), (ForkCause::Successor, Some(7)));
        wait(5).await;
        for host in HOSTS {
            crash_all(world);
            world.start_node(host).await;
            let state = node(world, host).stored_state().await.expect("a state");
            assert_eq!(state.doubts.verdict, Some(DiskVerdict::Forked(fork.clone())));
        }
    });
}

#[test]
fn the_stored_state_has_the_entries_that_no_quorum_has_confirmed() {
    with_cluster(async |world| {
        let host = world.leader().expect("a leader");
        for other in HOSTS.into_iter().filter(|other| *other != host) {
            world.crash(other);
        }
        let leader = node(world, host);
        assert!(leader.propose(create_account(1)).await.is_err());

        let running = leader.stored_state().await.expect("a state");

        assert_eq!((running.view.accounts().count(), leader.view().accounts().count()), (1, 0));
        let stopped = world.hosts[host].take_image().read().expect("a readable disk");
        assert_eq!(running.view.digest(), stopped.view.digest());
        assert_eq!(running.known_committed_index, stopped.known_committed_index);
        assert_eq!(running.members, stopped.members);
        assert_eq!(running.members.len(), HOSTS.len());
    });
}
