//! Changes that arrive together are stored together, and a restart finds exactly their state.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use futures::future::try_join_all;
use keystead_raft::traits::{Column, Order, Store};
use keystead_raft::{Node, SimStore};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{CommandAudit, RaiseVersion, ReleaseChanges};
use keystead_state_machine::{Command, ROW_BUNDLES_VERSION, is_change_record};

use crate::common::{TestCluster, command, is_done, rows, tick};

struct Site {
    cluster: TestCluster,
    store: Arc<SimStore>,
    node: Node,
}

impl Site {
    async fn start(version: u32) -> Self {
        let (cluster, store) = (TestCluster::new(), Arc::new(SimStore::new()));
        let node = cluster.bootstrap(store.clone()).await;
        let site = Self { cluster, store, node };
        site.raise_version(version).await;
        site
    }

    async fn raise_version(&self, version: u32) {
        let raise = command(Operation::RaiseVersion(RaiseVersion { version }));
        self.node.propose(Command { version, ..raise }).await.unwrap();
        assert_eq!(self.node.view().cluster_version(), version);
    }

    async fn make_changes(&self, count: u64) {
        let change = |number: u64| {
            let records = vec![number.to_string().into()];
            let audit = Some(CommandAudit { records, ..CommandAudit::default() });
            self.node.propose(Command { audit, ..tick() })
        };
        try_join_all((0..count).map(change)).await.unwrap();
    }

    async fn release(&self, through: u64) {
        let release = Operation::ReleaseChanges(ReleaseChanges { through, members: Vec::new() });
        assert!(is_done(&self.node.propose(command(release)).await.unwrap().0));
    }

    /// Waits until the rows are written. Returns how many of them have records of changes.
    async fn stored_rows_of_changes(&self) -> usize {
        tokio::time::sleep(Duration::from_millis(1001)).await;
        let all = (Bound::Unbounded, Bound::Unbounded);
        let stored = self.store.scan(Column::State, all, Order::Ascending, usize::MAX).unwrap();
        stored.iter().filter(|(key, _)| key.get(..9).is_some_and(is_change_record)).count()
    }
}

#[tokio::test(start_paused = true)]
async fn records_share_rows_only_once_no_earlier_release_can_run() {
    // The first number is 1, so the first group is not whole.
    for (version, expected) in [(ROW_BUNDLES_VERSION - 1, 175), (ROW_BUNDLES_VERSION, 15 + 10)] {
        let site = Site::start(version).await;
        site.make_changes(175).await;
        assert_eq!(site.stored_rows_of_changes().await, expected);
        site.release(175).await;
        assert_eq!(site.stored_rows_of_changes().await, 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_finds_the_same_records_after_any_changes_and_releases() {
    for seed in 0..3 {
        let (site, mut random) = (Site::start(ROW_BUNDLES_VERSION - 1).await, Rng::with_seed(seed));
        for step in 0..30 {
            if step == 5 {
                site.raise_version(ROW_BUNDLES_VERSION).await;
            }
            site.make_changes(random.u64(..70)).await;
            let audit = site.node.view().audit().clone();
            if random.bool() {
                site.release(random.u64(audit.released_through()..=audit.last_change())).await;
            }
            tokio::time::sleep(Duration::from_millis(random.u64(..1500))).await;

            let disk = site.store.after_crash(random.usize(..=site.store.unsynced_batch_count()));
            let restarted = site.cluster.start(Arc::new(disk)).await.unwrap();
            assert!(rows(&restarted.view()) == rows(&site.node.view()), "seed {seed}, step {step}");
            assert_eq!(restarted.view().digest(), site.node.view().digest());
            restarted.shutdown().await.unwrap();
        }
    }
}
