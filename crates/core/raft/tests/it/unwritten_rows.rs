//! Changed rows wait before they are written, and no crash can tell.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use keystead_raft::traits::{Column, Order, Store};
use keystead_raft::{Node, SimStore, SnapshotStore, offline};
use keystead_state_machine::proto::command::Operation;

use crate::common::{TestCluster, check_state, create_account, rows};

/// A node whose ten accounts are only in its log.
struct Waiting {
    cluster: TestCluster,
    store: Arc<SimStore>,
    node: Node,
    acknowledged: Vec<(u64, u64)>,
}

impl Waiting {
    async fn start() -> Self {
        let (cluster, store) = (TestCluster::new(), Arc::new(SimStore::new()));
        let (node, mut acknowledged) = (cluster.bootstrap(store.clone()).await, Vec::new());
        for number in 1..=10 {
            acknowledged.push((number, node.propose(create_account(number)).await.unwrap().1));
        }
        let waiting = Self { cluster, store, node, acknowledged };
        assert!(waiting.unwritten_rows() >= 10);
        waiting
    }

    /// The disk after a kill, which loses no write.
    fn disk(&self) -> Arc<dyn Store> {
        Arc::new(self.store.after_crash(self.store.unsynced_batch_count()))
    }

    fn unwritten_rows(&self) -> usize {
        let all = (Bound::Unbounded, Bound::Unbounded);
        let stored = self.disk().scan(Column::State, all, Order::Ascending, usize::MAX).unwrap();
        let is_missing = |key: &Vec<u8>| stored.iter().all(|(other, _)| other != key);
        rows(&self.node.view()).iter().filter(|(key, _)| is_missing(key)).count()
    }
}

#[tokio::test(start_paused = true)]
async fn a_power_failure_loses_no_change_whose_rows_wait() {
    let Waiting { cluster, store, acknowledged, .. } = &Waiting::start().await;
    for survivors in 0..=store.unsynced_batch_count() {
        let node = cluster.start(Arc::new(store.after_crash(survivors))).await.unwrap();
        check_state(cluster, &node.view(), acknowledged);
    }
}

#[tokio::test(start_paused = true)]
async fn recovery_knows_that_changes_whose_rows_wait_are_committed() {
    let waiting = Waiting::start().await;
    let TestCluster { metadata, keyring, .. } = waiting.cluster.clone();
    let found = offline::read(&metadata, &waiting.disk(), SnapshotStore::in_memory(), keyring);
    let found = found.unwrap();
    check_state(&waiting.cluster, &found.view, &waiting.acknowledged);
    assert_eq!(found.known_committed_index, waiting.node.view().applied_index());
}

#[tokio::test(start_paused = true)]
async fn rows_are_written_before_the_log_is_purged() {
    let waiting = Waiting::start().await;
    waiting.node.trigger_snapshot().await.unwrap();
    tokio::time::sleep(Duration::from_millis(10)).await;
    assert_eq!(waiting.node.status().purged_index, Some(waiting.node.view().applied_index()));
    // This start has no snapshot.
    let node = waiting.cluster.start(waiting.disk()).await.unwrap();
    check_state(&waiting.cluster, &node.view(), &waiting.acknowledged);
}

#[tokio::test(start_paused = true)]
async fn rows_are_written_within_a_second() {
    let waiting = Waiting::start().await;
    tokio::time::sleep(Duration::from_millis(1001)).await;
    assert_eq!(waiting.unwritten_rows(), 0);
}

#[tokio::test(start_paused = true)]
async fn rows_are_written_at_a_stop() {
    let waiting = Waiting::start().await;
    waiting.node.shutdown().await.unwrap();
    assert_eq!(waiting.unwritten_rows(), 0);
}

#[tokio::test(start_paused = true)]
async fn rows_are_written_when_they_are_large() {
    let (waiting, mut command) = (Waiting::start().await, create_account(11));
    if let Some(Operation::CreateAccount(account)) = &mut command.operation {
        account.sealed_secret = vec![0; 512 << 10];
    }
    waiting.node.propose(command).await.unwrap();
    assert_eq!(waiting.unwritten_rows(), 0);
}
