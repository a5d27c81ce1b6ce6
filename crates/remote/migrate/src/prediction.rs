//! Finds the steps of a plan that the cluster would refuse.

use std::collections::BTreeSet;

use anyhow::Result;
use keystead_aws_client::error_code;
use keystead_policy::{Document, Kind, NamedPrincipal};
use keystead_review_api::{Refusal, Rehearsed};

use super::plan::{Action, Step};
use super::target::Target;

pub(super) async fn mark_refused(target: &Target, steps: &mut [Step]) -> Result<()> {
    let mut new_keys = 0;
    for Step { key, action, notes } in steps {
        let (Action::Copy(settings) | Action::Finish(settings)) = &*action else { continue };
        let reason = match target.rehearse(key, settings).await {
            Ok(rehearsed) => reason_to_refuse(rehearsed, new_keys),
            Err(error) => match error_code(&error) {
                // The caller may not describe the unfinished copy.
                Some("AccessDeniedException") => Some(error.to_string()),
                Some(code) => {
                    notes.push(match code {
                        "UnknownOperationException" => {
                            "not checked: that needs Keystead 0.4.0".into()
                        }
                        _ => format!("not checked: {error}"),
                    });
                    notes.extend(policy_note(&settings.policy));
                    None
                }
                None => return Err(error),
            },
        };
        match reason {
            Some(reason) => (*action, *notes) = (Action::Refused, vec![reason]),
            None => new_keys += usize::from(matches!(action, Action::Copy(_))),
        }
    }
    Ok(())
}

/// The run creates `new_keys` keys before this one.
fn reason_to_refuse(rehearsed: Rehearsed, new_keys: usize) -> Option<String> {
    if let Some(Refusal { operation, code, message }) = rehearsed.refusal {
        return Some(format!("{operation} would fail with {code}: {message}"));
    }
    let room = rehearsed.room_for_keys.filter(|room| *room <= new_keys)?;
    Some(format!("the account's quota of keys has room for only {room} more"))
}

/// Says why Keystead will or may refuse a key policy.
fn policy_note(policy: &str) -> Option<String> {
    let document = match Document::parse(Kind::Key, policy) {
        Ok(document) => document,
        Err(error) => return Some(format!("its policy will be refused: {error}")),
    };
    let named = document.principals().filter_map(|named| match named {
        NamedPrincipal::Arn(name) | NamedPrincipal::UniqueId(name) => Some(name.as_str()),
        _ => None,
    });
    let named = Vec::from_iter(BTreeSet::from_iter(named));
    (!named.is_empty()).then(|| format!("these principals must exist here: {}", named.join(", ")))
}
