//! Tests for the known pitfalls of Raft and openraft that affect a single node. `trap_12`,
//! `trap_17` and `trap_26` need the crate's internals, and are in `src/pitfall_tests.rs`.
//!
//! These pitfalls need more than one node, and belong to the cluster tests: 13 (a follower's read
//! needs a confirmed index), 14 (leases assume clock rates), 19 (a snapshot transfer does not hold
//! the purge), 20 (one bridge node can block five), 23 (the peer must be the one that was dialled),
//! 27 (a channel per call), 29 (leadership transfer), 30 (the length of an outage) and 31 (a barrier
//! waits for the followers' disks).

use std::sync::Arc;
use std::time::Duration;

use crate::common::{
    PLAINTEXT_MARKER, TestCluster, access_key, check_state, command, create_account,
    creation_index, is_done, rows, test_deadline, tick, wait_until,
};
use futures::FutureExt;
use keystead_raft::traits::{Column, Order, Store};
use keystead_raft::{
    InitialiseError, Node, NodeMetadataError, ProposeError, SimStore, SnapshotStore, Timings,
    Unavailable,
};
use keystead_state_machine::Command;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{CreateAccount, Reason, outcome};
use std::ops::Bound;
use tempfile::TempDir;
use tokio::time::{Instant, timeout};

type SharedNode = Arc<Node>;

fn as_store(store: &Arc<SimStore>) -> Arc<dyn Store> {
    Arc::<SimStore>::clone(store)
}

async fn bootstrapped_node(cluster: &TestCluster) -> (Arc<SimStore>, SharedNode) {
    let store = Arc::new(SimStore::blocking());
    let node = cluster.bootstrap(as_store(&store)).await;
    (store, Arc::new(node))
}

/// Restarts the node after a power failure in which `survivors` unsynced batches survived.
async fn restart_after_crash(cluster: &TestCluster, store: &SimStore, survivors: usize) -> Node {
    cluster.start(Arc::new(store.after_crash(survivors))).await.unwrap()
}

fn spawn_proposal(
    node: &SharedNode,
    command: Command,
) -> tokio::task::JoinHandle<Result<(keystead_state_machine::Outcome, u64), ProposeError>> {
    let node = Arc::clone(node);
    tokio::spawn(async move { node.propose(command).await })
}

async fn wait_for_blocked_sync(store: &Arc<SimStore>) {
    let store = Arc::clone(store);
    let limit = Duration::from_secs(10);
    let held = tokio::task::spawn_blocking(move || store.wait_for_held_sync(limit)).await;
    assert!(held.unwrap(), "nothing asked for a sync");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_01_votes_and_entries_are_on_disk_before_success() {
    let cluster = TestCluster::new();
    let store = Arc::new(SimStore::blocking());
    let node = Arc::new(cluster.start(as_store(&store)).await.unwrap());
    store.hold_syncs();
    let founding = tokio::spawn({
        let node = Arc::clone(&node);
        async move { node.initialise().await }
    });
    wait_for_blocked_sync(&store).await;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert!(node.status().leader.is_none(), "no leader before its vote is on disk");
    store.release_syncs();
    founding.await.unwrap().unwrap();

    store.hold_syncs();
    let proposed = spawn_proposal(&node, cluster.init_command());
    wait_for_blocked_sync(&store).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!proposed.is_finished(), "nothing is acknowledged before it is on disk");
    assert!(!node.view().is_initialised());
    store.release_syncs();
    proposed.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_02_acknowledged_writes_survive_a_power_failure() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    let mut acknowledged = Vec::new();
    for number in 1..=10 {
        let (_, index) = node.propose(create_account(number)).await.unwrap();
        acknowledged.push((number, index));
        // Nothing that was not synced survives.
        let back = restart_after_crash(&cluster, &store, 0).await;
        check_state(&cluster, &back.barrier(test_deadline()).await.unwrap(), &acknowledged);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_03_node_restarts_from_any_prefix_of_its_writes() {
    let cluster = TestCluster::new();
    let store = Arc::new(SimStore::blocking());
    let node = Arc::new(cluster.start(as_store(&store)).await.unwrap());
    store.hold_syncs();
    let founding = tokio::spawn({
        let node = Arc::clone(&node);
        async move { node.initialise().await }
    });
    wait_for_blocked_sync(&store).await;
    // The node must start from each prefix of the vote, the membership and the later writes.
    for survivors in 0..=store.unsynced_batch_count() {
        let back = restart_after_crash(&cluster, &store, survivors).await;
        match back.initialise().await {
            Ok(()) | Err(InitialiseError::AlreadyInitialised) => {}
            Err(error) => panic!("after {survivors} batches: {error}"),
        }
        back.propose(cluster.init_command()).await.unwrap();
    }
    store.release_syncs();
    founding.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_04_a_failed_sync_stops_the_node() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    let stopped = tokio::spawn(node.wait_for_failure());
    store.fail_nth_sync(1);
    let failed = node.propose(create_account(1)).await;
    assert_eq!(failed.unwrap_err(), ProposeError::Stopped);
    let reason = timeout(Duration::from_secs(5), stopped).await.unwrap().unwrap();
    assert!(reason.contains("injected sync failure"), "{reason}");
    // The disk works again, but the node must not trust it.
    let (_, syncs) = store.write_and_sync_counts();
    assert_eq!(node.propose(create_account(2)).await.unwrap_err(), ProposeError::Stopped);
    assert_eq!(node.barrier(test_deadline()).await.unwrap_err(), Unavailable::Stopped);
    assert_eq!(store.write_and_sync_counts().1, syncs, "nothing was synced again");
    assert!(node.status().failure.is_some());
    assert!(node.shutdown().await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_04_a_failed_write_stops_the_node() {
    for which in 1..=3 {
        let cluster = TestCluster::new();
        let (store, node) = bootstrapped_node(&cluster).await;
        store.fail_nth_write(which);
        // The write of the log, commit index or state fails.
        let _ = timeout(Duration::from_secs(5), node.propose(create_account(1))).await.unwrap();
        let reason = timeout(Duration::from_secs(5), node.wait_for_failure()).await.unwrap();
        assert!(reason.contains("injected write failure"), "{reason}");
        let refused = node.propose(create_account(2)).await.unwrap_err();
        assert_eq!(refused, ProposeError::Stopped);
    }
}

#[tokio::test(start_paused = true)]
async fn trap_04_a_failure_ends_the_wait_for_a_leader() {
    let store = Arc::new(SimStore::new());
    let node = TestCluster::new().start(as_store(&store)).await.unwrap();
    let failing = async {
        // The paused clock advances only once the barrier is waiting for a leader.
        tokio::time::sleep(Duration::from_millis(100)).await;
        store.fail_nth_write(1);
        node.initialise().await
    };
    let (view, initialised) = tokio::join!(node.barrier(test_deadline()), failing);
    assert!(initialised.is_err());
    assert_eq!(view.unwrap_err(), Unavailable::Stopped);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_05_node_restarts_from_a_purged_log() {
    let mut cluster = TestCluster::new();
    cluster.timings = Timings { trailing_entries: 3, ..cluster.timings };
    let (store, node) = bootstrapped_node(&cluster).await;
    let mut acknowledged = Vec::new();
    for number in 1..=10 {
        let (_, index) = node.propose(create_account(number)).await.unwrap();
        acknowledged.push((number, index));
    }
    node.trigger_snapshot().await.unwrap();
    wait_until(|| node.status().purged_index.is_some_and(|purged| purged >= 9)).await;
    for survivors in 0..=store.unsynced_batch_count() {
        let back = restart_after_crash(&cluster, &store, survivors).await;
        check_state(&cluster, &back.barrier(test_deadline()).await.unwrap(), &acknowledged);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_06_incomplete_snapshots_are_ignored() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let store = Arc::new(SimStore::blocking());
    let snapshots = || SnapshotStore::open_dir(folder.path()).unwrap();
    let node = Node::start(cluster.options(as_store(&store), snapshots())).await.unwrap();
    node.initialise().await.unwrap();
    node.propose(cluster.init_command()).await.unwrap();
    node.trigger_snapshot().await.unwrap();
    wait_until(|| node.status().snapshot.is_some()).await;
    let kept = node.status().snapshot;
    // The remains of an interrupted write, and a file that is not a snapshot.
    std::fs::write(folder.path().join("draft.tmp"), b"KSTDSNAP half").unwrap();
    std::fs::write(folder.path().join("99999999999999999999-x.snapshot"), b"KSTD").unwrap();

    let crashed: Arc<dyn Store> = Arc::new(store.after_crash(0));
    let back = Node::start(cluster.options(crashed, snapshots())).await.unwrap();
    assert_eq!(back.status().snapshot, kept);
    assert!(!folder.path().join("draft.tmp").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_07_state_and_applied_index_are_written_atomically() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    store.hold_syncs();
    let proposals: Vec<_> = (1..=20).map(|n| spawn_proposal(&node, create_account(n))).collect();
    wait_for_blocked_sync(&store).await;
    store.release_syncs();
    for proposal in proposals {
        proposal.await.unwrap().unwrap();
    }
    // Applied batches are not synced separately, so simulate a crash after each of them.
    assert!(store.unsynced_batch_count() > 0);
    for survivors in 0..=store.unsynced_batch_count() {
        let back = restart_after_crash(&cluster, &store, survivors).await;
        let view = back.barrier(test_deadline()).await.unwrap();
        check_state(&cluster, &view, &[]);
        assert_eq!(view.accounts().count(), 20);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_08_snapshot_contents_match_the_snapshot_index() {
    let mut cluster = TestCluster::new();
    cluster.timings =
        Timings { snapshot_threshold: 7, trailing_entries: 1_000_000, ..cluster.timings };
    let (_, node) = bootstrapped_node(&cluster).await;
    let mut order = vec![None; 400];
    for round in 0..20 {
        let numbers: Vec<u64> = (round * 10 + 1..=round * 10 + 10).collect();
        let proposals: Vec<_> = numbers
            .iter()
            .map(|number| (*number, spawn_proposal(&node, create_account(*number))))
            .collect();
        for (number, proposal) in proposals {
            let (_, index) = proposal.await.unwrap().unwrap();
            order[usize::try_from(index).unwrap()] = Some(number);
        }
    }
    wait_until(|| node.status().snapshot.is_some_and(|(index, _)| index > 100)).await;
    let (index, digest) = node.status().snapshot.unwrap();

    // Build the same snapshot on a second node that applies only the commands up to `index`.
    let (_, twin) =
        bootstrapped_node(&TestCluster { timings: TestCluster::new().timings, ..cluster }).await;
    for number in order[..=usize::try_from(index).unwrap()].iter().flatten() {
        twin.propose(create_account(*number)).await.unwrap();
    }
    twin.trigger_snapshot().await.unwrap();
    wait_until(|| twin.status().snapshot.is_some()).await;
    assert_eq!(twin.status().snapshot, Some((index, digest)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_09_unknown_commands_stop_the_node_but_rejected_ones_do_not() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    node.propose(create_account(1)).await.unwrap();
    let twice = Command { request_id: Vec::new(), ..create_account(1) };
    let (refused, _) = node.propose(twice).await.unwrap();
    let Some(outcome::Result::Rejected(rejected)) = refused.result else {
        panic!("{refused:?}");
    };
    assert_eq!(rejected.reason(), Reason::AccountExists);

    let (_, last) = node.propose(tick()).await.unwrap();
    let newer = Command { version: 99, ..tick() };
    assert_eq!(node.propose(newer).await.unwrap_err(), ProposeError::Stopped);
    let reason = timeout(Duration::from_secs(5), node.wait_for_failure()).await.unwrap();
    assert!(reason.contains("version 99"), "{reason}");
    assert_eq!(node.view().applied_index(), last, "it was not skipped");
    // The command is in the log, so the node cannot restart until it supports that version.
    assert!(cluster.start(Arc::new(store.after_crash(usize::MAX))).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_10_the_same_commands_give_the_same_state() {
    let cluster = TestCluster::new();
    let ((_, one), (_, other)) =
        (bootstrapped_node(&cluster).await, bootstrapped_node(&cluster).await);
    for number in 1..=30 {
        one.propose(create_account(number)).await.unwrap();
        other.propose(create_account(number)).await.unwrap();
    }
    assert_eq!(rows(&one.view()), rows(&other.view()));
    for node in [&one, &other] {
        node.trigger_snapshot().await.unwrap();
        wait_until(|| node.status().snapshot.is_some()).await;
    }
    assert_eq!(one.status().snapshot, other.status().snapshot);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_11_every_concurrent_proposal_gets_a_response() {
    let cluster = TestCluster::new();
    let (_, node) = bootstrapped_node(&cluster).await;
    let proposals: Vec<_> = (1..=500).map(|n| spawn_proposal(&node, create_account(n))).collect();
    let mut indexes = Vec::new();
    for proposal in proposals {
        let (outcome, index) =
            timeout(Duration::from_secs(20), proposal).await.unwrap().unwrap().unwrap();
        assert!(is_done(&outcome));
        indexes.push(index);
    }
    indexes.sort_unstable();
    indexes.dedup();
    assert_eq!(indexes.len(), 500);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_15_restarted_leader_is_reelected_and_serves_no_stale_reads() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    let (_, index) = node.propose(create_account(1)).await.unwrap();
    let term = node.status().term;
    let back = restart_after_crash(&cluster, &store, 0).await;
    assert!(back.status().term > term);
    assert!(back.view().applied_index() >= index, "started before the log was applied");
    assert_eq!(creation_index(&back.view(), 1), Some(index));
}

#[tokio::test(start_paused = true)]
async fn trap_16_barrier_waits_until_the_request_deadline() {
    let cluster = TestCluster::new();
    let node = cluster.start(Arc::new(SimStore::new())).await.unwrap();
    // The cluster is not initialised, so there is no leader.
    for wait in [50, 400] {
        let wait = Duration::from_millis(wait);
        let began = Instant::now();
        assert_eq!(node.barrier(began + wait).await.unwrap_err(), Unavailable::Timeout);
        let took = began.elapsed();
        assert!(took >= wait && took < wait + Duration::from_millis(250), "{took:?}");
    }
    // After three seconds without a leader there is no point in waiting.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let began = Instant::now();
    assert_eq!(node.barrier(test_deadline()).await.unwrap_err(), Unavailable::NoLeader);
    assert!(began.elapsed() < Duration::from_millis(250));
}

#[test]
fn trap_18_default_timings_tolerate_slow_disks() {
    let timings = Timings::default();
    assert_eq!(timings.heartbeat_interval, Duration::from_millis(100));
    assert_eq!(timings.election_timeout_min, Duration::from_millis(200));
    assert_eq!(timings.election_timeout_max, Duration::from_millis(400));
    assert_eq!((timings.snapshot_threshold, timings.trailing_entries), (50_000, 20_000));
}

#[test]
fn trap_21_a_disk_is_formatted_once() {
    let (cluster, store) = (TestCluster::new(), SimStore::new());
    cluster.metadata.write(&store).unwrap();
    let again = TestCluster::new().metadata.write(&store);
    assert!(matches!(again, Err(NodeMetadataError::AlreadyInitialised { .. })));
    let survived = keystead_raft::NodeMetadata::read(&store.after_crash(0)).unwrap();
    assert_eq!(survived, Some(cluster.metadata), "durable before the first vote");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_22_a_cluster_is_initialised_once() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    let again = node.initialise().await;
    assert!(matches!(again, Err(InitialiseError::AlreadyInitialised)));
    let back = restart_after_crash(&cluster, &store, 0).await;
    assert!(matches!(back.initialise().await, Err(InitialiseError::AlreadyInitialised)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_24_timed_out_command_takes_effect_at_most_once() {
    let cluster = TestCluster::new();
    let store = Arc::new(SimStore::blocking());
    let mut options = cluster.options(as_store(&store), SnapshotStore::in_memory());
    // The proposals that must succeed have this limit too, also on a busy machine.
    options.propose_timeout = Duration::from_secs(3);
    let node = Arc::new(Node::start(options).await.unwrap());
    node.initialise().await.unwrap();
    node.propose(cluster.init_command()).await.unwrap();

    store.hold_syncs();
    let failed = node.propose(create_account(1)).await.unwrap_err();
    assert_eq!(failed, ProposeError::Timeout);
    assert!(failed.may_take_effect());
    store.release_syncs();
    let (outcome, second) = node.propose(create_account(1)).await.unwrap();
    assert!(is_done(&outcome), "the first result is repeated: {outcome:?}");
    let first = creation_index(&node.view(), 1).unwrap();
    assert!(first < second);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_25_payloads_are_stored_encrypted_without_inflation() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    for number in 1..=5 {
        node.propose(create_account(number)).await.unwrap();
    }
    let everything = (Bound::Unbounded, Bound::Unbounded);
    for column in Column::ALL {
        let rows = store.scan(column, everything.clone(), Order::Ascending, 1000).unwrap();
        assert!(!rows.is_empty());
        for (key, value) in rows {
            for secret in [PLAINTEXT_MARKER, access_key(3).as_bytes()] {
                assert!(!contains(&value, secret), "{column:?} {key:?}");
                assert!(!contains(&key, secret), "{column:?} {key:?}");
            }
        }
    }
    // A 1 MiB command must grow the log by about 1 MiB: the encoding must not inflate it.
    let before = column_bytes(&store, Column::RaftLog);
    let big = Operation::CreateAccount(CreateAccount {
        account: 99,
        access_key_id: "BIG".to_owned(),
        sealed_secret: vec![7; 1 << 20],
        service: String::new(),
    });
    node.propose(command(big)).await.unwrap();
    let grown = column_bytes(&store, Column::RaftLog) - before;
    assert!(((1 << 20)..(1 << 20) + 1024).contains(&grown), "{grown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trap_28_concurrent_writes_share_a_sync() {
    let cluster = TestCluster::new();
    let (store, node) = bootstrapped_node(&cluster).await;
    store.hold_syncs();
    let first = spawn_proposal(&node, create_account(1));
    wait_for_blocked_sync(&store).await;
    let (_, before) = store.write_and_sync_counts();
    let mut rest: Vec<_> = (2..=200).map(|number| node.propose(create_account(number))).collect();
    for proposal in &mut rest {
        // The first poll puts the proposal into the queue.
        assert!(proposal.as_mut().now_or_never().is_none());
    }
    store.release_syncs();
    first.await.unwrap().unwrap();
    for proposal in rest {
        proposal.await.unwrap();
    }
    let (_, after) = store.write_and_sync_counts();
    // The first four proposals may each have a sync. The others are one batch.
    assert!(after - before <= 5, "{} syncs for 200 writes", after - before);
}

fn contains(haystack: &[u8], needle: &[u8]) -> bool {
    haystack.windows(needle.len()).any(|window| window == needle)
}

fn column_bytes(store: &SimStore, column: Column) -> usize {
    let everything = (Bound::Unbounded, Bound::Unbounded);
    let rows = store.scan(column, everything, Order::Ascending, usize::MAX).unwrap();
    rows.iter().map(|(key, value)| key.len() + value.len()).sum()
}
