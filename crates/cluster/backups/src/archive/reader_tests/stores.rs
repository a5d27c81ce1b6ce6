//! Restores from a store that has the faults of real ones.

use std::time::Duration;

use keystead_object_store::testkit::{Faults, Refusal};
use keystead_object_store::{ErrorKind, Operation};
use keystead_types::Incarnation;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::cluster::Cluster;
use crate::archive::{ArchiveReader, ArchiveTestError, ReadOptions, find_archive, find_archives};

/// Returns a cluster with bases after the segments 0, 4 and 8 of 12.
fn archived(seed: u64) -> Cluster {
    let mut cluster = Cluster::new(seed, seed.is_multiple_of(2));
    for _ in 0..2 {
        cluster.run(4);
        cluster.write_base();
    }
    cluster.run(4);
    cluster
}

fn refuse_reads(cluster: &Cluster, prefix: String, kind: ErrorKind) {
    let refusal = Refusal { operation: Some(Operation::Read), prefix, kind };
    cluster.store.change_faults(|faults| faults.refusals.push(refusal));
}

#[tokio::test(start_paused = true)]
async fn no_fault_of_the_store_gives_a_silently_incomplete_state() {
    let mut complete = 0;
    for seed in 0..100 {
        let cluster = archived(seed);
        let store = &cluster.store;
        store.set_faults(Faults {
            latency_ms: 0..=200,
            broken_downloads: 0.1,
            lost_replies: 0.1,
            throttling: 0.1,
            refuses_overwrites: true,
            ..Faults::default()
        });
        let mut unreadable = Vec::new();
        for path in store.paths() {
            match fastrand::u8(..24) {
                0..4 => store.hide(&path),
                4 | 5 => store.put(&path, b"overwritten".to_vec()),
                6 => {
                    store.make_cold(&path);
                    unreadable.push(path);
                }
                _ => {}
            }
        }
        let reader = cluster.reader().await;
        store.expire_credentials();
        let histories = cluster.histories_of(&reader).await;
        let [history] = &histories[..] else { panic!("seed {seed}: several histories") };
        let lacks_end =
            cluster.segments[9..].iter().any(|one| unreadable.contains(&cluster.path(one)));
        if !unreadable.contains(&cluster.path(cluster.bases[2])) {
            assert_eq!(history.is_complete, !lacks_end, "seed {seed}");
        }
        if history.is_complete {
            assert!(cluster.is_restored_by(history), "seed {seed}");
            complete += 1;
        } else {
            assert_ne!(history.findings, [], "seed {seed}");
        }
        assert!(history.findings.is_empty() || !unreadable.is_empty(), "seed {seed}");
    }
    assert!((50..100).contains(&complete), "{complete}");
}

#[tokio::test(start_paused = true)]
async fn each_unreadable_file_is_a_finding_and_matters_only_after_the_last_base() {
    for kind in [ErrorKind::Unreadable, ErrorKind::Refused] {
        for path in archived(0).store.paths() {
            let cluster = archived(0);
            refuse_reads(&cluster, path.clone(), kind);
            let reader = cluster.reader().await;
            assert!(!reader.wrapped_root_keys().await.unwrap().is_empty());
            assert_eq!(reader.claimed_end().unwrap().0, cluster.end().last);
            let history = cluster.histories_of(&reader).await.remove(0);
            assert_eq!(cluster.path(&history.findings[0].subject), path);
            let is_needed = cluster.segments[9..].iter().any(|one| cluster.path(one) == path);
            assert_eq!(history.is_complete, !is_needed, "{path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_that_stops_serving_is_an_error_and_no_damage() {
    for kind in [ErrorKind::NoAnswer, ErrorKind::Throttled, ErrorKind::Refused, ErrorKind::Missing]
    {
        let cluster = archived(0);
        let reader = cluster.reader().await;
        let fail_midway = |done, _| {
            if done == 3 {
                refuse_reads(&cluster, String::new(), kind);
            }
        };
        let options = ReadOptions { progress: Some(&fail_midway), ..ReadOptions::default() };
        let error = reader.read_histories(&cluster.keyring, options).await.err().unwrap();
        assert_eq!(ErrorKind::of(&error), Some(kind));
        let tested = reader.restore_recent(&cluster.keyring, None).await;
        assert!(matches!(tested, Err(ArchiveTestError::Failed(_))));
    }
}

#[tokio::test(start_paused = true)]
async fn a_wholly_hidden_archive_is_found_and_read() {
    let cluster = archived(0);
    cluster.store.paths().iter().for_each(|path| cluster.store.hide(path));
    let place = cluster.store.storage("reader");
    let folder = find_archives(&place, &cluster.id.region, true).await.unwrap().remove(0);
    let reader = ArchiveReader::open(folder).await.unwrap();
    assert!(cluster.is_restored_by(&cluster.histories_of(&reader).await[0]));
    assert!(reader.notes()[0].contains(&cluster.end().to_string()));
}

#[tokio::test(start_paused = true)]
async fn what_retention_has_removed_is_not_read() {
    let cluster = archived(0);
    let mut removed = vec![cluster.path(cluster.bases[0])];
    removed.extend(cluster.segments[..=4].iter().map(|segment| cluster.path(segment)));
    removed.iter().for_each(|path| cluster.store.hide(path));
    let reader = cluster.reader().await;
    let history = cluster.histories_of(&reader).await.remove(0);
    assert!(cluster.is_restored_by(&history));
    assert_eq!((history.findings, reader.notes()), (vec![], vec![]));
    assert!(cluster.store.requests().iter().all(|request| !removed.contains(&request.path)));
}

#[tokio::test(start_paused = true)]
async fn a_restore_says_if_it_cannot_list_versions_and_a_test_lists_none() {
    let cluster = archived(0);
    let reader = ArchiveReader::open_visible(cluster.folder()).await.unwrap();
    assert!(reader.restore_recent(&cluster.keyring, None).await.is_ok());
    assert!(cluster.store.requests().iter().all(|one| one.operation != Operation::ListVersions));
    cluster.store.change_faults(|faults| faults.refuses_versions = true);
    assert!(cluster.reader().await.notes()[0].contains("could not be listed"));
}

#[tokio::test(start_paused = true)]
async fn one_history_is_read_once_and_in_parallel() {
    let mut cluster = Cluster::new(0, true);
    (0..50).for_each(|_| cluster.step());
    cluster.run(500);
    let reader = cluster.reader().await;
    cluster.store.change_faults(|faults| faults.latency_ms = 30..=30);
    let earlier_requests = cluster.store.requests().len();
    let reports = Mutex::new(Vec::new());
    let progress = |done, total| reports.lock().push((done, total));
    let options = ReadOptions { progress: Some(&progress), ..ReadOptions::default() };
    let began = Instant::now();
    reader.read_histories(&cluster.keyring, options).await.unwrap();
    // The clock is simulated. One read after the other would take over 15 s.
    assert!(began.elapsed() < Duration::from_secs(3));
    let files = cluster.store.paths().len();
    assert_eq!(cluster.store.requests().len() - earlier_requests, files);
    assert_eq!(*reports.lock(), Vec::from_iter((1..=files).map(|done| (done, files))));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_archive_that_cannot_be_read_matters_only_if_it_may_be_the_later_one() {
    for is_later_deleted in [false, true] {
        let first = archived(0);
        let mut later = first.fork();
        later.id.incarnation = Incarnation(9);
        later.run(1);
        let deleted = if is_later_deleted { later.id.to_string() } else { first.id.to_string() };
        for path in first.store.paths().iter().filter(|path| path.starts_with(&deleted)) {
            first.store.hide(path);
        }
        refuse_reads(&first, deleted, ErrorKind::Refused);
        let found = find_archive(&first.store.storage("reader"), &first.id.region).await;
        let found = found.ok().map(|archive| archive.unwrap().folder.id);
        assert_eq!(found, (!is_later_deleted).then(|| later.id.clone()));
    }
}
