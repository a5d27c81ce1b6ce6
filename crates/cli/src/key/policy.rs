//! `keystead key get-policy` and `put-policy`.

use std::io::stdin;
use std::path::Path;

use anyhow::{Context, Result};
use keystead_aws_client::{Client, json_string_field};
use serde_json::json;

use super::state::{KeyName, print_done, resolve_alias};
use crate::input_file::named;
use crate::output;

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
    let policy = named(Some(file))
        .map_or_else(|| keystead_text_file::read_from(stdin()), keystead_text_file::read);
    let policy = policy.with_context(|| format!("read {}", file.display()))?;
    let key = resolve_alias(client, key).await?;
    client
        .call("PutKeyPolicy", &json!({ "KeyId": key, "PolicyName": "default", "Policy": policy }))
        .await?;
    print_done(json, &key, &format!("{key} has the new policy."))
}
