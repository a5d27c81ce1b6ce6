//! Rollbacks, copies, successors and drills: who stops, and who alerts.

use keystead_object_store::testkit::MemoryStore;
use keystead_raft::ForkCause;
use keystead_state_machine::proto::IncarnationCause::{Drill, Restore};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChooseHistory, SetStrictArchive};

use super::site::{DAILY, OFTEN, Site, files, wait};
use crate::archive::ConflictKind::{OtherBranch, Successor, Undecided, WentOn};
use crate::archive::names::SegmentName;
use crate::archive::segment::{self, Segment};

fn abandon(site: &Site) -> Operation {
    let abandoned = site.server.view().lineage().tenures().copied().collect();
    Operation::ChooseHistory(ChooseHistory { abandoned, ..ChooseHistory::default() })
}

#[tokio::test(start_paused = true)]
async fn a_rollback_stops_a_cold_start_but_no_cluster_that_serves() {
    for restarts_after_snapshot in [false, true] {
        let store = MemoryStore::new(1);
        let mut site = Site::new(&store, DAILY).await;
        let snapshot = site.disk.copy();
        if restarts_after_snapshot {
            site = site.stop().await.start(&store, DAILY).await;
        }
        site.change(6).await;
        site.stop().await;
        // A damaged last segment does not hide the others.
        store.put(files(&store, ".segment").last().unwrap(), Vec::new());
        let before = store.paths();
        assert_eq!(snapshot.start(&store, DAILY).await.stopped_by(), Some(ForkCause::Archive));
        assert_eq!(store.paths(), before);

        store.change_faults(|faults| faults.hangs = true);
        let blind = snapshot.start(&store, DAILY).await;
        blind.change(1).await;
        store.change_faults(|faults| faults.hangs = false);
        wait(20).await;
        assert_eq!(blind.stopped_by(), None);
        assert_eq!(blind.conflicts(), [OtherBranch]);
        assert!(blind.site_loss().contains("keystead recover"));
        blind.assert_archived(&store).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_that_loses_no_change_goes_on() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let snapshot = site.disk.copy();
    for node_id in 0..10 {
        site.propose(Operation::SetStrictArchive(SetStrictArchive { node_id, strict: false }))
            .await;
        wait(1).await;
    }
    let lost_end = site.place.status().through_index();
    site.stop().await;
    let site = snapshot.start(&store, DAILY).await;
    site.change(2).await;
    wait(40).await;
    assert!(site.place.status().through_index() < lost_end);
    assert_eq!(site.failures(), "");
    site.assert_archived(&store).await;
}

#[tokio::test(start_paused = true)]
async fn the_branch_of_a_copy_alerts_and_stays_until_it_is_abandoned() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let copy = site.disk.start(&store, DAILY).await;
    copy.change(3).await;
    site.change(2).await;
    // The last header of the copy no longer shows where it has left the original.
    let copy = copy.stop().await.start(&store, DAILY).await;
    copy.change(6).await;
    let decision = abandon(&copy);
    copy.stop().await;
    let before = store.paths();

    // The known end vanishes.
    site.change(1).await;
    store.hide(&format!("{}/{}", site.id(), site.place.status().end.unwrap().segment));
    site.change(1).await;
    assert_eq!(site.conflicts(), [OtherBranch]);

    let site = site.stop().await.start(&store, OFTEN).await;
    assert_eq!(site.stopped_by(), None);
    site.change(50).await;
    let site = site.stop().await.start(&store, OFTEN).await;
    assert_eq!(site.conflicts(), [OtherBranch], "the own log has overtaken the copy");
    site.change(20).await;
    assert!(before.iter().all(|path| store.get(path).is_some()));

    site.propose(decision).await;
    site.change(20).await;
    assert_eq!(site.failures(), "");
    assert!(before.iter().all(|path| store.get(path).is_none()));
    site.assert_archived(&store).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_does_not_hide_a_rollback() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    site.disk.start(&store, DAILY).await.change(20).await;
    site.change(3).await;
    let snapshot = site.disk.copy();
    site.change(3).await;
    site.stop().await;
    assert_eq!(snapshot.start(&store, DAILY).await.stopped_by(), Some(ForkCause::Archive));
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_branch_stops_no_cold_start() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let copy = site.disk.start(&store, DAILY).await;
    copy.change(8).await;
    let without_decision = store.snapshot();
    site.propose(abandon(&copy)).await;
    let site = site.stop().await.start(&without_decision, DAILY).await;
    assert_eq!(site.stopped_by(), None);
    assert_eq!(site.failures(), "");
}

#[tokio::test(start_paused = true)]
async fn a_site_that_returns_archives_its_rest_and_stops() {
    for unarchived_changes in [0, 2] {
        let first_store = MemoryStore::new(1);
        let old = Site::new(&first_store, DAILY).await;
        let store = first_store.snapshot();
        let new = old.continued(7, Restore).start(&store, DAILY).await;
        old.change(unarchived_changes).await;
        let old = old.stop().await;
        new.rotate_root_key().await;
        assert_eq!(new.site_loss(), "no change");

        let old = old.start(&store, DAILY).await;
        assert_eq!(old.stopped_by(), Some(ForkCause::Successor));
        assert_eq!(old.conflicts(), [Successor]);
        old.assert_archived(&store).await;
        wait(61).await;
        assert_eq!(new.conflicts(), [WentOn]);
        let new = new.stop().await.start(&store, DAILY).await;
        assert_eq!(new.conflicts(), [WentOn]);
        new.propose(Operation::ChooseHistory(old.replacement(2))).await;
        assert_eq!(new.failures(), "");
    }
}

#[tokio::test(start_paused = true)]
async fn clusters_that_serve_side_by_side_all_alert() {
    let store = MemoryStore::new(1);
    let old = Site::new(&store, DAILY).await;
    let new = old.continued(7, Restore).start(&store, DAILY).await;
    let sibling = old.continued(8, Restore).start(&store, DAILY).await;
    old.change(31).await;
    assert_eq!(old.conflicts(), [Successor, Successor]);
    assert_eq!(new.conflicts(), [WentOn, Undecided]);
    assert_eq!(sibling.conflicts(), [WentOn, Undecided]);

    for other in [&new, &sibling] {
        old.propose(Operation::ChooseHistory(other.replacement(2))).await;
    }
    let old = old.stop().await.start(&store, DAILY).await;
    assert_eq!(old.stopped_by(), None);
    assert_eq!(
        new.stop().await.start(&store, DAILY).await.stopped_by(),
        Some(ForkCause::Successor)
    );
}

#[tokio::test(start_paused = true)]
async fn a_cold_start_finds_its_successor_in_a_slow_store() {
    let store = MemoryStore::new(1);
    let old = Site::new(&store, DAILY).await;
    let _new = old.continued(7, Restore).start(&store, DAILY).await;
    let disk = old.stop().await;
    store.change_faults(|faults| faults.latency_ms = 4000..=4000);
    let old = disk.start(&store, DAILY).await;
    wait(90).await;
    assert!(old.stopped_by().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_successor_under_a_replaced_root_key_only_alerts() {
    for successor_rotates in [false, true] {
        let store = MemoryStore::new(1);
        let old = Site::new(&store, DAILY).await;
        let new = old.continued(7, Restore).start(&store, DAILY).await;
        old.rotate_root_key().await;
        if successor_rotates {
            new.rotate_root_key().await;
            new.change(10).await;
        }
        let old = old.stop().await.start(&store, DAILY).await;
        assert_eq!(old.stopped_by(), None);
        assert_eq!(old.conflicts(), [Successor]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_folder_without_ancestry_alerts_only_when_a_verified_end_moves() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, DAILY).await;
    let elsewhere = MemoryStore::new(2);
    let new = site.continued(7, Restore).start(&elsewhere, DAILY).await;
    let end = new.place.status().end.unwrap().segment;
    let bytes = elsewhere.get(&format!("{}/{end}", new.id())).unwrap();
    let put = |last: u64, is_forged: bool| {
        let mut header = Segment::parse(&bytes, &new.id(), end).unwrap().header;
        header.path = SegmentName { last, ..end }.to_string();
        header.ancestry.take_if(|_| !is_forged);
        let mut file = segment::encode(&header, Vec::new(), new.server.keyring()).unwrap();
        if is_forged {
            file[16 + prost::Message::encoded_len(&header)..].fill(0);
        }
        store.put(&format!("{}/{}", new.id(), header.path), file);
    };
    // Enough for the search to skip pages.
    for last in 100..4500 {
        store.put(&format!("{}/{}", new.id(), SegmentName { last, ..end }), Vec::new());
    }
    put(4500, false);
    put(4501, true);
    let site = site.stop().await.start(&store, DAILY).await;
    assert_eq!(site.stopped_by(), None);
    assert_eq!(site.failures(), "");
    put(4502, false);
    wait(61).await;
    assert_eq!(site.conflicts(), [WentOn]);
}

#[tokio::test(start_paused = true)]
async fn a_drill_leaves_the_place_alone() {
    let store = MemoryStore::new(1);
    let site = Site::new(&store, OFTEN).await;
    let drill = site.continued(7, Drill);
    site.stop().await;
    let requests = store.requests().len();
    let drill = drill.start(&store, OFTEN).await;
    drill.change(20).await;
    assert!((drill.archive().link().probe)().await);
    assert_eq!(store.requests().len(), requests);
}
