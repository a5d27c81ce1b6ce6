//! Finds out whether a cluster still writes to its archive, before a restore replaces that cluster.
//!
//! An idle cluster writes only once a minute. So the restore puts a file with random contents into the
//! archive's folder, and each node that sees the file answers with a segment. ADR 13 has the reasons.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use keystead_types::UnixMillis;
use tokio::time::{Instant, sleep};

use super::folder::{ArchiveFolder, PAGE, ROLL_CALL, random_id};
use super::names::{SEGMENTS, SegmentName};

/// How long the nodes have to answer.
const ANSWER_TIME: Duration = Duration::from_secs(10);
/// An idle cluster of any release writes a segment within this time, without being asked.
const IDLE_TIME: Duration = Duration::from_secs(70);
/// Nobody waits for an idle cluster whose archive has ended so long ago. This allows for wrong clocks.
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
    /// Returns whether the archive has grown since it was opened, after waiting for that if necessary.
    pub async fn finds_writer(&self, now: UnixMillis) -> io::Result<bool> {
        let began = Instant::now();
        if self.expects_answer
            && let Ok(contents) = self.put_file().await
        {
            let has_grown = self.grows_by(Instant::now() + ANSWER_TIME).await;
            // Another restore may have removed the file before any node saw it.
            let has_stayed = self.folder.read_roll_call().await.is_ok_and(|it| it == contents);
            if has_stayed {
                // A node answers each file once, so one that cannot be removed does no harm.
                let _ = self.folder.remove(ROLL_CALL).await;
            }
            if has_stayed || !matches!(has_grown, Ok(false)) {
                return has_grown;
            }
        }
        let is_long_silent = now.0.saturating_sub(self.ended_at.0) > LONG_SILENCE_MS;
        self.grows_by(if is_long_silent { began } else { began + IDLE_TIME }).await
    }

    async fn put_file(&self) -> io::Result<Vec<u8>> {
        if self.folder.read_roll_call().await.is_ok() {
            // An interrupted restore has left it. If it stays, the store may still overwrite it.
            let _ = self.folder.remove(ROLL_CALL).await;
        }
        let contents = format!("{:016x}\n", random_id()?).into_bytes();
        self.folder.write(ROLL_CALL, contents.clone()).await?;
        Ok(contents)
    }

    async fn grows_by(&self, deadline: Instant) -> io::Result<bool> {
        let end = SegmentName::prefix(self.known_segments.last().map_or(0, |name| name.last));
        while Instant::now() < deadline {
            // The last listing reports a failure that lasts.
            let paths = self.folder.list(SEGMENTS, &end, PAGE).await;
            if paths.is_ok_and(|paths| self.has_new_segment(&paths)) {
                return Ok(true);
            }
            sleep(POLL_INTERVAL).await;
        }
        // If a clone has left a longer history in the folder, the cluster writes before that end.
        Ok(self.has_new_segment(&self.folder.retained_paths().await?))
    }

    fn has_new_segment(&self, paths: &[String]) -> bool {
        let mut names = paths.iter().filter_map(|path| SegmentName::parse(path));
        names.any(|name| !self.known_segments.contains(&name))
    }
}
