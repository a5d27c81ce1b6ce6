//! Records when KMS keys, credentials and roles were last used. Nodes report uses in batches.

use keystead_types::UnixMillis;

use super::{OpResult, done, origins, people};
use crate::cluster_versions::USES_SET_BACK_VERSION;
use crate::limits::KEY_USES_PER_COMMAND;
use crate::model::{IdentityUse, KeyUse};
use crate::proto::{self, Reason};
use crate::transition::Transition;

/// Records a batch of uses. Needs no permission, and makes no request stale.
pub(super) fn record_last_uses(next: &mut Transition<'_>, op: &proto::RecordKeyUses) -> OpResult {
    if op.uses.len().max(op.identities.len()) > KEY_USES_PER_COMMAND {
        return Err(Reason::Malformed.into());
    }
    // Parse all uses before storing any: a rejected command must change nothing.
    let uses: Option<Vec<_>> = op.uses.iter().map(KeyUse::from_record).collect();
    let uses = uses.ok_or(Reason::Malformed)?;
    next.start_usage_tracking();
    // Cap the reported times, or a time from a node with a fast clock would hide all later uses.
    // `ahead_ms` adds slack, as the replicated clock lags until a new leader has heard from the
    // other members what time it is.
    let latest = UnixMillis(next.view.clock.0.saturating_add(op.ahead_ms));
    for reported in uses {
        let reported = KeyUse { at: reported.at.min(latest), ..reported };
        let later = next.view.last_use(&reported.key).is_none_or(|known| known.at < reported.at);
        if later && next.view.key(&reported.key).is_some() {
            next.put_key_use(reported);
        }
    }
    for certificate in op.identities.iter().flat_map(|reported| &reported.certificate) {
        origins::learn_certificate(next, certificate);
    }
    for reported in &op.identities {
        if let Some(sign_in) = &reported.sign_in {
            people::record_sign_in(next, sign_in, UnixMillis(reported.at_ms).min(latest));
        }
    }
    for reported in op.identities.iter().map(IdentityUse::from_record) {
        let reported = IdentityUse { used_at: reported.used_at.min(latest), ..reported };
        let known = next.view.last_identity_use(&reported.id);
        if known.is_none_or(|known| known.used_at < reported.used_at)
            && next.view.tracks_use_of(&reported.id)
        {
            next.put_identity_use(reported);
        }
    }
    Ok(done())
}

/// Moves the uses and the sign-ins of a wrong time to the clock, or they would hide all later ones.
pub(super) fn set_back(next: &mut Transition<'_>) {
    if next.view.cluster_version() < USES_SET_BACK_VERSION {
        return;
    }
    let now = next.view.clock;
    let of_keys = next.view.last_key_uses.values().filter(|known| known.at > now);
    for known in Vec::from_iter(of_keys.copied()) {
        next.put_key_use(KeyUse { at: now, ..known });
    }
    let of_identities = next.view.last_identity_uses.values().filter(|known| known.used_at > now);
    let mut of_identities = Vec::from_iter(of_identities.cloned());
    // The order of that map differs between members.
    of_identities.sort_by(|one, other| one.id.cmp(&other.id));
    for known in of_identities {
        next.put_identity_use(IdentityUse { used_at: now, ..known });
    }
    let people = next.view.people.all().filter(|known| known.signed_in_ms > now.0);
    for known in Vec::from_iter(people.cloned()) {
        next.put_person(proto::PersonRecord { signed_in_ms: now.0, ..known });
    }
}
