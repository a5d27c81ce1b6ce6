//! Copies the backups that passed their test to another place, so that they survive the machine.

use std::io;
use std::time::Duration;

use keystead_background::spawn_blocking;
use keystead_object_store::{DRAFT_SUFFIX, ErrorKind, Storage};
use keystead_region::region::RegionServer;
use tokio::time::{Instant, sleep};

use super::folder::{POLL_INTERVAL, newest_verified_backup, report_removal_failure};
use super::owner::{BackupOwner, HEAD_BYTES, WrittenBy, read_head, warn_about_foreign_backups};
use crate::backup_name::{is_dated_ahead, parse_creation_time};
use crate::destination::{CopyDestination, CopyListing};
use crate::retention::{Candidate, RetentionRule, Selection};
use crate::schedule::Schedule;
use crate::upkeep::{self, Removal, Series, Step, Writing};

/// How often to check that the newest copy is still there.
const TEST_INTERVAL: Duration = Duration::from_secs(3600);

struct Copies<'a> {
    server: &'a RegionServer,
    schedule: &'a Schedule,
    place: &'a CopyDestination,
    storage: Storage,
    listing: CopyListing,
    /// The next attempt after a failed upload uses the same listing, to spare a store that refuses.
    repeats_upload: bool,
    newest: Option<NewestCopy>,
}

struct NewestCopy {
    /// The name of the backup in the node's folder.
    original: String,
    name: String,
    head: Vec<u8>,
    passed_test_at: Option<Instant>,
    is_logged: bool,
}

pub(super) async fn keep_copies(
    server: &RegionServer,
    schedule: &Schedule,
    place: &CopyDestination,
    storage: &Storage,
) {
    let copies = Copies {
        server,
        schedule,
        place,
        storage: storage.for_node(),
        listing: CopyListing::default(),
        repeats_upload: false,
        newest: None,
    };
    upkeep::keep(copies, schedule.interval).await;
}

impl Copies<'_> {
    /// Also removes the partial copies that crashes have left long before the backup `newest`.
    async fn list(&self, owner: &BackupOwner, newest: &str) -> io::Result<CopyListing> {
        let mut listing = CopyListing::default();
        let mut may_read = true;
        for name in self.storage.files("").await? {
            // A directory names a partial copy `BACKUP.HEX.part`. Other programs use similar names.
            let draft = name.strip_suffix(DRAFT_SUFFIX).and_then(|rest| rest.rsplit_once('.'));
            let draft = draft.filter(|(_, random)| u64::from_str_radix(random, 16).is_ok());
            if draft.is_some_and(|(backup, _)| owner.is_long_before(backup, newest)) {
                // If this fails, the next copy tries again.
                let _ = self.storage.remove(&name).await;
            }
            if !owner.is_backup_name(&name) {
                continue;
            }
            let mut head = None;
            if may_read {
                match self.storage.read(&name, Some(HEAD_BYTES)).await {
                    Ok(bytes) => head = Some(bytes),
                    Err(error) => may_read = error.kind() != ErrorKind::Refused,
                }
            }
            match owner.identify_writer(&name, head.as_deref()) {
                WrittenBy::ThisCluster => listing.owned.push(name),
                WrittenBy::Unproven => listing.possibly_owned.push(name),
                WrittenBy::OtherCluster => listing.foreign.push(name),
            }
        }
        let not_owned = listing.possibly_owned.len() + listing.foreign.len();
        warn_about_foreign_backups(self.place, not_owned);
        Ok(listing)
    }

    /// Returns the name of the copy, which may have been there before.
    async fn copy(&mut self, owner: &BackupOwner, original: &str) -> io::Result<String> {
        if !std::mem::take(&mut self.repeats_upload) {
            self.listing = self.list(owner, original).await?;
        }
        let target = owner.name_of_copy(original);
        let CopyListing { owned, possibly_owned, foreign, .. } = &mut self.listing;
        if let Some(found) = owned.iter().find(|name| *name == original || **name == target) {
            return Ok(found.clone());
        }
        if possibly_owned.contains(&target) || foreign.contains(&target) {
            return Err(io::Error::other(format!("{target} exists there with other contents")));
        }
        if let Err(error) = self.storage.upload(&target, &self.schedule.dir.join(original)).await {
            self.repeats_upload = matches!(error.kind(), ErrorKind::Refused | ErrorKind::Throttled);
            return Err(error.into());
        }
        owned.push(target.clone());
        Ok(target)
    }
}

impl Series for Copies<'_> {
    type Name = String;

    fn rule(&self) -> RetentionRule {
        self.schedule.retention_rule()
    }

    async fn write_if_due(&mut self) -> io::Result<Writing> {
        let Some((owner, original)) = newest_verified_backup(self.server, self.schedule).await
        else {
            return Ok(Writing::NotDue);
        };
        if self.newest.as_ref().is_some_and(|copy| copy.original == original) {
            return Ok(Writing::NotDue);
        }
        // Until the new copy is there, no test of the earlier one may hide a failure.
        self.newest = None;
        let path = self.schedule.dir.join(&original);
        let head = spawn_blocking(move || read_head(&path)).await??;
        let name = self.copy(&owner, &original).await?;
        // Names begin with the time, so this sorts the oldest first.
        self.listing.owned.sort_by_cached_key(|name| (!is_dated_ahead(name), name.clone()));
        self.newest =
            Some(NewestCopy { original, name, head, passed_test_at: None, is_logged: false });
        Ok(Writing::Done)
    }

    fn is_test_due(&self, _: bool) -> bool {
        let Some(copy) = &self.newest else { return false };
        copy.passed_test_at.is_none_or(|at| at.elapsed() >= TEST_INTERVAL)
    }

    /// The original has passed a test restore. So the copy only has to be there, and to begin alike.
    async fn test(&mut self) -> io::Result<()> {
        let Some(copy) = &mut self.newest else { return Ok(()) };
        copy.passed_test_at = None;
        let names = self.storage.files("").await?;
        self.listing.owned.retain(|name| names.contains(name));
        if names.contains(&copy.name) {
            match self.storage.read(&copy.name, Some(HEAD_BYTES)).await {
                Ok(head) if head == copy.head => {}
                Ok(_) => {
                    return Err(io::Error::other(format!("{} differs from the backup", copy.name)));
                }
                // Copies need no right to read, and may go to cold storage.
                Err(error)
                    if matches!(error.kind(), ErrorKind::Refused | ErrorKind::Unreadable) => {}
                Err(error) => return Err(error.into()),
            }
        } else {
            // Members that share the place replace each other's copies.
            let owner = BackupOwner::from_view(&self.server.view(), self.server.node().id());
            let is_own = |name: &str| {
                let writer = owner.as_ref().map(|owner| owner.identify_writer(name, None));
                writer == Some(WrittenBy::ThisCluster)
            };
            let Some(later) = names.iter().rfind(|name| **name > copy.name && is_own(name)) else {
                let error = io::Error::other(format!("{} has vanished", copy.name));
                self.newest = None;
                return Err(error);
            };
            if !self.listing.owned.contains(later) {
                self.listing.owned.push(later.clone());
            }
        }
        copy.passed_test_at = Some(Instant::now());
        Ok(())
    }

    async fn candidates(&mut self) -> io::Result<Vec<Candidate<String>>> {
        let mut candidates = Vec::new();
        let owner = BackupOwner::from_view(&self.server.view(), self.server.node().id());
        let Some((owner, copy)) = owner.zip(self.newest.as_ref()) else { return Ok(candidates) };
        let mut is_older = false;
        for name in self.listing.owned.iter().rev().filter(|name| !owner.is_held(name)) {
            let age = parse_creation_time(name).and_then(|time| time.elapsed().ok());
            candidates.push(Candidate {
                name: name.clone(),
                age: age.unwrap_or_default(),
                has_passed_test: *name != copy.name || copy.passed_test_at.is_some(),
                // While tests fail, the earlier copies may be no better, so all of them stay.
                is_in_use: !is_older || copy.passed_test_at.is_none(),
            });
            is_older |= *name == copy.name;
        }
        Ok(candidates)
    }

    async fn remove(&mut self, selection: Selection<String>) -> io::Result<Removal> {
        let mut result = Ok(Removal::Done);
        for name in selection.expired {
            match self.storage.remove(&name).await {
                Ok(()) => self.listing.owned.retain(|kept| *kept != name),
                Err(error) => result = Err(io::Error::other(format!("{name}: {error}"))),
            }
        }
        result
    }

    fn report(&mut self, step: Step, failure: Option<&io::Error>) {
        let place = self.place;
        if step != Step::Remove {
            if let Some(error) = failure {
                metrics::counter!("keystead_backup_failures_total").increment(1);
                tracing::error!(%place, %error, "cannot copy the backup");
                place.record_listing(Err(error.to_string()));
            }
            return;
        }
        let Some(copy) = self.newest.as_mut().filter(|copy| copy.passed_test_at.is_some()) else {
            return;
        };
        if let Some(error) = failure {
            report_removal_failure(place, error);
        }
        self.listing.removal_failure = failure.map(ToString::to_string);
        place.record_listing(Ok(self.listing.clone()));
        if !std::mem::replace(&mut copy.is_logged, true) {
            tracing::info!(%place, name = copy.original, "backup copied");
        }
    }

    async fn pause(&mut self) {
        sleep(POLL_INTERVAL).await;
    }
}
