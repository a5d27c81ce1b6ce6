//! What a store drops to free space, and what it keeps.

use std::fs;
use std::ops::Range;

use keystead_audit_store::{
    DeliveredRecords, DropReason, Dropped, Expendable, LogName, Span, Store,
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

fn delivered(store: &Store, numbers: Range<u64>, skipped: Span) -> Expendable {
    let origin = store.log(LogName::Requests).origin();
    let records = DeliveredRecords { numbers, skipped };
    Expendable { delivered: [(origin, records)].into(), includes_undelivered: false }
}

/// Drops one segment after the other, for as long as the store allows it.
fn drop_all(store: &Store, expendable: &Expendable) -> Vec<Dropped> {
    let mut all = Vec::new();
    for _ in 0..12 {
        store.drop_for_space(1, expendable, NOW).unwrap();
        let dropped = maintain(store, NOW);
        assert!(dropped.len() <= 1, "one segment frees enough");
        all.extend(dropped);
    }
    all
}

fn count(dropped: &[Dropped]) -> u64 {
    dropped.iter().map(|one| one.count).sum()
}

#[test]
fn undelivered_records_stay_unless_they_are_expendable() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    store.prepare_for_full_disk().unwrap();
    assert!(trail.findings().is_empty());
    for expendable in [
        Expendable::default(),
        delivered(&store, 1..250, Span::default()),
        delivered(&store, 0..250, Span::at(START)),
    ] {
        assert!(drop_all(&store, &expendable).is_empty());
    }

    let expendable = delivered(&store, 0..200, Span::default());
    let expected_bytes = store.request_bytes() - store.delivered_bytes(&expendable);
    let dropped = drop_all(&store, &expendable);
    assert!((100..200).contains(&count(&dropped)));
    assert!(dropped.iter().all(|one| one.reason == DropReason::Delivered));
    assert_eq!(store.request_bytes(), expected_bytes);
}

#[test]
fn the_segment_in_which_delivery_goes_on_stays() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    let log = store.log(LogName::Requests);
    let position = log.end();
    append(&store, LogName::Requests, 250..260);
    assert!(!drop_all(&store, &delivered(&store, 0..250, Span::default())).is_empty());
    let (_, has_skipped) = log.read(position, log.end(), |_| true).unwrap();
    assert!(!has_skipped);
}

#[test]
fn changes_stay_and_the_rest_verifies_and_names_its_gap() {
    let mut trail = Trail::new();
    let store = filled(&mut trail, 0..250);
    let everything = Expendable { includes_undelivered: true, ..Expendable::default() };
    let dropped = drop_all(&store, &everything);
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

    let expendable =
        Expendable { includes_undelivered: true, ..delivered(&store, 0..100, Span::default()) };
    let dropped = drop_all(&store, &expendable);
    assert_eq!((dropped[0].reason, dropped[0].since), (DropReason::Delivered, START + 50));
    assert_eq!((dropped[1].reason, dropped[1].since), (DropReason::Space, START));
}
