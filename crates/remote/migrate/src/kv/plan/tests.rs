use anyhow::anyhow;
use serde_json::json;

use super::{PathMetadata, Step, VersionMetadata};

const TIME: &str = "2025-01-01T00:00:00Z";

fn metadata(numbers: &[u32]) -> PathMetadata {
    let version = || VersionMetadata {
        created_time: TIME.into(),
        deletion_time: String::new(),
        is_destroyed: false,
    };
    let versions = numbers.iter().map(|number| (*number, version())).collect();
    PathMetadata { versions, lost: [].into() }
}

#[test]
fn a_row_says_what_becomes_of_a_path() {
    let cases = [
        (Ok(metadata(&[])), "skip", "none", ""),
        (Ok(metadata(&[1])), "copy", "1", ""),
        (Ok(metadata(&[1, 2, 3])), "copy", "1 to 3", ""),
        (Err(anyhow!("denied").context("read")), "fail", "", "read: denied"),
    ];
    for (metadata, action, versions, notes) in cases {
        assert_eq!(
            Step { path: "app/db".into(), metadata }.row(),
            json!({ "Action": action, "Path": "app/db", "Versions": versions, "Notes": notes })
        );
    }
}

#[test]
fn the_notes_name_all_that_is_lost_and_each_version_once() {
    let mut metadata = metadata(&[3, 4, 5]);
    metadata.lost.insert("custom_metadata".into());
    for (number, version) in metadata.versions.range_mut(3..=4) {
        version.deletion_time = TIME.into();
        version.is_destroyed = *number == 3;
    }
    assert_eq!(
        super::notes(&metadata),
        ["pruned below 3", "destroyed: 3", "deleted or expiring: 4", "loses custom_metadata"]
    );
}
