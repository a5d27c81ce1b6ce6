//! Tests for leaders that no longer have a majority, but whose messages still arrive.

use std::time::Duration;

use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

use super::network::HostId;
use super::world::World;

/// The time limit for the election: the same as after a leader crash.
const ELECTION_LIMIT: Duration = Duration::from_millis(1200);

/// One of five nodes is down, and the leader reaches only one of the three live followers. A new
/// leader needs all three votes, so the follower that still hears the old leader must vote too.
#[test]
fn leader_that_reaches_only_one_follower_is_replaced() {
    assert_leader_is_replaced(5, async |world, old, others| {
        let [down, _reached, cut @ ..] = others else { unreachable!("there are five") };
        world.crash(*down);
        for host in cut {
            world.network.cut(old, *host);
            world.network.cut(*host, old);
        }
    });
}

#[test]
fn leader_that_sends_but_cannot_receive_is_replaced() {
    assert_leader_is_replaced(3, async |world, old, others| {
        others.iter().for_each(|host| world.network.cut(*host, old));
    });
}

/// Asserts that the other nodes elect a new leader soon after `inject_fault` hits the old one.
fn assert_leader_is_replaced(
    members: usize,
    inject_fault: impl AsyncFn(&World, HostId, &[HostId]),
) {
    for seed in 1..=5 {
        keystead_raft::seed_openraft_rng(seed);
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let run = async {
            let world = World::new(seed, members).expect("a region");
            world.bootstrap().await.expect("a region that serves");
            sleep(Duration::from_secs(1)).await;
            let old = world.leader().expect("a leader");
            let others: Vec<HostId> = (0..members).filter(|host| *host != old).collect();
            inject_fault(&world, old, &others).await;
            let elected = async {
                while world.leader() == Some(old) {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            let waited = timeout(ELECTION_LIMIT, elected).await;
            assert!(waited.is_ok(), "seed {seed}: no other leader within {ELECTION_LIMIT:?}");
        };
        runtime.expect("a runtime").block_on(run);
    }
}
