//! Checks that the next start would open the root key without a person, if the configuration says so.

use keystead_background::spawn_blocking;
use keystead_health::{Condition, Finding, Severity};
use keystead_lifecycle::seals::{AutomaticSeals, has_manual_seal};
use keystead_region::region::RegionServer;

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
    let module = |seals: &AutomaticSeals| seals.pkcs11.as_ref().map(|key| key.module.clone());
    if next.pkcs11.is_none() || module(next) == module(running) {
        return check(server, next.clone()).await;
    }
    // Another module could crash this process, whose memory may have the last copy of the root key.
    check(server, AutomaticSeals { pkcs11: None, ..next.clone() }).await?;
    let cause = "The node cannot tell whether it would start, because its seal needs a PKCS#11 module \
                 that it has not loaded.";
    let next_step = "Restart only this node, while the other members are well.";
    Some(Finding::new(Condition::WouldNotStart, cause, next_step).with_severity(Severity::Warning))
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
    Some(Finding::of(Condition::SealLost).with_reason(&keystead_redact::redact_text(&reason)))
}
