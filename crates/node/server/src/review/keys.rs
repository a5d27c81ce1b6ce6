//! Describes keys. Each part needs the action of the operation that returns it in AWS's API.

use std::sync::Arc;

use keystead_access_analysis::Given;
use keystead_auth::json_service::Fault;
use keystead_kms::actions;
use keystead_policy::{Action, Document, Kind, action};
use keystead_region::policy_text::policy_with_current_arns;
use keystead_review_api::stored_keys::StoredKeyPage;
use keystead_review_api::{self as api, action};
use keystead_state_machine::{Grant, GrantConstraints, Key, Pairs, View};
use keystead_types::{KeyState, KeyUsage, lower_hex};

use super::last_uses::known_use;
use super::mistakes::name_of;
use super::reviewer::Reviewer;
use super::stored_keys;

/// How many grants, rotations and stored keys the details have.
const MAX_LISTED: usize = 50;
const KEY_ACTIONS: [Action; 3] =
    [action::LIST_KEY_ACCESS, action::EXPLAIN_ACCESS, action::PREVIEW_KEY_POLICY];

pub(super) fn details(
    reviewer: &mut Reviewer<'_>,
    input: &api::GetKeyDetails,
) -> Result<api::FoundKey, Fault> {
    let Some(key) = reviewer.find_key(&input.key_id) else { return Ok(api::FoundKey::default()) };
    let (view, may) = (reviewer.view, |action| reviewer.may(action, &key));
    let summary = summarise_with_exposure(reviewer, &key);
    let summary = api::KeySummary { metadata: Some(metadata(&key)), ..summary };
    let policy = may(action!("kms:GetKeyPolicy")).then(|| policy_of(view, &key));
    let grants = may(action!("kms:ListGrants")).then(|| api::Grants {
        count: view.grant_count(key.id),
        first: view
            .grants_on(key.id, None)
            .take(MAX_LISTED)
            .map(|grant| describe_grant(view, grant))
            .collect(),
    });
    let rotations = key.materials.iter().rev().filter_map(|material| Some(material.rotation?.at.0));
    let vault_versions = key.vault_versions().count();
    let retired = key.vault_versions().filter(|(_, material)| key.has_retired(material)).count();
    // An operator reads everything, and changes nothing.
    let of_kms = actions::all_actions().filter(|name| !reviewer.is_operator() && may(*name));
    let can_review = |name: &Action| {
        policy.is_some() && key.account == reviewer.account && reviewer.may_review(*name, &key)
    };
    // A caller who may delete the key must learn how many stored keys would be lost with it.
    let stored_keys = match view.stored_keys().amount_of(key.id).count {
        0 => None,
        _ if may(keystead_stored_keys::action::LIST) => {
            Some(stored_keys::page(reviewer, key.id, None, MAX_LISTED))
        }
        count => may(action!("kms:ScheduleKeyDeletion")).then(|| StoredKeyPage {
            count,
            stored_keys: Vec::new(),
            next_marker: None,
        }),
    };
    let allowed = of_kms
        .chain(KEY_ACTIONS.into_iter().filter(can_review))
        .map(|action| action.to_string())
        .collect();
    let details = api::KeyDetails {
        tags: tags(reviewer, &key),
        rotations: may(action!("kms:ListKeyRotations"))
            .then(|| rotations.take(MAX_LISTED).collect()),
        vault_versions: (vault_versions > 0 && may(action!("kms:ListKeyRotations")))
            .then_some(vault_versions),
        retired_versions: (retired > 0 && may(action!("kms:ListKeyRotations"))).then_some(retired),
        versions: (key.materials.len() > 1 && may(action!("kms:ListKeyRotations")))
            .then(|| versions(&key)),
        stored_keys,
        summary,
        policy,
        grants,
        allowed,
        conditional_uses: (key.account == reviewer.account)
            .then(|| conditional_uses(reviewer, &key)),
    };
    Ok(api::FoundKey { key: Some(details) })
}

/// Looks only at the uses that the console can try. What the analysis cannot rule out is listed.
fn conditional_uses(reviewer: &Reviewer<'_>, key: &Arc<Key>) -> Vec<String> {
    let uses = match key.usage {
        KeyUsage::EncryptDecrypt => [action!("kms:Encrypt"), action!("kms:Decrypt")],
        KeyUsage::SignVerify => [action!("kms:Sign"), action!("kms:Verify")],
        KeyUsage::GenerateVerifyMac => [action!("kms:GenerateMac"), action!("kms:VerifyMac")],
        _ => return Vec::new(),
    };
    let is_possible = |action: Action| {
        let caller = reviewer.principal();
        let actor = caller.and_then(|caller| reviewer.own_actor(&caller.to_string()).ok());
        actor.is_none_or(|actor| {
            !reviewer.analysis().rights(&actor, key, Some(action), Given::NOTHING).is_empty()
        })
    };
    let is_conditional = |action: &Action| {
        !reviewer.may(*action, key)
            && reviewer.depends_on_request(*action, key)
            && is_possible(*action)
    };
    uses.into_iter().filter(is_conditional).map(|action| action.to_string()).collect()
}

fn policy_of(view: &View, key: &Key) -> api::KeyPolicy {
    let text = policy_with_current_arns(view, &key.policy);
    // The stored text may have the ARN of a deleted user, whose name another user has now.
    let shown = Document::parse(Kind::Key, &text);
    let named = shown.iter().flat_map(Document::principals);
    let missing_principals =
        named.filter(|named| !view.has_principal(named)).map(name_of).collect();
    api::KeyPolicy { text, version: lower_hex(&key.policy.id), missing_principals }
}

fn versions(key: &Key) -> Vec<api::KeyVersion> {
    let oldest = key.min_decryption_version();
    Vec::from_iter(key.versions_so_far().map(|(number, material)| api::KeyVersion {
        number,
        material_id: material.id.to_string(),
        created: material.created.0,
        is_retired: material.is_retired || number < oldest,
    }))
}

#[expect(clippy::unnecessary_wraps, reason = "all operations have the same signature")]
pub(super) fn aliases(
    reviewer: &mut Reviewer<'_>,
    input: &api::ListKeyAliases,
) -> Result<api::KeyAliases, Fault> {
    if !reviewer.may_in_account(action!("kms:ListAliases"), "*") {
        return Ok(api::KeyAliases::default());
    }
    let view = reviewer.view;
    let keys = input.key_ids.iter().filter_map(|id| view.key(&id.parse().ok()?));
    let aliases = keys.filter(|key| key.account == reviewer.account).map(|key| {
        (key.id.to_string(), view.aliases_of_key(key.id).map(ToString::to_string).collect())
    });
    Ok(api::KeyAliases { aliases: aliases.collect() })
}

pub(super) fn summarise(reviewer: &Reviewer<'_>, key: &Arc<Key>) -> api::KeySummary {
    let may = |action| reviewer.may(action, key);
    let has_aliases =
        key.account == reviewer.account && reviewer.may_in_account(action!("kms:ListAliases"), "*");
    let aliases = reviewer.view.aliases_of_key(key.id).map(ToString::to_string);
    // As in GetKeyRotationStatus, a key that waits for its deletion does not rotate.
    let is_deleting =
        matches!(key.state, KeyState::PendingDeletion | KeyState::PendingReplicaDeletion);
    let rotation = key.rotation.as_ref().filter(|_| !is_deleting);
    api::KeySummary {
        id: key.id.to_string(),
        arn: reviewer.arn_of(key),
        aliases: has_aliases.then(|| aliases.collect()),
        metadata: may(action!("kms:DescribeKey")).then(|| metadata(key)),
        rotation: may(action!("kms:GetKeyRotationStatus")).then(|| api::Rotation {
            period_days: rotation.map(|schedule| schedule.period_days),
            next: rotation.map(|schedule| schedule.next_at.0),
        }),
        last_use: may(action!("kms:GetKeyLastUsage")).then(|| known_use(reviewer.region, key)),
        is_public: false,
    }
}

/// Like [`summarise`], and also finds out whether every account may use the key.
pub(super) fn summarise_with_exposure(reviewer: &Reviewer<'_>, key: &Arc<Key>) -> api::KeySummary {
    let is_public = reviewer.may(action!("kms:GetKeyPolicy"), key)
        && !reviewer.analysis().public_statements(key).is_empty();
    api::KeySummary { is_public, ..summarise(reviewer, key) }
}

pub(super) fn tags(reviewer: &Reviewer<'_>, key: &Arc<Key>) -> Option<Vec<(String, String)>> {
    let tags = key.tags.iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
    reviewer.may(action!("kms:ListResourceTags"), key).then(|| tags.collect())
}

fn metadata(key: &Key) -> api::KeyMetadata {
    // As in DescribeKey, material that is still pending rotation does not count.
    let needed = key.materials.iter().filter(|material| material.is_permanent());
    let material_expiry = needed.filter_map(|material| material.expires).min();
    let regions = key.multi_region.iter().flat_map(|related| {
        std::iter::once(&related.primary)
            .chain(related.replicas.iter().map(|replica| &replica.region))
    });
    api::KeyMetadata {
        description: key.description.to_string(),
        state: key.state.to_string(),
        spec: key.spec.to_string(),
        usage: key.usage.to_string(),
        origin: key.origin.to_string(),
        manager: key.manager.to_string(),
        created: key.created.0,
        deletion_date: key.deletion_at.map(|time| time.0),
        material_expiry: material_expiry.filter(|_| key.has_all_material()).map(|time| time.0),
        regions: regions.map(ToString::to_string).collect(),
    }
}

fn describe_grant(view: &View, grant: &Grant) -> api::Grant {
    api::Grant {
        id: grant.id.to_string(),
        name: grant.name.to_string(),
        grantee: grant.grantee.name.to_string(),
        is_grantee_deleted: !view.has_principal(&grant.grantee.resolved),
        operations: grant.operations.iter().map(ToString::to_string).collect(),
        constraint: describe_constraints(&grant.constraints),
        created: grant.created.0,
    }
}

fn describe_constraints(constraints: &GrantConstraints) -> Option<String> {
    let GrantConstraints { context_equals, context_subset, source_arn } = constraints;
    let list = |pairs: &Pairs| {
        Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={value}"))).join(", ")
    };
    let parts = [
        context_equals
            .as_ref()
            .map(|pairs| format!("the encryption context is {{{}}}", list(pairs))),
        context_subset.as_ref().map(|pairs| format!("the encryption context has {}", list(pairs))),
        source_arn.as_ref().map(|arn| format!("the source is {arn}")),
    ];
    let parts: Vec<_> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| format!("if {}", parts.join(" and ")))
}
