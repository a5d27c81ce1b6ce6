//! `keystead key get-policy`, `put-policy` and `check-policy`.

use std::fmt;
use std::io::stdin;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use keystead_api::kms::{GetKeyPolicyRequest, PutKeyPolicyRequest};
use keystead_aws_client::Client;
use keystead_cluster_client::preview::{Preview, Row};
use keystead_cluster_client::{Backend, Kms};
use keystead_review_api::{AccessChange, GetCaller, Mistake};
use keystead_terminal::input_file::named;
use keystead_terminal::output;
use keystead_terminal::prompt::eprint_line;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use super::state::{KeyName, print_done, resolve_alias};

/// The verdict of a check that has run to its end.
#[derive(Debug)]
pub struct NewAccess(&'static str);

impl fmt::Display for NewAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the policy {}", self.0)
    }
}

pub(super) async fn get(client: &Client, json: bool, key: &KeyName) -> Result<()> {
    let request = GetKeyPolicyRequest {
        key_id: Some(key.resolve(client).await?),
        policy_name: Some("default".into()),
    };
    let answer = client.send(&request).await?;
    if json {
        return output::print_object(true, &answer.json);
    }
    // A carriage return alone is white space in a policy. Escaped, it would not be valid JSON.
    let lines = answer.policy().trim_end().split("\r\n");
    output::print_line(&Vec::from_iter(lines.map(|line| line.replace('\r', "\n"))).join("\r\n"))
}

pub(super) async fn put(client: &Client, json: bool, key: &str, file: &Path) -> Result<()> {
    let (policy, key) = (read(file)?, resolve_alias(client, key).await?);
    let request = PutKeyPolicyRequest {
        key_id: Some(key.clone()),
        policy_name: Some("default".into()),
        policy: Some(policy),
        ..Default::default()
    };
    client.send_change(&request).await?;
    print_done(json, &key, &format!("{key} has the new policy."))
}

/// Shows what `put` would change. Fails for a policy that `put` would fail for.
pub(super) async fn plan(client: Client, json: bool, key: &str, file: &Path) -> Result<()> {
    let preview = preview(client, key, file).await?;
    print_changes(&preview, json, preview.without_rows())?;
    ensure!(!preview.locks_out, "this policy would lock you out: you could never change it again");
    Ok(())
}

/// Succeeds only with a proof that the policy allows no request that is denied now.
pub(super) async fn check(
    client: Client,
    json: bool,
    key: &str,
    file: &Path,
    is_strict: bool,
) -> Result<()> {
    let mut preview = preview(client, key, file).await?;
    ensure!(preview.is_complete, "this check needs a node of Keystead 0.4 or later");
    preview.rows.retain(Row::is_gain);
    print_changes(&preview, json, "The policy gives no new access now.")?;
    let mut gains = preview.rows.iter().flat_map(|row| &row.change.gain);
    ensure!(gains.all(|gain| gain.example.is_none()), NewAccess("gives new access"));
    ensure!(preview.rows.is_empty(), NewAccess("may give new access"));
    ensure!(!is_strict || !preview.may_allow_more_later, NewAccess("may give new access later"));
    Ok(())
}

async fn preview(client: Client, key: &str, file: &Path) -> Result<Preview> {
    let (policy, key) = (read(file)?, resolve_alias(&client, key).await?);
    let backend = Backend::of_client(&client);
    let caller = backend.review(&GetCaller {}).await?;
    let preview = Preview::of_policy(&backend, &caller, &key, &policy, usize::MAX).await?;
    if let Some(Mistake { message, line }) = preview.mistake {
        let line = line.map(|line| format!(", line {line}")).unwrap_or_default();
        bail!("{}{line}: {message}", file.display());
    }
    Ok(preview)
}

fn print_changes(preview: &Preview, json: bool, if_none: &str) -> Result<()> {
    let rows: Vec<_> = preview.rows.iter().map(|row| describe(row, json)).collect();
    if json {
        output::print_object(
            true,
            &json!({ "Changes": rows, "IsComplete": preview.is_complete, "MayAllowMoreLater": preview.may_allow_more_later }),
        )?;
    } else if rows.is_empty() {
        output::print_line(if_none)?;
    } else {
        output::print_table(&["Principal", "LastUsed", "Effect", "Actions", "Conditions"], &rows)?;
        output::print_line("")?;
        preview.rows.iter().flat_map(details).try_for_each(|line| output::print_escaped(&line))?;
    }
    preview.warnings.iter().for_each(|warning| eprint_line(&output::escape_controls(warning)));
    Ok(())
}

fn details(row: &Row) -> Vec<String> {
    let AccessChange { principal, assumed_by, lacks_paths, gain, loss, .. } = &row.change;
    let mut lines = row.evidence();
    for (line, difference) in lines.iter_mut().zip(gain.iter().chain(loss)) {
        if difference.example.is_none() {
            line.insert_str(0, &format!("{principal}: "));
        }
    }
    if *lacks_paths {
        lines.push("  The time ran out before it was known who may assume that role.".to_owned());
    } else if !assumed_by.is_empty() {
        lines.push(format!("  Assumed by {}", assumed_by.join(", ")));
    }
    lines
}

fn describe(row: &Row, json: bool) -> Value {
    let (change, last_used) = (&row.change, row.last_use.map(|time| UnixMillis(time).to_string()));
    let mut described = json!({ "Principal": change.principal, "LastUsed": last_used, "Effect": row.effect(), "Actions": change.actions });
    if json {
        (described["Before"], described["After"]) = (json!(change.before), json!(change.after));
        (described["Gain"], described["Loss"]) = (json!(change.gain), json!(change.loss));
        described["AssumedBy"] = json!((!change.lacks_paths).then_some(&change.assumed_by));
    } else {
        described["Effect"] = row.effect().trim_end_matches(',').into();
        described["Actions"] = row.short_actions().into();
        described["Conditions"] = row.conditions().join("; ").into();
    }
    described
}

/// Also takes the JSON that `get-policy` and `aws kms get-key-policy` print around a policy.
pub(super) fn read(file: &Path) -> Result<String> {
    let policy = named(Some(file))
        .map_or_else(|| keystead_files::text::read_from(stdin()), keystead_files::text::read);
    let policy = policy.with_context(|| format!("read {}", file.display()))?;
    let printed =
        serde_json::from_str::<Value>(&policy).ok().filter(|it| it["Statement"].is_null());
    Ok(printed.and_then(|it| it["Policy"].as_str().map(str::to_owned)).unwrap_or(policy))
}
