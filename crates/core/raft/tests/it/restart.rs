//! A restarted node has the state that it had before.

use std::fs;
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;

use crate::common::{
    TestCluster, check_state, create_account, is_done, rows, test_deadline, wait_until,
};
use keystead_raft::traits::Store;
use keystead_raft::{
    Node, OpenError, ProposeError, RocksStore, SnapshotStore, StartError, Timings,
};
use tempfile::TempDir;

fn open_stores(folder: &Path) -> (Arc<dyn Store>, SnapshotStore) {
    let store = RocksStore::open(&folder.join("db")).unwrap();
    (Arc::new(store), SnapshotStore::open_dir(&folder.join("snapshots")).unwrap())
}

async fn start(cluster: &TestCluster, folder: &Path) -> Node {
    let (store, snapshots) = open_stores(folder);
    Node::start(cluster.options(store, snapshots)).await.unwrap()
}

async fn bootstrap(cluster: &TestCluster, folder: &Path) -> Node {
    let node = start(cluster, folder).await;
    node.initialise().await.unwrap();
    node.propose(cluster.init_command()).await.unwrap();
    node
}

async fn create_accounts(node: &Node, numbers: std::ops::Range<u64>) -> Vec<(u64, u64)> {
    let mut acknowledged = Vec::new();
    for number in numbers {
        let (_, index) = node.propose(create_account(number)).await.unwrap();
        acknowledged.push((number, index));
    }
    acknowledged
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_survives_a_restart() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = bootstrap(&cluster, folder.path()).await;
    let mut acknowledged = create_accounts(&node, 1..20).await;
    let before = node.barrier(test_deadline()).await.unwrap();
    node.shutdown().await.unwrap();

    let node = start(&cluster, folder.path()).await;
    assert_eq!(rows(&node.barrier(test_deadline()).await.unwrap()), rows(&before));
    acknowledged.extend(create_accounts(&node, 20..30).await);
    check_state(&cluster, &node.view(), &acknowledged);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retried_requests_are_applied_once_across_a_restart() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = bootstrap(&cluster, folder.path()).await;
    let acknowledged = create_accounts(&node, 1..100).await;
    let before = rows(&node.barrier(test_deadline()).await.unwrap());
    node.shutdown().await.unwrap();

    let node = start(&cluster, folder.path()).await;
    for number in 1..100 {
        let (outcome, _) = node.propose(create_account(number)).await.unwrap();
        assert!(is_done(&outcome), "{outcome:?}");
    }
    assert_eq!(rows(&node.view()), before);
    check_state(&cluster, &node.view(), &acknowledged);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_survives_a_restart_with_a_purged_log() {
    let (mut cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    cluster.timings = Timings { snapshot_threshold: 8, trailing_entries: 3, ..cluster.timings };
    let node = bootstrap(&cluster, folder.path()).await;
    let mut acknowledged = create_accounts(&node, 1..60).await;
    // No snapshot begins while a slow one is written, and only further entries cause the next one.
    let deadline = test_deadline();
    while node.status().purged_index.is_none_or(|purged| purged <= 40) {
        assert!(tokio::time::Instant::now() < deadline, "the log was not purged");
        let number = acknowledged.len() as u64 + 1;
        acknowledged.extend(create_accounts(&node, number..number + 1).await);
    }
    node.shutdown().await.unwrap();

    let node = start(&cluster, folder.path()).await;
    check_state(&cluster, &node.barrier(test_deadline()).await.unwrap(), &acknowledged);
    assert!(node.status().snapshot.is_some());
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_snapshot_is_rebuilt() {
    let (mut cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    cluster.timings = Timings { snapshot_threshold: 8, trailing_entries: 3, ..cluster.timings };
    let node = bootstrap(&cluster, folder.path()).await;
    let acknowledged = create_accounts(&node, 1..30).await;
    wait_until(|| node.status().purged_index.is_some()).await;
    node.shutdown().await.unwrap();

    // A snapshot that was being written at shutdown may still create its file, so retry.
    let snapshots = folder.path().join("snapshots");
    wait_until(|| fs::remove_dir_all(&snapshots).is_ok()).await;
    let node = start(&cluster, folder.path()).await;
    check_state(&cluster, &node.barrier(test_deadline()).await.unwrap(), &acknowledged);
    assert!(node.status().snapshot.is_some());
    node.shutdown().await.unwrap();
}

#[test]
fn a_lock_file_that_cannot_be_opened_is_not_blamed_on_another_process() {
    let folder = TempDir::new().unwrap();
    // Permissions would not stop a test that runs as root.
    fs::create_dir(folder.path().join("LOCK")).unwrap();
    let refused = RocksStore::open(folder.path());
    assert!(matches!(&refused, Err(OpenError::Io { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_store_cannot_be_opened_again() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = start(&cluster, folder.path()).await;
    let second = RocksStore::open(&folder.path().join("db"));
    assert!(matches!(&second, Err(OpenError::InUse(_))), "{second:?}");
    assert!(second.unwrap_err().to_string().contains("another keystead process"));
    node.shutdown().await.unwrap();
    start(&cluster, folder.path()).await.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_fails_with_the_wrong_root_key() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = bootstrap(&cluster, folder.path()).await;
    node.shutdown().await.unwrap();

    let (store, snapshots) = open_stores(folder.path());
    let other = TestCluster { metadata: cluster.metadata.clone(), ..TestCluster::new() };
    let refused = Node::start(other.options(store, snapshots)).await;
    assert!(matches!(refused, Err(StartError::Storage(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn start_fails_with_the_state_of_another_cluster() {
    let (mut cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = bootstrap(&cluster, folder.path()).await;
    node.shutdown().await.unwrap();

    cluster.metadata.cluster_id = keystead_types::ClusterId::new([8; 16]);
    let (store, snapshots) = open_stores(folder.path());
    let refused = Node::start(cluster.options(store, snapshots)).await;
    assert!(matches!(refused, Err(StartError::StateOfOtherCluster { .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graceful_shutdown_under_load_loses_no_acknowledged_write() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = Arc::new(bootstrap(&cluster, folder.path()).await);
    let proposals: Vec<_> = (1..=300)
        .map(|number| {
            let node = Arc::clone(&node);
            let proposed = async move { node.propose(create_account(number)).await };
            (number, tokio::spawn(proposed))
        })
        .collect();
    tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    node.shutdown().await.unwrap();
    assert_eq!(node.status().failure, None);
    let mut acknowledged = Vec::new();
    for (number, proposal) in proposals {
        match proposal.await.unwrap() {
            Ok((_, index)) => acknowledged.push((number, index)),
            Err(error) => assert_eq!(error, ProposeError::Stopped),
        }
    }

    let node = start(&cluster, folder.path()).await;
    check_state(&cluster, &node.barrier(test_deadline()).await.unwrap(), &acknowledged);
    node.shutdown().await.unwrap();
}

/// RocksDB's default would stop reading at the damage and silently lose the rest.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_in_the_middle_of_the_write_ahead_log_is_detected() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let node = bootstrap(&cluster, folder.path()).await;
    create_accounts(&node, 1..200).await;
    // Copy the files before the shutdown, which would clean them up.
    let copy = TempDir::new().unwrap();
    for entry in fs::read_dir(folder.path().join("db")).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, copy.path().join(path.file_name().unwrap())).unwrap();
    }
    node.shutdown().await.unwrap();

    damage_middle_of_wal(copy.path());
    let refused = RocksStore::open(copy.path());
    assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{refused:?}");
}

fn damage_middle_of_wal(folder: &Path) {
    let logs = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let log = logs
        .filter(|path| path.extension().is_some_and(|suffix| suffix == "log"))
        .max_by_key(|path| fs::metadata(path).unwrap().len())
        .unwrap();
    let mut file = fs::File::options().read(true).write(true).open(log).unwrap();
    let middle = file.metadata().unwrap().len() / 2;
    let mut bytes = [0; 8];
    file.seek(SeekFrom::Start(middle)).unwrap();
    file.read_exact(&mut bytes).unwrap();
    file.seek(SeekFrom::Start(middle)).unwrap();
    file.write_all(&bytes.map(|byte| byte ^ 0xff)).unwrap();
}
