//! Copies that are hard to tell from the cluster itself, or from a rollback.

use keystead_lifecycle::backup::proto::{Landmark, LogEntry};
use keystead_object_store::testkit::MemoryStore;
use keystead_raft::ForkCause;

use super::site::{DAILY, Site, files, wait};
use crate::archive::ConflictKind::OtherBranch;
use crate::archive::names::SegmentName;
use crate::archive::segment::{self, Segment};

/// Continues the site's end by an entry without a command, as a copy does that changes its address.
fn append_blank_entry(site: &Site, store: &MemoryStore) {
    let end = site.place.status().end.unwrap().segment;
    assert_eq!(end.last, site.server.view().applied_index());
    let bytes = store.get(&format!("{}/{end}", site.id())).unwrap();
    let mut header = Segment::parse(&bytes, &site.id(), end).unwrap().header;
    let name = SegmentName { last: end.last + 1, count: 1, id: u64::MAX };
    header.previous = end.to_string();
    header.path = name.to_string();
    let before = header.landmarks.last().unwrap().clone();
    header.landmarks.push(Landmark { index: name.last, command_id: Vec::new(), ..before });
    let file = segment::encode(&header, vec![LogEntry::default()], site.server.keyring());
    store.put(&format!("{}/{name}", site.id()), file.unwrap());
}

/// Gives all segments the headers of version 0.4.0.
fn remove_lineage(site: &Site, store: &MemoryStore) {
    let keyring = site.server.keyring();
    for path in files(store, ".segment") {
        let name = SegmentName::parse(path.split_once('/').unwrap().1).unwrap();
        let bytes = store.get(&path).unwrap();
        let mut parsed = Segment::parse(&bytes, &site.id(), name).unwrap();
        let entries = parsed.entries(keyring).unwrap();
        parsed.header.ancestry = None;
        parsed.header.last_tenure = None;
        store.put(&path, segment::encode(&parsed.header, entries, keyring).unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_blank_entry_of_a_copy_does_not_stand_for_a_command() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    append_blank_entry(&site, &store);
    site.change(2).await;
    site.assert_archived(&store).await;
}

#[tokio::test(start_paused = true)]
async fn an_idle_cluster_that_has_served_beside_a_copy_starts_again() {
    for has_same_term in [false, true] {
        let store = MemoryStore::new(1);
        let mut site = Site::new(&store, DAILY).await;
        let snapshot = site.disk.copy();
        if has_same_term {
            site = site.stop().await.start(&store, DAILY).await;
        }
        let copy = snapshot.start(&store, DAILY).await;
        copy.change(4).await;
        wait(65).await;
        let lineages = || [&site, &copy].map(|one| one.server.view().lineage().clone());
        let settled = lineages();
        wait(180).await;
        assert_eq!(lineages(), settled);

        let site = site.stop().await.start(&store, DAILY).await;
        assert_eq!(site.stopped_by(), None);
        assert_eq!(site.conflicts(), [OtherBranch]);
        site.assert_archived(&store).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stops_looks_for_copies_first() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    site.disk.start(&store, DAILY).await.change(4).await;
    assert!(site.conflicts().is_empty());
    site.archive().flush(&site.server.view()).await;
    assert_eq!(site.stop().await.start(&store, DAILY).await.stopped_by(), None);
}

#[tokio::test(start_paused = true)]
async fn a_rollback_that_one_start_has_missed_stops_the_next() {
    let store = MemoryStore::new(1);
    let snapshot = Site::new(&store, DAILY).await.stop().await;
    let site = snapshot.start(&store, DAILY).await;
    site.change(6).await;
    site.stop().await;
    store.change_faults(|faults| faults.hangs = true);
    let blind = snapshot.start(&store, DAILY).await;
    store.change_faults(|faults| faults.hangs = false);
    wait(90).await;
    assert_eq!(blind.conflicts(), [OtherBranch]);
    let site = blind.stop().await.start(&store, DAILY).await;
    assert_eq!(site.stopped_by(), Some(ForkCause::Archive));
}

#[tokio::test(start_paused = true)]
async fn without_a_lineage_a_copy_neither_stops_a_start_nor_hides_a_rollback() {
    let store = MemoryStore::new(1);
    let disk = Site::new(&store, DAILY).await.stop().await;
    let site = disk.start(&store, DAILY).await;
    let copy = disk.start(&store, DAILY).await;
    tokio::join!(site.change(2), copy.change(12));
    copy.stop().await;
    let snapshot = site.disk.copy();
    site.change(3).await;
    remove_lineage(&site, &store);
    let site = site.stop().await.start(&store.snapshot(), DAILY).await;
    assert_eq!(site.stopped_by(), None);
    assert_eq!(site.conflicts(), [OtherBranch]);
    assert_eq!(snapshot.start(&store, DAILY).await.stopped_by(), Some(ForkCause::Archive));
}
