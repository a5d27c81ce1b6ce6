//! Decides what happens to each key of the old service.

use anyhow::{Result, ensure};
use keystead_aws_client::error_code;
use keystead_cluster_client::key_name;

use super::existing::{Candidate, ExistingKeys};
use super::policy;
use super::source::{Settings, Source, SourceKey};
use super::target::Target;

pub(super) struct Step {
    pub key: SourceKey,
    pub action: Action,
    pub notes: Vec<String>,
}

pub(super) enum Action {
    Copy(Settings),
    /// Completes the copy of an earlier run.
    Finish(Settings),
    /// An earlier run has copied the key. What changed since then, on either side, stays.
    Keep,
    Skip,
    /// The source does not let the caller read the key.
    Unreadable,
    /// Another key has taken its place, or the cluster would refuse a call. The run makes no call.
    Refused,
}

impl Action {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Copy(_) => "copy",
            Self::Finish(_) => "finish",
            Self::Keep => "keep",
            Self::Skip => "skip",
            Self::Unreadable => "unreadable",
            Self::Refused => "refused",
        }
    }
}

/// Plans for the keys that `selected` names, or for all if it is empty.
pub(super) async fn make(
    source: &Source,
    target: &Target,
    selected: &[String],
) -> Result<Vec<Step>> {
    let mut aliases = source.aliases().await?;
    let mut ids = if selected.is_empty() { source.key_ids().await? } else { Vec::new() };
    for name in selected {
        // The name is first tried as an id, because other services may have ids of any form.
        let metadata = match source.metadata(name).await {
            Err(error)
                if error_code(&error) == Some("NotFoundException")
                    && !key_name::is_complete(name) =>
            {
                source.metadata(&key_name::complete(name)).await?
            }
            found => found?,
        };
        ids.extend(metadata["KeyId"].as_str().map(str::to_owned));
    }
    ids.sort();
    ids.dedup();
    let mut steps = Vec::new();
    for id in ids {
        let aliases = aliases.remove(&id).unwrap_or_default();
        let mut key = SourceKey { metadata: serde_json::json!({ "KeyId": id }), aliases };
        let (action, notes) = match decide(source, target, &mut key).await {
            Ok(decided) => decided,
            Err(error) if error_code(&error).is_some() => {
                (Action::Unreadable, vec![error.to_string()])
            }
            Err(error) => return Err(error),
        };
        steps.push(Step { key, action, notes });
    }
    steps.sort_by(|one, other| one.key.aliases.cmp(&other.key.aliases));
    Ok(steps)
}

/// Anybody who may create a key can give it the tags of a copy.
pub(super) async fn refuse_foreign_copies(
    target: &Target,
    existing: &mut ExistingKeys,
    steps: &mut [Step],
) -> Result<()> {
    for step in
        steps.iter_mut().filter(|step| matches!(step.action, Action::Finish(_) | Action::Keep))
    {
        let original = step.key.field("Arn");
        let Some(copy) = target.copies.get(original) else { continue };
        let candidate = Candidate { arn: &copy.arn, original, would_change: !copy.is_finished };
        if let Some(objection) = existing.objection(candidate).await? {
            step.action = Action::Refused;
            step.notes = vec![objection];
        }
    }
    Ok(())
}

async fn decide(
    source: &Source,
    target: &Target,
    key: &mut SourceKey,
) -> Result<(Action, Vec<String>)> {
    key.metadata = source.metadata(key.field("KeyId")).await?;
    let arn = key.field("Arn");
    ensure!(!arn.is_empty(), "the source names no ARN for a key");
    ensure!(
        !target.key_arns.iter().any(|own| own == arn),
        "the key {arn} is here already, so the source is this account itself"
    );
    let copy = target.copies.get(arn);
    if let Some(copy) = copy.filter(|copy| copy.is_finished) {
        return Ok((Action::Keep, differences(target, key, &copy.id).await));
    }
    let is_taken = |name: &&String| {
        target.aliases.get(*name).is_some_and(|id| copy.is_none_or(|copy| copy.id != *id))
    };
    if let Some(reason) = reason_to_skip(key) {
        return Ok((Action::Skip, vec![reason.to_owned()]));
    }
    if let Some(name) = key.aliases.iter().find(is_taken) {
        return Ok((Action::Refused, vec![format!("{name} names another key here")]));
    }
    let (mut settings, mut notes) = (source.settings(key).await?, Vec::new());
    match policy::for_copy(&settings.policy, arn, &target.account, &mut notes) {
        Ok(policy) => settings.policy = policy,
        Err(reason) => return Ok((Action::Skip, vec![reason])),
    }
    if key.is_external() {
        notes.push("it waits for `keystead key import`, which enables it".into());
    }
    if key.field("KeyState").ends_with("Deletion") {
        notes.push("it will be deleted in 30 days".into());
    }
    Ok((if copy.is_some() { Action::Finish(settings) } else { Action::Copy(settings) }, notes))
}

fn reason_to_skip(key: &SourceKey) -> Option<&'static str> {
    let is_of_aws = key.field("KeyManager") == "AWS"
        || key.aliases.iter().any(|name| name.starts_with("alias/aws/"));
    let reasons = [
        (is_of_aws, "it is an AWS managed key"),
        (!key.field("CustomKeyStoreId").is_empty(), "it is in a custom key store"),
        (key.spec() == "SM2", "Keystead has no SM2 keys"),
        (
            key.metadata["MultiRegionConfiguration"]["MultiRegionKeyType"] == "REPLICA",
            "it is a replica; copy the primary key, and replicate that",
        ),
    ];
    reasons.into_iter().find(|(holds, _)| *holds).map(|(_, reason)| reason)
}

async fn differences(target: &Target, key: &SourceKey, id: &str) -> Vec<String> {
    let mut notes = vec![format!("its copy is {id}")];
    let state = target.key_state(id).await.ok().map(|state| state.as_text());
    let state = state.filter(|state| *state != key.field("KeyState"));
    notes.extend(state.map(|state| format!("the copy is {state}")));
    let elsewhere =
        key.aliases.iter().filter(|name| target.aliases.get(*name).is_none_or(|other| other != id));
    notes.extend(elsewhere.map(|name| format!("the copy lacks {name}")));
    notes
}

#[cfg(test)]
mod tests;
