//! Deleted data is erased from the disk. The tests search all files for its encrypted bytes.

use std::fs;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::common::{TestCluster, command, create_account, is_done, rows, test_deadline};
use keystead_raft::traits::{Column, Order, Store};
use keystead_raft::{EraseError, MinFreeSpace, Node, RocksStore, SnapshotStore};
use keystead_state_machine::Command;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{
    CreateKey, DeleteMaterial, ImportMaterial, KeyRef, MaterialRecord, RecordErased, outcome,
};
use keystead_types::{KeySpec, KeyUsage, Origin};
use tempfile::TempDir;

const KEY_ID: [u8; 16] = [0x4b; 16];
/// The first byte of the row key of a KMS key.
const KEY_ROW_PREFIX: u8 = 0x15;

fn key_ref() -> Option<KeyRef> {
    Some(KeyRef { id: KEY_ID.to_vec(), multi_region: false })
}

/// Returns a command that counts as authorised on any View.
fn authorised_command(operation: Operation) -> Command {
    Command { authorised_at: u64::MAX, ..command(operation) }
}

fn create_key() -> Command {
    authorised_command(Operation::CreateKey(CreateKey {
        key: key_ref(),
        account: 1,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin: Origin::External.code().into(),
        ..CreateKey::default()
    }))
}

fn import_material() -> Command {
    authorised_command(Operation::ImportMaterial(ImportMaterial {
        key: key_ref(),
        material: Some(MaterialRecord {
            id: vec![7; 32],
            wrapped: vec![8; 96],
            origin: Origin::External.code().into(),
            ..MaterialRecord::default()
        }),
        token_expires_ms: u64::MAX,
        ..ImportMaterial::default()
    }))
}

/// Returns the command that makes the state start tracking deletions that need erasure.
fn track_erasures() -> Command {
    authorised_command(Operation::RecordErased(RecordErased::default()))
}

fn delete_material() -> Command {
    let material_id = Vec::new();
    authorised_command(Operation::DeleteMaterial(DeleteMaterial { key: key_ref(), material_id }))
}

/// All values of a column.
fn column_rows(store: &dyn Store, column: Column) -> Vec<(Vec<u8>, Vec<u8>)> {
    let all = (Bound::Unbounded, Bound::Unbounded);
    store.scan(column, all, Order::Ascending, usize::MAX).unwrap()
}

/// Counts the files under a directory that contain these bytes.
fn count_files_containing(folder: &Path, bytes: &[u8]) -> usize {
    let mut count = 0;
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            count += count_files_containing(&path, bytes);
        } else {
            let held = fs::read(&path).unwrap_or_default();
            count += usize::from(held.windows(bytes.len()).any(|window| window == bytes));
        }
    }
    count
}

struct Disk {
    cluster: TestCluster,
    dir: TempDir,
}

impl Disk {
    fn open(&self) -> (Arc<dyn Store>, SnapshotStore) {
        let store = RocksStore::open(&self.dir.path().join("db")).unwrap();
        let snapshots = SnapshotStore::open_dir(&self.dir.path().join("snapshots")).unwrap();
        (Arc::new(store), snapshots)
    }

    fn count_files_containing(&self, bytes: &[u8]) -> usize {
        count_files_containing(self.dir.path(), bytes)
    }

    /// Returns some bytes from the middle of the snapshot, which holds the encrypted key.
    fn snapshot_sample(&self) -> Vec<u8> {
        let mut files = fs::read_dir(self.dir.path().join("snapshots")).unwrap();
        let snapshot = fs::read(files.next().unwrap().unwrap().path()).unwrap();
        let middle = snapshot.len() / 2;
        snapshot[middle..middle + 48].to_vec()
    }
}

async fn propose_ok(node: &Node, command: Command) -> u64 {
    let (outcome, index) = node.propose(command).await.unwrap();
    assert!(!matches!(outcome.result, Some(outcome::Result::Rejected(_))), "{outcome:?}");
    index
}

async fn build_snapshot(node: &Node, least: u64) {
    node.trigger_snapshot().await.unwrap();
    while node.status().snapshot.is_none_or(|(index, _)| index < least) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erase_removes_deleted_key_material_from_all_files() {
    let disk = Disk { cluster: TestCluster::new(), dir: TempDir::new().unwrap() };
    let (store, snapshots) = disk.open();
    let node = Node::start(disk.cluster.options(store.clone(), snapshots)).await.unwrap();
    node.initialise().await.unwrap();
    propose_ok(&node, disk.cluster.init_command()).await;
    propose_ok(&node, track_erasures()).await;
    propose_ok(&node, create_account(1)).await;
    propose_ok(&node, create_key()).await;
    let imported = propose_ok(&node, import_material()).await;

    let key_row = |store: &dyn Store| {
        let found =
            column_rows(store, Column::State).into_iter().find(|(key, _)| key[0] == KEY_ROW_PREFIX);
        found.unwrap().1
    };
    let entry = column_rows(&*store, Column::RaftLog).pop().unwrap().1;
    build_snapshot(&node, imported).await;
    let row = key_row(&*store);
    let snapshotted = disk.snapshot_sample();
    let lost = propose_ok(&node, delete_material()).await;
    assert_eq!(node.view().erasures().last_deletion_index(), lost);
    for (bytes, what) in [(&row, "row"), (&entry, "log entry"), (&snapshotted, "snapshot")] {
        assert!(disk.count_files_containing(bytes) > 0, "the {what} is there before");
    }

    // Data written during the erasure is kept.
    let writing = async {
        for number in 2..200 {
            assert!(is_done(&node.propose(create_account(number)).await.unwrap().0));
        }
    };
    let (erased, ()) = tokio::join!(node.erase_through(lost), writing);
    erased.unwrap();
    for (bytes, what) in [(&row, "row"), (&entry, "log entry"), (&snapshotted, "snapshot")] {
        assert_eq!(disk.count_files_containing(bytes), 0, "the {what} is gone");
    }
    assert!(disk.count_files_containing(&key_row(&*store)) > 0, "the key is there");
    node.erase_through(lost).await.unwrap();

    let before = rows(&node.barrier(test_deadline()).await.unwrap());
    node.shutdown().await.unwrap();
    drop(node);
    drop(store);
    let (store, snapshots) = disk.open();
    let node = Node::start(disk.cluster.options(store, snapshots)).await.unwrap();
    assert_eq!(rows(&node.barrier(test_deadline()).await.unwrap()), before);
    node.shutdown().await.unwrap();
    assert_eq!(disk.count_files_containing(&row), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erase_fails_on_a_full_disk() {
    let disk = Disk { cluster: TestCluster::new(), dir: TempDir::new().unwrap() };
    let (store, snapshots) = disk.open();
    let mut options = disk.cluster.options(store, snapshots);
    let space = || Ok(keystead_raft::DiskSpace { free_bytes: 1, total_bytes: 100 });
    options.disk_guard = keystead_raft::DiskGuard::with_probe(space, MinFreeSpace::Bytes(10));
    let node = Node::start(options).await.unwrap();
    assert!(matches!(node.erase_through(0).await, Err(EraseError::DiskFull)));
    node.shutdown().await.unwrap();
}
