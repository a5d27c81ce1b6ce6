//! Compares a verified segment with this node's log and lineage.
//!
//! A copy of a cluster often elects the same leader in the same term, so only the ids of commands tell
//! their logs apart. A leader's first entry and a change of the membership have no such id.

use std::io;

use keystead_background::idle;
use keystead_lifecycle::backup::proto::{self, SegmentHeader};
use keystead_raft::{Landmark, Node};
use keystead_state_machine::View;
use tokio::time::{Instant, sleep};

use super::archiver::{Archiver, BARRIER_RETRY_DELAY, BARRIER_TIMEOUT};
use crate::archive::names::SegmentName;
use crate::archive::segment::{MAX_SEGMENT_BYTES, Segment};

/// Whether the cluster has the header's history up to `index`. Waits for a quorum if that is ahead of
/// this node, which then has nothing to write.
pub async fn agrees_through(node: &Node, index: u64, header: &SegmentHeader) -> io::Result<bool> {
    let read = |one: &proto::Landmark| {
        Landmark::new(one.index, (one.term, one.leader), one.command_id[..].try_into().ok())
    };
    let landmarks: Vec<_> =
        header.landmarks.iter().filter(|one| one.index <= index).map(read).collect();
    loop {
        match node.has_history(index, &landmarks, Instant::now() + BARRIER_TIMEOUT).await {
            Ok(true) => break,
            Ok(false) => return Ok(false),
            Err(_) => idle(sleep(BARRIER_RETRY_DELAY)).await,
        }
    }
    if let Some(command) = landmarks.iter().rfind(|one| one.command_id().is_some())
        && has_blank_entry(node, command.index()).await?
    {
        return Ok(false);
    }
    Ok(!lacks_last_change(&node.view(), index, header))
}

/// The lineage still shows this when the log is purged.
fn lacks_last_change(view: &View, index: u64, header: &SegmentHeader) -> bool {
    let Some(tenure) = header.last_tenure.filter(|one| one.last_change <= index) else {
        return false;
    };
    let reaches_back = view.lineage().tenures().any(|own| own.first_change <= tenure.first_change);
    reaches_back && !view.lineage().includes(&tenure)
}

async fn has_blank_entry(node: &Node, index: u64) -> io::Result<bool> {
    let limit = node.view().with_applied_index(index);
    let entries = node.entries_after(index.saturating_sub(1), &limit).await?.unwrap_or_default();
    Ok(entries.first().is_some_and(|entry| entry.landmark.command_id().is_none()))
}

async fn own_command_id(node: &Node, index: u64) -> Option<[u8; 16]> {
    let landmarks = node.landmarks_through(index).await;
    landmarks.iter().filter(|one| one.index() == index).find_map(Landmark::command_id)
}

/// Whether the header shows an entry without a command id where this node has a command. That proves
/// no other history, because a writer that has purged its log may not know the id.
pub async fn omits_command(node: &Node, index: u64, header: &SegmentHeader) -> bool {
    let shown = Vec::from_iter(header.landmarks.iter().filter(|one| one.index == index));
    let looks_blank = !shown.is_empty() && shown.iter().all(|one| one.command_id.is_empty());
    looks_blank && own_command_id(node, index).await.is_some()
}

/// Whether the segment has another entry in the place of this node's command at `index`.
pub async fn replaces_command(
    archiver: &Archiver<'_>,
    name: SegmentName,
    index: u64,
) -> io::Result<bool> {
    let Archiver { node, keyring, folder, .. } = archiver;
    if index <= name.after() || index > name.last {
        return Ok(false);
    }
    let Some(own) = own_command_id(node, index).await else { return Ok(false) };
    let bytes = folder.read(&name.to_string(), Some(MAX_SEGMENT_BYTES)).await?;
    let entries = Segment::parse(&bytes, &folder.id, name).and_then(|one| one.entries(keyring));
    let mut numbered = (name.after() + 1..).zip(entries.unwrap_or_default());
    Ok(numbered.any(|(at, entry)| at == index && entry.command_id != own))
}
