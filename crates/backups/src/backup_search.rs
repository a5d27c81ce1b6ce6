//! Finds what to restore in a directory or a bucket: an archive, or the newest scheduled backup.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;

use futures::future::BoxFuture;
use keystead_lifecycle::backup::Backup;
use keystead_storage::{Location, S3Location, Storage};
use keystead_types::Region;

use crate::archive::{ArchiveReader, choose_archive, find_archives};
use crate::backup_owner::{file_names, parse_name};
use crate::destination::{CopyDestination, is_dated_ahead};

pub enum Restorable {
    Archive(ArchiveReader),
    Backup {
        location: String,
        backup: Backup<BufReader<Box<dyn Read + Send>>>,
        /// An archive in the same place that ends before this backup.
        older_archive: Option<String>,
    },
}

struct FoundBackup {
    location: String,
    contents: Box<dyn Read + Send>,
}

/// Finds the latest state at `place`, which may also name one backup or one archive.
pub fn find_restorable<'a>(
    place: &'a CopyDestination,
    region: &'a Region,
) -> BoxFuture<'a, io::Result<Restorable>> {
    Box::pin(async move {
        let archive = find_archive(place, region).await?;
        let FoundBackup { location, contents } = match find_backup(place, region).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return archive.map(Restorable::Archive).ok_or(error);
            }
            found => found?,
        };
        let (backup, archive) = match (Backup::open(contents), archive) {
            (Ok(backup), Some(archive)) => (backup, archive),
            (Ok(backup), None) => {
                return Ok(Restorable::Backup { location, backup, older_archive: None });
            }
            (Err(_), Some(archive)) => return Ok(Restorable::Archive(archive)),
            (Err(error), None) if location == place.location() => {
                return Err(io::Error::other(error));
            }
            (Err(error), None) => return Err(io::Error::other(format!("{location}: {error}"))),
        };
        let (info, id) = (backup.info(), &archive.folder.id);
        let (index, time) = archive.claimed_end().unwrap_or_default();
        if info.cluster != id.cluster || (info.incarnation != id.incarnation && info.clock > time) {
            return Err(io::Error::other(format!(
                "its newest backup and its archive are of different clusters or incarnations. Name \
                 one: {location} (up to {}), {} (up to {time})",
                info.clock, archive.folder.location
            )));
        }
        if info.incarnation == id.incarnation && info.index > index {
            let older_archive = Some(archive.folder.location);
            return Ok(Restorable::Backup { location, backup, older_archive });
        }
        Ok(Restorable::Archive(archive))
    })
}

/// Returns the archive that `place` names or has.
pub async fn find_archive(
    place: &CopyDestination,
    region: &Region,
) -> io::Result<Option<ArchiveReader>> {
    if place.s3().is_none() && !Path::new(place.location()).is_dir() {
        return Ok(None);
    }
    choose_archive(find_archives(place.storage(), region, true).await?).await
}

/// Opens the backup at `place`. If that is a directory or a prefix, opens the Region's newest
/// scheduled backup in it or one level below, where each node may have a directory of its own.
async fn find_backup(place: &CopyDestination, region: &Region) -> io::Result<FoundBackup> {
    let below = |path: &str| format!("{}/{path}", place.location().trim_end_matches('/'));
    let Some(s3) = place.s3() else {
        let dir = Path::new(place.location());
        let location = if dir.is_dir() {
            below(&newest(paths_in(dir)?, region)?)
        } else {
            place.location().to_owned()
        };
        return Ok(FoundBackup { contents: Box::new(File::open(&location)?), location });
    };
    let whole_bucket =
        Storage::open(&Location::S3(S3Location { prefix: String::new(), ..s3.clone() }));
    let exact = s3.prefix.trim_end_matches('/');
    let paths = place.storage().list("", "", usize::MAX).await?;
    let (location, key) = if paths.is_empty() && !exact.is_empty() {
        (place.location().to_owned(), exact.to_owned())
    } else {
        let path = newest(paths, region)?;
        (below(&path), format!("{}{path}", s3.prefix))
    };
    // The state must fit into memory anyway, and the data directory stays empty.
    Ok(FoundBackup {
        location,
        contents: Box::new(Cursor::new(whole_bucket.read(&key, None).await?)),
    })
}

/// Whether a place has scheduled backups of the Region, whichever cluster wrote them.
pub async fn has_backups(place: &CopyDestination, region: &Region) -> io::Result<bool> {
    Ok(includes_backup(&place.storage().files("").await?, region))
}

pub async fn directory_has_backups(dir: &Path, region: &Region) -> io::Result<bool> {
    // The directory may be on a file server that hangs.
    let dir = dir.to_owned();
    let names = tokio::task::spawn_blocking(move || file_names(&dir)).await??;
    Ok(includes_backup(&names, region))
}

fn includes_backup(names: &[String], region: &Region) -> bool {
    names.iter().any(|name| parse_name(region, name).is_some())
}

fn paths_in(dir: &Path) -> io::Result<Vec<String>> {
    let mut paths = file_names(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if let (true, Ok(name)) = (entry.file_type()?.is_dir(), entry.file_name().into_string())
            && name != "lost+found"
        {
            paths.extend(file_names(&entry.path())?.iter().map(|file| format!("{name}/{file}")));
        }
    }
    Ok(paths)
}

/// Fails if the backups are of several clusters, because the newest may be of a new, empty one.
fn newest(paths: Vec<String>, region: &Region) -> io::Result<String> {
    let (mut newest, mut of_clusters) = (None, BTreeMap::new());
    for path in &paths {
        let name = path.split_once('/').map_or(&**path, |(_, name)| name);
        let Some((time, ids)) = parse_name(region, name) else { continue };
        if is_dated_ahead(name) {
            return Err(io::Error::other(format!(
                "{path} is dated in the future, so the names do not show which backup is the \
                 newest. Check this machine's clock, or name one"
            )));
        }
        let found = Some((time, &**path));
        newest = newest.max(found);
        if let Some(ids) = ids {
            let of_cluster = of_clusters.entry(ids.cluster.to_string()).or_default();
            *of_cluster = found.max(*of_cluster);
        }
    }
    if of_clusters.len() > 1 {
        let choices = Vec::from_iter(of_clusters.into_values().flatten().map(|(_, path)| path));
        return Err(io::Error::other(format!(
            "it has backups of several clusters; name one. The newest of each: {}",
            choices.join(", ")
        )));
    }
    let none = || {
        io::Error::new(
            io::ErrorKind::NotFound,
            format!("it has no scheduled backup of {region}, and no archive"),
        )
    };
    newest.map(|(_, path)| path.to_owned()).ok_or_else(none)
}
