//! Automatic rotation of KMS keys.

use keystead_api::Error;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command};
use keystead_state_machine::{Key, View};
use keystead_types::UnixMillis;

const MAX_ROTATIONS_PER_COMMAND: usize = 100;

pub async fn due_rotations_command(
    server: &RegionServer,
    view: &View,
    now: UnixMillis,
) -> Result<Option<command::Operation>, Error> {
    let mut rotations = Vec::new();
    // Skip a multi-Region key until the peers have shown that this Region was not rolled back.
    // Related keys share key material, and they may have some that this Region has lost.
    let is_safe_to_rotate = |key: &Key| {
        let shares = key.multi_region.is_some();
        !shares || (server.peer_tracker.peers_have_responded(view, key) && !view.awaits_full_sync())
    };
    let due = view.rotations_due(now).filter(|key| is_safe_to_rotate(key));
    let due = Vec::from_iter(due.take(MAX_ROTATIONS_PER_COMMAND));
    // While a strict archive is down, the keys keep their material, and stay due.
    if due.is_empty() || server.admit_new_material().await.is_err() {
        return Ok(None);
    }
    for key in due {
        let material = Some(server.generate_material_for_key(view, key).await?);
        rotations.push(proto::DueRotation { key: Some(key.id.into()), material });
    }
    let due = proto::RotateDueKeys { rotations };
    Ok((!due.rotations.is_empty()).then_some(command::Operation::RotateDueKeys(due)))
}
