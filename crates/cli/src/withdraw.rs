//! `keystead key withdraw`: an operator removes a key from its account's JWK Set.

use anyhow::Result;
use clap::Args;
use keystead_admin_api::proto;
use keystead_admin_api::client::AdminClient;
use serde_json::json;

use crate::output;
use crate::status::NodeArguments;

/// Arguments of `keystead key withdraw`.
#[derive(Args)]
pub struct WithdrawArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// Region to use, if the node serves several.
    #[arg(long, value_name = "REGION", default_value = "", hide_default_value = true)]
    region: String,
    /// Key id or ARN.
    #[arg(long)]
    key_id: String,
}

/// Runs `keystead key withdraw`.
pub async fn run(json: bool, arguments: WithdrawArguments) -> Result<()> {
    let WithdrawArguments { node, region, key_id } = arguments;
    let request = proto::WithdrawKeyRequest { region, key: key_id.clone() };
    let answer = node.connect().await?.api().withdraw_key(request).await;
    let aliases = AdminClient::into_message(answer)?.aliases;
    if json {
        return output::object(true, &json!({ "DeletedAliases": aliases }));
    }
    if aliases.is_empty() {
        return output::text(&format!("No alias publishes {key_id}."));
    }
    aliases.iter().try_for_each(|alias| output::text(&format!("Deleted {alias}")))
}
