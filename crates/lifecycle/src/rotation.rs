//! Automatic rotation of KMS keys.

use keystead_api::Error;
use keystead_audit::{AuditTrail, Event, Parameters};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state::proto::{self, command, outcome};
use keystead_state::{Key, Outcome, View};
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
    for key in due.take(MAX_ROTATIONS_PER_COMMAND) {
        let material = Some(server.generate_material_for_key(view, key).await?);
        rotations.push(proto::DueRotation { key: Some(key.id.into()), material });
    }
    let due = proto::RotateDueKeys { rotations };
    Ok((!due.rotations.is_empty()).then_some(command::Operation::RotateDueKeys(due)))
}

/// Writes key rotations to the audit trail. A write failure is only logged, because no client is
/// waiting to receive the error.
pub fn audit_rotations(server: &RegionServer, audit: &AuditTrail, outcome: &Outcome) {
    let Some(outcome::Result::KeysRotated(rotated)) = &outcome.result else { return };
    let view = server.view();
    let ids = rotated.keys.iter().filter_map(proto::KeyRef::key_id);
    for key in ids.filter_map(|id| view.key(&id)) {
        let details = Parameters::new().text("keyId", &Some(key.id.to_string()));
        let service_event_details = Some(details.enum_name("rotationType", "AUTOMATIC"));
        let event = Event::service_event("RotateKey", server.key_arn(key), clock::now());
        let written =
            event.and_then(|event| audit.append(&Event { service_event_details, ..event }));
        if let Err(error) = written {
            tracing::error!(%error, key = %key.id, "cannot write a key rotation to the audit trail");
        }
    }
}
