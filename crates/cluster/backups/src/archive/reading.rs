//! Downloads the files of an archive, and replays each history among them.
//!
//! The first pass takes all files for one history, which they usually are. It also fills the catalog.
//! If that shows several histories, each is read again by itself.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use futures::{StreamExt, stream};
use keystead_audit::ArchivedRecords;
use keystead_crypto::keyring::Keyring;
use keystead_state_machine::View;
use keystead_state_machine::proto::ChangeRecord;
use keystead_types::UnixMillis;

use super::contents::File;
use super::histories::{Catalog, Evidence};
use super::listing::Listing;
use super::names::{ArchiveId, SegmentName};
use super::replay::{Replay, ReplayInput};
use super::replayed::Replayed;
use super::segment::MAX_SEGMENT_BYTES;

const CONCURRENT_READS: usize = 32;
/// A larger segment is read when its turn comes. That bounds the memory of the concurrent reads.
const READ_AHEAD_BYTES: u64 = 4 << 20;

#[derive(Default, Clone, Copy)]
pub struct ReadOptions<'a> {
    pub until: Option<UnixMillis>,
    /// The directory for a temporary file of audit records. Without it, they are dropped.
    pub records_in: Option<&'a Path>,
    /// Gets the number of files that are done, and the total. That grows with each further history.
    pub progress: Option<&'a (dyn Fn(usize, usize) + Sync)>,
}

pub struct Restored {
    pub replayed: Replayed,
    pub records: Option<ArchivedRecords>,
}

#[derive(Clone, Copy)]
pub enum Goal {
    AllHistories,
    /// The history with this segment, or the longest one. Only one state is in memory at a time, so
    /// the replay cannot get past a damaged base.
    Test {
        own_end: Option<SegmentName>,
    },
}

pub struct Reading<'a> {
    pub archive: &'a ArchiveId,
    pub listing: &'a Listing,
    /// The part of the listing to read.
    pub files: &'a BTreeSet<File>,
    pub keyring: &'a Keyring,
    pub options: ReadOptions<'a>,
    pub goal: Goal,
}

pub struct ReadHistory {
    pub files: BTreeSet<File>,
    pub restored: Restored,
    evidence: Vec<Evidence>,
}

struct Progress {
    done: usize,
    total: usize,
}

impl Reading<'_> {
    /// Returns at least one history, the longest first.
    pub async fn run(&self) -> io::Result<Vec<ReadHistory>> {
        let mut catalog = Catalog::new(self.files);
        let mut progress = Progress { done: 0, total: self.files.len() };
        let mut read = vec![self.replay(self.files.clone(), &mut catalog, &mut progress).await?];
        loop {
            let wanted = self.wanted_histories(&catalog);
            read.retain(|history| wanted.contains(&history.files));
            let mut unread = wanted.clone();
            unread.retain(|files| read.iter().all(|history| history.files != *files));
            progress.total += unread.iter().map(BTreeSet::len).sum::<usize>();
            for files in unread {
                read.push(self.replay(files, &mut catalog, &mut progress).await?);
            }
            let mut has_learned = false;
            for history in &mut read {
                has_learned |= catalog.learn(std::mem::take(&mut history.evidence));
            }
            if !has_learned {
                read.sort_by_key(|history| wanted.iter().position(|files| *files == history.files));
                return Ok(read);
            }
        }
    }

    fn wanted_histories(&self, catalog: &Catalog<'_>) -> Vec<BTreeSet<File>> {
        let mut histories = catalog.histories();
        let Goal::Test { own_end } = self.goal else { return histories };
        let has_own_end =
            |files: &BTreeSet<File>| own_end.is_some_and(|end| files.contains(&File::Segment(end)));
        let position = histories.iter().position(has_own_end).unwrap_or_default();
        vec![histories.swap_remove(position)]
    }

    async fn replay(
        &self,
        files: BTreeSet<File>,
        catalog: &mut Catalog<'_>,
        progress: &mut Progress,
    ) -> io::Result<ReadHistory> {
        let Self { archive, listing, keyring, options, .. } = *self;
        let is_test = matches!(self.goal, Goal::Test { .. });
        let mut records =
            options.records_in.map(|dir| ArchivedRecords::new(tempfile::tempfile_in(dir)));
        let mut keep = |view: &View, change: &ChangeRecord| {
            records.iter_mut().for_each(|records| records.push(view, change));
        };
        let mut replay = Replay::new(ReplayInput {
            archive,
            keyring,
            listed: self.files,
            history: &files,
            until: options.until,
            records: &mut keep,
        });
        for group in concurrent_groups(&files) {
            if is_test && group[0].base().is_some() {
                replay.drop_state();
            }
            let mut reads =
                stream::iter(group).map(|file| self.read_ahead(file)).buffered(CONCURRENT_READS);
            while let Some((file, mut bytes)) = reads.next().await {
                let limit = file.segment().map(|_| MAX_SEGMENT_BYTES);
                match bytes {
                    Ok(ref part) if limit.is_some() && part.len() as u64 >= READ_AHEAD_BYTES => {
                        bytes = listing.read(file, limit).await;
                    }
                    // Another member's retention may have removed the file since it was listed.
                    Err(error) if is_test && error.kind() == io::ErrorKind::NotFound => {
                        return Err(error);
                    }
                    _ => {}
                }
                let open = |bytes| file.open(bytes, archive, keyring);
                let contents = listing.parse(file, bytes, limit, open).await?;
                if let Ok(contents) = &contents {
                    catalog.note(file, contents);
                }
                replay.add(file, contents).map_err(io::Error::other)?;
                progress.done += 1;
                if let Some(report) = options.progress {
                    report(progress.done, progress.total);
                }
            }
        }
        let (replayed, evidence) = replay.finish();
        // These records may have left the state after the last segment. If the cluster was then
        // recovered from a member's disk, the next archive begins without them.
        if let Some(end) = replayed.end.as_ref().filter(|_| replayed.is_complete) {
            end.audit().changes_after(0).for_each(|change| keep(end, change));
        }
        Ok(ReadHistory { files, restored: Restored { replayed, records }, evidence })
    }

    async fn read_ahead(&self, file: File) -> (File, io::Result<Vec<u8>>) {
        (file, self.listing.read(file, file.segment().map(|_| READ_AHEAD_BYTES)).await)
    }
}

/// Removes the histories that nobody needs to choose, such as what a rollback has left behind if it
/// lost no change. At least one remains.
pub fn drop_superseded(histories: &mut Vec<Restored>) {
    for position in (0..histories.len()).rev() {
        let history = histories.remove(position);
        if !histories.iter().any(|other| other.replayed.supersedes(&history.replayed)) {
            histories.insert(position, history);
        }
    }
}

/// Removes the incomplete histories that a complete one supersedes. Retention takes the beginning of
/// such a branch first, and what it leaves is no damage.
pub fn drop_remnants(histories: &mut Vec<Restored>) {
    for position in (0..histories.len()).rev() {
        let history = &histories[position].replayed;
        let replaces_it =
            |other: &Restored| other.replayed.is_complete && other.replayed.supersedes(history);
        if !history.is_complete && histories.iter().any(replaces_it) {
            histories.remove(position);
        }
    }
}

/// Returns the files in the order of a replay. Each base is a group of its own, so that only one is in
/// memory, and no read times out while it is loaded.
fn concurrent_groups(files: &BTreeSet<File>) -> Vec<Vec<File>> {
    let mut files = Vec::from_iter(files.iter().copied());
    files.sort_by_key(File::order);
    let groups = files.chunk_by(|one, next| one.segment().is_some() && next.segment().is_some());
    groups.map(<[File]>::to_vec).collect()
}
