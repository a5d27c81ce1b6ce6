//! What a store drops to free space, and what it keeps.

use std::fs;
use std::ops::Range;

use keystead_audit_store::{
    DeliveredRecords, Deliveries, DropReason, Dropped, LogName, SpaceToFree, Span, Store,
};

use crate::fixture::{START, Trail, append, maintain};

const NOW: u64 = START + 100;

/// Returns a store with several closed segments in each log.
fn filled(trail: &mut Trail, numbers: Range<u64>) -> Store {
    let store = trail.open();
    for log in LogName::ALL {
        append(&store, log, numbers.clone());
    }
    trail.anchor(&store, true);
    assert!(maintain(&store, NOW).is_empty());
    store
}

fn delivered(store: &Store, numbers: Range<u64>, skipped: Span) -> Deliveries {
    let origin = store.log(LogName::Requests).origin();
    let records = DeliveredRecords { numbers, skipped };
    [(origin, records)].into()
}

/// Drops one segment after the other, for as long as the store allows it.
fn drop_all(store: &Store, deliveries: &Deliveries) -> Vec<Dropped> {
    let mut all = Vec::new();
    for _ in 0..12 {
        store.drop_for_space(SpaceToFree { wanted: 1, needed: 1 }, deliveries, NOW).unwrap();
        let dropped = maintain(store, NOW);
        assert!(dropped.len() <= 1, "one segment frees enough");
        all.extend(dropped);
    }
    all
}

fn drop_delivered(store: &Store, deliveries: &Deliveries) -> Vec<Dropped> {
    for _ in 0..12 {
        store.drop_for_space(SpaceToFree { wanted: u64::MAX, needed: 0 }, deliveries, NOW).unwrap();
    }
    maintain(store, NOW)
}

fn count(dropped: &[Dropped]) -> u64 {
    dropped.iter().map(|one| one.count).sum()
}

#[test]
fn only_segments_that_s3_has_in_full_count_as_delivered() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    store.prepare_for_full_disk().unwrap();
    assert!(trail.findings().is_empty());
    for deliveries in [
        Deliveries::default(),
        delivered(&store, 1..250, Span::default()),
        delivered(&store, 0..250, Span::at(START)),
    ] {
        assert_eq!(store.delivered_bytes(&deliveries), 0);
    }

    let deliveries = delivered(&store, 0..200, Span::default());
    let expected_bytes = store.request_bytes() - store.delivered_bytes(&deliveries);
    let dropped = drop_delivered(&store, &deliveries);
    assert!((100..200).contains(&count(&dropped)));
    assert!(dropped.iter().all(|one| one.reason == DropReason::Delivered));
    assert_eq!(store.request_bytes(), expected_bytes);
}

#[test]
fn the_segment_in_which_delivery_goes_on_counts_as_undelivered() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    let log = store.log(LogName::Requests);
    let position = log.end();
    append(&store, LogName::Requests, 250..260);
    assert!(!drop_delivered(&store, &delivered(&store, 0..250, Span::default())).is_empty());
    let (_, has_skipped) = log.read(position, log.end(), |_| true).unwrap();
    assert!(!has_skipped);
}

#[test]
fn changes_stay_and_the_rest_verifies_and_names_its_gap() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    let dropped = drop_all(&store, &Deliveries::new());
    assert_eq!(count(&dropped), 250);
    assert!(
        dropped.iter().all(|one| (one.log, one.reason) == (LogName::Requests, DropReason::Space))
    );
    drop(store);

    assert!(trail.findings().is_empty());
    let missing = trail.open().holdings().missing(&[]);
    let gaps = Vec::from_iter(missing.iter().map(|one| (one.gap.log, one.gap.until)));
    assert_eq!(gaps, [(LogName::Requests, START + 24)]);
}

#[test]
fn delivered_records_go_before_older_ones_of_a_former_member() {
    let mut trail = Trail::new();
    let mut former = Trail::new();
    former.keys.clone_from(&trail.keys);
    drop(filled(&mut former, 0..100));
    let store = filled(&mut trail, 500..700);
    let inherited = trail.dir.path().join("inherited");
    fs::create_dir(&inherited).unwrap();
    fs::rename(former.dir.path(), inherited.join("former")).unwrap();
    maintain(&store, NOW);

    let deliveries = delivered(&store, 0..100, Span::default());
    let dropped = drop_all(&store, &deliveries);
    assert_eq!((dropped[0].reason, dropped[0].since), (DropReason::Delivered, START + 50));
    assert_eq!((dropped[1].reason, dropped[1].since), (DropReason::Space, START));
}
