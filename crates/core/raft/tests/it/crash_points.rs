//! Crashes the process at every named point, and compares the remaining state with an oracle.
//!
//! The parent starts this test binary as a child, which runs a workload and aborts at the point
//! that `KEYSTEAD_CRASH_AT` names. The child reports what was acknowledged. The parent opens the
//! directory and checks that everything acknowledged is there, that the state equals a replay of
//! its commands, and that the node can continue.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::Arc;

use crate::common::{
    TestCluster, check_state, create_account, creation_index, rows, test_deadline, wait_until,
};
use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal;
use keystead_raft::traits::{Batch, Column, Store};
use keystead_raft::{CRASH_POINTS, Node, NodeMetadata, RocksStore, SnapshotStore, Timings};
use tempfile::TempDir;

const FOLDER_VAR: &str = "KEYSTEAD_TEST_FOLDER";
const CRASH_AT_VAR: &str = "KEYSTEAD_CRASH_AT";
const ROUNDS: u64 = 12;
const CONCURRENT_PROPOSALS: u64 = 4;
const VOTE_KEY: [u8; 1] = [0x02];
const SIGABRT: i32 = 6;

/// A data directory with its seal file.
struct DataDir {
    path: PathBuf,
}

impl DataDir {
    fn create(path: &Path) -> Self {
        let this = Self { path: path.to_owned() };
        let root = RootKey::generate().unwrap();
        let seal = seal::file::create(&this.path.join("seal")).unwrap();
        let mut cluster = TestCluster::with_root_key(&root);
        let sealed = seal.wrap(&root, cluster.metadata.cluster_id).unwrap();
        cluster.metadata.wrapped_root_keys = vec![sealed];
        let store = this.open_store();
        cluster.metadata.write(&*store).unwrap();
        store.close().unwrap();
        fs::write(this.path.join("domain"), &cluster.wrapped_domain_key).unwrap();
        this
    }

    fn open_store(&self) -> Arc<dyn Store> {
        Arc::new(RocksStore::open(&self.path.join("db")).unwrap())
    }

    /// Unseals the root key from the unencrypted format, then starts the node.
    async fn start(&self) -> (TestCluster, Node) {
        let store = self.open_store();
        let format = NodeMetadata::read(&*store).unwrap().unwrap();
        let seal = seal::file::open(&self.path.join("seal")).unwrap();
        let root = seal.unwrap(&format.wrapped_root_keys[0], format.cluster_id).unwrap();
        let mut cluster = TestCluster::with_root_key(&root);
        cluster.metadata = format;
        cluster.wrapped_domain_key = fs::read(self.path.join("domain")).unwrap();
        cluster.timings =
            Timings { snapshot_threshold: 10, trailing_entries: 3, ..cluster.timings };
        let snapshots = SnapshotStore::open_dir(&self.path.join("snapshots")).unwrap();
        let node = Node::start(cluster.options(store, snapshots)).await.unwrap();
        (cluster, node)
    }

    fn report_path(&self) -> PathBuf {
        self.path.join("acknowledged")
    }

    /// Returns the account numbers and log indexes that the child reported as acknowledged.
    fn acknowledged_writes(&self) -> Vec<(u64, u64)> {
        let text = fs::read_to_string(self.report_path()).unwrap_or_default();
        let pairs = text.lines().map(|line| {
            let (number, index) = line.split_once(' ').unwrap();
            (number.parse().unwrap(), index.parse().unwrap())
        });
        pairs.collect::<BTreeMap<u64, u64>>().into_iter().collect()
    }

    fn run_child(&self, crash_at: Option<&str>) -> ExitStatus {
        let mut child = Command::new(std::env::current_exe().unwrap());
        child.args(["--exact", "crash_points::child", "--ignored", "--test-threads=1"]);
        child.env(FOLDER_VAR, &self.path).env_remove(CRASH_AT_VAR);
        if let Some(crash_at) = crash_at {
            child.env(CRASH_AT_VAR, crash_at);
        }
        let output = child.output().unwrap();
        let died = output.status.signal() == Some(SIGABRT);
        assert!(
            output.status.success() || died,
            "{}{}",
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr)
        );
        output.status
    }

    /// Starts a node on the data that the child left, and checks its state.
    async fn check_recovery(&self) {
        let acknowledged = self.acknowledged_writes();
        let (cluster, node) = self.start().await;
        if acknowledged.is_empty() {
            // The child may have crashed before it initialised the cluster or the Region.
            let _ = node.initialise().await;
            node.propose(cluster.init_command()).await.unwrap();
        }
        let view = node.barrier(test_deadline()).await.unwrap();
        check_state(&cluster, &view, &acknowledged);
        assert_eq!(node.status().applied_index, Some(view.applied_index()));

        let (_, index) = node.propose(create_account(1_000_000)).await.unwrap();
        let view = node.barrier(test_deadline()).await.unwrap();
        assert_eq!(creation_index(&view, 1_000_000), Some(index));
        node.shutdown().await.unwrap();

        // A second start finds the same rows, so recovery itself loses nothing.
        let (_, node) = self.start().await;
        assert_eq!(rows(&node.barrier(test_deadline()).await.unwrap()), rows(&view));
        node.shutdown().await.unwrap();
    }
}

/// Not a test: the child process that crashes.
#[test]
#[ignore = "the child process of the other tests"]
fn child() {
    let Some(path) = std::env::var_os(FOLDER_VAR) else { return };
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(workload(&DataDir { path: path.into() }));
}

async fn workload(folder: &DataDir) {
    let (cluster, node) = folder.start().await;
    let node = Arc::new(node);
    // An earlier child may have crashed before, between or after these two steps.
    let _ = node.initialise().await;
    if !node.barrier(test_deadline()).await.unwrap().is_initialised() {
        node.propose(cluster.init_command()).await.unwrap();
    }
    let mut report =
        fs::File::options().create(true).append(true).open(folder.report_path()).unwrap();
    for round in 0..ROUNDS {
        let proposals: Vec<_> = (1..=CONCURRENT_PROPOSALS)
            .map(|n| round * CONCURRENT_PROPOSALS + n)
            .map(|number| {
                let node = Arc::clone(&node);
                let proposed = async move { node.propose(create_account(number)).await };
                (number, tokio::spawn(proposed))
            })
            .collect();
        for (number, proposal) in proposals {
            proposal.await.unwrap().unwrap();
            let index = creation_index(&node.view(), number).unwrap();
            // One write call: the parent never sees half a line.
            report.write_all(format!("{number} {index}\n").as_bytes()).unwrap();
        }
    }
    // The snapshot and the purge run in the background, and have crash points too.
    wait_until(|| node.status().purged_index.is_some()).await;
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_writes_survive_every_crash_point() {
    for point in CRASH_POINTS.iter().filter(|point| !point.starts_with("install")) {
        for count in [1, 2, 3, 9] {
            let temporary = TempDir::new().unwrap();
            let folder = DataDir::create(temporary.path());
            let status = folder.run_child(Some(&format!("{point}:{count}")));
            let died = status.signal() == Some(SIGABRT);
            // The workload reaches every point at least once, and most points often.
            assert!(died || count > 1, "{point} was never reached");
            folder.check_recovery().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workload_completes_after_repeated_crashes() {
    let temporary = TempDir::new().unwrap();
    let folder = DataDir::create(temporary.path());
    let points = CRASH_POINTS.iter().filter(|point| !point.starts_with("install"));
    for (round, point) in points.enumerate() {
        folder.run_child(Some(&format!("{point}:{}", 2 + round % 5)));
    }
    assert!(folder.run_child(None).success());
    let (cluster, node) = folder.start().await;
    let acknowledged = folder.acknowledged_writes();
    assert_eq!(acknowledged.len() as u64, ROUNDS * CONCURRENT_PROPOSALS);
    let view = node.barrier(test_deadline()).await.unwrap();
    for (number, index) in acknowledged {
        assert_eq!(creation_index(&view, number), Some(index), "{number}");
    }
    assert_eq!(view.cluster_id(), Some(cluster.metadata.cluster_id));
    node.shutdown().await.unwrap();
}

/// A node that has a snapshot but no log or state installs the snapshot at start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_installation_is_repeated_after_a_crash() {
    let temporary = TempDir::new().unwrap();
    let made = DataDir::create(temporary.path());
    assert!(made.run_child(None).success());
    let aside = TempDir::new().unwrap();
    copy_files(&made.path.join("snapshots"), aside.path());
    let snapshots = SnapshotStore::open_dir(aside.path()).unwrap();
    let (index, _) = snapshots.current_digest().unwrap();
    let vote = made.open_store().get(Column::RaftMeta, &VOTE_KEY).unwrap().unwrap();
    let (cluster, node) = made.start().await;
    node.shutdown().await.unwrap();

    for point in CRASH_POINTS.iter().filter(|point| point.starts_with("install")) {
        let temporary = TempDir::new().unwrap();
        let folder = DataDir { path: temporary.path().to_owned() };
        for name in ["seal", "domain"] {
            fs::copy(made.path.join(name), folder.path.join(name)).unwrap();
        }
        copy_files(aside.path(), &folder.path.join("snapshots"));
        let store = folder.open_store();
        // A node saves the leader's vote before it accepts a snapshot.
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, VOTE_KEY, vote.clone());
        store.write(batch).unwrap();
        cluster.metadata.write(&*store).unwrap();
        store.close().unwrap();

        let died = folder.run_child(Some(&format!("{point}:1"))).signal() == Some(SIGABRT);
        assert!(died, "{point} was never reached");
        let (_, node) = folder.start().await;
        let view = node.barrier(test_deadline()).await.unwrap();
        assert!(view.applied_index() >= index);
        let covered: Vec<_> =
            made.acknowledged_writes().into_iter().filter(|(_, at)| *at <= index).collect();
        assert!(!covered.is_empty());
        check_state(&cluster, &view, &covered);
        node.shutdown().await.unwrap();
    }
}

fn copy_files(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}
