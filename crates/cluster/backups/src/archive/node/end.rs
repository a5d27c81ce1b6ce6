//! Finds the last segment of this cluster's history in a place, and notes what lies beyond it.

use std::collections::BTreeMap;
use std::io;

use tokio::time::Instant;

use super::archiver::Archiver;
use super::branches::{Origin, Tips, examine};
use crate::archive::conflict::Branch;
use crate::archive::folder::PAGE;
use crate::archive::names::SegmentName;
use crate::archive::status::{End, Work};

/// The search begins this many log entries back, and goes further by this factor.
const SEARCH_STEP: u64 = 32;

#[derive(Default)]
pub struct EndSearch {
    /// Segments beyond the end that are not the cluster's own. Each is read once.
    examined: BTreeMap<SegmentName, Origin>,
}

impl EndSearch {
    /// `known` is the end as this node last saw it.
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
            let names = list(archiver, start.saturating_sub(distance), known.is_none()).await?;
            if known.is_some_and(|end| !names.contains(&end.segment)) {
                archiver.handover().wants_full_scan = true;
            }
            let found = self.last_own(archiver, &names, known).await?;
            if found.is_some() || distance >= start {
                self.examined.retain(|name, _| names.binary_search(name).is_ok());
                return Ok(found);
            }
            distance = distance.max(1).saturating_mul(SEARCH_STEP);
        }
    }

    /// Returns the trusted branches without a tenure. The status has only the longest of them.
    pub fn branches_without_tenure(&self) -> Vec<Branch> {
        let select = |origin: &Origin| match origin {
            Origin::Other(branch) if branch.is_trusted && branch.tenure.is_none() => Some(*branch),
            _ => None,
        };
        self.examined.values().filter_map(select).collect()
    }

    async fn last_own(
        &mut self,
        archiver: &Archiver<'_>,
        sorted: &[SegmentName],
        known: Option<End>,
    ) -> io::Result<Option<End>> {
        let Archiver { node, place, .. } = archiver;
        let mut tips = Tips::new(sorted);
        place.lock().has_stray_segment = false;
        for &name in sorted.iter().rev() {
            if known.is_some_and(|end| end.segment == name) {
                return Ok(known);
            }
            if name.last > node.view().applied_index() && !tips.includes(name) {
                tips.pass(name);
                continue;
            }
            let origin = match self.examined.get(&name) {
                Some(origin) => *origin,
                None => examine(archiver, name).await?,
            };
            match origin {
                Origin::Own(end) => return Ok(Some(end)),
                Origin::Other(branch) => {
                    place.lock().others.note_branch(branch);
                    tips.pass(name);
                }
                Origin::Doubtful => {}
                Origin::Unverified => report_stray(archiver, name, "verified"),
                Origin::Unreadable => report_stray(archiver, name, "read"),
            }
            self.examined.insert(name, origin);
        }
        Ok(None)
    }
}

fn report_stray(archiver: &Archiver<'_>, name: SegmentName, action: &str) {
    let text = format!("{name} cannot be {action}, and may have changes that the cluster lacks");
    archiver.place.lock().has_stray_segment = true;
    archiver.place.report(Work::Verification, Some(&io::Error::other(text)));
}

/// Lists the segments from `index` on. Unless `wants_all`, the page that passes this node's log is the
/// last one, so that a copy that is far ahead does not slow the writer.
async fn list(
    archiver: &Archiver<'_>,
    index: u64,
    wants_all: bool,
) -> io::Result<Vec<SegmentName>> {
    let mut names = Vec::new();
    let mut after = SegmentName::prefix(index);
    loop {
        let page = archiver.folder.page_of_segments(&after).await?;
        archiver.place.lock().answered_at = Some(Instant::now());
        names.extend(page.iter().filter_map(|path| SegmentName::parse(path)));
        let Some(last) = page.get(PAGE - 1) else { break };
        if !wants_all && *last > SegmentName::prefix(archiver.node.view().applied_index() + 1) {
            break;
        }
        after.clone_from(last);
    }
    names.sort_unstable();
    Ok(names)
}
