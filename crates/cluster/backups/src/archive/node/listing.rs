//! Lists segments and reads their headers.
//!
//! A versioned bucket has a delete marker for each segment that retention has removed, and a listing
//! takes time for each marker that it passes. So every listing begins near the files that it is for.

use std::io;

use keystead_crypto::keyring::Keyring;
use keystead_object_store::{DRAFT_SUFFIX, ErrorKind};

use crate::archive::folder::{ArchiveFolder, PAGE};
use crate::archive::names::{SEGMENTS, SegmentName};
use crate::archive::segment::{Segment, root_epoch};

/// How many log entries before a segment to look for earlier ones.
const LOOK_BACK: u64 = 1000;

/// How far a header can be believed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proof {
    /// Its writer had this cluster's newest root key.
    Current,
    /// Its writer had a root key that this cluster has replaced.
    Replaced,
    Missing,
}

pub fn proof_of(segment: &Segment<'_>, keyring: &Keyring) -> Proof {
    let newest = keyring.root_epoch();
    if root_epoch(&segment.header) >= newest && segment.has_proof(keyring) {
        return Proof::Current;
    }
    // Two histories that have both rotated their root key share only the earlier keys.
    if (0..newest).rev().any(|epoch| segment.has_proof(&keyring.copy_up_to_root_epoch(epoch))) {
        return Proof::Replaced;
    }
    Proof::Missing
}

/// Returns `None` if the file is gone or cannot be read, as in cold storage.
pub async fn read_head(folder: &ArchiveFolder, name: SegmentName) -> io::Result<Option<Vec<u8>>> {
    match folder.read_head(&name.to_string()).await {
        Ok(head) => Ok(Some(head)),
        Err(error) => match ErrorKind::of(&error) {
            Some(ErrorKind::Missing | ErrorKind::Unreadable) => Ok(None),
            _ => Err(error),
        },
    }
}

/// Returns the segment before this one, as its header claims.
pub async fn previous(
    folder: &ArchiveFolder,
    name: SegmentName,
) -> io::Result<Option<SegmentName>> {
    let head = read_head(folder, name).await?.unwrap_or_default();
    let Ok(segment) = Segment::parse(&head, &folder.id, name) else { return Ok(None) };
    Ok(SegmentName::parse(&segment.header.previous).filter(|previous| previous.last < name.last))
}

/// Lists the segments that end at `index` or later, in order.
pub async fn segments_from(folder: &ArchiveFolder, index: u64) -> io::Result<Vec<SegmentName>> {
    let mut names = Vec::new();
    let mut after = SegmentName::prefix(index);
    loop {
        let page = folder.list(SEGMENTS, &after, PAGE).await?;
        names.extend(page.iter().filter_map(|path| SegmentName::parse(path)));
        let Some(last) = page.get(PAGE - 1) else { break };
        after.clone_from(last);
    }
    names.sort_unstable();
    Ok(names)
}

/// Finds the first segment, or its draft. Retention removes segments in order, so those that an
/// interrupted removal has left lead up to the oldest base.
pub async fn first_segment(
    folder: &ArchiveFolder,
    oldest_base: u64,
) -> io::Result<Option<SegmentName>> {
    /// Files that are not ours may come first.
    const LIMIT: usize = 16;
    let mut from = oldest_base.saturating_sub(LOOK_BACK);
    loop {
        let paths = folder.list(SEGMENTS, &SegmentName::prefix(from), LIMIT).await?;
        let Some(first) = paths.iter().find_map(|path| SegmentName::parse(finished(path))) else {
            return Ok(None);
        };
        let mut reach = first.after();
        if from > 0
            && first.count == 0
            && let Some(before_gap) = previous(folder, first).await?
        {
            reach = before_gap.last;
        }
        let earlier = reach.saturating_sub(LOOK_BACK);
        if earlier >= from {
            return Ok(Some(first));
        }
        from = earlier;
    }
}

/// A node that was killed may have left a draft, which counts like the file that it was to become.
pub fn finished(path: &str) -> &str {
    path.strip_suffix(DRAFT_SUFFIX).unwrap_or(path)
}
