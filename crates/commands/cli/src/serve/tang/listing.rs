//! `keystead tang list` and `show`.

use anyhow::{Result, ensure};
use keystead_aws_client::{Client, error_code, json_string_field};
use keystead_cluster_client::to_millis;
use keystead_gateways::tang::jose::{Role, SHA256_THUMBPRINT_LEN};
use keystead_terminal::output::{self, OutputFormat};
use keystead_types::tang::{self, MachineName};
use serde_json::{Value, json};

use super::aliases;
use super::keys::Key;

pub(super) async fn list(client: &Client, format: OutputFormat) -> Result<()> {
    let mut rows = Vec::new();
    for (name, aliases) in aliases::read(client).await? {
        let mut row = match &aliases.exchange {
            Some(id) => describe(client, &name, id).await?,
            None => json!({ "State": "NoCurrentKey" }),
        };
        row["SigningKey"] = match &aliases.signing {
            Some(id) => describe(client, &name, id).await?["State"].take(),
            None => "Missing".into(),
        };
        let older = aliases.keys().into_iter().filter(|id| !aliases.is_current(id));
        (row["Name"], row["OlderKeys"]) = (name.as_str().into(), older.count().into());
        rows.push(row);
    }
    let columns = ["Name", "State", "Addresses", "KeyId", "SigningKey", "OlderKeys"];
    output::print_rows(format, "Machines", &columns, rows)
}

pub(super) async fn show(client: &Client, name: &MachineName, format: OutputFormat) -> Result<()> {
    let aliases = aliases::read(client).await?.remove(name).unwrap_or_default();
    ensure!(!aliases.by_thumbprint.is_empty(), "{name} is not enrolled");
    let mut rows = Vec::new();
    let named = aliases.by_thumbprint.iter();
    for (thumbprint, id) in named.filter(|(it, _)| it.len() == SHA256_THUMBPRINT_LEN) {
        let mut row = describe(client, name, id).await?;
        if aliases.exchange.as_ref() != Some(id) {
            // Only the tag of the current exchange key counts.
            row["Addresses"] = Value::Null;
        }
        row["Thumbprint"] = thumbprint.as_str().into();
        row["Advertised"] = aliases.is_current(id).into();
        rows.push(row);
    }
    rows.sort_by_key(|row| {
        let text = |name| json_string_field(row, name).to_owned();
        (row["Advertised"] != true, text("Role"), text("Created"))
    });
    let columns = ["Role", "Advertised", "State", "Thumbprint", "KeyId", "Created"];
    output::print_rows(format, "Keys", &columns, rows)
}

async fn describe(client: &Client, name: &MachineName, id: &str) -> Result<Value> {
    let key = match Key::find(client, id).await {
        Ok(Some(key)) => key,
        Ok(None) => return Ok(json!({ "KeyId": id, "State": "Deleted" })),
        Err(error) if error_code(&error) == Some("AccessDeniedException") => {
            return Ok(json!({ "KeyId": id, "State": "AccessDenied" }));
        }
        Err(error) => return Err(error),
    };
    let usage = key.metadata.key_usage().as_text();
    let role = Role::ALL.into_iter().find(|role| role.usage().as_str() == usage);
    let addresses = match key.addresses() {
        None => "any",
        Some(value) if tang::parse_addresses(value).is_some() => value,
        Some(_) => "none: the tag is malformed",
    };
    Ok(json!({
        "KeyId": id,
        "Role": role.map(Role::name),
        "State": if key.is_marked_for(name) { key.state() } else { "Unmarked" },
        "Addresses": addresses,
        "Created": key.metadata.creation_date.map(|time| to_millis(time).to_string()),
    }))
}
