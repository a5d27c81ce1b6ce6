//! `keystead tang remove`.

use anyhow::{Context, Result, ensure};
use keystead_aws_client::Client;
use keystead_cluster_client::Kms;
use keystead_terminal::output::{print_json_result, print_line};
use keystead_terminal::prompt::confirm;
use keystead_types::tang::{MACHINE_TAG, MachineName};
use serde_json::json;

use super::aliases;
use super::keys::Key;

/// Disables all keys of a machine, and then frees its name. An interrupted removal can be repeated.
pub(super) async fn remove(client: &Client, name: &MachineName, yes: bool) -> Result<()> {
    let aliases = aliases::read(client).await?.remove(name);
    let aliases = aliases.with_context(|| format!("{name} is not enrolled"))?;
    let mut keys = Vec::new();
    for id in aliases.keys() {
        let Some(key) = Key::find(client, id).await? else { continue };
        ensure!(
            key.is_marked_for(name),
            "an alias of {name} names the key {id}, which lacks the tag {MACHINE_TAG}={name}; \
             nothing was changed. Delete that alias first"
        );
        keys.push(key);
    }
    confirm(yes, &format!("No disk of {name} will unlock any more. Remove the machine?"))?;
    for key in keys.iter().filter(|key| key.is_enabled()) {
        client.disable_key(&key.id).await?;
    }
    for alias in aliases.names(name) {
        client.delete_alias(&alias).await?;
    }
    let ids = Vec::from_iter(keys.iter().map(|key| &key.id));
    ids.iter().try_for_each(|id| print_line(id))?;
    print_json_result(&json!({ "Name": name.as_str(), "KeyIds": ids }))
}
