//! `keystead user whoami`: shows whose credentials the commands use, and at which endpoint.

use anyhow::Result;
use keystead_aws_client::Client;
use keystead_terminal::output;
use serde_json::json;

pub(super) async fn print(client: &Client, json: bool) -> Result<()> {
    let arn = client.caller_arn().await?;
    let identity = json!({
        "Arn": arn,
        "Account": arn.split(':').nth(4),
        "AccessKeyId": client.credentials().access_key_id,
        "Region": client.region(),
        "Endpoint": client.endpoint().to_string().trim_end_matches('/'),
    });
    output::print_object(json, &identity)
}
