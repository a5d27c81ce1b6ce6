//! `keystead tang rotate`.

use anyhow::{Context, Result, bail, ensure};
use keystead_api::kms::{GetKeyPolicyRequest, UpdateAliasRequest};
use keystead_aws_client::Client;
use keystead_cluster_client::Kms;
use keystead_gateways::tang::jose::Role;
use keystead_types::tang::MachineName;

use super::addresses;
use super::keys::{Key, NewKeys, Template, current_alias};

/// Replaces both keys of a machine, one after the other. Clevis accepts every pair of them.
pub(super) async fn rotate(client: &Client, name: &MachineName) -> Result<()> {
    let exchange = Key::current(client, name, Role::Exchange).await?;
    let signing = Key::current(client, name, Role::Signing).await?;
    ensure!(
        exchange.is_enabled(),
        "the key of {name} is {}, and a new one would let the machine in again; nothing was changed",
        exchange.state()
    );
    let successor = replace(client, name, Role::Exchange, &exchange).await?;
    hand_over_limits(client, &exchange, &successor).await.with_context(|| {
        format!("{name} has the new exchange key {successor}; check it with `keystead tang list`")
    })?;
    replace(client, name, Role::Signing, &signing).await.map(drop).with_context(|| {
        format!(
            "{name} has a new exchange key, and works. Its signing key may still be the old one"
        )
    })
}

/// Returns the id of a new key that has the alias, the policy and the tags of the old one.
async fn replace(client: &Client, name: &MachineName, role: Role, old: &Key) -> Result<String> {
    let request = GetKeyPolicyRequest { key_id: Some(old.id.clone()), policy_name: None };
    let policy = Some(client.send(&request).await?.policy().to_owned());
    let mut new = NewKeys::new(client, name);
    let result = async {
        let id = new.generate(role, Template { tags: old.tags.clone(), policy }).await?;
        let request = UpdateAliasRequest {
            alias_name: Some(current_alias(name, role)),
            target_key_id: Some(id.clone()),
        };
        client.send_change(&request).await?;
        Ok(id)
    };
    let result = result.await;
    new.undo_if_failed(result).await
}

/// Passes on what others have changed during the rotation.
async fn hand_over_limits(client: &Client, before: &Key, successor: &str) -> Result<()> {
    let old = Key::find(client, &before.id).await?.context("the old key is gone")?;
    if !old.is_enabled() {
        client.disable_key(successor).await?;
        bail!("the old key was disabled meanwhile, so the new one is disabled too");
    }
    if old.addresses() != before.addresses() {
        addresses::set(client, successor, old.addresses()).await?;
    }
    Ok(())
}
