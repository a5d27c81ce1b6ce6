//! Searches, readers and proofs return what was appended.

use std::time::Instant;

use keystead_audit_store::{
    ClusterStage, Field, LogName, Position, Proof, Query, Round, Store, Term,
};

use crate::fixture::{
    START, Trail, append, event_id, later, maintain, record, remove_segment, search,
};

const COUNT: u64 = 500;

/// Appends the records out of order, and every tenth to both logs. Some segments are packed.
fn filled(trail: &mut Trail) -> Store {
    let (store, mut rng) = (trail.open(), fastrand::Rng::with_seed(1));
    let mut numbers = Vec::from_iter(0..COUNT);
    numbers.chunks_mut(90).for_each(|chunk| rng.shuffle(chunk));
    append(&store, LogName::Requests, numbers[..350].iter().copied());
    append(&store, LogName::Changes, (0..COUNT).step_by(10));
    maintain(&store, START);
    append(&store, LogName::Requests, numbers[350..].iter().copied());
    trail.anchor(&store, false);
    store
}

#[test]
fn pages_have_each_matching_record_once_and_in_order() {
    let mut trail = Trail::new();
    let (store, mut rng) = (filled(&mut trail), fastrand::Rng::with_seed(2));
    for _ in 0..60 {
        let (key, since, until) =
            (rng.bool().then(|| rng.u64(..8)), rng.u64(..30), rng.u64(20..60));
        let query = Query {
            conditions: key
                .iter()
                .map(|key| vec![Term(Field::Resource, format!("key-{key}"))])
                .collect(),
            since: Some(START + since),
            until: Some(START + until),
            oldest_first: rng.bool(),
            after: None,
            limit: rng.usize(3..80),
        };
        let matches =
            |n: &u64| key.is_none_or(|key| n % 7 == key) && (since..=until).contains(&(n / 10));
        let mut expected: Vec<_> = (0..COUNT).filter(matches).map(record).collect();
        if !query.oldest_first {
            expected.reverse();
        }
        let deadline = if rng.bool() { Instant::now() } else { later() };
        assert!(search(&store, query.clone(), deadline) == (expected, 0), "{query:?}");
    }
}

#[test]
fn a_removed_segment_is_one_gap_while_the_store_is_open_and_afterwards() {
    let mut trail = Trail::new();
    let (store, query) = (filled(&mut trail), Query { limit: 40, ..Query::default() });
    remove_segment(&trail.files(".tree")[2]);
    let (lines, gaps) = search(&store, query.clone(), later());
    assert!(gaps == 1 && (400..COUNT as usize).contains(&lines.len()));
    drop(store);
    assert_eq!(search(&trail.open(), query, later()), (lines, 1));
}

#[test]
fn a_reader_gets_each_record_once_across_segments() {
    let mut trail = Trail::new();
    let store = filled(&mut trail);
    let (log, mut position, mut lines) =
        (store.log(LogName::Requests), Position::default(), Vec::new());
    while position < log.end() {
        let visit = |line: &[u8]| {
            lines.push(String::from_utf8(line.to_vec()).unwrap());
            lines.len() % 37 != 0
        };
        let (next, has_skipped) = log.read(position, log.end(), visit).unwrap();
        assert!(!has_skipped && next > position);
        position = next;
    }
    lines.sort();
    assert!(lines == Vec::from_iter((0..COUNT).map(record)));
}

#[test]
fn a_proof_verifies_only_as_it_is() {
    let mut trail = Trail::new();
    let store = filled(&mut trail);
    for number in (0..COUNT).step_by(23) {
        let text = store.prove(&event_id(number)).unwrap().unwrap().to_string();
        let mut proof: Proof = text.parse().unwrap();
        assert_eq!(proof.record, record(number).as_bytes());
        assert!(proof.verify(&trail.verifier()).is_ok());
        assert!(proof.verify(&Trail::new().verifier()).is_err());
        proof.record[20] ^= 1;
        assert!(proof.verify(&trail.verifier()).is_err());
    }
    assert!(store.prove(&event_id(COUNT)).unwrap().is_none());
}

#[test]
fn every_format_of_indexes_finds_credentials() {
    let fingerprint = "ab".repeat(32);
    let fields = serde_json::json!({
        "userIdentity": { "principalId": "AROAQ3EGVXKZ7NEXAMPLE:session" },
        "requestParameters": { "accessKeyId": "AKIAEXAMPLE" },
        "additionalEventData": { "keysteadCertificate": fingerprint },
    })
    .to_string();
    let line = format!("{},{}", &fields[..fields.len() - 1], &record(0)[1..]);
    for stage in [ClusterStage::FirstIndexes, ClusterStage::SecondIndexes, ClusterStage::Current] {
        let trail = Trail::new();
        let store = trail.open();
        store.log(LogName::Requests).append(format!("{line}\n").as_bytes(), None).unwrap();
        append(&store, LogName::Requests, 1..200);
        while store.maintain(Round { now: START, stage, is_counting: false }).unwrap() {}
        assert!(!trail.files("index").is_empty());
        for (field, value) in [
            (Field::Principal, "AROAQ3EGVXKZ7NEXAMPLE"),
            (Field::ResourceType, "AWS::IAM::AccessKey"),
            (Field::SourceAccessKey, fingerprint.as_str()),
        ] {
            let conditions = vec![vec![Term(field, value.to_owned())]];
            let query = Query { conditions, limit: 10, ..Query::default() };
            assert_eq!(search(&store, query, later()).0, [line.as_str()], "{stage:?}, {value}");
        }
    }
}

#[test]
fn a_name_that_begins_like_a_unique_id_needs_no_newer_member() {
    assert!(!Term(Field::Principal, "AIDAN".to_owned()).is_of_credentials());
}
