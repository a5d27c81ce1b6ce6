//! `keystead key list`.

use std::collections::BTreeMap;

use anyhow::Result;
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::pager::list_all_pages;
use keystead_terminal::output;
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

const ACCESS_DENIED: &str = "AccessDeniedException";

pub(super) async fn run(client: &Client, json: bool) -> Result<()> {
    let keys = list_all_pages(client, "ListKeys", "Keys").await.inspect_err(advise_if_denied)?;
    let mut aliases = aliases_by_key(client).await?;
    let mut rows = Vec::new();
    let mut denied = 0;
    for key in keys {
        let id = json_string_field(&key, "KeyId");
        let mut row = match client.call("DescribeKey", &json!({ "KeyId": id })).await {
            Ok(answer) => answer["KeyMetadata"].clone(),
            Err(error) => match error_code(&error) {
                Some(ACCESS_DENIED) => {
                    denied += 1;
                    match json {
                        true => {
                            json!({ "KeyId": id, "Arn": key["KeyArn"], "Error": ACCESS_DENIED })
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
    for alias in list_all_pages(client, "ListAliases", "Aliases").await? {
        let target = json_string_field(&alias, "TargetKeyId").to_owned();
        aliases.entry(target).or_default().push(json_string_field(&alias, "AliasName").to_owned());
    }
    Ok(aliases)
}
