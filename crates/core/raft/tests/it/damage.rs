//! When a disk loses or changes synced data, the node detects it or loses nothing acknowledged.

use std::fs::{self, File};
use std::ops::Bound;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fastrand::Rng;
use keystead_raft::traits::{Batch, Column, Order, Store};
use keystead_raft::{Node, OpenError, RocksStore, SimStore, SnapshotStore, StartError};
use tempfile::TempDir;

use crate::common::{TestCluster, check_state, create_account, test_deadline};

const FLIPS_PER_FILE: usize = 8;

/// A node's database as a killed process leaves it, and what was acknowledged.
struct KilledNode {
    cluster: TestCluster,
    folder: TempDir,
    acknowledged: Vec<(u64, u64)>,
}

impl KilledNode {
    /// Puts most of the data in table files, and the rest in the write-ahead log.
    async fn new() -> Self {
        let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
        let store = Arc::new(RocksStore::open(&folder.path().join("live")).unwrap());
        let node = cluster.bootstrap(Arc::<RocksStore>::clone(&store)).await;
        let mut acknowledged = Vec::new();
        for number in 1..=120 {
            let (_, index) = node.propose(create_account(number)).await.unwrap();
            acknowledged.push((number, index));
            if number % 40 == 0 && number < 120 {
                store.erase_obsolete_data().unwrap();
            }
        }
        copy_dir(&folder.path().join("live"), &folder.path().join("killed"));
        node.shutdown().await.unwrap();
        Self { cluster, folder, acknowledged }
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.folder.path().join("killed")).unwrap();
        let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    /// Returns whether a node starts on a damaged copy. If it does, checks that nothing is lost.
    async fn starts_after_damage(&self, file: &Path, damage: impl FnOnce(&File, u64)) -> bool {
        let damaged = TempDir::new_in(self.folder.path()).unwrap();
        copy_dir(&self.folder.path().join("killed"), damaged.path());
        let path = damaged.path().join(file.file_name().unwrap());
        let file = File::options().read(true).write(true).open(path).unwrap();
        damage(&file, file.metadata().unwrap().len());
        let Ok(store) = RocksStore::open(damaged.path()) else { return false };
        let store = Arc::new(store);
        let started = self.cluster.start(Arc::<RocksStore>::clone(&store)).await;
        let Ok(node) = started else {
            store.close().unwrap();
            return false;
        };
        check_state(
            &self.cluster,
            &node.barrier(test_deadline()).await.unwrap(),
            &self.acknowledged,
        );
        // No damage may stay hidden until a later read.
        for column in Column::ALL {
            let all = (Bound::Unbounded, Bound::Unbounded);
            store.scan(column, all, Order::Ascending, usize::MAX).unwrap();
        }
        node.shutdown().await.unwrap();
        true
    }
}

fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}

fn largest_file_matching<'a>(files: &'a [PathBuf], part: &str) -> &'a Path {
    let is_it = |path: &&PathBuf| path.file_name().unwrap().to_string_lossy().contains(part);
    files.iter().filter(is_it).max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bit_flips_cause_no_silent_data_loss() {
    let killed = KilledNode::new().await;
    let (mut rng, mut refused) = (Rng::with_seed(27), 0);
    for file in killed.files() {
        for _ in 0..FLIPS_PER_FILE {
            let started = killed.starts_after_damage(&file, |file, length| {
                if length == 0 {
                    return;
                }
                let (at, mut byte) = (rng.u64(0..length), [0]);
                file.read_exact_at(&mut byte, at).unwrap();
                file.write_all_at(&[byte[0] ^ (1 << rng.u32(0..8))], at).unwrap();
            });
            refused += usize::from(!started.await);
        }
    }
    assert!(refused > FLIPS_PER_FILE, "{refused} refused");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn truncated_files_are_detected_at_start() {
    let killed = KilledNode::new().await;
    let (mut rng, files) = (Rng::with_seed(28), killed.files());
    assert!(
        killed.starts_after_damage(largest_file_matching(&files, ".log"), |_, _| ()).await,
        "nothing is damaged"
    );
    for kind in [".log", "MANIFEST", ".sst", "CURRENT"] {
        let file = largest_file_matching(&files, kind);
        let mut refused = 0;
        for cut in 0..FLIPS_PER_FILE as u64 {
            let started = killed.starts_after_damage(file, |file, length| {
                let kept = if cut == 0 { 0 } else { rng.u64(0..length * 9 / 10) };
                file.set_len(kept).unwrap();
            });
            refused += usize::from(!started.await);
        }
        assert_eq!(refused, FLIPS_PER_FILE, "{kind}");
    }
}

#[test]
fn a_missing_file_is_damage_and_costs_no_other_file() {
    for kind in ["CURRENT", "MANIFEST"] {
        let folder = TempDir::new().unwrap();
        let (path, kept) = (folder.path().join("db"), folder.path().join("kept"));
        let (store, mut batch) = (RocksStore::open(&path).unwrap(), Batch::default());
        batch.put(Column::State, [1_u8], vec![2]);
        store.write(batch).unwrap();
        store.close().unwrap();
        let files = Vec::from_iter(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        let lost = largest_file_matching(&files, kind);
        fs::rename(lost, &kept).unwrap();
        for refused in
            [RocksStore::open_read_only(&path), RocksStore::open(&path), RocksStore::open(&path)]
        {
            assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{kind}: {refused:?}");
        }
        fs::rename(&kept, lost).unwrap();
        let store = RocksStore::open(&path).unwrap();
        assert_eq!(store.get(Column::State, &[1]).unwrap(), Some(vec![2]));
    }
}

/// A truncated MANIFEST lacks the last table files, and the write-ahead logs with their data are
/// already removed.
#[test]
fn truncated_manifest_is_detected_after_wal_removal() {
    let folder = TempDir::new().unwrap();
    let (live, killed) = (folder.path().join("live"), folder.path().join("killed"));
    let store = RocksStore::open(&live).unwrap();
    let logs = || {
        let names = fs::read_dir(&live).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_string_lossy().ends_with(".log")).collect::<Vec<_>>()
    };
    let first = logs();
    let mut number = 0u64;
    while logs().iter().any(|log| first.contains(log)) {
        let mut batch = Batch::default();
        batch.put(Column::State, number.to_be_bytes(), vec![0; 1 << 20]);
        store.write(batch).unwrap();
        number += 1;
        assert!(number < 1000, "the first write-ahead log stays");
    }
    copy_dir(&live, &killed);
    store.close().unwrap();
    let files: Vec<_> = fs::read_dir(&killed).unwrap().map(|entry| entry.unwrap().path()).collect();
    let list = File::options().write(true).open(largest_file_matching(&files, "MANIFEST")).unwrap();
    list.set_len(list.metadata().unwrap().len() - 1).unwrap();
    let refused = RocksStore::open(&killed);
    assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{refused:?}");
}

/// The machine may have stopped during a write, so only the loss of acknowledged data is an error.
#[tokio::test]
async fn start_fails_only_if_acknowledged_entries_are_lost() {
    let (cluster, disk) = (TestCluster::new(), Arc::new(SimStore::new()));
    let node = cluster.bootstrap(Arc::<SimStore>::clone(&disk)).await;
    let (_, index) = node.propose(create_account(1)).await.unwrap();
    let intact = cluster.start(Arc::new(disk.after_crash(0))).await.unwrap();
    check_state(&cluster, &intact.barrier(test_deadline()).await.unwrap(), &[(1, index)]);
    let refused = cluster.start(Arc::new(disk.after_damage(10))).await.err().unwrap();
    let StartError::Storage(why) = refused else { panic!("{refused}") };
    let text = format!("it had acknowledged the log up to entry {index}, but has it only up to ");
    assert!(why.to_string().contains(&text), "{why}");
    let _: (Node, Node) = (node, intact);
}

/// A damaged snapshot is ignored, and a new one is built.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_snapshot_file_is_ignored() {
    let (cluster, folder) = (TestCluster::new(), TempDir::new().unwrap());
    let snapshots = || SnapshotStore::open_dir(folder.path()).unwrap();
    let disk = Arc::new(SimStore::new());
    let node =
        Node::start(cluster.options(Arc::<SimStore>::clone(&disk), snapshots())).await.unwrap();
    node.initialise().await.unwrap();
    node.propose(cluster.init_command()).await.unwrap();
    node.trigger_snapshot().await.unwrap();
    while node.status().snapshot.is_none() {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    node.shutdown().await.unwrap();
    assert!(snapshots().current_digest().is_some());
    let path = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    let file = File::options().read(true).write(true).open(path).unwrap();
    let middle = file.metadata().unwrap().len() / 2;
    let mut byte = [0];
    file.read_exact_at(&mut byte, middle).unwrap();
    file.write_all_at(&[!byte[0]], middle).unwrap();
    assert_eq!(snapshots().current_digest(), None);

    let unverified = SnapshotStore::open_dir_unverified(folder.path()).unwrap();
    let node = Node::start(
        cluster.options(Arc::new(disk.after_crash(disk.unsynced_batch_count())), unverified),
    )
    .await
    .unwrap();
    let rebuilt = async {
        while !is_intact_copy(folder.path()) {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout_at(test_deadline(), rebuilt).await.expect("a new snapshot");
    node.shutdown().await.unwrap();
}

/// Opens a copy, because opening the directory would remove a draft that the node is writing.
fn is_intact_copy(folder: &Path) -> bool {
    let copy = TempDir::new().unwrap();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        // The node may have removed the file meanwhile.
        let _ = fs::copy(entry.path(), copy.path().join(entry.file_name()));
    }
    SnapshotStore::open_dir(copy.path()).unwrap().current_digest().is_some()
}
