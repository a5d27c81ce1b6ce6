//! Tests of known Raft pitfalls ("traps"). The tests here need the crate's internals. The rest are
//! in `tests/it/traps.rs`.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::{Bound, Range};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_crypto::seal::{Seal, WrappedRootKey};
use keystead_state_machine::View;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{Command, CreateAccount, DomainKeyRecord, Initialise};
use keystead_types::{ClusterId, NodeId};
use openraft::EntryPayload;
use openraft::raft::VoteRequest;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine};
use openraft::vote::RaftLeaderId;
use prost::Message;

use crate::codec::Codec;
use crate::health::Health;
use crate::log::LogStore;
use crate::machine::{Machine, SnapshotStore};
use crate::single_node::start_empty_node;
use crate::snapshot_data::SnapshotData;
use crate::store::{MemStore, SimStore};
use crate::traits::{Column, ConnectionPurpose, NoPeers, Order, Store, SystemClock, Transport};
use crate::types::{
    AppendRequest, Entry, IoFlushed, LeaderId, LogId, Proposal, SnapshotMeta, Vote,
};

fn log_id(index: u64) -> LogId {
    LogId::new(LeaderId::new(1, 1), index)
}

fn proposal(index: u64, sealed: Vec<u8>) -> Entry {
    let proposal = Proposal { id: [index as u8; 16], sealed: Bytes::from(sealed) };
    Entry { log_id: log_id(index), payload: EntryPayload::Normal(proposal) }
}

struct Fixture {
    machine: Machine,
    codec: Codec,
    keyring: Arc<Keyring>,
    store: Arc<SimStore>,
}

impl Fixture {
    async fn new(keyring: Arc<Keyring>, cluster: u8) -> Self {
        let codec = Codec::new(Arc::clone(&keyring), ClusterId::new([cluster; 16]));
        let store = Arc::new(SimStore::new());
        let machine = open_machine(&store, &codec).await.unwrap();
        Self { machine, codec, keyring, store }
    }

    async fn with_root_key(root: &RootKey) -> Self {
        Self::new(Arc::new(Keyring::new(root).unwrap()), 7).await
    }

    async fn with_accounts(count: u64) -> Self {
        let mut fixture = Self::with_root_key(&RootKey::generate().unwrap()).await;
        fixture.initialise(&[]).await;
        for account in 1..=count {
            let access_key_id = format!("AK{account}");
            let sealed_secret = vec![1; 1000];
            let operation =
                CreateAccount { account, access_key_id, sealed_secret, service: String::new() };
            fixture.apply(account, Operation::CreateAccount(operation)).await;
        }
        fixture
    }

    async fn initialise(&mut self, sealed_roots: &[WrappedRootKey]) {
        let wrapped = self.keyring.wrap_domain_key(&DomainKey::generate(1).unwrap()).unwrap();
        let initialise = Initialise {
            cluster_id: self.codec.cluster_id().bytes().to_vec(),
            region: "eu-central-1".into(),
            sealed_roots: sealed_roots.iter().cloned().map(Into::into).collect(),
            domain_key: Some(DomainKeyRecord { epoch: 1, wrapped, created_ms: 0, index: 0 }),
        };
        self.apply(0, Operation::Initialise(initialise)).await;
    }

    async fn apply(&mut self, index: u64, operation: Operation) {
        self.apply_command(index, Command { operation: Some(operation), ..Command::default() })
            .await;
    }

    async fn apply_command(&mut self, index: u64, command: Command) {
        let command = Command { version: 1, time_ms: 1, ..command };
        let id = [index as u8; 16];
        let sealed = self.codec.encrypt_command(&id, &command.encode_to_vec()).unwrap();
        let entry = proposal(index, sealed);
        self.machine.apply(stream::iter([Ok((entry, None))])).await.unwrap();
    }

    fn view(&self) -> Arc<View> {
        self.machine.publisher().view()
    }

    async fn snapshot(&mut self) -> (SnapshotMeta, Vec<u8>) {
        let mut builder = self.machine.try_create_snapshot_builder(true).await.unwrap();
        let snapshot = builder.build_snapshot().await.unwrap();
        let mut bytes = Vec::new();
        snapshot.snapshot.reader().read_to_end(&mut bytes).unwrap();
        (snapshot.meta, bytes)
    }
}

async fn open_machine(store: &Arc<SimStore>, codec: &Codec) -> io::Result<Machine> {
    open_machine_with_snapshots(store, codec, SnapshotStore::in_memory()).await
}

async fn open_machine_with_snapshots(
    store: &Arc<SimStore>,
    codec: &Codec,
    snapshots: SnapshotStore,
) -> io::Result<Machine> {
    let store: Arc<dyn Store> = Arc::<SimStore>::clone(store);
    let opened = Machine::open(store, codec.clone(), Health::new(), Arc::new(snapshots)).await;
    opened.map(|(machine, _)| machine)
}

fn rows(view: &View) -> Vec<(Vec<u8>, Vec<u8>)> {
    view.rows().collect()
}

#[tokio::test]
async fn trap_12_snapshot_must_match_its_metadata_and_cluster() {
    let mut source = Fixture::with_accounts(5).await;
    let (meta, bytes) = source.snapshot().await;
    let mut target = Fixture::new(Arc::clone(&source.keyring), 7).await;
    let later = SnapshotMeta { last_log_id: Some(log_id(99)), ..meta.clone() };
    let data = SnapshotData::from_bytes(bytes.clone());
    let refused = target.machine.install_snapshot(&later, data.clone()).await.unwrap_err();
    assert!(refused.to_string().contains("covers"), "{refused}");
    assert!(!target.view().is_initialised(), "nothing has changed");

    let mut foreign = Fixture::new(Arc::clone(&source.keyring), 8).await;
    let refused = foreign.machine.install_snapshot(&meta, data.clone()).await.unwrap_err();
    assert!(refused.to_string().contains("belongs to cluster"), "{refused}");

    target.machine.install_snapshot(&meta, data).await.unwrap();
    assert_eq!(rows(&target.view()), rows(&source.view()));
    // The state is durable without any further sync.
    let crashed = Arc::new(target.store.after_crash(0));
    let mut back = open_machine(&crashed, &target.codec).await.unwrap();
    assert_eq!(rows(&back.publisher().view()), rows(&source.view()));
    assert_eq!(back.applied_state().await.unwrap().0, meta.last_log_id);
}

#[tokio::test]
async fn request_deduplication_survives_snapshot_installation() {
    let create = CreateAccount {
        account: 6,
        access_key_id: "AK6".into(),
        sealed_secret: vec![1; 60],
        service: String::new(),
    };
    let request = Command {
        request_id: vec![1; 32],
        operation: Some(Operation::CreateAccount(create)),
        ..Command::default()
    };
    let mut source = Fixture::with_accounts(5).await;
    source.apply_command(6, request.clone()).await;
    let (meta, bytes) = source.snapshot().await;
    let mut target = Fixture::new(Arc::clone(&source.keyring), 7).await;
    target.machine.install_snapshot(&meta, SnapshotData::from_bytes(bytes)).await.unwrap();
    let before = rows(&target.view());
    target.machine = open_machine(&target.store, &target.codec).await.unwrap();
    for index in 7..9 {
        // A second execution would be rejected, and the stored rejection would change the rows.
        target.apply_command(index, request.clone()).await;
        assert_eq!(rows(&target.view()), before);
    }
    target.apply_command(9, Command { request_id: vec![2; 32], ..request }).await;
    assert_ne!(rows(&target.view()), before);
}

#[tokio::test]
async fn a_damaged_snapshot_changes_nothing() {
    let mut source = Fixture::with_accounts(2).await;
    let (meta, bytes) = source.snapshot().await;
    let mut target = Fixture::new(Arc::clone(&source.keyring), 7).await;
    let mut damaged: Vec<Vec<u8>> = (0..bytes.len())
        .step_by(7)
        .map(|at| {
            let mut copy = bytes.clone();
            copy[at] ^= 1 << (at % 8);
            copy
        })
        .collect();
    damaged.extend((0..bytes.len()).step_by(11).map(|end| bytes[..end].to_vec()));
    damaged.push([&bytes[..], b"x"].concat());
    for bytes in damaged {
        let refused = target.machine.install_snapshot(&meta, SnapshotData::from_bytes(bytes)).await;
        assert!(refused.is_err());
    }
    assert!(!target.view().is_initialised());
    target.machine.install_snapshot(&meta, SnapshotData::from_bytes(bytes)).await.unwrap();
    assert_eq!(rows(&target.view()), rows(&source.view()));
}

/// A node that missed a root key rotation cannot install a newer snapshot. It stores the snapshot's
/// wrapped root keys for its next start, but only if the snapshot is undamaged.
#[tokio::test]
async fn damaged_snapshot_does_not_replace_the_wrapped_root_keys() {
    let root = RootKey::generate().unwrap();
    let [mut source, mut target] =
        [Fixture::with_root_key(&root).await, Fixture::with_root_key(&root).await];
    let next = Arc::new(source.keyring.generate_next_root_key().unwrap());
    let cluster = source.codec.cluster_id();
    let sealed = [Seal::in_memory().unwrap().wrap(&next, cluster).unwrap()];
    source.keyring.add_pending_root_key(next, sealed.to_vec());
    source.initialise(&sealed).await;
    let (meta, bytes) = source.snapshot().await;
    let seals = |fixture: &Fixture| {
        let all = (Bound::Unbounded, Bound::Unbounded);
        fixture.store.scan(Column::RaftMeta, all, Order::Ascending, usize::MAX).unwrap()
    };
    let before = seals(&target);
    let end = bytes.len() - 1;
    let damaged = [&bytes[..end], &[bytes[end] ^ 1]].concat();
    for (bytes, kept) in [(damaged, false), (bytes, true)] {
        let data = SnapshotData::from_bytes(bytes);
        target.machine.install_snapshot(&meta, data).await.unwrap_err();
        assert_eq!(seals(&target) != before, kept);
    }
}

/// The root key may be rotated between taking a snapshot's View and writing the snapshot.
#[tokio::test]
async fn snapshot_is_encrypted_with_the_root_key_in_its_header() {
    let root = RootKey::generate().unwrap();
    let [mut source, mut target] =
        [Fixture::with_root_key(&root).await, Fixture::with_root_key(&root).await];
    let (cluster, seal) = (source.codec.cluster_id(), Seal::in_memory().unwrap());
    source.initialise(&[seal.wrap(&root, cluster).unwrap()]).await;
    let next = Arc::new(source.keyring.generate_next_root_key().unwrap());
    let sealed = [seal.wrap(&next, cluster).unwrap()];
    source.keyring.add_pending_root_key(next, sealed.to_vec());
    source.keyring.switch_root_key(&sealed, cluster).unwrap();
    let (meta, bytes) = source.snapshot().await;
    target.machine.install_snapshot(&meta, SnapshotData::from_bytes(bytes)).await.unwrap();
    assert_eq!(rows(&target.view()), rows(&source.view()));
}

/// A power failure at any moment of an installation leaves the old state, the new state, or a state
/// that is marked as invalid.
#[tokio::test]
async fn interrupted_snapshot_installation_leaves_no_partial_state() {
    let mut source = Fixture::with_accounts(5).await;
    let (meta, bytes) = source.snapshot().await;
    let mut old = Fixture::new(Arc::clone(&source.keyring), 7).await;
    for sync in 1..=2 {
        for survivors in 0..4 {
            let mut target = Fixture::new(Arc::clone(&source.keyring), 7).await;
            target.store.fail_nth_sync(sync);
            let data = SnapshotData::from_bytes(bytes.clone());
            target.machine.install_snapshot(&meta, data.clone()).await.unwrap_err();
            let crashed = Arc::new(target.store.after_crash(survivors));
            let kept = SnapshotStore::in_memory();
            kept.store_received(meta.clone(), &data).unwrap();
            let mut back =
                open_machine_with_snapshots(&crashed, &target.codec, kept).await.unwrap();
            let applied = back.applied_state().await.unwrap().0;
            let expected = if applied.is_some() { &mut source } else { &mut old };
            assert_eq!(rows(&back.publisher().view()), rows(&expected.view()));
            back.install_snapshot(&meta, data).await.unwrap();
            assert_eq!(rows(&back.publisher().view()), rows(&source.view()));
        }
    }
}

#[tokio::test]
async fn trap_17_unreachable_peer_grants_no_vote() {
    let peer = NoPeers.peer(Some(NodeId(2)), "nowhere", ConnectionPurpose::Replication);
    let limit = Duration::from_secs(1);
    let request = || VoteRequest::new(Vote::new(2, 1), Some(log_id(1)));
    for pre in [true, false] {
        assert!(peer.vote(request(), pre, limit).await.is_err());
    }
}

/// A leader of term 1 sends uncommitted entries with a commit index from term 3.
#[tokio::test]
async fn commit_index_from_a_later_term_is_ignored() {
    let node = start_empty_node(NodeId(2), MemStore::new()).await;
    let inbox = node.peer_request_handler();
    node.core.rollback_guard.mark_compared();
    inbox.record_acks(&BTreeMap::new(), 0).await.unwrap();
    let append = |indexes: Range<u64>, leader_commit| AppendRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: indexes.start.checked_sub(1).map(log_id),
        entries: indexes
            .map(|at| Entry { log_id: log_id(at), payload: EntryPayload::Blank })
            .collect(),
        leader_commit,
    };
    let later = Some(LogId::new(LeaderId::new(3, 1), 9));
    assert!(inbox.append(append(0..3, later)).await.unwrap().is_ok());
    let answers = inbox.append_stream(stream::iter([append(3..5, later)]).boxed());
    assert!(answers.all(|answer| async move { answer.unwrap().is_ok() }).await);
    let committed = || node.core.raft.with_raft_state(|state| state.local_committed().copied());
    assert_eq!(committed().await.unwrap(), None);

    inbox.append(append(5..5, Some(log_id(1)))).await.unwrap().unwrap();
    assert_eq!(committed().await.unwrap(), Some(log_id(1)));
}

#[tokio::test]
async fn trap_26_batches_are_bounded_by_bytes() {
    let store: Arc<dyn Store> = Arc::new(MemStore::new());
    let open =
        || LogStore::open(Arc::clone(&store), Health::new(), Arc::new(SystemClock), Arc::default());
    let mut log = open().unwrap();
    let entries: Vec<Entry> = (0..20).map(|index| proposal(index, vec![0; 600_000])).collect();
    log.append(entries.clone(), IoFlushed::noop()).await.unwrap();
    // The first log reads from memory. The reopened log reads from the store.
    for mut log in [log, open().unwrap()] {
        let mut reader = log.get_log_reader().await;
        let some = reader.limited_get_log_entries(0, 20).await.unwrap();
        assert_eq!(some.len(), 3, "what fits two megabytes");
        let all = reader.try_get_log_entries(0..20).await.unwrap();
        assert_eq!(all, entries);
        let streamed: Vec<Entry> =
            reader.entries_stream(5..=19).await.boxed().try_collect().await.unwrap();
        assert_eq!(streamed, entries[5..]);
        let huge = proposal(20, vec![0; 5 << 20]);
        if log.get_log_state().await.unwrap().last_log_id == Some(log_id(19)) {
            log.append([huge.clone()], IoFlushed::noop()).await.unwrap();
        }
        assert_eq!(reader.limited_get_log_entries(20, 21).await.unwrap(), [huge]);
    }
}

#[tokio::test]
async fn replication_reads_nothing_from_a_range_whose_start_is_purged() {
    let store: Arc<dyn Store> = Arc::new(SimStore::new());
    let mut log =
        LogStore::open(store, Health::new(), Arc::new(SystemClock), Arc::default()).unwrap();
    log.append((0..10).map(|index| proposal(index, vec![1])), IoFlushed::noop()).await.unwrap();
    log.purge(log_id(4)).await.unwrap();
    let mut reader = log.get_log_reader().await;
    assert_eq!(reader.limited_get_log_entries(4, 10).await.unwrap().len(), 0);
    assert_eq!(reader.limited_get_log_entries(5, 10).await.unwrap().len(), 5);
}

#[tokio::test]
async fn a_gap_in_the_log_is_an_error() {
    let store: Arc<dyn Store> = Arc::new(MemStore::new());
    let mut log =
        LogStore::open(Arc::clone(&store), Health::new(), Arc::new(SystemClock), Arc::default())
            .unwrap();
    let entries: Vec<Entry> = (0..10).map(|index| proposal(index, vec![1])).collect();
    log.append(entries, IoFlushed::noop()).await.unwrap();
    let hole = log.append([proposal(12, vec![1])], IoFlushed::noop()).await;
    assert_eq!(hole.unwrap_err().kind(), io::ErrorKind::InvalidData);

    let mut batch = crate::traits::Batch::default();
    batch.delete(Column::RaftLog, 4u64.to_be_bytes());
    store.write(batch).unwrap();
    let reopened =
        LogStore::open(Arc::clone(&store), Health::new(), Arc::new(SystemClock), Arc::default());
    assert!(reopened.is_err(), "it would be missed when a member needs it");

    let mut batch = crate::traits::Batch::default();
    batch.delete(Column::RaftLog, 0u64.to_be_bytes());
    store.write(batch).unwrap();
    let reopened =
        LogStore::open(Arc::clone(&store), Health::new(), Arc::new(SystemClock), Arc::default());
    assert!(reopened.is_err(), "a log that lost its beginning is not a shorter log");
}

/// If one batch changes a row several times, the last change is stored.
#[tokio::test]
async fn stored_rows_match_the_view_after_a_batch() {
    let mut fixture = Fixture::with_root_key(&RootKey::generate().unwrap()).await;
    let wrapped = fixture.keyring.wrap_domain_key(&DomainKey::generate(1).unwrap()).unwrap();
    let initialise = Operation::Initialise(Initialise {
        cluster_id: vec![7; 16],
        region: "eu-central-1".into(),
        sealed_roots: Vec::new(),
        domain_key: Some(DomainKeyRecord { epoch: 1, wrapped, created_ms: 0, index: 0 }),
    });
    fixture.apply(0, initialise).await;
    let ticks: Vec<_> = (1..50)
        .map(|index| {
            let command = Command {
                version: 1,
                time_ms: index * 10,
                operation: Some(Operation::Tick(keystead_state_machine::proto::Tick {})),
                ..Command::default()
            };
            let sealed =
                fixture.codec.encrypt_command(&[index as u8; 16], &command.encode_to_vec());
            Ok((proposal(index, sealed.unwrap()), None))
        })
        .collect();
    fixture.machine.apply(stream::iter(ticks)).await.unwrap();
    fixture.machine.replacer().write_rows().unwrap();
    let back = open_machine(&fixture.store, &fixture.codec).await.unwrap();
    assert_eq!(rows(&back.publisher().view()), rows(&fixture.view()));
    assert_eq!(back.publisher().view().clock().0, 490);
}

#[tokio::test]
async fn rows_that_waited_do_not_overwrite_an_installed_snapshot() {
    let mut source = Fixture::with_accounts(5).await;
    let (meta, bytes) = source.snapshot().await;
    let mut target = Fixture::new(Arc::clone(&source.keyring), 7).await;
    target.initialise(&[]).await;
    let (access_key_id, sealed_secret) = ("AK9".into(), vec![1; 60]);
    let create = CreateAccount { account: 9, access_key_id, sealed_secret, service: String::new() };
    target.apply(1, Operation::CreateAccount(create)).await;
    target.machine.install_snapshot(&meta, SnapshotData::from_bytes(bytes)).await.unwrap();
    target.machine.replacer().write_rows().unwrap();
    let back = open_machine(&target.store, &target.codec).await.unwrap();
    assert_eq!(rows(&back.publisher().view()), rows(&source.view()));
}
