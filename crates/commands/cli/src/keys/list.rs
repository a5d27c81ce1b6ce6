//! `keystead key list`.

use anyhow::Result;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::Kms;
use keystead_terminal::prompt::warn;
use keystead_terminal::{output, progress};
use serde_json::{Value, json};

const ACCESS_DENIED: &str = "AccessDeniedException";

pub(super) async fn run(client: &Client, json: bool) -> Result<()> {
    let rows = progress::during("Describing the keys", describe_all(client, json)).await?;
    if json {
        return output::print_object(true, &Value::Array(rows));
    }
    let columns = ["KeyId", "KeyState", "KeySpec", "Aliases", "Description"];
    output::print_wide_table(&columns, &["Description", "KeySpec"], &rows)
}

async fn describe_all(client: &Client, json: bool) -> Result<Vec<Value>> {
    let keys = client.list_keys().await.inspect_err(advise_if_denied)?;
    let mut aliases = client.aliases_by_key().await?;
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
    Ok(rows)
}

fn advise_if_denied(error: &anyhow::Error) {
    if error_code(error) == Some(ACCESS_DENIED) {
        warn([
            "you can use a key by its alias without listing keys. An administrator allows the list \
               with `keystead key allow KEY --user NAME --list-keys`",
        ]);
    }
}
