//! Reads where the archives of the cluster's other incarnations end, and what they claim.

use std::io;

use futures::future::join_all;
use keystead_crypto::keyring::Keyring;

use super::archiver::Archiver;
use super::listing::{Proof, proof_of, read_head, segments_from};
use crate::archive::conflict::OtherEnd;
use crate::archive::folder::{ArchiveFolder, PAGE};
use crate::archive::names::{ArchiveId, SEGMENTS, SegmentName};
use crate::archive::segment::Segment;

/// So many of a folder's last segments are tried, since some may be damaged.
const LAST_SEGMENTS: usize = 8;

/// Updates the status. While nothing changes, that takes one listing, and one for each other folder.
pub async fn look(archiver: &Archiver<'_>) -> io::Result<()> {
    let Archiver { place, folder, .. } = archiver;
    let names = place.storage.folders("").await?;
    let mut others: Vec<_> = names.iter().filter_map(|name| ArchiveId::parse(name)).collect();
    others.retain(|id| id.cluster == folder.id.cluster && *id != folder.id);
    {
        let mut status = place.lock();
        status.other_archives =
            Some(others.iter().map(|id| place.folder(id.clone()).location).collect());
        status
            .others
            .incarnations
            .retain(|known, _| others.iter().any(|id| id.incarnation == *known));
    }
    // One folder that fails must not hide another.
    let looking = others.into_iter().map(|id| look_at(archiver, place.folder(id)));
    join_all(looking).await.into_iter().collect()
}

async fn look_at(archiver: &Archiver<'_>, folder: ArchiveFolder) -> io::Result<()> {
    let Archiver { keyring, place, .. } = archiver;
    let incarnation = folder.id.incarnation;
    let known = place.lock().others.incarnations.get(&incarnation).map(|end| end.segment.last);
    let starts: Vec<u64> = match known {
        Some(last) => vec![last + 1],
        // The newest base may lack its segments, if its writer was interrupted.
        None => folder.bases().await?.iter().rev().take(2).map(|base| base.index).collect(),
    };
    let starts = if starts.is_empty() { vec![0] } else { starts };
    for start in starts {
        if let Some(mut end) = last_verified(&folder, keyring, start).await? {
            end.has_moved = known.is_some();
            place.lock().others.incarnations.insert(incarnation, end);
            break;
        }
    }
    Ok(())
}

async fn last_verified(
    folder: &ArchiveFolder,
    keyring: &Keyring,
    from: u64,
) -> io::Result<Option<OtherEnd>> {
    for name in last_segments(folder, from).await?.into_iter().rev().take(LAST_SEGMENTS) {
        let head = read_head(folder, name).await?.unwrap_or_default();
        let Ok(segment) = Segment::parse(&head, &folder.id, name) else { continue };
        let proof = proof_of(&segment, keyring);
        if proof != Proof::Missing {
            return Ok(Some(OtherEnd {
                segment: name,
                ancestry: segment.header.ancestry,
                is_trusted: proof == Proof::Current,
                has_moved: false,
            }));
        }
    }
    Ok(None)
}

/// Lists the last pages of segments. Stores list only forwards, and a busy day has 170 pages, so this
/// skips ahead in growing steps, and then in shrinking ones.
async fn last_segments(folder: &ArchiveFolder, mut from: u64) -> io::Result<Vec<SegmentName>> {
    let page = folder.list(SEGMENTS, &SegmentName::prefix(from), PAGE).await?;
    if page.len() < PAGE {
        return Ok(page.iter().filter_map(|path| SegmentName::parse(path)).collect());
    }
    let mut step = PAGE as u64;
    let mut has_overshot = false;
    while step >= PAGE as u64 {
        let next = from.saturating_add(step);
        let page = folder.list(SEGMENTS, &SegmentName::prefix(next), PAGE).await?;
        if page.get(PAGE - 1).is_some_and(|path| SegmentName::parse(path).is_some()) {
            from = next;
        } else {
            has_overshot = true;
        }
        step = if has_overshot { step / 2 } else { step.saturating_mul(2) };
    }
    segments_from(folder, from).await
}
