//! `keystead key schedule-deletion`: shows who has used a key, and asks for confirmation.

use std::io::Write;

use anyhow::{Result, bail};
use keystead_api::kms::{GetKeyLastUsageRequest, ScheduleKeyDeletionRequest};
use keystead_aws_client::{Client, error_code, now};
use keystead_cluster_client::{Kms, public_key_warning, to_millis};
use keystead_terminal::output;
use keystead_types::UnixMillis;

use super::state::{details, related_keys_note};
use crate::audit::usage::notes_before_deletion;

/// A key that was used within this time is probably still needed.
const RECENT_USE_MS: u64 = 30 * UnixMillis::DAY_MS;

/// Schedules the deletion of a key. Asks for confirmation unless `agreed` is set.
pub async fn schedule(
    client: &Client,
    json: bool,
    key_id: &str,
    window: Option<u32>,
    agreed: bool,
) -> Result<()> {
    let mut notes = std::io::stderr();
    let callers = notes_before_deletion(client, key_id).await;
    let last_use =
        last_usage_notes(client, key_id, callers.as_ref().is_ok_and(|notes| !notes.is_empty()))
            .await?;
    let callers =
        callers.unwrap_or_else(|error| vec![format!("Its callers are not known: {error}")]);
    let public_key = public_key_note(client, key_id).await;
    let stored_keys = stored_keys_note(client, key_id).await;
    let related = related_keys_note(client, key_id).await.map(|note| format!("WARNING: {note}"));
    let warnings = [public_key, stored_keys, related].into_iter().flatten();
    for note in last_use.into_iter().chain(callers).chain(warnings) {
        writeln!(notes, "{}", output::escape_controls(&note))?;
    }
    if !agreed {
        let days = window.unwrap_or(30);
        write!(
            notes,
            "Schedule the deletion of {} in {days} days? [y/N] ",
            output::escape_controls(key_id)
        )?;
        let mut answer = String::new();
        std::io::stdin().read_line(&mut answer)?;
        if !matches!(answer.trim(), "y" | "Y" | "yes") {
            bail!("nothing was changed; answer y, or use --yes");
        }
    }
    let request = ScheduleKeyDeletionRequest {
        key_id: Some(key_id.to_owned()),
        pending_window_in_days: window.map(|days| days.try_into().unwrap_or(i32::MAX)),
    };
    let answer = client.send_change(&request).await?;
    if json {
        return output::print_object(true, &answer.json);
    }
    let key = answer.key_id.as_deref().unwrap_or(key_id);
    let when =
        answer.deletion_date.map_or_else(String::new, |time| format!(" at {}", to_millis(time)));
    output::print_escaped(&format!("{key} cannot be used any more and will be deleted{when}"))
}

/// A database may not have fetched its key for months, and needs it at its next start.
async fn stored_keys_note(client: &Client, key_id: &str) -> Option<String> {
    let count = details(client, key_id).await?.stored_keys?.count;
    Some(format!("WARNING: {count} stored keys of KMIP or KV clients will be lost with the key."))
}

async fn public_key_note(client: &Client, key_id: &str) -> Option<String> {
    // A caller who may delete a key may still lack permission for DescribeKey.
    let Ok(key) = client.describe_key(key_id).await else {
        return Some("If the key is asymmetric, others may use its public key unseen.".into());
    };
    let warning = public_key_warning(key.key_spec().as_text(), key.key_usage().as_text())?;
    Some(format!("WARNING: {warning}"))
}

/// `may_be_used` is what the counts say. On a node of release 0.4.0, they can be ahead of the last use.
async fn last_usage_notes(client: &Client, key_id: &str, may_be_used: bool) -> Result<Vec<String>> {
    let request = GetKeyLastUsageRequest { key_id: Some(key_id.to_owned()) };
    let answer = match client.send(&request).await {
        Ok(answer) => answer.message,
        // A caller who may delete a key may still lack permission for GetKeyLastUsage.
        Err(error) if error_code(&error) == Some("AccessDeniedException") => {
            return Ok(vec![format!("When the key was last used is not known: {error}")]);
        }
        Err(error) => return Err(error),
    };
    let last = answer.key_last_usage.unwrap_or_default();
    let since = answer.tracking_start_date.map(to_millis).unwrap_or_default();
    let Some(at) = last.timestamp.map(to_millis) else {
        if may_be_used {
            return Ok(vec!["WARNING: the key may be in use.".into()]);
        }
        if answer.key_creation_date.map(to_millis).is_some_and(|created| created < since) {
            return Ok(vec![format!(
                "WARNING: it is not known whether the key was used before {since}."
            )]);
        }
        return Ok(vec![format!("The key was not used since {since}.")]);
    };
    let by = match last.operation().as_text() {
        "" => String::new(),
        name => format!(" by {name}"),
    };
    let mut notes = vec![format!("The key was last used at {at}{by}.")];
    if at.plus(RECENT_USE_MS) > now() {
        let text = "WARNING: that is less than 30 days ago. Nothing that was encrypted under the \
                    key can be decrypted once it is deleted.";
        notes.push(text.into());
    }
    if at < since {
        notes.push(format!("WARNING: later uses may be missing, up to {since}."));
    }
    Ok(notes)
}
