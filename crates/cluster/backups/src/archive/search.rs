//! Finds the archives in a directory or a bucket.

use std::io;

use keystead_object_store::{ErrorKind, Storage};
use keystead_state_machine::IncarnationClaim;
use keystead_state_machine::proto::Ancestry;
use keystead_types::{Incarnation, Region};

use super::folder::ArchiveFolder;
use super::names::ArchiveId;
use super::reader::ArchiveReader;
use crate::backup_name::parse_name;

/// Returns the broken links in `place` that a search may pass over, because they hide no archive.
///
/// A link may hide one if it has an archive's name, or if it may be the directory of a node. The latter
/// is ruled out if the place has an archive itself, and no directory in it has one. Beside backups alone,
/// any link but `latest` may lead to the disk of the archive.
pub async fn stray_links(place: &Storage, region: &Region) -> io::Result<Vec<String>> {
    let is_archive = |name: &String| ArchiveId::parse(name).is_some();
    let mut links = place.broken_links("").await?;
    links.retain(|name| !is_archive(name));
    if links.is_empty() {
        return Ok(links);
    }
    let folders = place.folders("").await?;
    for name in &folders {
        if is_archive(name) || links.contains(name) || name == "lost+found" {
            continue;
        }
        let below = place.folders(&format!("{name}/")).await?;
        if below.iter().any(is_archive) {
            return Ok(Vec::new());
        }
    }
    let own_name = place.last_name().await?;
    if !is_archive(&own_name) && !folders.iter().any(is_archive) {
        let files = place.files("").await?;
        let has_backups = files.iter().any(|name| parse_name(region, name).is_some());
        links.retain(|name| has_backups && name == "latest");
    }
    Ok(links)
}

/// Returns the archive that `place` names, or those of the Region in it. With `looks_below`, it
/// also searches one level down, where each node may have a directory of its own.
pub async fn find_archives(
    place: &Storage,
    region: &Region,
    looks_below: bool,
) -> io::Result<Vec<ArchiveFolder>> {
    let location = place.name();
    let folder = |prefix, id| ArchiveFolder::new(place.clone(), prefix, id);
    if let Some(id) = ArchiveId::parse(&place.last_name().await?) {
        return Ok(vec![folder(String::new(), id)]);
    }
    let names = place.folders_with_hidden("").await?;
    let stray = if looks_below { stray_links(place, region).await? } else { Vec::new() };
    let mut found = Vec::new();
    let is_archive = |names: &[String]| {
        ["bases", "segments"].iter().all(|it| names.iter().any(|name| name == it))
    };
    let mut renamed = is_archive(&names).then(|| location.to_owned());
    for name in names {
        if let Some(id) = ArchiveId::parse(&name) {
            found.push(folder(format!("{id}/"), id));
        } else if looks_below && name != "lost+found" && !stray.contains(&name) {
            let below = place.folders_with_hidden(&format!("{name}/")).await?;
            renamed = renamed.or_else(|| is_archive(&below).then(|| name.clone()));
            let ids = below.iter().filter_map(|name| ArchiveId::parse(name));
            found.extend(ids.map(|id| folder(format!("{name}/{id}/"), id)));
        }
    }
    found.retain(|folder| folder.id.region == *region);
    match renamed.filter(|_| found.is_empty()) {
        Some(name) => Err(io::Error::other(format!(
            "{name} looks like an archive. Give it back its name, archive-{region}-CLUSTER-TIMELINE, \
             which is in clear at the start of each segment"
        ))),
        None => Ok(found),
    }
}

/// Returns the archive that `place` names, or the one in it that the cluster uses now.
pub async fn find_archive(place: &Storage, region: &Region) -> io::Result<Option<ArchiveReader>> {
    let (mut archives, mut deleted) = (Vec::new(), Vec::new());
    for folder in find_archives(place, region, true).await? {
        match ArchiveReader::open(folder.clone()).await {
            Ok(archive) => archives.push(archive),
            Err(error) => {
                // The caller may be allowed to list the versions of deleted files, but not to read them.
                let is_refused = ErrorKind::of(&error) == Some(ErrorKind::Refused);
                if !is_refused || !folder.retained_paths().await?.is_empty() {
                    return Err(error);
                }
                deleted.push((folder.id, error));
            }
        }
    }
    let chosen = choose_archive(archives)?;
    for (id, error) in deleted {
        if chosen.as_ref().is_none_or(|archive| may_follow(&id, archive)) {
            return Err(error);
        }
    }
    Ok(chosen)
}

/// Whether an archive of which only the name is known may be a later one than `known`.
fn may_follow(unread: &ArchiveId, known: &ArchiveReader) -> bool {
    unread.cluster == known.folder.id.cluster
        && unread.incarnation != Incarnation::FIRST
        && claim(known).ancestry.replacement_of(unread.incarnation).is_none()
}

/// Chooses the archive that follows all others. The newest one is not enough: it may be that of a new
/// and empty cluster.
fn choose_archive(mut archives: Vec<ArchiveReader>) -> io::Result<Option<ArchiveReader>> {
    archives.retain(|archive| archive.claimed_end().is_some());
    if archives.is_empty() {
        return Ok(None);
    }
    // Of the copies of one archive, this prefers the one that reaches furthest.
    archives.sort_by_key(ArchiveReader::claimed_end);
    // An operator may have deleted the folders that were in the way.
    if position_of_last(&archives).is_none()
        && !archives.iter().all(ArchiveReader::is_wholly_hidden)
    {
        archives.retain(|archive| !archive.is_wholly_hidden());
    }
    if let Some(position) = position_of_last(&archives) {
        return Ok(Some(archives.remove(position)));
    }
    let describe = |archive: &ArchiveReader| {
        let (index, time) = archive.claimed_end().unwrap_or_default();
        let since = archive.bases().first().map_or(time, |base| base.time);
        format!("{} (from {since} to {time}, log index {index})", archive.folder.location)
    };
    Err(io::Error::other(format!(
        "it has archives of several clusters, or of timelines that do not continue each other. \
         Name one: {}",
        Vec::from_iter(archives.iter().map(describe)).join(", ")
    )))
}

fn position_of_last(archives: &[ArchiveReader]) -> Option<usize> {
    archives.iter().rposition(|last| {
        archives.iter().all(|other| other.folder.id == last.folder.id || follows(last, other))
    })
}

fn follows(later: &ArchiveReader, earlier: &ArchiveReader) -> bool {
    if later.folder.id.cluster != earlier.folder.id.cluster {
        return false;
    }
    if claim(later).succeeds(claim(earlier)) {
        return true;
    }
    if claim(earlier).succeeds(claim(later)) {
        return false;
    }
    let is_copy = claim(later).is_copy_beside(claim(earlier));
    if is_copy || claim(earlier).is_copy_beside(claim(later)) {
        return !is_copy;
    }
    // Without a recorded decision, one must begin after the other has ended, in the log and in time.
    let Some((index, time)) = earlier.claimed_end() else { return false };
    later.bases().first().is_some_and(|base| index < base.index && time <= base.time)
}

fn claim(archive: &ArchiveReader) -> IncarnationClaim<'_> {
    static UNKNOWN: Ancestry = Ancestry { origins: Vec::new(), replaced: Vec::new() };
    IncarnationClaim {
        incarnation: archive.folder.id.incarnation,
        ancestry: archive.claimed_ancestry().unwrap_or(&UNKNOWN),
    }
}
