//! Tells the cluster's own segments from those of other histories in its folder.
//!
//! A copy of the cluster writes into the same folder, and so did the cluster itself before a rollback.
//! The segments then form a tree. Their names show where its branches end, so few headers are read.

use std::collections::BTreeSet;
use std::io;

use keystead_state_machine::proto::Tenure;
use keystead_types::UnixMillis;

use super::archiver::Archiver;
use super::comparison::{agrees_through, omits_command, replaces_command};
use super::listing::{Proof, previous, proof_of, read_head, segments_from};
use crate::archive::conflict::Branch;
use crate::archive::names::SegmentName;
use crate::archive::segment::Segment;
use crate::archive::status::End;

#[derive(Debug, Clone, Copy)]
pub enum Origin {
    Own(End),
    Other(Branch),
    /// It may lack a command of the cluster, so no segment must continue it.
    Doubtful,
    Unverified,
    Unreadable,
}

/// Finds the segments at which a branch may end, during a walk from the last segment to the first.
pub struct Tips<'a> {
    sorted: &'a [SegmentName],
    /// The log indexes after which a passed segment begins.
    continued: BTreeSet<u64>,
}

impl<'a> Tips<'a> {
    pub fn new(sorted: &'a [SegmentName]) -> Self {
        Self { sorted, continued: BTreeSet::new() }
    }

    pub fn includes(&self, name: SegmentName) -> bool {
        !self.continued.contains(&name.last) || ending_at(self.sorted, name.last).len() > 1
    }

    /// Notes a segment that speaks for the one before it.
    pub fn pass(&mut self, name: SegmentName) {
        self.continued.retain(|index| *index <= name.last);
        self.continued.insert(name.after());
    }
}

fn ending_at(sorted: &[SegmentName], index: u64) -> &[SegmentName] {
    let first = sorted.partition_point(|name| name.last < index);
    let end = sorted.partition_point(|name| name.last <= index);
    &sorted[first..end]
}

pub async fn examine(archiver: &Archiver<'_>, name: SegmentName) -> io::Result<Origin> {
    let Archiver { node, keyring, folder, .. } = archiver;
    let Some(head) = read_head(folder, name).await? else { return Ok(Origin::Unreadable) };
    let Ok(segment) = Segment::parse(&head, &folder.id, name) else {
        return Ok(Origin::Unverified);
    };
    if proof_of(&segment, keyring) == Proof::Missing {
        return Ok(Origin::Unverified);
    }
    let tenure = segment.header.last_tenure;
    // This may wait at the barrier, which may bring a later root key. So the proof is checked again.
    if !agrees_through(node, name.last, &segment.header).await? {
        let is_trusted = proof_of(&segment, keyring) == Proof::Current;
        return Ok(Origin::Other(Branch { segment: name, tenure, is_trusted }));
    }
    if !segment.has_proof(keyring) {
        return Ok(Origin::Unverified);
    }
    if omits_command(node, name.last, &segment.header).await {
        return Ok(Origin::Doubtful);
    }
    Ok(Origin::Own(End { segment: name, time: UnixMillis(segment.header.clock_ms), tenure }))
}

/// Updates the status with the other histories whose segments end at `from` or later.
pub async fn scan(archiver: &Archiver<'_>, from: u64) -> io::Result<()> {
    let before = archiver.place.status();
    let names = segments_from(&archiver.folder, from).await?;
    let mut found = Vec::new();
    let mut tips = Tips::new(&names);
    for &name in names.iter().rev() {
        let is_known_end = before.end.is_some_and(|end| end.segment == name);
        if tips.includes(name) && !is_known_end {
            match examine(archiver, name).await? {
                Origin::Other(branch) => found.push(branch),
                Origin::Doubtful | Origin::Unverified => continue,
                // Cold storage takes all old files, so the earlier ones would tell no more.
                Origin::Own(_) | Origin::Unreadable => {}
            }
        }
        tips.pass(name);
    }
    let mut removed = before.others.branches;
    removed.retain(|one| one.segment.last >= from && names.binary_search(&one.segment).is_err());
    let others = &mut archiver.place.lock().others;
    others.branches.retain(|one| !removed.contains(one));
    for branch in found {
        others.note_branch(branch);
    }
    Ok(())
}

/// Whether the branch is known to lack the last change that the cluster has archived. Then it is not
/// the cluster's own lost future, but the work of a copy. Without a lineage, any entry counts as a change.
pub async fn is_beside(archiver: &Archiver<'_>, branch: Branch, own: End) -> io::Result<bool> {
    let Archiver { node, keyring, folder, .. } = archiver;
    let change = own.tenure.map_or(own.segment.last, |tenure| tenure.last_change);
    // While a writer catches up, its headers name changes that are not archived yet.
    if change > own.segment.last {
        return Ok(false);
    }
    let lacks_change = |other: Tenure| {
        own.tenure.is_some_and(|tenure| tenure.id != other.id) && other.first_change <= change
    };
    if branch.tenure.is_some_and(lacks_change) {
        return Ok(true);
    }
    let names = segments_from(folder, change).await?;
    let mut name = branch.segment;
    while name.after() >= change {
        let earlier = match ending_at(&names, name.after()) {
            [only] if name.count > 0 => Some(*only),
            _ => previous(folder, name).await?,
        };
        let Some(earlier) = earlier else { break };
        name = earlier;
    }
    let head = read_head(folder, name).await?.unwrap_or_default();
    let segment = Segment::parse(&head, &folder.id, name).ok();
    let Some(segment) = segment.filter(|segment| segment.has_proof(keyring)) else {
        return Ok(false);
    };
    if name.last >= change && segment.header.last_tenure.is_some_and(lacks_change) {
        return Ok(true);
    }
    if !agrees_through(node, change.min(name.last), &segment.header).await? {
        return Ok(true);
    }
    replaces_command(archiver, name, change).await
}
