//! Finds the archive to restore in a directory or a bucket.

use std::io;

use keystead_storage::Storage;
use keystead_types::Region;

use super::folder::ArchiveFolder;
use super::names::ArchiveId;
use super::reader::ArchiveReader;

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
    let (names, mut found) = (place.folders("").await?, Vec::new());
    let is_archive = |names: &[String]| {
        ["bases", "segments"].iter().all(|it| names.iter().any(|name| name == it))
    };
    let mut renamed = is_archive(&names).then(|| location.to_owned());
    for name in names {
        if let Some(id) = ArchiveId::parse(&name) {
            found.push(folder(format!("{id}/"), id));
        } else if looks_below && name != "lost+found" {
            let below = place.folders(&format!("{name}/")).await?;
            renamed = renamed.or_else(|| is_archive(&below).then(|| name.clone()));
            let ids = below.iter().filter_map(|name| ArchiveId::parse(name));
            found.extend(ids.map(|id| folder(format!("{name}/{id}/"), id)));
        }
    }
    found.retain(|folder| folder.id.region == *region);
    match renamed.filter(|_| found.is_empty()) {
        Some(name) => Err(io::Error::other(format!(
            "{name} looks like an archive. Give it back its name, archive-{region}-CLUSTER-INCARNATION, \
             which is in clear at the start of each segment"
        ))),
        None => Ok(found),
    }
}

/// Chooses the archive that continues all others. The newest one is not enough: it may be that of a
/// drill, or of a new and empty cluster.
pub async fn choose_archive(folders: Vec<ArchiveFolder>) -> io::Result<Option<ArchiveReader>> {
    let mut archives = Vec::new();
    for folder in folders {
        archives.push(ArchiveReader::open(folder).await?);
    }
    archives.retain(|archive| archive.segment_count() + archive.bases().len() > 0);
    archives.sort_by_key(ArchiveReader::claimed_end);
    let Some(last) = archives.last() else { return Ok(None) };
    let is_continued = |other: &ArchiveReader| {
        let ends = other.claimed_end().zip(last.bases().first().copied());
        other.folder.id == last.folder.id
            || (other.folder.id.cluster == last.folder.id.cluster
                && ends
                    .is_some_and(|((index, time), base)| index < base.index && time <= base.time))
    };
    if archives.iter().all(is_continued) {
        // Of the copies of one archive, keep the one that reaches furthest.
        archives.reverse();
        archives.dedup_by_key(|archive| archive.folder.id.incarnation);
        let mut last = archives.remove(0);
        last.earlier = archives.into_iter().rev().collect();
        return Ok(Some(last));
    }
    let describe = |archive: &ArchiveReader| {
        let (index, time) = archive.claimed_end().unwrap_or_default();
        let since = archive.bases().first().map_or(time, |base| base.time);
        format!("{} (from {since} to {time}, log index {index})", archive.folder.location)
    };
    Err(io::Error::other(format!(
        "it has archives of several clusters, or of incarnations that do not continue each other, as \
         after a drill. Name one: {}",
        Vec::from_iter(archives.iter().map(describe)).join(", ")
    )))
}
