//! ListInventory: all that an auditor asks about each key of an account.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_auth::json_service::Fault;
use keystead_policy::action;
use keystead_region::region::RegionServer;
use keystead_review_api::{CurrentMaterial, InventoryKey, InventoryPage, ListInventory, action};
use keystead_state_machine::Key;
use keystead_types::KeySpec;

use super::keys::{summarise, tags};
use super::last_uses::complete_keys;
use super::reviewer::{Reviewer, parse_marker};
use super::stored_keys;

const PAGE_KEYS: usize = 500;
const LACKS_ROLES: &str = "there was no time to find the roles that other accounts can assume";

pub(super) fn list(
    reviewer: &mut Reviewer<'_>,
    input: &ListInventory,
) -> Result<InventoryPage, Fault> {
    reviewer.require(action!("kms:ListKeys"), "*")?;
    let (view, analysis) = (reviewer.view, reviewer.analysis());
    let mut page =
        InventoryPage { total: view.customer_key_count(reviewer.account), ..Default::default() };
    // They are found only for a caller who may see them.
    let mut open_roles = None;
    let mut keys = view.keys_of(reviewer.account, parse_marker(&input.marker)?).peekable();
    while let Some(key) = keys.next() {
        let may_see_access = reviewer.may(action!("kms:GetKeyPolicy"), key)
            && reviewer.may_review(action::LIST_KEY_ACCESS, key);
        let roles =
            may_see_access.then(|| &*open_roles.get_or_insert_with(|| analysis.open_roles()));
        let stored_keys = stored_keys::in_use(reviewer, key);
        page.keys.push(reviewer.count(InventoryKey {
            hides_stored_keys: stored_keys.is_none(),
            stored_keys,
            summary: summarise(reviewer, key),
            tags: tags(reviewer, key),
            material:
                reviewer.may(action!("kms:ListKeyRotations"), key).then(|| current_material(key)),
            may_be_used_later: false,
            lacks_roles: roles.is_some_and(Result::is_err),
            outsiders:
                roles.map(|roles| analysis.outsiders(key, roles.as_deref().unwrap_or_default())),
        }));
        if page.keys.len() == PAGE_KEYS || reviewer.is_at_limit() {
            page.next_marker = keys.peek().map(|_| key.id.to_string());
            break;
        }
    }
    page.gaps.extend(matches!(open_roles, Some(Err(_))).then(|| LACKS_ROLES.to_owned()));
    Ok(page)
}

fn current_material(key: &Arc<Key>) -> CurrentMaterial {
    // A custom key store has the key material, which is as old as the key.
    let created = match key.latest_version().map(|(_, material)| material) {
        _ if key.backing_key.is_some() => Some(key.created),
        material => material.filter(|one| one.is_present()).map(|one| one.created),
    };
    // After a rotation through the transit API, AWS's API goes on signing with the first version.
    let mut versions = key.versions().map(|(_, material)| material);
    let oldest = match key.spec {
        KeySpec::SymmetricDefault => None,
        _ => {
            versions.find(|material| material.is_present() && !key.is_too_old_to_encrypt(material))
        }
    };
    CurrentMaterial {
        created: created.map(|time| time.0),
        oldest_in_use: oldest.map(|material| material.created.0),
    }
}

/// Adds the uses that members have not reported yet. The page names each gap once.
pub(super) async fn complete(region: &RegionServer, page: &mut InventoryPage) {
    complete_keys(region, page.keys.iter_mut().map(|key| &mut key.summary)).await;
    let mut gaps = BTreeSet::new();
    for key in &mut page.keys {
        let own = key.summary.last_use.iter_mut().flat_map(|last| last.gaps.drain(..));
        for gap in own {
            key.may_be_used_later = true;
            gaps.insert(gap);
        }
    }
    page.gaps.extend(gaps.into_iter().map(|gap| format!("uses may be missing: {gap}")));
}
