//! For a user who may not see all of a key's page: what they may do, and what the page hides.

use askama::Template;
use keystead_cluster_client::key_users;
use keystead_cluster_client::words::{Name, is_use};
use keystead_policy::actions::Keys;
use keystead_policy::{Action, action};
use keystead_review_api::{KeyDetails, KeyMetadata, action};

use super::visit::{Allowed, Visit};

#[derive(Template)]
#[template(path = "own_rights.html")]
pub(super) struct OwnRights<'a> {
    actions: Vec<&'a String>,
    /// Each hidden part, and the action that it needs.
    hidden: Vec<(&'static str, &'static str)>,
}

impl<'a> OwnRights<'a> {
    /// Returns `None` if the page hides nothing.
    pub fn on_key(visit: &Visit<'_>, key: &'a KeyDetails, about: &KeyMetadata) -> Option<Self> {
        let mut actions = Vec::from_iter(key.allowed.iter().filter(|action| suits(action, about)));
        actions.sort_by_key(|action| !is_use(action));
        let hidden = hidden_parts(visit, key, about.spec == "SYMMETRIC_DEFAULT");
        (!hidden.is_empty()).then_some(Self { actions, hidden })
    }
}

/// Whether a call with this action can name such a key.
fn suits(action: &str, about: &KeyMetadata) -> bool {
    let is_match = |pattern: &&str| {
        pattern.strip_suffix('*').map_or(action == *pattern, |start| action.starts_with(start))
    };
    let Some(declared) = Action::find(action).map(Action::declaration) else { return false };
    match declared.keys {
        Keys::Any | Keys::WithVaultVersions => declared.key_access.is_some(),
        Keys::WithStoredKeys => about.spec == "SYMMETRIC_DEFAULT",
        _ => key_users::actions(&about.spec, &about.usage).iter().any(is_match),
    }
}

fn hidden_parts(
    visit: &Visit<'_>,
    key: &KeyDetails,
    rotates: bool,
) -> Vec<(&'static str, &'static str)> {
    let parts = [
        (key.policy.is_none(), "Key policy", "kms:GetKeyPolicy"),
        (
            !key.allows(action::LIST_KEY_ACCESS),
            "Who may use it",
            "keystead:ListKeyAccess and kms:GetKeyPolicy",
        ),
        (!visit.may(action!("cloudtrail:LookupEvents")), "Who used it", "cloudtrail:LookupEvents"),
        (key.summary.last_use.is_none(), "Last use", "kms:GetKeyLastUsage"),
        (key.grants.is_none(), "Grants", "kms:ListGrants"),
        (key.summary.aliases.is_none(), "Aliases", "kms:ListAliases in the key's account"),
        (key.tags.is_none(), "Tags", "kms:ListResourceTags"),
        (rotates && key.summary.rotation.is_none(), "Rotation", "kms:GetKeyRotationStatus"),
        (rotates && key.rotations.is_none(), "Past rotations", "kms:ListKeyRotations"),
    ];
    parts
        .into_iter()
        .filter_map(|(is_hidden, part, needs)| is_hidden.then_some((part, needs)))
        .collect()
}
