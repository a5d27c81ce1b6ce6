//! A store deletes and signs nothing on the word of files that anyone could have written.

use std::fs;

use keystead_audit_store::{FindingKind, LogName, Query};

use crate::fixture::{
    RETENTION, START, Trail, append, later, maintain, record, remove_segment, search,
};

const EXPIRY: u64 = START + RETENTION.keep_requests_for + 100;

/// Returns a stopped trail with 300 packed records.
fn packed() -> Trail {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..300);
    trail.anchor(&store, true);
    maintain(&store, START);
    trail
}

#[test]
fn an_index_with_old_times_drops_nothing() {
    let trail = packed();
    let index = trail.files(".index").remove(0);
    let mut bytes = fs::read(&index).unwrap();
    let at = bytes.windows(11).position(|text| text == b"\"latest\":18").unwrap();
    bytes[at + 10] = b'0';
    fs::write(index, bytes).unwrap();
    let store = trail.open();
    assert!(maintain(&store, START).is_empty() && store.has_damage());
    assert_eq!(search(&store, Query { limit: 999, ..Query::default() }, later()).0.len(), 300);
}

#[test]
fn a_file_that_was_blown_up_displaces_no_records() {
    for ending in [".zst", ".index", ".tree"] {
        let trail = packed();
        let file = fs::OpenOptions::new().write(true).open(&trail.files(ending)[2]).unwrap();
        file.set_len(2 * RETENTION.max_bytes).unwrap();
        assert!(maintain(&trail.open(), START).is_empty(), "{ending}");
    }
}

#[test]
fn retention_keeps_a_changed_segment_and_does_not_cover_a_removed_one() {
    let mut trail = packed();
    let store = trail.open();
    maintain(&store, START);
    let forged = zstd::encode_all(record(7).as_bytes(), 1).unwrap();
    fs::write(&trail.files(".zst")[0], &forged).unwrap();
    remove_segment(&trail.files(".tree")[2]);
    assert!(!maintain(&store, EXPIRY).is_empty());
    trail.anchor(&store, true);
    let evidence = trail.dir.path().join("evidence");
    assert!(
        fs::read_dir(&evidence)
            .unwrap()
            .any(|file| fs::read(file.unwrap().path()).unwrap() == forged)
    );
    fs::remove_dir_all(evidence).unwrap();
    assert_eq!(Vec::from_iter(trail.findings().iter().map(|one| one.kind)), [FindingKind::Missing]);
    maintain(&store, EXPIRY + RETENTION.keep_requests_for);
    assert_eq!(trail.findings(), []);
}

#[test]
fn a_header_with_another_history_is_not_signed() {
    let (mut trail, other) = (packed(), Trail::new());
    let store = other.open();
    append(&store, LogName::Requests, 1000..1400);
    store.checkpoint(true).unwrap();
    let (origin, last) = (trail.anchors[0].origin.clone(), other.files(".tree").pop().unwrap());
    let journal =
        fs::read_to_string(&last).unwrap().replace(&store.log(LogName::Requests).origin(), &origin);
    let planted = trail.files(".tree")[0].with_file_name(last.file_name().unwrap());
    fs::write(&planted, journal.split_inclusive('\n').next().unwrap()).unwrap();
    fs::copy(last.with_extension("jsonl"), planted.with_extension("jsonl")).unwrap();
    trail.anchor(&trail.open(), true);
    assert_ne!(trail.anchors.last().unwrap().origin, origin);
}

#[test]
fn a_replaced_key_signs_nothing_after_the_new_one() {
    let mut trail = packed();
    trail.add_key();
    for is_thief in [false, true] {
        let store = trail.open();
        if is_thief {
            trail.keys.reverse();
            store.start_signing(trail.signer(), Vec::new(), START).unwrap();
        }
        append(&store, LogName::Requests, [300 + u64::from(is_thief)]);
        trail.anchor(&store, true);
        assert_eq!(trail.findings().is_empty(), !is_thief);
    }
}

#[test]
fn requests_that_are_not_packed_yet_displace_no_changes() {
    let trail = Trail::new();
    let store = trail.open();
    for log in [LogName::Earlier, LogName::Changes] {
        append(&store, log, 0..200);
    }
    maintain(&store, START);
    append(&store, LogName::Requests, 0..5000);
    let dropped = maintain(&store, START);
    assert!(!dropped.is_empty() && dropped.iter().all(|one| one.log == LogName::Requests));
}
