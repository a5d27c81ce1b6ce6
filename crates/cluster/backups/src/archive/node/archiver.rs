//! What the tasks of one node in one place share.

use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_raft::Node;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Command, View, required_version};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::archive::folder::ArchiveFolder;
use crate::archive::names::BaseName;
use crate::archive::settings::ArchivePlace;

pub const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
pub const BARRIER_RETRY_DELAY: Duration = Duration::from_millis(50);
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
pub const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub struct Archiver<'a> {
    pub node: &'a Node,
    pub keyring: &'a Keyring,
    pub place: &'a ArchivePlace,
    pub folder: ArchiveFolder,
    /// Notified whenever the writer has found or moved the end.
    pub end_found: Notify,
    /// Notified when the writer has left something for the task of the bases.
    pub base_offered: Notify,
    handover: Mutex<Handover>,
}

/// What the writer and the other tasks ask of each other.
#[derive(Default)]
pub struct Handover {
    /// The writer shall look for the end now.
    pub wants_search: bool,
    /// The writer shall archive all entries now, and offer the state after them.
    pub wants_state: bool,
    /// A state at the end of a segment, for the next base.
    pub state: Option<Arc<View>>,
    /// A base with which the writer has begun the archive, or has bridged a gap.
    pub written_base: Option<BaseName>,
    /// The place has lost the known end, so it may be another one than before.
    pub wants_full_scan: bool,
}

impl<'a> Archiver<'a> {
    pub fn new(
        node: &'a Node,
        keyring: &'a Keyring,
        place: &'a ArchivePlace,
        folder: ArchiveFolder,
    ) -> Self {
        Self {
            node,
            keyring,
            place,
            folder,
            end_found: Notify::new(),
            base_offered: Notify::new(),
            handover: Mutex::default(),
        }
    }

    pub fn handover(&self) -> MutexGuard<'_, Handover> {
        self.handover.lock()
    }

    /// Returns whether the command was committed.
    pub async fn propose(&self, operation: Operation) -> bool {
        let command = Command {
            principal: "system".into(),
            authorised_at: u64::MAX,
            version: required_version(&operation),
            operation: Some(operation),
            ..Command::default()
        };
        self.node.propose(command).await.is_ok()
    }
}
