//! Shows a restore on another machine that this cluster still runs. `archive::roll_call` asks.

use std::time::Duration;

use keystead_background::{Next, Periodic, repeat};
use keystead_crypto::keyring::Keyring;
use keystead_object_store::ErrorKind;
use keystead_raft::Node;
use keystead_state_machine::proto::Tick;
use keystead_state_machine::proto::command::Operation;
use tokio::time::{Instant, sleep};

use super::archiver::Archiver;
use super::survey::SURVEY_INTERVAL;
use crate::archive::names::ArchiveId;
use crate::archive::settings::ArchivePlace;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// After so many refusals in a row, the node's segments tell a restore to expect no answer.
const LASTING_REFUSALS: u32 = 3;
/// A restore needs several answers. A node stops after this many, in case the file stays behind.
pub const MAX_ANSWERS: usize = 10;

/// Runs for ever. Each answer is a new log entry, which takes a quorum, and which the writer archives.
pub async fn answer_roll_calls(node: &Node, keyring: &Keyring, place: &ArchivePlace) {
    place.lock().answers_roll_calls = true;
    sleep(LOOK_INTERVAL).await;
    repeat(Answerer { node, keyring, place, last_found: None, answers: 0, refusals: 0 }).await;
}

struct Answerer<'a> {
    node: &'a Node,
    keyring: &'a Keyring,
    place: &'a ArchivePlace,
    last_found: Option<Vec<u8>>,
    answers: usize,
    refusals: u32,
}

impl Periodic for Answerer<'_> {
    async fn run_once(&mut self) -> Next {
        self.answer_if_asked().await;
        let can_read = self.refusals < LASTING_REFUSALS;
        self.place.lock().answers_roll_calls = can_read;
        Next::After(if can_read { LOOK_INTERVAL } else { SURVEY_INTERVAL })
    }
}

impl Answerer<'_> {
    async fn answer_if_asked(&mut self) {
        let Self { node, keyring, place, .. } = *self;
        let is_archiving = place.lock().working_end().is_some();
        let id = ArchiveId::of(&node.view());
        let Some(id) = id.filter(|_| is_archiving && node.fork().is_none()) else { return };
        let archiver = Archiver::new(node, keyring, place, place.folder(id));
        let read = archiver.folder.read_roll_call().await.map_err(|error| ErrorKind::of(&error));
        let is_refused = read == Err(Some(ErrorKind::Refused));
        let found = match read {
            Ok(contents) => Some(contents),
            // The restore may run as another user, or with the credentials of another account.
            Err(Some(ErrorKind::Unreadable | ErrorKind::Refused)) => Some(Vec::new()),
            Err(Some(ErrorKind::Missing)) => None,
            Err(_) => return,
        };
        self.refusals = if is_refused { self.refusals + 1 } else { 0 };
        if found != self.last_found {
            self.last_found = found;
            self.answers = 0;
        }
        let is_asked = self.last_found.is_some() && self.answers < MAX_ANSWERS;
        if is_asked && archiver.propose(Operation::Tick(Tick {})).await {
            self.answers += 1;
            let index = node.view().applied_index();
            place.lock().roll_call_answer = Some((index, Instant::now()));
        }
    }
}
