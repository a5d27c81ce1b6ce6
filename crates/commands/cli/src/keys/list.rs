//! `keystead key list`.

use std::collections::BTreeMap;

use anyhow::Result;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

const ACCESS_DENIED: &str = "AccessDeniedException";

pub(super) async fn run(client: &Client, json: bool) -> Result<()> {
    let keys = client.list_keys().await.inspect_err(advise_if_denied)?;
    let mut aliases = aliases_by_key(client).await?;
    let mut rows = Vec::new();
    let mut denied = 0;
    for key in keys {
        let id = key.key_id();
        let mut row = match client.describe_key(id).await {
            Ok(metadata) => metadata.json,
            Err(error) => match error_code(&error) {
                Some(ACCESS_DENIED) => {
                    denied += 1;
                    match json {
                        true => {
                            json!({ "KeyId": id, "Arn": key.key_arn, "Error": ACCESS_DENIED })
                        }
                        false => json!({ "KeyId": id, "KeyState": "(access denied)" }),
                    }
                }
                // The key was deleted after it was listed.
                Some("NotFoundException") => continue,
                _ => return Err(error),
            },
        };
        row["Aliases"] = aliases.remove(id).unwrap_or_default().into();
        rows.push(row);
    }
    if denied > 0 {
        warn([format!(
            "you may not describe {denied} of these keys, so their details are missing"
        )]);
    }
    if json {
        return output::print_object(true, &Value::Array(rows));
    }
    output::print_table(&["KeyId", "KeyState", "KeySpec", "Aliases", "Description"], &rows)
}

fn advise_if_denied(error: &anyhow::Error) {
    if error_code(error) == Some(ACCESS_DENIED) {
        warn([
            "you can use a key by its alias without listing keys. An administrator allows the list \
               with `keystead key allow KEY --user NAME --list-keys`",
        ]);
    }
}

async fn aliases_by_key(client: &Client) -> Result<BTreeMap<String, Vec<String>>> {
    let mut aliases = BTreeMap::<String, Vec<String>>::new();
    for alias in client.list_aliases().await? {
        let target = alias.target_key_id().to_owned();
        aliases.entry(target).or_default().push(alias.alias_name().to_owned());
    }
    Ok(aliases)
}
