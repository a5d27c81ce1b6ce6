//! Reads all pages of a list.

use std::collections::HashSet;

use anyhow::{Result, ensure};
use keystead_aws_client::Client;
use serde_json::{Value, json};

/// Returns the items of all pages. `page` gets the marker of a page, which the first one lacks, and
/// returns its items and the marker of the next one.
pub async fn all<T, F>(operation: &str, mut page: impl FnMut(Option<String>) -> F) -> Result<Vec<T>>
where
    F: Future<Output = Result<(Vec<T>, Option<String>)>>,
{
    let (mut items, mut seen, mut marker) = (Vec::new(), HashSet::new(), None);
    loop {
        let (more, next) = page(marker).await?;
        items.extend(more);
        let Some(next) = next.filter(|next| !next.is_empty()) else { return Ok(items) };
        ensure!(seen.insert(next.clone()), "{operation} repeats its page");
        marker = Some(next);
    }
}

pub async fn list_all_pages(client: &Client, operation: &str, member: &str) -> Result<Vec<Value>> {
    list_pages_for(client, operation, json!({}), member).await
}

/// Like [`list_all_pages`], for an operation that needs an input.
pub async fn list_pages_for(
    client: &Client,
    operation: &str,
    mut input: Value,
    member: &str,
) -> Result<Vec<Value>> {
    let mut items = Vec::new();
    loop {
        let answer = client.call(operation, &input).await?;
        items.extend(answer[member].as_array().cloned().unwrap_or_default());
        input["Marker"] = answer["NextMarker"].clone();
        if input["Marker"].is_null() {
            return Ok(items);
        }
    }
}
