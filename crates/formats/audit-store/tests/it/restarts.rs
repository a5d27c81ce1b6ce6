//! What crashes and retention leave verifies. What a thief leaves does not, also after a restart.

use std::fs::{self, OpenOptions};
use std::io::Write;

use keystead_audit_store::{DropReason, FindingKind, Incident, LogName, Query, Store};

use crate::fixture::{
    RETENTION, START, Trail, append, later, maintain, record, remove_segment, search,
};

#[test]
fn records_after_the_last_checkpoint_survive_crashes() {
    let (mut trail, mut rng, mut count) = (Trail::new(), fastrand::Rng::with_seed(1), 0);
    for _ in 0..25 {
        let store = trail.open();
        for _ in 0..rng.usize(..4) {
            let more = rng.u64(..60);
            append(&store, LogName::Requests, count..count + more);
            count += more;
            match rng.u8(..3) {
                0 => trail.anchor(&store, false),
                1 => drop(maintain(&store, START)),
                _ => {}
            }
        }
        append(&store, LogName::Requests, [count]);
        store.log(LogName::Requests).prepare(START).unwrap();
        count += 1;
        drop(store);
        let open = trail.files(".jsonl").pop().unwrap();
        OpenOptions::new().append(true).open(open).unwrap().write_all(b"{\"half\":").unwrap();
    }
    let store = trail.open();
    assert!(matches!(store.take_incidents()[..], [Incident::Adopted(..)]));
    trail.anchor(&store, true);
    assert_eq!(trail.findings(), []);
    assert!(trail.anchors.iter().all(|anchor| anchor.origin == trail.anchors[0].origin));
    let query = Query { limit: 1000, oldest_first: true, ..Query::default() };
    assert!(search(&store, query, later()) == ((0..count).map(record).collect(), 0));
}

#[test]
fn expired_records_go_without_a_finding_and_changes_stay() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..300);
    append(&store, LogName::Changes, 0..10);
    trail.anchor(&store, false);
    let dropped = maintain(&store, START + RETENTION.keep_requests_for + 100);
    assert!(
        dropped.iter().all(|one| (one.log, one.reason) == (LogName::Requests, DropReason::Age))
    );
    assert_eq!(dropped.iter().map(|one| one.count).sum::<u64>(), 300);
    drop(store);
    let store = trail.open();
    append(&store, LogName::Requests, [300]);
    trail.anchor(&store, true);
    assert_eq!(trail.findings(), []);
    let (lines, gaps) = search(&store, Query { limit: 50, ..Query::default() }, later());
    assert_eq!((lines.len(), gaps), (11, 0));
}

#[test]
fn a_note_of_retention_counts_only_with_its_signature() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..300);
    trail.anchor(&store, true);
    drop(store);
    remove_segment(&trail.files(".tree")[0]);
    let note = format!("keystead audit records dropped\n{} 300\n", trail.anchors[0].origin);
    fs::write(trail.dir.path().join("dropped"), note).unwrap();
    trail.anchor(&trail.open(), true);
    let kinds: Vec<_> = trail.findings().iter().map(|finding| finding.kind).collect();
    assert_eq!(kinds, [FindingKind::Damaged, FindingKind::Missing]);
}

#[test]
fn a_node_does_not_sign_records_that_were_exchanged_while_it_was_stopped() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..10);
    trail.anchor(&store, false);
    append(&store, LogName::Requests, 10..20);
    trail.anchor(&store, true);
    drop(store);
    // Without its last entries, the journal looks as if the node had crashed after ten records.
    let (journal, records) = (trail.files(".tree").remove(0), trail.files(".jsonl").remove(0));
    let text = fs::read_to_string(&journal).unwrap();
    fs::write(&journal, text.split_inclusive('\n').take(3).collect::<String>()).unwrap();
    fs::write(&records, fs::read_to_string(&records).unwrap().replace(&record(15), &record(99)))
        .unwrap();
    let store = trail.open();
    append(&store, LogName::Requests, 20..30);
    trail.anchor(&store, true);
    let findings = trail.findings();
    assert_eq!(findings.len(), 1, "{findings:?}");
    assert_eq!(
        (findings[0].kind, findings[0].first, findings[0].count),
        (FindingKind::Unproven, 10, 10)
    );
}

#[test]
fn a_store_that_has_signed_drops_nothing_without_its_key() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..300);
    trail.anchor(&store, true);
    drop(store);
    let store = Store::open(trail.dir.path(), RETENTION, None).unwrap();
    assert!(maintain(&store, START + 2 * RETENTION.keep_requests_for).is_empty());
}

#[test]
fn a_crash_after_all_records_were_dropped_keeps_the_tree() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..100);
    trail.anchor(&store, false);
    maintain(&store, START + 2 * RETENTION.keep_requests_for);
    drop(store);
    let store = trail.open();
    append(&store, LogName::Requests, [100]);
    trail.anchor(&store, true);
    assert_eq!(trail.anchors.last().map(|anchor| anchor.size), Some(101));
}

#[test]
fn a_plain_copy_does_not_vouch_for_an_altered_packed_file() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..100);
    maintain(&store, START);
    trail.anchor(&store, true);
    let packed = trail.files(".zst").remove(0);
    fs::write(
        packed.with_extension(""),
        zstd::decode_all(&fs::read(&packed).unwrap()[..]).unwrap(),
    )
    .unwrap();
    assert_eq!(trail.findings(), []);
    fs::write(packed, zstd::encode_all(record(7).as_bytes(), 1).unwrap()).unwrap();
    assert_eq!(trail.findings().len(), 1);
}

#[test]
fn an_emptied_file_is_a_gap_at_its_signed_times_or_else_at_every_time() {
    let mut trail = Trail::new();
    let store = trail.open();
    append(&store, LogName::Requests, 0..200);
    trail.anchor(&store, true);
    drop(store);
    fs::write(&trail.files(".jsonl")[0], "").unwrap();
    let first_gap = |trail: &Trail| {
        let store = trail.open();
        maintain(&store, START);
        store.holdings().gaps.first().map(|gap| (gap.since, gap.until))
    };
    assert_eq!(first_gap(&trail), Some((START, START + 7)));

    // No known key has signed the times now.
    trail.keys.clear();
    trail.add_key();
    assert_eq!(first_gap(&trail), Some((0, u64::MAX)));
}
