//! Damages each file of a real node's archive in each way, and reads it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_object_store::{Location, Storage};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::CreateAccount;
use keystead_state_machine::proto::command::Operation;
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::names::{SEGMENTS, SegmentName};
use super::*;

struct Archived {
    server: RegionServer,
    folder: ArchiveFolder,
    _dir: TempDir,
}

/// Returns an archive with a segment for each of these changes, and with several bases.
async fn archived(changes: u64) -> Archived {
    let (name, seals) = ("eu-central-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    let (server, dir) = (setup.open_or_initialise().await.unwrap(), TempDir::new().unwrap());
    let retention = Retention { base_interval: Duration::from_millis(800), bases: 100 };
    let directory = Storage::open(&Location::Directory(dir.path().to_owned()));
    let place = ArchivePlace::new(directory, retention);
    let folder = place.folder(ArchiveId::of(&server.view()).unwrap());
    let changing = async {
        for account in 1..=changes {
            let create = CreateAccount {
                account,
                access_key_id: format!("AK{account}"),
                ..CreateAccount::default()
            };
            server.propose_system_checked(Operation::CreateAccount(create)).await.unwrap();
            while place.status().unarchived_entries(&server.view()) > 0
                || place.is_base_due(&server.view())
            {
                sleep(Duration::from_millis(10)).await;
            }
        }
    };
    tokio::select! {
        () = write_forever(server.node(), server.keyring(), &place) => {}
        changed = timeout(Duration::from_secs(120), changing) => changed.unwrap(),
    }
    Archived { server, folder, _dir: dir }
}

impl Archived {
    async fn files(&self, folder: &str) -> Vec<PathBuf> {
        let paths = self.folder.list(folder, "", usize::MAX).await.unwrap();
        paths.iter().map(|path| Path::new(&self.folder.location).join(path)).collect()
    }

    async fn replay(&self) -> Replayed {
        let reader = ArchiveReader::open(self.folder.clone()).await.unwrap();
        reader.restore(self.server.keyring(), ReadOptions::default()).await.unwrap().replayed
    }

    /// Checks that the findings name these files, and no other file.
    async fn assert_names(&self, damaged: &[&PathBuf]) {
        let findings = self.replay().await.findings;
        for file in self.files("").await.iter().chain(damaged.iter().copied()) {
            let is_named = findings.iter().any(|finding| file.ends_with(&finding.subject));
            assert_eq!(is_named, damaged.contains(&file), "{}: {findings:?}", file.display());
        }
    }
}

#[tokio::test]
async fn each_removed_segment_is_named_except_the_end() {
    let archive = archived(6).await;
    let whole = archive.replay().await;
    assert_eq!((whole.findings, whole.gaps), (vec![], vec![]));
    assert!(whole.end.unwrap().rows().eq(archive.server.view().rows()));
    let segments = archive.files(SEGMENTS).await;
    assert!(segments.len() >= 6 && archive.folder.bases().await.unwrap().len() >= 2);
    for file in &segments {
        let bytes = fs::read(file).unwrap();
        fs::remove_file(file).unwrap();
        archive.assert_names((Some(file) != segments.last()).then_some(file).as_slice()).await;
        fs::write(file, bytes).unwrap();
    }
}

#[tokio::test]
async fn each_swapped_or_foreign_file_is_named() {
    let (archive, other) = tokio::join!(archived(5), archived(2));
    let (files, foreign) = (archive.files("").await, other.files("").await);
    for (at, file) in files.iter().enumerate() {
        let own = fs::read(file).unwrap();
        for later in &files[at + 1..] {
            fs::copy(later, file).unwrap();
            fs::write(later, &own).unwrap();
            archive.assert_names(&[file, later]).await;
            fs::copy(file, later).unwrap();
        }
        for of_other in &foreign {
            fs::copy(of_other, file).unwrap();
            archive.assert_names(&[file]).await;
        }
        fs::write(file, own).unwrap();
    }
}

#[tokio::test]
async fn each_cut_and_each_altered_byte_of_a_segment_is_named() {
    let (archive, mut rng) = (archived(3).await, fastrand::Rng::with_seed(1));
    for file in &archive.files(SEGMENTS).await {
        let own = fs::read(file).unwrap();
        let cuts = (0..own.len()).map(|length| own[..length].to_vec());
        let alterations = (0..own.len()).map(|at| {
            let mut altered = own.clone();
            altered[at] ^= 1 << rng.u8(..8);
            altered
        });
        for damaged in cuts.chain(alterations).chain([[&own[..], &[0]].concat()]) {
            fs::write(file, damaged).unwrap();
            archive.assert_names(&[file]).await;
        }
        fs::write(file, own).unwrap();
    }
}

#[tokio::test]
async fn a_directory_lists_in_the_order_of_the_log_across_groups() {
    let dir = TempDir::new().unwrap();
    let (place, ends) = (
        Storage::open(&Location::Directory(dir.path().to_owned())),
        [9, 10, 9_999, 10_000, 25_000, 1 << 40],
    );
    let paths = ends.map(|last| SegmentName { last, count: 1, id: 7 }.to_string());
    for path in &paths {
        place.write(path, Vec::new()).await.unwrap();
    }
    for (at, last) in ends.into_iter().enumerate() {
        let found = place.list(SEGMENTS, &SegmentName::prefix(last), 3).await.unwrap();
        assert_eq!(found, paths[at..paths.len().min(at + 3)]);
    }
}
