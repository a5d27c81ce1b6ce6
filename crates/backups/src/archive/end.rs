//! Finds the last segment of this cluster's history in a place.
//!
//! The first search after a start is the witness: a segment of a history that the cluster lacks shows
//! that the cluster was rolled back. So is the first search after the known end has vanished: the node
//! may have started beside an empty mount point. At other times, such a segment comes from a copy of
//! the cluster, and a copy must not stop the original.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_lifecycle::backup::proto::{self, SegmentHeader};
use keystead_raft::{Landmark, Node};
use keystead_types::UnixMillis;
use tokio::time::{Instant, sleep};

use super::folder::{ArchiveFolder, PAGE};
use super::names::SegmentName;
use super::segment::{Segment, root_epoch};
use super::settings::ArchivePlace;
use super::status::Work;

/// The search begins this many log entries back, and goes further by this factor.
const SEARCH_STEP: u64 = 32;
pub const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
pub const BARRIER_RETRY_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct End {
    pub segment: SegmentName,
    pub time: UnixMillis,
}

/// One node at work in one place.
pub struct Archiver<'a> {
    pub node: &'a Node,
    pub keyring: &'a Keyring,
    pub place: &'a ArchivePlace,
    pub folder: ArchiveFolder,
}

#[derive(Default)]
pub struct EndSearch {
    has_witnessed: bool,
    /// Segments that are damaged, or of another history.
    ignored: BTreeSet<SegmentName>,
}

impl EndSearch {
    /// `known` is the end as this node last saw it. If the witness stops the node, this never returns.
    pub async fn find(
        &mut self,
        archiver: &Archiver<'_>,
        known: Option<End>,
    ) -> io::Result<Option<End>> {
        let (start, mut distance) = match known {
            Some(end) => (end.segment.last, 0),
            None => (archiver.node.view().applied_index(), SEARCH_STEP),
        };
        loop {
            let found = self.find_from(archiver, start.saturating_sub(distance), known).await?;
            if found.is_some() || distance >= start {
                self.ignored.retain(|name| found.is_none_or(|end| name.last >= end.segment.last));
                self.has_witnessed = true;
                return Ok(found);
            }
            distance = distance.max(1).saturating_mul(SEARCH_STEP);
        }
    }

    async fn find_from(
        &mut self,
        archiver: &Archiver<'_>,
        index: u64,
        known: Option<End>,
    ) -> io::Result<Option<End>> {
        let (mut after, mut found) = (SegmentName::prefix(index), None);
        loop {
            let page = archiver.folder.page_of_segments(&after).await?;
            if known.is_some_and(|end| {
                after == SegmentName::prefix(end.segment.last)
                    && !page.contains(&end.segment.to_string())
            }) {
                self.has_witnessed = false;
            }
            for name in page.iter().rev().filter_map(|path| SegmentName::parse(path)) {
                let end = match known {
                    Some(end) if end.segment == name => known,
                    _ if self.ignored.contains(&name) => None,
                    _ => self.examine(archiver, name).await?,
                };
                if end.is_some() {
                    found = end;
                    break;
                }
                self.ignored.insert(name);
            }
            let Some(last) = page.get(PAGE - 1) else { return Ok(found) };
            after.clone_from(last);
        }
    }

    async fn examine(&self, archiver: &Archiver<'_>, name: SegmentName) -> io::Result<Option<End>> {
        let Archiver { node, keyring, place, folder } = archiver;
        let head = folder.read_head(&name.to_string()).await?;
        let segment = Segment::parse(&head, &folder.id, name).ok();
        let Some(segment) = segment.filter(|segment| segment.has_proof(keyring)) else {
            let error =
                format!("{name} cannot be verified, and may have changes that the cluster lacks");
            return Ok(place.report(Work::Verification, Err(io::Error::other(error))));
        };
        // The place has answered, so the start must not go on without the result.
        let hold = (!self.has_witnessed).then(|| node.hold_reads());
        if is_own_history(node, name, &segment.header).await {
            return Ok(Some(End { segment: name, time: UnixMillis(segment.header.clock_ms) }));
        }
        // A root key that was replaced proves nothing. The barrier may have brought a later one.
        if root_epoch(&segment.header) < keyring.root_epoch() || !segment.has_proof(keyring) {
            return Ok(None);
        }
        let error = io::Error::other(format!("{name} is from another history of this cluster"));
        place.report::<()>(Work::Comparison, Err(error));
        if !self.has_witnessed {
            node.stop_behind_archive(place.location.clone()).await;
            drop(hold);
            place.replace_read_hold(None);
            return std::future::pending().await;
        }
        Ok(None)
    }
}

/// Waits for a quorum if the segment is ahead of this node, which then has nothing to write.
async fn is_own_history(node: &Node, name: SegmentName, header: &SegmentHeader) -> bool {
    let read = |one: &proto::Landmark| {
        Landmark::new(one.index, (one.term, one.leader), one.command_id[..].try_into().ok())
    };
    let landmarks: Vec<_> = header.landmarks.iter().map(read).collect();
    loop {
        match node.has_history(name.last, &landmarks, Instant::now() + BARRIER_TIMEOUT).await {
            Ok(has_it) => return has_it,
            Err(_) => sleep(BARRIER_RETRY_DELAY).await,
        }
    }
}
