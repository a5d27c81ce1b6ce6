//! Finds out whether a cluster still writes to its archive, before a restore replaces that cluster.
//!
//! An idle cluster writes only once a minute. So the restore puts a file with random contents into the
//! archive's folder, and each node that sees the file answers with segments. Design decision 13 has the reasons.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures::future::join_all;
use keystead_types::{Incarnation, UnixMillis};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::folder::{ArchiveFolder, ROLL_CALL, random_id};
use super::names::{SEGMENTS, SegmentName};

/// How long the nodes have to answer.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// An idle cluster of any release writes a segment within this time, without being asked.
const IDLE_TIME: Duration = Duration::from_secs(70);
/// A restore does not wait for an idle cluster if its last segment is older than this. The margin
/// allows for clock skew.
const LONG_SILENCE_MS: u64 = 15 * 60_000;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An archive as it was when a restore opened it.
pub struct RollCall {
    pub folder: ArchiveFolder,
    pub(super) known_segments: BTreeSet<SegmentName>,
    pub(super) ended_at: UnixMillis,
    /// Whether the last writer has promised to answer.
    pub(super) expects_answer: bool,
}

impl RollCall {
    /// Returns for each archive whether it keeps growing. Once that of an original does, the others
    /// no longer matter, and those that have not answered yet count as silent.
    pub async fn find_writers(
        calls: &[&Self],
        now: UnixMillis,
        is_original: impl Fn(Incarnation) -> bool,
    ) -> Vec<io::Result<bool>> {
        let (sender, receiver) = watch::channel(());
        let mut asking = Vec::new();
        for call in calls {
            let (settle, settled) = (&sender, receiver.clone());
            let is_decisive = is_original(call.folder.id.incarnation);
            asking.push(async move {
                let answer = call.finds_writer(now, settled).await;
                if is_decisive && matches!(answer, Ok(true)) {
                    settle.send_replace(());
                }
                answer
            });
        }
        join_all(asking).await
    }

    /// Tells the operator what the call waits for, if it is expected to wait.
    pub fn describe_wait(&self, now: UnixMillis) -> Option<String> {
        let timeline = self.folder.id.incarnation;
        let (answer, idle) = (ANSWER_TIME.as_secs(), IDLE_TIME.as_secs());
        if self.expects_answer {
            return Some(format!(
                "Waiting {answer} seconds for an answer of timeline {timeline}. If the result is \
                 unclear, this takes up to {} seconds more.",
                2 * idle
            ));
        }
        self.has_ended_recently(now).then(|| {
            format!(
                "Timeline {timeline} cannot be asked, as with 0.5.0 or earlier. Waiting up to {idle} \
                 seconds for each of two segments, which an idle cluster writes once a minute."
            )
        })
    }

    fn has_ended_recently(&self, now: UnixMillis) -> bool {
        now.0.saturating_sub(self.ended_at.0) <= LONG_SILENCE_MS
    }

    /// Returns whether the archive keeps growing. It must grow twice, because a member that has lost its
    /// quorum still archives its last entries.
    async fn finds_writer(
        &self,
        now: UnixMillis,
        mut settled: watch::Receiver<()>,
    ) -> io::Result<bool> {
        let mut watch = Watch { folder: &self.folder, known: self.known_segments.clone() };
        // The cluster may have been lost after it wrote these segments, while the restore was reading.
        let was_active = watch.look_at_end().await;
        let is_recent = was_active || self.has_ended_recently(now);
        let idle_deadline = Instant::now() + if is_recent { IDLE_TIME } else { Duration::ZERO };
        let file = if self.expects_answer { self.put_file().await.ok() } else { None };
        let watching = async {
            let mut has_grown = false;
            if let Some(file) = &file {
                has_grown = watch.grows_by(Instant::now() + ANSWER_TIME).await?;
                if !has_grown && !was_active && file.looks_new && self.has_stayed(file).await {
                    return Ok(false);
                }
            }
            has_grown = has_grown || watch.grows_by(idle_deadline).await?;
            io::Result::Ok(has_grown && watch.grows_again().await)
        };
        let result = tokio::select! {
            biased;
            result = watching => result,
            _ = settled.changed() => Ok(false),
        };
        if let Some(file) = &file
            && self.has_stayed(file).await
        {
            // A node soon stops answering a file, so one that cannot be removed does no harm.
            let _ = self.folder.remove(ROLL_CALL).await;
        }
        result
    }

    async fn put_file(&self) -> io::Result<CallFile> {
        let has_leftover = self.folder.read_roll_call().await.is_ok();
        if has_leftover {
            // An interrupted restore has left it. If it stays, the store may still overwrite it.
            let _ = self.folder.remove(ROLL_CALL).await;
        }
        let contents = format!("{:016x}\n", random_id()?).into_bytes();
        self.folder.write(ROLL_CALL, contents.clone()).await?;
        Ok(CallFile { contents, looks_new: !has_leftover })
    }

    /// Another restore may have removed the file before any node saw it.
    async fn has_stayed(&self, file: &CallFile) -> bool {
        self.folder.read_roll_call().await.is_ok_and(|found| found == file.contents)
    }
}

struct CallFile {
    contents: Vec<u8>,
    /// A node that may not read the file cannot tell it from one that it has replaced.
    looks_new: bool,
}

/// Notices each new segment of an archive once.
struct Watch<'a> {
    folder: &'a ArchiveFolder,
    known: BTreeSet<SegmentName>,
}

impl Watch<'_> {
    async fn grows_by(&mut self, deadline: Instant) -> io::Result<bool> {
        while Instant::now() < deadline {
            if self.look_at_end().await {
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        // If a clone has left a longer history in the folder, the cluster writes before that end.
        let paths = self.folder.retained_paths().await?;
        Ok(self.note(&paths))
    }

    /// A cluster that has just written counts as running if the store fails now.
    async fn grows_again(&mut self) -> bool {
        // Several members may archive their last entries at nearly the same time.
        sleep(POLL_INTERVAL).await;
        self.look_at_end().await;
        self.grows_by(Instant::now() + IDLE_TIME).await.unwrap_or(true)
    }

    /// Returns whether the end has new segments. [`Self::grows_by`] reports a failure that lasts.
    async fn look_at_end(&mut self) -> bool {
        let end = SegmentName::prefix(self.known.last().map_or(0, |name| name.last));
        let paths = self.folder.list(SEGMENTS, &end, usize::MAX).await.unwrap_or_default();
        self.note(&paths)
    }

    fn note(&mut self, paths: &[String]) -> bool {
        let before = self.known.len();
        self.known.extend(paths.iter().filter_map(|path| SegmentName::parse(path)));
        self.known.len() > before
    }
}
