//! Lists and reads an archive, for a replay.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use keystead_audit::ArchivedRecords;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{WrappedRootKey, newest_epoch};
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::backup::proto::SegmentHeader;
use keystead_state::View;
use keystead_state::proto::ChangeRecord;
use keystead_storage::DRAFT_SUFFIX;
use keystead_types::UnixMillis;

use super::folder::ArchiveFolder;
use super::names::BaseName;
use super::replay::{File, OTHER_HISTORY, Replay, Replayed};
use super::segment::{HEAD_BYTES, MAX_SEGMENT_BYTES, Segment, wrapped_root_keys};

/// Begins the error of a test restore that has findings. The node then writes a new base.
pub const DAMAGED: &str = "the archive is damaged";
const CONCURRENT_READS: usize = 16;
/// So many of the last segments are asked for the seals and the time, since some may be damaged.
const LAST_SEGMENTS: usize = 4;

pub struct ArchiveReader {
    pub folder: ArchiveFolder,
    /// The archives of the incarnations that this one continues, the oldest first.
    pub earlier: Vec<Self>,
    files: BTreeSet<File>,
    added_base: Option<(File, Vec<u8>)>,
    /// Files that look like those of an archive, under names that no node writes.
    misnamed: Vec<String>,
    /// Not verified; the newest first.
    last_headers: Vec<SegmentHeader>,
}

#[derive(Default, Clone, Copy)]
pub struct ReadOptions<'a> {
    pub until: Option<UnixMillis>,
    /// The directory for a temporary file of audit records. Without it, they are dropped.
    pub records_in: Option<&'a Path>,
}

pub struct Restored {
    pub replayed: Replayed,
    pub records: Option<ArchivedRecords>,
}

impl ArchiveReader {
    pub async fn open(folder: ArchiveFolder) -> io::Result<Self> {
        let (mut files, mut misnamed) = (BTreeSet::new(), Vec::new());
        for path in folder.list("", "", usize::MAX).await? {
            // macOS adds files whose names begin with a dot.
            let looks_like_ours = !path.contains("/.")
                && !path.ends_with(DRAFT_SUFFIX)
                && (path.contains(".segment") || path.ends_with(".backup"));
            match File::parse(&path) {
                Some(file) => _ = files.insert(file),
                None => misnamed.extend(looks_like_ours.then_some(path)),
            }
        }
        let mut last_headers = Vec::new();
        for file in files.iter().rev() {
            let (File::Segment(name), ..LAST_SEGMENTS) = (file, last_headers.len()) else { break };
            let head = folder.read_head(&name.to_string()).await?;
            last_headers.extend(Segment::parse(&head, &folder.id, *name).map(|it| it.header));
        }
        Ok(Self { folder, earlier: Vec::new(), files, added_base: None, misnamed, last_headers })
    }

    /// Takes a backup as a further base.
    pub fn add_base(&mut self, backup: Vec<u8>) -> io::Result<()> {
        let info = Backup::open(&backup[..]).map_err(io::Error::other)?.info().clone();
        if (info.cluster, info.incarnation) != (self.folder.id.cluster, self.folder.id.incarnation)
        {
            return Err(io::Error::other(
                "it is of another cluster or incarnation than the archive",
            ));
        }
        let file = File::Base(BaseName { index: info.index, time: info.clock, id: 0 });
        self.files.insert(file);
        self.added_base = Some((file, backup));
        Ok(())
    }

    pub fn bases(&self) -> Vec<BaseName> {
        self.files.iter().map_while(File::base).collect()
    }

    pub fn segment_count(&self) -> usize {
        self.files.len() - self.bases().len()
    }

    /// Counts the segments before the oldest base, which no restore can use.
    pub fn segments_without_base(&self) -> usize {
        self.files.iter().filter(|file| self.is_before_oldest_base(file)).count()
    }

    fn is_before_oldest_base(&self, file: &File) -> bool {
        let oldest = self.files.first().and_then(File::base).map_or(0, |base| base.index);
        matches!(file, File::Segment(name) if name.is_before_base(oldest))
    }

    /// Returns the last log index and time, as the files claim them.
    pub fn claimed_end(&self) -> Option<(u64, UnixMillis)> {
        let of_segments =
            self.last_headers.iter().filter_map(|header| match File::parse(&header.path)? {
                File::Segment(name) => Some((name.last, UnixMillis(header.clock_ms))),
                File::Base(_) => None,
            });
        of_segments.chain(self.bases().iter().map(|base| (base.index, base.time))).max()
    }

    /// Reads the archive from its last base but one, for a test. Returns the state and its term.
    pub async fn restore_recent(mut self, keyring: &Keyring) -> io::Result<(View, u64)> {
        let oldest = self.bases().iter().rev().take(2).next_back().map_or(0, |base| base.index);
        self.files.retain(|file| file.base().is_none_or(|base| base.index >= oldest));
        self.misnamed.clear();
        let replayed = self.restore(keyring, ReadOptions::default()).await?.replayed;
        match (replayed.findings.first(), replayed.end) {
            (Some(finding), _) => Err(io::Error::other(format!("{DAMAGED}: {finding}"))),
            (None, None) => Err(io::Error::other(format!("{DAMAGED}: it has no base"))),
            (None, Some(view)) => Ok((view, replayed.term)),
        }
    }

    /// Returns the sets of seals that the cluster has had, the newest first. That opens everything.
    pub async fn wrapped_root_keys(&self) -> io::Result<Vec<Vec<WrappedRootKey>>> {
        let mut found = Vec::from_iter(self.last_headers.iter().map(wrapped_root_keys));
        for base in self.bases().iter().rev() {
            let (_, head) = self.read(File::Base(*base), Some(HEAD_BYTES)).await?;
            found.extend(Backup::open(&head[..]).map(|base| base.info().wrapped_root_keys.clone()));
        }
        found.sort_by_key(|roots| Reverse(newest_epoch(roots)));
        found.dedup();
        Ok(found)
    }

    /// Reads the whole archive. Of two histories, it follows the longer one.
    pub fn restore<'a>(
        &'a self,
        keyring: &'a Keyring,
        options: ReadOptions<'a>,
    ) -> BoxFuture<'a, io::Result<Restored>> {
        Box::pin(async move {
            let (restored, shorter) = self.replay(keyring, options, &BTreeSet::new()).await?;
            if shorter.is_empty() {
                return Ok(restored);
            }
            drop(restored);
            Ok(self.replay(keyring, options, &shorter).await?.0)
        })
    }

    async fn replay(
        &self,
        keyring: &Keyring,
        options: ReadOptions<'_>,
        of_other_history: &BTreeSet<File>,
    ) -> io::Result<(Restored, BTreeSet<File>)> {
        let mut records =
            options.records_in.map(|dir| ArchivedRecords::new(tempfile::tempfile_in(dir)));
        let mut keep = |view: &View, change: &ChangeRecord| {
            records.iter_mut().for_each(|records| records.push(view, change));
        };
        let mut replay =
            Replay::new((&self.folder.id, &self.files), keyring, options.until, &mut keep);
        self.misnamed.iter().for_each(|path| replay.report(path, "has a name that no node writes"));
        let mut files = Vec::from_iter(self.files.iter().copied());
        files.retain(|file| !self.is_before_oldest_base(file));
        files.sort_by_key(File::order);
        // A base is read when its turn comes, so that only one is in memory, and no read times out
        // while it is loaded.
        let groups = files.chunk_by(|one, next| one.base().or(next.base()).is_none());
        for group in Vec::from_iter(groups.map(<[File]>::to_vec)) {
            let mut reads = stream::iter(group)
                .map(|file| self.read(file, file.base().is_none().then_some(MAX_SEGMENT_BYTES)))
                .buffered(CONCURRENT_READS);
            while let Some((file, bytes)) = reads.next().await.transpose()? {
                if of_other_history.contains(&file) {
                    replay.report(file, OTHER_HISTORY);
                } else {
                    replay.add(file, &bytes).map_err(io::Error::other)?;
                }
            }
        }
        let (shorter, replayed) = (replay.shorter_history(), replay.result);
        Ok((Restored { replayed, records }, shorter))
    }

    async fn read(&self, file: File, limit: Option<u64>) -> io::Result<(File, Vec<u8>)> {
        if let Some(added) = self.added_base.as_ref().filter(|(added, _)| *added == file) {
            return Ok(added.clone());
        }
        Ok((file, self.folder.read(&file.to_string(), limit).await?))
    }
}
