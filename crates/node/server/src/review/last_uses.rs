//! Completes the last uses in an answer with those that members have not reported yet.
//!
//! This is a step after the operation. So members are asked only about the keys of one page, only
//! for a caller who may see their uses, and no thread is blocked while they answer.

use std::cmp::Reverse;
use std::collections::HashMap;

use keystead_region::region::RegionServer;
use keystead_region::use_source::UsesOf;
use keystead_review_api as api;
use keystead_types::{AccountId, CredentialKind, UnixMillis};

pub(super) async fn complete_page(region: &RegionServer, page: &mut api::KeyPage) {
    complete_keys(region, &mut page.keys).await;
    sort_again(page);
}

/// The page was chosen by the reported uses, and now has later ones. Hidden uses stay last.
fn sort_again(page: &mut api::KeyPage) {
    let time = |key: &api::KeySummary| key.last_use.as_ref().map(|last| last.time);
    match page.order {
        api::KeyOrder::LastUsed => page.keys.sort_by_key(|key| Reverse(time(key))),
        api::KeyOrder::LongestUnused => {
            page.keys.sort_by_key(|key| (key.last_use.is_none(), time(key)));
        }
        _ => {}
    }
}

/// Returns what this node knows without asking the others.
pub(super) fn known_use(region: &RegionServer, key: &keystead_state_machine::Key) -> api::LastUse {
    let Some(last) = region.last_use(key) else { return api::LastUse::default() };
    let operation = last.operation.map(|name| name.to_string()).unwrap_or_default();
    api::LastUse { time: Some(last.at.0), operation, gaps: Vec::new() }
}

pub(super) async fn complete_keys(
    region: &RegionServer,
    summaries: impl IntoIterator<Item = &mut api::KeySummary>,
) {
    let visible = Vec::from_iter(summaries.into_iter().filter(|key| key.last_use.is_some()));
    if visible.is_empty() {
        return;
    }
    let ids = visible.iter().map(|key| key.id.clone()).collect();
    let gaps = region.gather_uses(UsesOf::Keys(ids)).await;
    let view = region.view();
    for summary in visible {
        let Some(key) = summary.id.parse().ok().and_then(|id| view.key(&id)) else { continue };
        let mut last = known_use(region, key);
        last.gaps = gaps.after(last.time.map_or(key.created, UnixMillis)).descriptions();
        summary.last_use = Some(last);
    }
}

pub(super) async fn complete_kmip_certificates(
    region: &RegionServer,
    account: AccountId,
    all: &mut api::stored_keys::KmipCertificates,
) {
    let gaps = region.gather_uses(UsesOf::AllIdentities).await;
    let view = region.view();
    let uses: HashMap<_, _> = view
        .credentials(Some(account), None, Some(CredentialKind::KmipCertificate), None)
        .filter_map(|found| Some((found.id.to_string(), region.last_credential_use(&found)?.0)))
        .collect();
    let mut idle_since = u64::MAX;
    for certificate in &mut all.certificates {
        certificate.last_used = uses.get(&certificate.fingerprint).copied();
        idle_since = idle_since.min(certificate.last_used.unwrap_or(certificate.enrolled));
    }
    all.gaps = gaps.after(UnixMillis(idle_since)).descriptions();
}

pub(super) async fn complete_principals(
    region: &RegionServer,
    account: AccountId,
    all: &mut api::Principals,
) {
    let gaps = region.gather_uses(UsesOf::AllIdentities).await;
    let view = region.view();
    let roles: HashMap<_, _> =
        view.roles_of(account, None).map(|role| (role.arn().to_string(), role)).collect();
    let last_used = |id: &str| region.last_identity_use(id).map(|last| last.used_at.0);
    // A gap matters if some role or access key has been idle since before its end.
    let mut idle_since = u64::MAX;
    for principal in &mut all.principals {
        if let Some(role) = roles.get(&principal.arn) {
            principal.last_used = last_used(&role.id.to_string());
            idle_since = idle_since.min(principal.last_used.unwrap_or(role.created.0));
        }
        for key in &mut principal.access_keys {
            key.last_used = last_used(&key.id);
            idle_since = idle_since.min(key.last_used.unwrap_or(key.created));
        }
    }
    all.gaps = gaps.after(UnixMillis(idle_since)).descriptions();
}
