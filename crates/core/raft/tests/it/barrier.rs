//! The View that a barrier returns includes everything that was acknowledged before.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::common::{TestCluster, create_account, creation_index, test_deadline, tick};
use keystead_raft::{
    DiskGuard, DiskSpace, MemStore, MinFreeSpace, Node, ProposeError, SnapshotStore,
};
use tokio::time::{Instant, timeout};

async fn bootstrapped_node() -> Arc<Node> {
    Arc::new(TestCluster::new().bootstrap(Arc::new(MemStore::new())).await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn barrier_view_includes_all_acknowledged_writes() {
    let node = bootstrapped_node().await;
    let acknowledged = Arc::new(AtomicU64::new(0));
    let done = Arc::new(AtomicBool::new(false));
    let readers: Vec<_> = (0..16)
        .map(|_| {
            let (node, acknowledged, done) =
                (Arc::clone(&node), Arc::clone(&acknowledged), Arc::clone(&done));
            tokio::spawn(async move {
                let mut count = 0u64;
                while !done.load(Ordering::SeqCst) {
                    let before = acknowledged.load(Ordering::SeqCst);
                    let view = node.barrier(test_deadline()).await.unwrap();
                    assert!(view.applied_index() >= before, "{} < {before}", view.applied_index());
                    count += 1;
                    // A sole voter returns without waiting, so yield to let the writer run.
                    tokio::task::yield_now().await;
                }
                count
            })
        })
        .collect();
    for number in 1..=500 {
        let (_, index) = node.propose(create_account(number)).await.unwrap();
        // The proposing node sees the account without a barrier.
        assert_eq!(creation_index(&node.view(), number), Some(index));
        acknowledged.store(index, Ordering::SeqCst);
    }
    done.store(true, Ordering::SeqCst);
    for reader in readers {
        assert!(reader.await.unwrap() > 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_without_commands_advance_the_applied_index() {
    let node = Node::start(
        TestCluster::new().options(Arc::new(MemStore::new()), SnapshotStore::in_memory()),
    )
    .await
    .unwrap();
    node.initialise().await.unwrap();
    // The log has only the membership at 0 and the leader's blank entry at 1. No call waits for the
    // blank entry, so poll for it.
    let moved = async {
        while node.barrier(test_deadline()).await.unwrap().applied_index() != 1 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(5), moved).await.unwrap();
    assert_eq!(node.status().applied_index, Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_fail_after_shutdown_instead_of_hanging() {
    let node = bootstrapped_node().await;
    node.shutdown().await.unwrap();
    assert!(timeout(Duration::from_secs(5), node.barrier(test_deadline())).await.unwrap().is_err());
    assert_eq!(node.propose(tick()).await.unwrap_err(), ProposeError::Stopped);
    let stopped = timeout(Duration::from_millis(200), node.wait_for_failure()).await;
    assert!(stopped.is_err(), "an orderly stop is no failure");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_consensus_stops_the_node() {
    let node = bootstrapped_node().await;
    node.panic_in_consensus().await;
    let stopped = timeout(Duration::from_secs(5), node.wait_for_failure()).await;
    assert!(stopped.is_ok(), "a node that can do nothing goes on");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_rejects_writes_but_serves_reads() {
    let free = Arc::new(AtomicU64::new(1000));
    let seen = Arc::clone(&free);
    let probe =
        move || Ok(DiskSpace { free_bytes: seen.load(Ordering::SeqCst), total_bytes: 10_000 });
    let cluster = TestCluster::new();
    let mut options = cluster.options(Arc::new(MemStore::new()), SnapshotStore::in_memory());
    options.disk_guard = DiskGuard::with_probe(probe, MinFreeSpace::Bytes(100));
    let node = Node::start(options).await.unwrap();
    node.initialise().await.unwrap();
    node.propose(cluster.init_command()).await.unwrap();

    free.store(99, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(600)).await;
    let refused = node.propose(tick()).await.unwrap_err();
    assert_eq!(refused, ProposeError::DiskFull);
    assert!(!refused.may_take_effect());
    assert!(node.status().disk_full);
    node.barrier(test_deadline()).await.unwrap();

    free.store(1000, Ordering::SeqCst);
    tokio::time::sleep(Duration::from_millis(600)).await;
    node.propose(tick()).await.unwrap();
}

/// Prints the barriers per second, which should be well above a hundred thousand.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement"]
async fn barriers_per_second() {
    let node = bootstrapped_node().await;
    for tasks in [1, 32, 256] {
        let began = Instant::now();
        let workers: Vec<_> = (0..tasks)
            .map(|_| {
                let node = Arc::clone(&node);
                tokio::spawn(async move {
                    let mut count = 0u64;
                    while began.elapsed() < Duration::from_secs(2) {
                        node.barrier(test_deadline()).await.unwrap();
                        count += 1;
                    }
                    count
                })
            })
            .collect();
        let mut total = 0;
        for worker in workers {
            total += worker.await.unwrap();
        }
        eprintln!("{tasks} tasks: {} barriers/s", total / 2);
    }
}
