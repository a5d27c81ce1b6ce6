//! `keystead key schedule-deletion`: shows who has used a key, and asks for confirmation.

use std::io::Write;

use anyhow::{Result, bail};
use keystead_aws_client::{Client, error_code, json_string_field, now};
use keystead_cluster_client::public_key_warning;
use keystead_terminal::output::{self, parse_time};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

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
    let mut input = json!({ "KeyId": key_id });
    let mut notes = std::io::stderr();
    let callers = notes_before_deletion(client, key_id).await;
    let last_use =
        last_usage_notes(client, &input, callers.as_ref().is_ok_and(|notes| !notes.is_empty()))
            .await?;
    let callers =
        callers.unwrap_or_else(|error| vec![format!("Its callers are not known: {error}")]);
    let public_key = public_key_note(client, &input).await;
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
    if let Some(days) = window {
        input["PendingWindowInDays"] = days.into();
    }
    let answer = client.change("ScheduleKeyDeletion", &input).await?;
    if json {
        return output::print_object(true, &answer);
    }
    let key = answer["KeyId"].as_str().unwrap_or(key_id);
    let when =
        parse_time(&answer["DeletionDate"]).map_or_else(String::new, |time| format!(" at {time}"));
    output::print_escaped(&format!("{key} cannot be used any more and will be deleted{when}"))
}

/// A database may not have fetched its key for months, and needs it at its next start.
async fn stored_keys_note(client: &Client, key_id: &str) -> Option<String> {
    let count = details(client, key_id).await?.stored_keys?.count;
    Some(format!("WARNING: {count} stored keys of KMIP or KV clients will be lost with the key."))
}

async fn public_key_note(client: &Client, input: &Value) -> Option<String> {
    // A caller who may delete a key may still lack permission for DescribeKey.
    let Ok(answer) = client.call("DescribeKey", input).await else {
        return Some("If the key is asymmetric, others may use its public key unseen.".into());
    };
    let field = |name| json_string_field(&answer["KeyMetadata"], name);
    let warning = public_key_warning(field("KeySpec"), field("KeyUsage"))?;
    Some(format!("WARNING: {warning}"))
}

/// `may_be_used` is what the counts say. On a node of release 0.4.0, they can be ahead of the last use.
async fn last_usage_notes(
    client: &Client,
    input: &Value,
    may_be_used: bool,
) -> Result<Vec<String>> {
    let answer = match client.call("GetKeyLastUsage", input).await {
        Ok(answer) => answer,
        // A caller who may delete a key may still lack permission for GetKeyLastUsage.
        Err(error) if error_code(&error) == Some("AccessDeniedException") => {
            return Ok(vec![format!("When the key was last used is not known: {error}")]);
        }
        Err(error) => return Err(error),
    };
    let last = &answer["KeyLastUsage"];
    let since = parse_time(&answer["TrackingStartDate"]).unwrap_or_default();
    let Some(at) = parse_time(&last["Timestamp"]) else {
        if may_be_used {
            return Ok(vec!["WARNING: the key may be in use.".into()]);
        }
        if parse_time(&answer["KeyCreationDate"]).is_some_and(|created| created < since) {
            return Ok(vec![format!(
                "WARNING: it is not known whether the key was used before {since}."
            )]);
        }
        return Ok(vec![format!("The key was not used since {since}.")]);
    };
    let by = last["Operation"].as_str().map(|name| format!(" by {name}")).unwrap_or_default();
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
