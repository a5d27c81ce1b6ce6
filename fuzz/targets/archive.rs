//! The reader of archives: no input causes a panic, and a file that was changed is named.
//!
//! The input is a list of files, each `last ‖ damage ‖ place ‖ header ‖ commands`, where the first three
//! are bytes and the others have a length byte. The target completes the header, encrypts the commands
//! and the segment, and then damages it. So the fuzzer reaches the replay, with any gaps and overlaps.
#![no_main]
#![allow(clippy::unwrap_used, reason = "a panic is what the fuzzer looks for")]
#![allow(dead_code, reason = "the target uses only a part of these files")]

// The files of the archive find the format of backups under this name.
extern crate self as keystead_lifecycle;

#[path = "../../crates/cluster/lifecycle/src/backup/format.rs"]
mod backup;
#[path = "../../crates/cluster/backups/src/archive/claims.rs"]
mod claims;
#[path = "../../crates/cluster/backups/src/archive/contents.rs"]
mod contents;
#[path = "../../crates/cluster/backups/src/archive/histories.rs"]
mod histories;
#[path = "../../crates/cluster/backups/src/archive/names.rs"]
mod names;
#[path = "../../crates/cluster/backups/src/archive/replay.rs"]
mod replay;
#[path = "../../crates/cluster/backups/src/archive/replayed.rs"]
mod replayed;
#[path = "../../crates/cluster/backups/src/archive/segment.rs"]
mod segment;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use backup::proto::{LogEntry, SegmentHeader};
use contents::File;
use histories::Catalog;
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::{Keyring, Purpose, RootKey};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChangeRecord, Initialise};
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply};
use keystead_types::UnixMillis;
use libfuzzer_sys::fuzz_target;
use names::{ArchiveId, BaseName, SegmentName};
use prost::Message;
use replay::{Replay, ReplayInput};

const MAX_FILES: usize = 12;
const CLUSTER: [u8; 16] = [7; 16];

static KEYRING: LazyLock<Keyring> =
    LazyLock::new(|| Keyring::new(&RootKey::decode(&[1; 64]).unwrap()).unwrap());

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    assert!(File::parse(&text).is_none_or(|file| file.to_string() == text));
    assert!(ArchiveId::parse(&text).is_none_or(|id| id.to_string() == text));

    let (view, mut rest) = (first_state(), data);
    let archive = ArchiveId::of(&view).unwrap();
    let (mut files, mut changed) = (vec![base(&view, 1, 0)], Vec::new());
    while files.len() < MAX_FILES
        && let Some(&[last, damage, place]) = rest.split_off(..3)
    {
        let (id, parts) = (files.len() as u64, [take(&mut rest), take(&mut rest)]);
        let previous = files[usize::from(place) % files.len()].0;
        let made = segment(&archive, (last.into(), id), previous, parts);
        let (file, whole) = made.unwrap_or_else(|| base(&view, last.into(), id));
        let (mut bytes, at) = (whole.clone(), usize::from(place) * whole.len() / 256);
        match damage % 8 {
            1 => bytes[at] ^= damage,
            2 => bytes.truncate(at),
            3 => bytes = [&whole[..at], rest].concat(),
            _ => {}
        }
        changed.extend((bytes != whole).then(|| file.to_string()));
        files.push((file, bytes));
    }
    files.sort_by_key(|(file, _)| file.order());
    let listed = BTreeSet::from_iter(files.iter().map(|(file, _)| *file));
    let mut ignore = |_: &View, _: &ChangeRecord| {};
    let mut catalog = Catalog::new(&listed);
    let mut replay = Replay::new(ReplayInput {
        archive: &archive,
        keyring: &KEYRING,
        listed: &listed,
        history: &listed,
        until: Some(UnixMillis(100)),
        records: &mut ignore,
    });
    for (file, bytes) in &files {
        if let File::Segment(name) = file {
            let has_proof = segment::Segment::parse(bytes, &archive, *name)
                .is_ok_and(|it| it.has_proof(&KEYRING));
            assert!(has_proof || changed.contains(&file.to_string()));
        }
        let contents = file.open(bytes.clone(), &archive, &KEYRING);
        if let Ok(contents) = &contents {
            catalog.note(*file, contents);
        }
        if replay.add(*file, contents).is_err() {
            return;
        }
    }
    let (replayed, evidence) = replay.finish();
    catalog.learn(evidence);
    assert_eq!(BTreeSet::from_iter(catalog.histories().into_iter().flatten()), listed);
    for path in changed {
        assert!(replayed.findings.iter().any(|it| it.subject == path), "{path} is not named");
    }
});

fn take<'d>(rest: &mut &'d [u8]) -> &'d [u8] {
    let length = rest.split_off_first().map_or(0, |length| usize::from(*length));
    rest.split_off(..length.min(rest.len())).unwrap()
}

fn first_state() -> View {
    let operation = Operation::Initialise(Initialise {
        cluster_id: CLUSTER.into(),
        region: "eu-central-1".into(),
        sealed_roots: Vec::new(),
        domain_key: Some(Default::default()),
    });
    let command =
        Command { version: CLUSTER_VERSION, operation: Some(operation), ..Command::default() };
    let mut view = View::empty();
    apply(&mut view, 1, &command).unwrap();
    view
}

fn base(view: &View, index: u64, id: u64) -> (File, Vec<u8>) {
    let mut bytes = Vec::new();
    backup::write(&view.with_applied_index(index), 1, &KEYRING, &mut bytes).unwrap();
    (File::Base(BaseName { index, time: view.clock(), id }), bytes)
}

fn segment(
    archive: &ArchiveId,
    (last, id): (u64, u64),
    previous: File,
    [header, mut commands]: [&[u8]; 2],
) -> Option<(File, Vec<u8>)> {
    let mut entries = Vec::new();
    while !commands.is_empty() && (entries.len() as u64) < last.min(8) {
        let command = take(&mut commands);
        let command_id = sha256(command)[..16].to_vec();
        let binding = [&CLUSTER[..], &command_id].concat();
        let sealed_command = KEYRING.encrypt_value(Purpose::LogPayload, &binding, command).unwrap();
        entries.push(if command.is_empty() {
            LogEntry::default()
        } else {
            LogEntry { command_id, sealed_command }
        });
    }
    let name = SegmentName { last, count: entries.len() as u64, id };
    let (archive, path, previous) = (archive.to_string(), name.to_string(), previous.to_string());
    let header = SegmentHeader { archive, path, previous, ..SegmentHeader::decode(header).ok()? };
    Some((File::Segment(name), segment::encode(&header, entries, &KEYRING).ok()?))
}
