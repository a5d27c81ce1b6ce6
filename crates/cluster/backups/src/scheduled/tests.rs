//! Copies a real node's backups to a faulty store, in paused time.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::seal::Seal;
use keystead_lifecycle::backup;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_object_store::testkit::{Faults, MemoryStore, Refusal};
use keystead_object_store::{ErrorKind, Operation};
use keystead_region::region::RegionServer;
use keystead_types::{Incarnation, UnixMillis};
use tempfile::TempDir;
use tokio::time::sleep;

use super::backups::remove_abandoned_drafts;
use super::copies::keep_copies;
use super::owner::BackupOwner;
use crate::destination::CopyDestination;
use crate::schedule::Schedule;

struct Copying {
    server: Arc<RegionServer>,
    place: CopyDestination,
    store: MemoryStore,
    dir: TempDir,
    made: u64,
}

impl Copying {
    async fn start() -> Self {
        let region = "eu-central-1".parse().unwrap();
        let seals = [Seal::in_memory().unwrap()];
        let setup = NodeSetup::single_node(&region, &DataLocation::Memory, &seals);
        let server = Arc::new(setup.open_or_initialise().await.unwrap());
        // Copies need only the state, and the hours pass faster without the node's timers.
        server.node().shutdown().await.unwrap();
        let dir = TempDir::new().unwrap();
        let store = MemoryStore::new(1);
        let place = CopyDestination::parse("store".to_owned(), None, None).unwrap();
        let schedule = Schedule {
            dir: dir.path().to_owned(),
            interval: Duration::from_secs(86_400),
            keep_count: 1,
            copy_destinations: Vec::new(),
            test_restore_args: Vec::new(),
            last_failure: Arc::default(),
            last_removal_failure: Arc::default(),
        };
        let storage = store.storage("store");
        let copying =
            Self { server: Arc::clone(&server), place: place.clone(), store, dir, made: 0 };
        tokio::spawn(async move { keep_copies(&server, &schedule, &place, &storage).await });
        copying
    }

    /// Writes a backup, lets some minutes pass, and returns its name.
    async fn back_up(&mut self, minutes: u64) -> String {
        let view = self.server.view();
        let owner = BackupOwner::from_view(&view, self.server.node().id()).unwrap();
        self.made += 1;
        let name = owner.backup_name(view.clock().plus(self.made * 1000));
        let draft = self.dir.path().join("draft");
        backup::write(&view, 1, self.server.keyring(), &File::create(&draft).unwrap()).unwrap();
        std::fs::rename(draft, self.dir.path().join(&name)).unwrap();
        wait(minutes).await;
        name
    }

    fn assert_has_only(&self, name: &str) {
        assert_eq!(self.store.paths(), [name]);
        assert_eq!(self.store.get(name), std::fs::read(self.dir.path().join(name)).ok());
        let status = self.place.status();
        assert_eq!(status.failure.or(status.removal_failure), None);
    }
}

async fn wait(minutes: u64) {
    sleep(Duration::from_secs(60 * minutes)).await;
}

#[tokio::test(start_paused = true)]
async fn copies_get_through_passing_faults() {
    let mut copying = Copying::start().await;
    copying.store.set_faults(Faults {
        broken_downloads: 0.3,
        lost_replies: 0.3,
        throttling: 0.3,
        refuses_overwrites: true,
        ..Faults::default()
    });
    for _ in 0..6 {
        let name = copying.back_up(25).await;
        copying.assert_has_only(&name);
        copying.store.make_cold(&name);
        copying.store.expire_credentials();
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_shows_is_repeated_slowly_and_keeps_the_old_copy() {
    let mut copying = Copying::start().await;
    let mut old = copying.back_up(1).await;
    for operation in [Operation::List, Operation::Write, Operation::Read, Operation::Remove] {
        let kind = ErrorKind::Throttled;
        let refusals = vec![Refusal { operation: Some(operation), prefix: String::new(), kind }];
        copying.store.set_faults(Faults { refusals, ..Faults::default() });
        let before = copying.store.requests().len();
        let new = copying.back_up(1).await;
        assert!(copying.store.requests().len() - before <= 12, "{operation:?}");
        let status = copying.place.status();
        assert!(status.failure.or(status.removal_failure).is_some(), "{operation:?}");
        assert!(copying.store.get(&old).is_some(), "{operation:?}");
        copying.store.set_faults(Faults::default());
        wait(11).await;
        copying.assert_has_only(&new);
        old = new;
    }
}

#[tokio::test(start_paused = true)]
async fn a_hidden_copy_is_reported_and_written_again() {
    let mut copying = Copying::start().await;
    let name = copying.back_up(1).await;
    copying.store.hide(&name);
    wait(61).await;
    assert!(copying.place.status().failure.unwrap().contains("vanished"));
    wait(11).await;
    copying.assert_has_only(&name);
}

#[tokio::test(start_paused = true)]
async fn only_old_partial_files_of_this_cluster_are_removed() {
    let mut copying = Copying::start().await;
    let view = copying.server.view();
    let owner = BackupOwner::from_view(&view, copying.server.node().id()).unwrap();
    let stranger = BackupOwner { incarnation: Incarnation(77), ..owner.clone() };
    let earlier = UnixMillis(view.clock().0 - 2 * UnixMillis::DAY_MS);
    let names = [
        owner.backup_name(earlier),
        owner.backup_name(view.clock()),
        stranger.backup_name(earlier),
    ];
    let drafts = names.each_ref().map(|name| copying.dir.path().join(name).with_extension("part"));
    let download = format!("{}.download.part", names[0]);
    copying.store.put(&download, "half");
    let copies = names.map(|name| format!("{name}.1f.part"));
    for (draft, copy) in drafts.iter().zip(&copies) {
        std::fs::write(draft, "half").unwrap();
        copying.store.put(copy, "half");
    }

    let newest = copying.back_up(5).await;
    remove_abandoned_drafts(copying.dir.path(), &owner, &newest);
    assert!(copying.store.get(&download).is_some());
    assert_eq!(drafts.map(|draft| draft.exists()), [false, true, true]);
    assert_eq!(copies.map(|copy| copying.store.get(&copy).is_some()), [false, true, true]);
}
