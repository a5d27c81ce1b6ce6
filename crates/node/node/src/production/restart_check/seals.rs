//! Checks that the next start would open the root key without a person, if the configuration says so.

use std::time::Duration;

use keystead_background::spawn_blocking;
use keystead_health::{Condition, Finding, Severity};
use keystead_lifecycle::seals::{AutomaticSeals, has_manual_seal};
use keystead_region::region::RegionServer;
use tokio::time::sleep;

const TURN_AT_TOKEN: Duration = Duration::from_secs(2);
const RETRIES: usize = 2;
const RETRY_DELAY: Duration = Duration::from_secs(3);

/// Checks a configuration that has only seal files, or no automatic seal at all.
pub(super) async fn check_files(
    server: &RegionServer,
    running: &AutomaticSeals,
    next: &AutomaticSeals,
) -> Option<Finding> {
    // A node that has started without a seal was unsealed by a person or by another member.
    let waits_for_person = next.is_empty()
        && (running.is_empty() || has_manual_seal(server.view().wrapped_root_keys()));
    if has_provider(next) || waits_for_person {
        return None;
    }
    check(server, next.clone()).await
}

/// Checks a configuration that has a PKCS#11 token or another KMS.
pub(super) async fn check_providers(
    server: &RegionServer,
    running: &AutomaticSeals,
    next: &AutomaticSeals,
) -> Option<Finding> {
    if !has_provider(next) {
        return None;
    }
    let Some(token) = next.pkcs11.clone() else {
        return check_repeatedly(server, next).await;
    };
    // The token is not needed if another seal opens.
    check(server, AutomaticSeals { pkcs11: None, ..next.clone() }).await?;
    // Another module could crash this process, whose memory may have the last copy of the root key.
    if running.pkcs11.as_ref().is_none_or(|loaded| loaded.module != token.module) {
        let next_step = "Restart only this node, while the other members are well.";
        return Some(untested("it has not loaded the PKCS#11 module of its seal", next_step));
    }
    // Members may share a token. If its PIN has changed, only one of them may spend an attempt.
    let node = server.node();
    let earlier_members = node.members().iter().filter(|member| member.id < node.id()).count();
    sleep(TURN_AT_TOKEN * u32::try_from(earlier_members).unwrap_or_default()).await;
    if spawn_blocking(move || token.has_counted_wrong_pin()).await.unwrap_or_default() {
        let next_step = "Compare the PIN file of each member with the token's PIN. Then log in to \
                         the token once by hand, and run `keystead health --check-now`.";
        return Some(untested("its token has counted a wrong PIN, and could lock", next_step));
    }
    check_repeatedly(server, next).await
}

fn untested(reason: &str, next_step: &str) -> Finding {
    let cause = format!("The node cannot tell whether it would start, because {reason}.");
    let finding = Finding::new(Condition::WouldNotStart, cause, next_step).with_subject("seal");
    finding.with_severity(Severity::Warning)
}

/// A start outlasts a short failure of its key provider too. No process tries a wrong PIN twice.
async fn check_repeatedly(server: &RegionServer, seals: &AutomaticSeals) -> Option<Finding> {
    for _ in 0..RETRIES {
        check(server, seals.clone()).await?;
        sleep(RETRY_DELAY).await;
    }
    check(server, seals.clone()).await
}

fn has_provider(seals: &AutomaticSeals) -> bool {
    seals.pkcs11.is_some() || seals.kms.is_some()
}

async fn check(server: &RegionServer, seals: AutomaticSeals) -> Option<Finding> {
    let roots = server.view().wrapped_root_keys().to_vec();
    // A new member has no seals until it has received the state.
    if roots.is_empty() {
        return None;
    }
    let reason = match spawn_blocking(move || seals.check_one_opens(&roots)).await {
        Ok(Ok(())) => return None,
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Some(
        Finding::of(Condition::SealLost).with_reason(&keystead_files::redact::redact_text(&reason)),
    )
}
