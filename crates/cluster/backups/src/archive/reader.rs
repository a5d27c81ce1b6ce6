//! Opens an archive, and reads it for a restore or for a test.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;
use std::sync::OnceLock;

use futures::future::BoxFuture;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{WrappedRootKey, newest_epoch};
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::backup::proto::SegmentHeader;
use keystead_state_machine::View;
use keystead_state_machine::proto::Ancestry;
use keystead_types::UnixMillis;

use super::contents::File;
use super::folder::ArchiveFolder;
use super::listing::Listing;
use super::names::{BaseName, SegmentName};
use super::reading::{
    Goal, ReadHistory, ReadOptions, Reading, Restored, drop_remnants, drop_superseded,
};
use super::replayed::Replayed;
use super::roll_call::RollCall;
use super::segment::{Segment, wrapped_root_keys};

/// So many of the last segments are asked for the seals and the time, since some may be damaged.
const LAST_SEGMENTS: usize = 4;
/// The search for them ends after so many files, since all may be in cold storage.
const MAX_LAST_SEGMENTS: usize = 64;
/// A test begins at the last base but one, so that it also applies segments.
const TESTED_BASES: usize = 2;

pub struct ArchiveReader {
    pub folder: ArchiveFolder,
    listing: Listing,
    /// Not verified; the newest first.
    last_headers: Vec<SegmentHeader>,
    /// Why no file has told the seals.
    seals_failure: OnceLock<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum ArchiveTestError {
    /// A new base helps.
    #[error("the archive is damaged: {0}")]
    Damaged(String),
    /// The test says nothing about the archive.
    #[error(transparent)]
    Failed(#[from] io::Error),
}

impl ArchiveReader {
    /// Opens the archive with the files that delete markers hide.
    pub async fn open(folder: ArchiveFolder) -> io::Result<Self> {
        let listing = Listing::of_all_versions(&folder).await?;
        Self::with_listing(folder, listing).await
    }

    /// Opens the archive for a test. It lists no versions, so a hidden file counts as missing.
    pub async fn open_visible(folder: ArchiveFolder) -> io::Result<Self> {
        let listing = Listing::of_visible_files(&folder).await?;
        Self::with_listing(folder, listing).await
    }

    async fn with_listing(folder: ArchiveFolder, listing: Listing) -> io::Result<Self> {
        let last = Vec::from_iter(
            listing.files.iter().rev().take(MAX_LAST_SEGMENTS).map_while(File::segment),
        );
        let mut reader =
            Self { folder, listing, last_headers: Vec::new(), seals_failure: OnceLock::new() };
        for name in last {
            let header = reader.header(name).await?;
            reader.last_headers.extend(header);
            if reader.last_headers.len() == LAST_SEGMENTS {
                break;
            }
        }
        Ok(reader)
    }

    /// Returns `None` for a file that is damaged or unreadable, which the replay reports.
    async fn header(&self, name: SegmentName) -> io::Result<Option<SegmentHeader>> {
        let parse = |head: Vec<u8>| match Segment::parse(&head, &self.folder.id, name) {
            Ok(segment) => Ok(segment.header),
            Err(error) => Err(error.to_string()),
        };
        Ok(self.listing.parse_head(File::Segment(name), parse).await?.ok())
    }

    /// Takes a backup as a further base. It makes a history complete only if a digest or its lineage
    /// shows that it is of that history, and it is never a history of its own.
    pub fn add_base(&mut self, backup: Vec<u8>) -> io::Result<()> {
        let info = Backup::open(&backup[..]).map_err(io::Error::other)?.info().clone();
        if (info.cluster, info.incarnation) != (self.folder.id.cluster, self.folder.id.incarnation)
        {
            return Err(io::Error::other("it is of another cluster or timeline than the archive"));
        }
        let id = self.listing.files.len() as u64;
        let name = BaseName { index: info.index, time: info.clock, id };
        self.listing.add_backup(File::Added(name), backup);
        Ok(())
    }

    /// Returns the bases, the oldest first.
    pub fn bases(&self) -> Vec<BaseName> {
        let mut bases = Vec::from_iter(self.listing.files.iter().map_while(File::base));
        bases.sort();
        bases
    }

    pub fn segment_count(&self) -> usize {
        self.listing.files.len() - self.bases().len()
    }

    /// Counts the segments before the oldest base, which no restore can use.
    pub fn segments_without_base(&self) -> usize {
        self.listing.files.len() - self.usable_files().len()
    }

    /// Whether delete markers hide every file, as they do after an operator has deleted the folder.
    pub fn is_wholly_hidden(&self) -> bool {
        self.listing.is_wholly_hidden()
    }

    /// Returns what an operator should know although it is no damage, in whole sentences.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = self.listing.notes();
        notes.extend(self.seals_failure.get().cloned());
        notes
    }

    /// Returns the last log index and time, as the files claim them. If the last files are unreadable,
    /// the time is an earlier one.
    pub fn claimed_end(&self) -> Option<(u64, UnixMillis)> {
        let mut ends = Vec::from_iter(self.bases().iter().map(|base| (base.index, base.time)));
        for header in &self.last_headers {
            let name = SegmentName::parse(&header.path);
            ends.extend(name.map(|name| (name.last, UnixMillis(header.clock_ms))));
        }
        let (index, time) = ends.into_iter().max().unwrap_or_default();
        Some((index.max(self.listing.files.last()?.end()), time))
    }

    /// Returns the ancestry in the last segments, which is not verified. Version 0.4.0 wrote none.
    pub fn claimed_ancestry(&self) -> Option<&Ancestry> {
        self.last_headers.iter().find_map(|header| header.ancestry.as_ref())
    }

    /// Prepares the question whether a cluster still writes here. This makes no request.
    pub fn roll_call(&self) -> RollCall {
        RollCall {
            folder: self.folder.clone(),
            known_segments: self.listing.files.iter().filter_map(File::segment).collect(),
            ended_at: self.claimed_end().unwrap_or_default().1,
            expects_answer: self.last_headers.first().is_none_or(|it| it.answers_roll_calls),
        }
    }

    /// Returns the sets of seals that the cluster has had, the newest first. That opens everything.
    pub async fn wrapped_root_keys(&self) -> io::Result<Vec<Vec<WrappedRootKey>>> {
        let mut found = Vec::from_iter(self.last_headers.iter().map(wrapped_root_keys));
        for name in self.ends_of_branches() {
            found.extend(self.header(name).await?.as_ref().map(wrapped_root_keys));
        }
        let parse = |head: Vec<u8>| match Backup::open(&head[..]) {
            Ok(base) => Ok(base.info().wrapped_root_keys.clone()),
            Err(error) => Err(format!("cannot be read: {error}")),
        };
        let bases = Vec::from_iter(self.listing.files.iter().take(self.bases().len()).copied());
        let mut failure = None;
        for base in bases.into_iter().rev() {
            match self.listing.parse_head(base, parse).await? {
                Ok(roots) => found.push(roots),
                Err(problem) => {
                    failure = Some(format!("No file tells the seals: {base} {problem}."))
                }
            }
        }
        if let Some(failure) = failure.filter(|_| found.is_empty()) {
            self.seals_failure.get_or_init(|| failure);
        }
        found.sort_by_key(|roots| Reverse(newest_epoch(roots)));
        found.dedup();
        Ok(found)
    }

    /// Returns the seals of one history, if its end can be read. A clone may have another root key.
    pub(crate) async fn wrapped_root_keys_at(
        &self,
        end: Option<SegmentName>,
    ) -> io::Result<Vec<WrappedRootKey>> {
        let Some(end) = end else { return Ok(Vec::new()) };
        Ok(self.header(end).await?.as_ref().map(wrapped_root_keys).unwrap_or_default())
    }

    /// Returns some earlier segments at whose end no other begins. A shorter history may end there.
    fn ends_of_branches(&self) -> Vec<SegmentName> {
        let segments = self.listing.files.iter().rev().map_while(File::segment);
        let starts = BTreeSet::from_iter(segments.clone().map(SegmentName::after));
        let ends = segments.skip(LAST_SEGMENTS).filter(|name| !starts.contains(&name.last));
        ends.take(LAST_SEGMENTS).collect()
    }

    /// Reads the whole archive. Returns one result for each history in it, the longest first, and at
    /// least one. The files of one history are no findings in another.
    pub fn read_histories<'a>(
        &'a self,
        keyring: &'a Keyring,
        options: ReadOptions<'a>,
    ) -> BoxFuture<'a, io::Result<Vec<Restored>>> {
        Box::pin(async move {
            let files = self.usable_files();
            let read = self.read(&files, keyring, options, Goal::AllHistories).await?;
            let mut histories = Vec::from_iter(read.into_iter().map(|history| history.restored));
            drop_remnants(&mut histories);
            for history in &mut histories {
                self.report_misnamed(&mut history.replayed);
            }
            Ok(histories)
        })
    }

    /// Reads the longest history that no other supersedes. It is a finding if there are others.
    pub fn restore<'a>(
        &'a self,
        keyring: &'a Keyring,
        options: ReadOptions<'a>,
    ) -> BoxFuture<'a, io::Result<Restored>> {
        Box::pin(async move {
            let mut histories = self.read_histories(keyring, options).await?;
            drop_superseded(&mut histories);
            let mut longest = histories.remove(0);
            if !histories.is_empty() {
                let problem = "has files from another history of this cluster";
                longest.replayed.report("the archive", problem);
            }
            Ok(longest)
        })
    }

    /// Reads one history from its last base but one, for a test. Returns the state and its term.
    ///
    /// `own_end` is the last segment of the node's own history. Without it, the longest one is tested.
    pub async fn restore_recent(
        self,
        keyring: &Keyring,
        own_end: Option<SegmentName>,
    ) -> Result<(View, u64), ArchiveTestError> {
        if let Some(end) = own_end {
            self.ensure_testable(end)?;
        }
        let replayed = self.replay_recent(keyring, own_end).await?;
        if !replayed.needed_seals.is_empty() && replayed.findings.is_empty() {
            let seals = replayed.needed_seals.join(", ");
            let error = format!("the archive needs a seal from after `root-key rotate`: {seals}");
            return Err(io::Error::other(error).into());
        }
        if let Some(finding) = replayed.findings.first() {
            return Err(ArchiveTestError::Damaged(finding.to_string()));
        }
        let Some(view) = replayed.end else {
            return Err(ArchiveTestError::Damaged("it has no base backup".into()));
        };
        if !replayed.is_complete {
            return Err(io::Error::other("no digest confirms the last segments yet").into());
        }
        Ok((view, replayed.term))
    }

    fn ensure_testable(&self, own_end: SegmentName) -> Result<(), ArchiveTestError> {
        if self.listing.files.contains(&File::Segment(own_end)) {
            return Ok(());
        }
        if self.bases().first().is_some_and(|base| own_end.is_before_base(base.index)) {
            let error = format!("retention has removed {own_end} before the test");
            return Err(io::Error::other(error).into());
        }
        Err(ArchiveTestError::Damaged(format!("{own_end} is missing")))
    }

    async fn replay_recent(
        &self,
        keyring: &Keyring,
        own_end: Option<SegmentName>,
    ) -> io::Result<Replayed> {
        let last_index = own_end.map_or(u64::MAX, |end| end.last);
        let mut bases = self.bases();
        bases.retain(|base| base.index <= last_index);
        let mut first = bases.len().saturating_sub(TESTED_BASES);
        loop {
            let mut files = self.files_from(bases.get(first).map_or(0, |base| base.index));
            files.retain(|file| file.end() <= last_index);
            files.extend(own_end.map(File::Segment));
            let goal = Goal::Test { own_end };
            let history = self.read(&files, keyring, ReadOptions::default(), goal).await?.remove(0);
            let own_bases = history.files.iter().map_while(File::base).count();
            if own_bases >= TESTED_BASES || first == 0 {
                return Ok(history.restored.replayed);
            }
            // Some of the bases were of another history.
            first = first.saturating_sub(TESTED_BASES - own_bases);
        }
    }

    fn read<'a>(
        &'a self,
        files: &'a BTreeSet<File>,
        keyring: &'a Keyring,
        options: ReadOptions<'a>,
        goal: Goal,
    ) -> BoxFuture<'a, io::Result<Vec<ReadHistory>>> {
        let archive = &self.folder.id;
        let reading = Reading { archive, listing: &self.listing, files, keyring, options, goal };
        Box::pin(async move { reading.run().await })
    }

    fn usable_files(&self) -> BTreeSet<File> {
        match self.listing.files.first() {
            Some(File::Base(_)) => self.files_from(self.bases()[0].index),
            // The segments before an added base show whether it is of their history.
            _ => self.listing.files.clone(),
        }
    }

    fn files_from(&self, base_index: u64) -> BTreeSet<File> {
        self.listing.files.iter().filter(|file| !file.is_before_base(base_index)).copied().collect()
    }

    /// A renamed file may be the end of the history, unless its name still shows an earlier index.
    fn report_misnamed(&self, replayed: &mut Replayed) {
        let end = replayed.end.as_ref().map_or(0, View::applied_index);
        for path in &self.listing.misnamed {
            replayed.report(path, "has a name that no node writes");
            replayed.is_complete &= index_in_name(path).is_some_and(|index| index <= end);
        }
    }
}

fn index_in_name(path: &str) -> Option<u64> {
    let name = path.rsplit('/').next()?;
    name.split_once('-')?.0.parse().ok()
}
