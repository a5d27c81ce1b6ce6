//! `keystead cluster repair`: brings back a member whose state has diverged.

use anyhow::{Context, Result};
use clap::Args;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto;
use keystead_terminal::output::{escape_controls, print_json_result, print_line};
use keystead_terminal::prompt::confirm;
use serde_json::json;

use crate::arguments::NodeArguments;

/// Arguments of `keystead cluster repair`.
#[derive(Args)]
pub struct RepairArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Take the state of this member, given by name or node id, whatever the majority has.
    #[arg(long, value_name = "SOURCE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// With --from: do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub async fn run(RepairArguments { node, from, yes }: RepairArguments) -> Result<()> {
    let mut client = node.connect_to_one_node().await?;
    if let Some(source) = &from {
        confirm(
            yes,
            &format!("Replace the state of this node by that of {}?", escape_controls(source)),
        )?;
    }
    let request = proto::RepairRequest { region: String::new(), source: from.unwrap_or_default() };
    let mut answers = client.api().repair(request).await.into_message()?;
    let done = AdminClient::next_message(&mut answers).await?.context("the node did not answer")?;
    let (source, index) = (escape_controls(&done.source), done.index);
    print_line(&format!("This node has the state of {source} since log index {index}."))?;
    if let Some(backup) = &done.backup {
        print_line(&format!("Its former state is in {backup}"))?;
        print_line(
            "That file may have the only copy of a key: run `keystead backup compare` before you delete it.",
        )?;
    }
    if !done.serves {
        print_line("That state differs from the majority's, so the node serves no requests.")?;
    }
    print_json_result(&json!({
        "Source": done.source,
        "Index": done.index,
        "FormerState": done.backup,
        "Serves": done.serves,
    }))
}
