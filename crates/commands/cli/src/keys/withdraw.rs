//! `keystead key withdraw`: deletes the aliases that publish a key in its account's JWK Set.

use anyhow::Result;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output;
use serde_json::json;

use crate::arguments::AdminKeyArguments;

pub async fn run(json: bool, arguments: AdminKeyArguments) -> Result<()> {
    let AdminKeyArguments { node, region, key_id } = arguments;
    let request = proto::WithdrawKeyRequest { region, key: key_id.clone() };
    let aliases = node
        .connect()
        .await?
        .api()
        .withdraw_key(request)
        .await
        .into_message()
        .map_err(|error| error.of_change("Repeat the command."))?
        .aliases;
    if json {
        return output::print_object(true, &json!({ "DeletedAliases": aliases }));
    }
    if aliases.is_empty() {
        return output::print_escaped(&format!("No alias publishes {key_id}."));
    }
    aliases.iter().try_for_each(|alias| output::print_escaped(&format!("Deleted {alias}")))
}
