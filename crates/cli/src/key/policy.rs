//! `keystead key get-policy` and `put-policy`.

use std::io::stdin;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use keystead_aws_client::{Client, json_string_field};
use keystead_console::preview::{Preview, Row};
use keystead_console::{AccountAccess, Backend};
use keystead_review_api::{GetCaller, Mistake};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use super::state::{KeyName, print_done, resolve_alias};
use crate::input_file::named;
use crate::output;
use crate::secret::eprint_line;

pub(super) async fn get(client: &Client, json: bool, key: &KeyName) -> Result<()> {
    let input = json!({ "KeyId": key.resolve(client).await?, "PolicyName": "default" });
    let answer = client.call("GetKeyPolicy", &input).await?;
    if json {
        return output::print_object(true, &answer);
    }
    // A policy can have control characters only in its strings, where JSON can escape them.
    let escape = |c: char| match c.is_control() && !c.is_ascii_whitespace() {
        true => format!("\\u{:04x}", u32::from(c)),
        false => c.to_string(),
    };
    output::print_line(
        &json_string_field(&answer, "Policy").trim_end().chars().map(escape).collect::<String>(),
    )
}

pub(super) async fn put(client: &Client, json: bool, key: &str, file: &Path) -> Result<()> {
    let (policy, key) = (read(file)?, resolve_alias(client, key).await?);
    client
        .call("PutKeyPolicy", &json!({ "KeyId": key, "PolicyName": "default", "Policy": policy }))
        .await?;
    print_done(json, &key, &format!("{key} has the new policy."))
}

/// Shows what `put` would change. Fails for a policy that `put` would fail for.
pub(super) async fn plan(client: Client, json: bool, key: &str, file: &Path) -> Result<()> {
    let (policy, key) = (read(file)?, resolve_alias(&client, key).await?);
    let backend = Backend { account: Some(AccountAccess::fixed(client)), operator: None };
    let preview =
        Preview::make(&backend, &backend.review(&GetCaller {}).await?, &key, &policy).await?;
    if let Some(Mistake { message, line }) = preview.mistake {
        bail!(
            "{}{}: {message}",
            file.display(),
            line.map(|line| format!(", line {line}")).unwrap_or_default()
        );
    }
    let rows: Vec<_> = preview.rows.iter().map(|row| describe(row, json)).collect();
    match (json, rows.is_empty()) {
        (true, _) => output::print_object(true, &json!({ "Changes": rows }))?,
        (false, true) => output::print_line("Nobody gains or loses an action.")?,
        (false, false) => output::print_table(
            &["Principal", "LastUsed", "Effect", "Actions", "Conditions"],
            &rows,
        )?,
    }
    preview.warnings.iter().for_each(|warning| eprint_line(&output::escape_controls(warning)));
    ensure!(!preview.locks_out, "this policy would lock you out: you could never change it again");
    Ok(())
}

fn describe(row: &Row, json: bool) -> Value {
    let (change, last_used) = (&row.change, row.last_use.map(|time| UnixMillis(time).to_string()));
    let mut described = json!({ "Principal": change.principal, "LastUsed": last_used, "Effect": row.effect(), "Actions": change.actions });
    if json {
        (described["Before"], described["After"]) = (json!(change.before), json!(change.after));
    } else {
        described["Actions"] = row.short_actions().into();
        described["Conditions"] = row.conditions().join("; ").into();
    }
    described
}

fn read(file: &Path) -> Result<String> {
    let policy = named(Some(file))
        .map_or_else(|| keystead_text_file::read_from(stdin()), keystead_text_file::read);
    policy.with_context(|| format!("read {}", file.display()))
}
