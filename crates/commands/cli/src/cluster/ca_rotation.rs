//! Follows the replacement of the CA that signs the members' certificates.

use std::time::{Duration, Instant};

use anyhow::Result;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto;
use keystead_terminal::output::print_line;
use keystead_terminal::prompt::eprint_line;

/// The interval at which the progress of a CA rotation is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After this time, the members that have not switched are named.
const SLOW_MEMBER_THRESHOLD: Duration = Duration::from_secs(5);
const ADVICE: &str = "When the cluster serves again, run `keystead cluster rotate-authority`, and give \
                      connected Regions a new card.";

/// The member of a JSON result that names the Regions which need a new card of this one.
pub const PEERS_TO_UPDATE: &str = "PeersToUpdate";

/// Waits until the members trust only their new CA. With `begin`, starts its replacement first.
/// Returns the connected Regions, which still trust the old one.
pub async fn await_new_ca(
    client: &mut AdminClient,
    region: String,
    mut begin: bool,
) -> Result<Vec<String>> {
    let (mut waiting, mut reported) = ((Instant::now(), Vec::new()), false);
    loop {
        let request = proto::RotateAuthorityRequest { region: region.clone(), begin };
        let answer = client.api().rotate_authority(request).await.into_message();
        let status = answer.map_err(|error| match begin {
            true => error.of_change(ADVICE),
            false => AdminClientError::OutcomeUnknown(format!(
                "the replacement of the CA has begun, but the node no longer reports its progress. {ADVICE}"
            )),
        })?;
        if status.done {
            print_line("All members have certificates of the new authority, and trust no other.")?;
            if !status.peers.is_empty() {
                print_line(&format!(
                    "Connected Regions trust only the old one. Run `keystead region card` here, and \
                     `keystead region peer add` with that card in: {}",
                    status.peers.join(", ")
                ))?;
            }
            return Ok(status.peers);
        }
        if status.waiting_for != waiting.1 {
            (waiting, reported) = ((Instant::now(), status.waiting_for), false);
        } else if !reported && !waiting.1.is_empty() && waiting.0.elapsed() >= SLOW_MEMBER_THRESHOLD
        {
            eprint_line(&format!("Waiting for: {}", waiting.1.join(", ")));
            reported = true;
        }
        begin = false;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
