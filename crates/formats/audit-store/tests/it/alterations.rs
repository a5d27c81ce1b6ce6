//! `verify` finds random alterations of a trail, and names the altered records.

use std::fs;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use keystead_audit_store::{Finding, FindingKind, LogName};

use crate::fixture::{START, Trail, append, maintain, record, remove_segment};

const ALTERATIONS: u64 = 2000;
const RECORDS: u64 = 200;

/// The kind, the first record and the count of a finding.
type Expected = (FindingKind, u64, u64);

fn read_lines(path: &Path) -> Vec<String> {
    let bytes = fs::read(path).unwrap();
    let is_packed = path.extension().is_some_and(|extension| extension == "zst");
    let bytes = if is_packed { zstd::decode_all(&bytes[..]).unwrap() } else { bytes };
    String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
}

fn write_lines(path: &Path, lines: &[String]) {
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    let is_packed = path.extension().is_some_and(|extension| extension == "zst");
    fs::write(
        path,
        if is_packed { zstd::encode_all(text.as_bytes(), 1).unwrap() } else { text.into() },
    )
    .unwrap();
}

/// Returns the file of each segment's records, with the number of the first one.
fn segments(trail: &Trail) -> Vec<(PathBuf, u64)> {
    let mut first = 0;
    let with_first = |path: PathBuf| {
        let count = read_lines(&path).len() as u64;
        first += count;
        (path, first - count)
    };
    [trail.files(".zst"), trail.files(".jsonl")].concat().into_iter().map(with_first).collect()
}

/// Alters one thing. Returns the finding if it is certain which records that must name.
fn alter(trail: &Trail, (path, first): &(PathBuf, u64), rng: &mut Rng) -> Option<Expected> {
    let mut lines = read_lines(path);
    let (at, count) = (rng.usize(..lines.len()), lines.len() as u64);
    let (number, journal) = (first + at as u64, path.with_extension("").with_extension("tree"));
    let expected = match rng.u8(..10) {
        0 | 1 => {
            let place = rng.usize(..lines[at].len());
            lines[at].replace_range(place..=place, "~");
            Some((FindingKind::Changed, number, 1))
        }
        2 => {
            lines.remove(at);
            Some((FindingKind::Missing, number, 1))
        }
        3 => {
            let at = rng.usize(..=lines.len());
            lines.insert(at, record(RECORDS + 1));
            Some((FindingKind::Added, first + at as u64, 1))
        }
        4 => {
            lines.truncate(at);
            Some((FindingKind::Missing, number, count - at as u64))
        }
        5 => {
            let other = (at + rng.usize(1..lines.len())) % lines.len();
            if rng.bool() {
                lines.swap(at, other)
            } else {
                lines.insert(other, lines[at].clone())
            }
            None
        }
        6 => {
            remove_segment(&journal);
            return Some((FindingKind::Missing, *first, count));
        }
        7 => {
            // Cut the trail at a checkpoint, so that the files agree with each other.
            let last = trail.files(".tree").pop().unwrap();
            let entries = read_lines(&last);
            let kept = rng.usize(2..entries.len() - 1);
            let entry: serde_json::Value = serde_json::from_str(&entries[kept - 1]).unwrap();
            write_lines(&last, &entries[..kept]);
            let records =
                fs::OpenOptions::new().write(true).open(last.with_extension("jsonl")).unwrap();
            records.set_len(entry["bytes"].as_u64().unwrap()).unwrap();
            let size = entry["tree"]["size"].as_u64().unwrap();
            return Some((FindingKind::Missing, size, RECORDS - size));
        }
        8 => {
            let file = rng.choice(trail.files("")).unwrap();
            let mut bytes = fs::read(&file).unwrap();
            let place = rng.usize(..bytes.len());
            bytes[place] ^= 1 << rng.u8(..8);
            fs::write(file, bytes).unwrap();
            return None;
        }
        _ => {
            fs::remove_file(rng.choice(trail.files("")).unwrap()).unwrap();
            return None;
        }
    };
    write_lines(path, &lines);
    expected
}

#[test]
fn every_alteration_is_found_and_the_untouched_trail_verifies() {
    let mut trail = Trail::new();
    let store = trail.open();
    for start in (0..RECORDS).step_by(20) {
        append(&store, LogName::Requests, start..start + 20);
        trail.anchor(&store, start + 20 == RECORDS);
        if start < 160 {
            maintain(&store, START);
        }
    }
    drop(store);
    trail.anchors.drain(..trail.anchors.len() - 1);
    let (segments, paths) = (segments(&trail), trail.files(""));
    assert_eq!((trail.files(".zst").len(), trail.files(".jsonl").len()), (2, 1));
    let originals: Vec<_> = paths.iter().map(|path| fs::read(path).unwrap()).collect();
    for seed in 0..ALTERATIONS {
        let mut rng = Rng::with_seed(seed);
        let expected = alter(&trail, &segments[rng.usize(..segments.len())], &mut rng);
        let findings = trail.findings();
        let named: Vec<_> = findings
            .iter()
            .map(|Finding { kind, first, count, .. }| (*kind, *first, *count))
            .collect();
        assert!(!findings.is_empty(), "seed {seed}");
        assert!(
            expected.is_none_or(|expected| named == [expected]),
            "seed {seed}: {expected:?}, {findings:?}"
        );
        paths.iter().zip(&originals).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    }
    assert_eq!(trail.findings(), []);
}
