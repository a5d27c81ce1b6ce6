//! `keystead stored-key`: lists, destroys and restores the keys that KMIP and KV clients keep here.

use anyhow::Result;
use clap::{Args, Subcommand};
use keystead_aws_client::Client;
use keystead_cluster_client::stored_keys as api;
use keystead_cluster_client::{key_name, pager};
use keystead_review_api::stored_keys::{
    DestroyStoredKey, ListStoredKeys, RestoreStoredKey, StoredKey,
};
use keystead_state_machine::limits::STORED_KEY_WAITING_DAYS;
use keystead_terminal::output::{self, escape_controls};
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UnixMillis;
use serde_json::{Value, json};

use super::options::{EndpointArguments, FormatArguments};

/// Arguments of `keystead stored-key`.
#[derive(Args)]
pub struct StoredKeyArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: StoredKeyCommand,
}

#[derive(Subcommand)]
enum StoredKeyCommand {
    /// List the stored keys of a KMS key, with the destroyed ones that can be restored.
    List {
        /// KMS key: key id, ARN or alias.
        #[arg(value_parser = key_name::parse)]
        key: String,
        #[command(flatten)]
        format: FormatArguments,
    },
    /// Destroy a stored key, whatever its state; it can be restored for 30 days.
    Destroy {
        #[command(flatten)]
        stored_key: OneStoredKey,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Undo the destruction of a stored key.
    Restore(OneStoredKey),
}

#[derive(Args)]
struct OneStoredKey {
    /// KMS key: key id, ARN or alias.
    #[arg(value_parser = key_name::parse)]
    key: String,
    /// Id of the stored key, as `keystead stored-key list` shows it.
    id: String,
}

pub async fn run(StoredKeyArguments { endpoint, command }: StoredKeyArguments) -> Result<()> {
    let client = endpoint.connect().await?;
    let (answer, key_arn, id, done, unchanged) = match command {
        StoredKeyCommand::List { key, format } => {
            return list(&client, key, format.is_json()).await;
        }
        StoredKeyCommand::Destroy { stored_key: OneStoredKey { key, id }, yes } => {
            let key_arn = api::key_arn(&client, &key).await?;
            let question = format!(
                "Destroy {id}? In {STORED_KEY_WAITING_DAYS} days, all that it has encrypted is lost."
            );
            confirm(yes, &escape_controls(&question))?;
            if id.contains(keystead_stored_keys::KV_VERSION_MARK) {
                eprint_line(
                    "warning: if this is the latest version, write a new one. MariaDB does not start without it.",
                );
            }
            let input = DestroyStoredKey { key_arn, id };
            (
                api::change(&client, &input).await?,
                input.key_arn,
                input.id,
                "Destroyed. `keystead stored-key restore` undoes that.",
                "It was destroyed already.",
            )
        }
        StoredKeyCommand::Restore(OneStoredKey { key, id }) => {
            let key_arn = api::key_arn(&client, &key).await?;
            let input = RestoreStoredKey { key_arn, id };
            let answer = api::change(&client, &input).await?;
            if answer["SharesName"] == true {
                eprint_line(
                    "warning: another stored key has the same name. Locate gives the newer one first.",
                );
            }
            if answer["LatestIsDestroyed"] == true {
                eprint_line(
                    "warning: the latest version of this path is destroyed, so the path has no value. Restore that version too.",
                );
            }
            if answer["IsReplaced"] == true {
                eprint_line(
                    "warning: a client has written this path since its deletion, and clients get that version. `bao kv rollback -mount=MOUNT -version=NUMBER PATH` makes this one the latest.",
                );
            }
            if answer["IsHidden"] == true {
                eprint_line(
                    "warning: a client has deleted this version. It stays hidden until `bao kv undelete -mount=MOUNT -versions=NUMBER PATH`.",
                );
            }
            (
                answer,
                input.key_arn,
                input.id,
                "Restored, in the state that it had before.",
                "It is not destroyed.",
            )
        }
    };
    let has_changed = answer["HasChanged"] == true;
    eprint_line(if has_changed { done } else { unchanged });
    output::print_json_result(&json!({ "KeyArn": key_arn, "Id": id, "HasChanged": has_changed }))
}

async fn list(client: &Client, key_id: String, is_json: bool) -> Result<()> {
    let rows = pager::all("ListStoredKeys", |marker| {
        let input = ListStoredKeys { key_id: key_id.clone(), marker: marker.unwrap_or_default() };
        async move {
            let page = api::list(client, &input).await?;
            Ok((page.stored_keys.into_iter().map(row).collect(), page.next_marker))
        }
    })
    .await?;
    if is_json {
        return output::print_object(true, &json!({ "StoredKeys": rows }));
    }
    output::print_table(
        &["Id", "Names", "Type", "Bits", "State", "Created", "RestorableUntil"],
        &rows,
    )
}

fn row(one: StoredKey) -> Value {
    json!({
        "Id": one.id,
        "Names": one.names,
        "Type": one.kind,
        "Bits": one.bits,
        "State": one.state,
        "Created": UnixMillis(one.created).to_string(),
        "RestorableUntil": one.restorable_until.map(|time| UnixMillis(time).to_string()),
    })
}
