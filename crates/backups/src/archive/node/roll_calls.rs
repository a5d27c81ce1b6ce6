//! Shows a restore on another machine that this cluster still runs. `archive::roll_call` asks.

use std::time::Duration;

use keystead_crypto::keyring::Keyring;
use keystead_raft::Node;
use keystead_state::proto::Tick;
use keystead_state::proto::command::Operation;
use keystead_storage::ErrorKind;
use tokio::time::{Instant, sleep};

use super::archiver::Archiver;
use super::survey::SURVEY_INTERVAL;
use crate::archive::names::ArchiveId;
use crate::archive::settings::ArchivePlace;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);
/// After so many refusals in a row, the node's segments tell a restore to expect no answer.
const LASTING_REFUSALS: u32 = 3;

/// Runs for ever. The answer is a new log entry, which takes a quorum, and which the writer archives.
pub async fn answer_roll_calls(node: &Node, keyring: &Keyring, place: &ArchivePlace) {
    let mut answered = None;
    let mut refusals = 0;
    loop {
        let can_read = refusals < LASTING_REFUSALS;
        place.lock().answers_roll_calls = can_read;
        sleep(if can_read { LOOK_INTERVAL } else { SURVEY_INTERVAL }).await;
        let is_archiving = place.lock().working_end().is_some();
        let id = ArchiveId::of(&node.view());
        let Some(id) = id.filter(|_| is_archiving && node.fork().is_none()) else { continue };
        let archiver = Archiver::new(node, keyring, place, place.folder(id));
        let found = match archiver.folder.read_roll_call().await.map_err(|it| ErrorKind::of(&it)) {
            Ok(contents) => Some(contents),
            // The restore may run as another user.
            Err(Some(ErrorKind::Unreadable)) => Some(Vec::new()),
            Err(Some(ErrorKind::Missing)) => None,
            Err(kind) => {
                refusals += u32::from(kind == Some(ErrorKind::Refused));
                continue;
            }
        };
        refusals = 0;
        if found.is_some() && found != answered {
            if !archiver.propose(Operation::Tick(Tick {})).await {
                continue;
            }
            let index = node.view().applied_index();
            place.lock().roll_call_answer = Some((index, Instant::now()));
        }
        answered = found;
    }
}
