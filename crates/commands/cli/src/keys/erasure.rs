//! `keystead key erasure-status`: shows where copies of deleted key material may remain.

use anyhow::Result;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output;
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use crate::arguments::AdminKeyArguments;

pub async fn status(json: bool, arguments: AdminKeyArguments) -> Result<()> {
    let AdminKeyArguments { node, region, key_id: key } = arguments;
    let request = proto::ErasureStatusRequest { region, key };
    let response = node.connect().await?.api().erasure_status(request).await.into_message()?;
    if json { output::print_object(true, &as_json(&response)) } else { print_status(&response) }
}

fn as_json(response: &proto::ErasureStatusResponse) -> Value {
    let node = |node: &proto::NodeErasure| {
        json!({
            "Name": node.name,
            "NodeId": node.node_id,
            "ErasedAt": format_time(node.erased_ms),
        })
    };
    json!({
        "KeyArn": response.key,
        "KeyExists": response.exists,
        "MaterialLostAt": format_time(response.lost_ms),
        "MaterialLostAtIndex": response.lost_ms.map(|_| response.lost_index),
        "Erased": response.lost_ms.is_some() && is_erased_everywhere(response),
        "Nodes": response.nodes.iter().map(node).collect::<Vec<_>>(),
        "Copies": response.copies,
    })
}

fn print_status(response: &proto::ErasureStatusResponse) -> Result<()> {
    let Some(lost) = format_time(response.lost_ms) else {
        return output::print_escaped(&format!("{} has not lost any material", response.key));
    };
    let exists = if response.exists { "lost material" } else { "was deleted" };
    output::print_escaped(&format!("{} {exists} at {lost}", response.key))?;
    let rows: Vec<Value> = response.nodes.iter().map(node_row).collect();
    output::print_table(&["Node", "Name", "Erased"], &rows)?;
    if response.nodes.iter().any(|node| node.erased_ms.is_none()) {
        output::print_line("Members without a time may still have a copy on their disks.")?;
    }
    if !response.copies.is_empty() {
        output::print_line(
            "Backups on this node from before that time, which may contain a copy:",
        )?;
        return response.copies.iter().try_for_each(|path| output::print_escaped(path));
    }
    if is_erased_everywhere(response) {
        output::print_line("All members have erased it from their databases.")?;
        output::print_line(
            "Backups and copies of data directories in other places may still contain it.",
        )?;
    }
    Ok(())
}

fn node_row(node: &proto::NodeErasure) -> Value {
    let erased = format_time(node.erased_ms).unwrap_or_else(|| "not yet".into());
    json!({ "Node": node.node_id, "Name": node.name, "Erased": erased })
}

fn is_erased_everywhere(response: &proto::ErasureStatusResponse) -> bool {
    response.copies.is_empty() && response.nodes.iter().all(|node| node.erased_ms.is_some())
}

fn format_time(millis: Option<u64>) -> Option<String> {
    millis.map(|millis| UnixMillis(millis).to_string())
}
