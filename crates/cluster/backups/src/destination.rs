//! The destinations for copies of backups, and their status.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use keystead_object_store::{Location, S3Location, Storage};
use parking_lot::{Mutex, MutexGuard};

use crate::backup_name::{is_dated_ahead, parse_creation_time};

/// A destination for copies of backups: a directory or an S3 bucket.
#[derive(Debug, Clone)]
pub struct CopyDestination {
    location: String,
    parsed: Location,
    storage: Storage,
    last_listing: Arc<Mutex<LastListing>>,
}

/// The names of the backups at one destination.
#[derive(Debug, Clone, Default)]
pub struct CopyListing {
    /// The backups that this cluster wrote, oldest first.
    pub owned: Vec<String>,
    /// Backups that this cluster may have written, but whose writer cannot be verified.
    pub possibly_owned: Vec<String>,
    /// The backups of other clusters.
    pub foreign: Vec<String>,
    /// Why `owned` still has a backup beyond the retention count.
    pub removal_failure: Option<String>,
}

#[derive(Debug, Default)]
struct LastListing {
    /// `None` until the destination has been listed once.
    listing: Option<CopyListing>,
    failure: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyStatus {
    pub location: String,
    pub newest_backup_age: Option<Duration>,
    pub failure: Option<String>,
    pub removal_failure: Option<String>,
}

impl CopyDestination {
    /// Parses `s3://BUCKET/PREFIX` or the path of a directory.
    pub fn parse(text: String, region: Option<String>, endpoint: Option<String>) -> Option<Self> {
        let parsed = Location::parse(&text, region, endpoint)?;
        let storage = Storage::open(&parsed).named(&text);
        Some(Self { location: text, parsed, storage, last_listing: Arc::default() })
    }

    pub fn storage(&self) -> &Storage {
        &self.storage
    }

    pub fn parsed(&self) -> &Location {
        &self.parsed
    }

    pub fn location(&self) -> &str {
        &self.location
    }

    pub fn s3(&self) -> Option<&S3Location> {
        match &self.parsed {
            Location::S3(s3) => Some(s3),
            Location::Directory(_) => None,
        }
    }

    /// Records the listing of the destination, or the error that prevented it.
    pub fn record_listing(&self, found: Result<CopyListing, String>) {
        let mut last_listing = self.lock();
        match found {
            Ok(names) => *last_listing = LastListing { listing: Some(names), failure: None },
            Err(failure) => last_listing.failure = Some(failure),
        }
    }

    pub fn status(&self) -> CopyStatus {
        let last_listing = self.lock();
        let newest = last_listing
            .listing
            .as_ref()
            .and_then(|names| parse_creation_time(names.owned.last()?));
        let age = newest.map(|at| SystemTime::now().duration_since(at).unwrap_or_default());
        CopyStatus {
            location: self.location.clone(),
            newest_backup_age: age,
            failure: last_listing.failure.clone(),
            removal_failure: last_listing
                .listing
                .as_ref()
                .and_then(|names| names.removal_failure.clone()),
        }
    }

    /// Returns the paths of the copies made before `time`. If the destination was never listed, it
    /// may hold such copies, so its own location is returned instead.
    pub fn backups_before(&self, time: SystemTime) -> Vec<String> {
        let last_listing = self.lock();
        let Some(names) = &last_listing.listing else { return vec![self.location.clone()] };
        let all = names.possibly_owned.iter().chain(&names.owned);
        let old = all.filter(|name| {
            is_dated_ahead(name) || parse_creation_time(name).is_none_or(|made| made <= time)
        });
        old.map(|name| format!("{}/{name}", self.location.trim_end_matches('/'))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, LastListing> {
        self.last_listing.lock()
    }
}

impl PartialEq for CopyDestination {
    fn eq(&self, other: &Self) -> bool {
        self.location == other.location && self.parsed == other.parsed
    }
}

impl Eq for CopyDestination {}

impl fmt::Display for CopyDestination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.location)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_directory_and_s3_destinations() {
        let read = |text: &str| CopyDestination::parse(text.to_owned(), None, None);
        assert_eq!(read("/mnt/backups").unwrap().s3(), None);
        for (text, bucket, prefix) in [
            ("s3://kept", "kept", ""),
            ("s3://kept/", "kept", ""),
            ("s3://kept/keystead/eu/", "kept", "keystead/eu/"),
        ] {
            let place = read(text).unwrap();
            let s3 = place.s3().unwrap();
            assert_eq!((&*s3.bucket, &*s3.prefix), (bucket, prefix), "{text}");
        }
        assert_eq!(read("s3:///prefix"), None);
    }

    #[test]
    fn status_reports_the_age_of_the_newest_backup() {
        let place = CopyDestination::parse("s3://kept".to_owned(), None, None).unwrap();
        assert_eq!(place.status().newest_backup_age, None);
        let now = SystemTime::now();
        assert_eq!(place.backups_before(now), ["s3://kept"], "what is not known may be there");
        let names = ["2020-01-02T030405Z-eu-west-1.backup", "2021-01-02T030405Z-eu-west-1.backup"];
        place.record_listing(Ok(CopyListing {
            owned: names.map(str::to_owned).to_vec(),
            ..CopyListing::default()
        }));
        place.record_listing(Err("away".to_owned()));
        let newest = SystemTime::UNIX_EPOCH + Duration::from_secs(1_609_556_645);
        let status = place.status();
        assert_eq!(
            status.newest_backup_age.unwrap().as_secs(),
            now.duration_since(newest).unwrap().as_secs()
        );
        assert_eq!(status.failure.as_deref(), Some("away"));
        assert_eq!(
            place.backups_before(newest - Duration::from_secs(1)),
            [format!("s3://kept/{}", names[0])]
        );
    }
}
