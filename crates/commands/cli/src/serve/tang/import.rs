//! `keystead tang import`.

use anyhow::{Context, Result, bail, ensure};
use keystead_api::kms::OriginType;
use keystead_aws_client::Client;
use keystead_cluster_client::Kms;
use keystead_crypto::import::WrappingAlgorithm;
use keystead_gateways::tang::jose::{self, PrivateKey, Role};
use keystead_types::KeySpec;
use keystead_types::tang::{MachineName, PINNABLE_TAG};

use super::addresses::Addresses;
use super::aliases::{self, Aliases};
use super::directory::ServerKeys;
use super::enrolment::{advertise, ensure_name_is_free, template_with};
use super::keys::{self, Key, NewKeys, Template};
use crate::keys::import::wrapped_for_import;

pub(super) async fn run(
    client: &Client,
    name: &MachineName,
    keys: &ServerKeys,
    addresses: &Addresses,
) -> Result<()> {
    import_all(client, name, keys, addresses).await?;
    if keys.pinnable.len() > 1 {
        let failed = "the keys are imported, but not every thumbprint binds yet; repeat the import";
        keep_pinnable(client, name, keys).await.context(failed)?;
    }
    Ok(())
}

/// Lets new bindings pin the signing key of each server, until the next rotation.
async fn keep_pinnable(client: &Client, name: &MachineName, keys: &ServerKeys) -> Result<()> {
    let current = Key::current(client, name, Role::Signing).await?;
    if !current.is_enabled() {
        return Ok(());
    }
    let point = keys::public_key(client, &current.id).await?;
    if !keys.all().any(|key| key.point == point) {
        // The machine was rotated here, which a repeated import must not undo.
        return Ok(());
    }
    for thumbprint in &keys.pinnable {
        let key = Key::find(client, &name.thumbprint_alias(thumbprint)).await?;
        if let Some(key) = key.filter(|key| key.id != current.id && key.is_enabled()) {
            keys::set_tag(client, &key.id, PINNABLE_TAG, &current.id).await?;
        }
    }
    Ok(())
}

async fn import_all(
    client: &Client,
    name: &MachineName,
    keys: &ServerKeys,
    addresses: &Addresses,
) -> Result<()> {
    let of_exchange = template_with(addresses)?;
    let mut machines = aliases::read(client).await?;
    let existing = machines.remove(name);
    for thumbprint in keys.all().map(|key| jose::thumbprint(&key.point)) {
        if let Some((other, _)) =
            machines.iter().find(|(_, aliases)| aliases.by_thumbprint.contains_key(&thumbprint))
        {
            bail!(
                "{other} already has the key {thumbprint}, and a copy would escape its lockout; \
                 nothing was changed"
            );
        }
    }
    if let Some(existing) = existing.as_ref().filter(|aliases| aliases.exchange.is_some()) {
        ensure!(
            of_exchange.tags.is_empty(),
            "{name} already exists; nothing was changed. Leave out --network, and use `keystead tang allow`"
        );
        return add_missing(client, name, keys, existing).await;
    }
    ensure_name_is_free(name, existing.as_ref())?;
    let mut new = NewKeys::new(client, name);
    // Nothing is served until all keys are there.
    let result = async {
        let signing = import(client, &mut new, &keys.signing, Template::default()).await?;
        let exchange = import(client, &mut new, &keys.exchange, of_exchange).await?;
        for key in &keys.older {
            import(client, &mut new, key, Template::default()).await?;
        }
        advertise(&mut new, name, &signing, &exchange).await
    };
    let result = result.await;
    new.undo_if_failed(result).await
}

/// Repeats an import. The keys that are new in the directory become older keys of the machine.
async fn add_missing(
    client: &Client,
    name: &MachineName,
    keys: &ServerKeys,
    existing: &Aliases,
) -> Result<()> {
    // If the machine has one of these keys, an earlier import of this directory gave it that key.
    let (mut is_same_server, mut missing) = (false, Vec::new());
    for key in keys.all() {
        match existing.by_thumbprint.get(&jose::thumbprint(&key.point)) {
            Some(_) if is_same_server => {}
            Some(id) => {
                is_same_server = keys::public_key(client, id).await.is_ok_and(|it| it == key.point);
            }
            None => missing.push(key),
        }
    }
    ensure!(
        is_same_server,
        "{name} already exists, and has no enabled key of this directory; nothing was changed. To \
         add the keys of a second server, put them into one directory with those of the first"
    );
    for key in missing {
        let legacy = jose::legacy_thumbprint(&key.point);
        if let Some(id) = existing.by_thumbprint.get(&legacy) {
            // An import was interrupted between the two aliases of this key.
            ensure!(keys::public_key(client, id).await? == key.point, "{legacy} names another key");
            let alias = name.thumbprint_alias(&jose::thumbprint(&key.point));
            NewKeys::new(client, name).add_alias(alias, id).await?;
            continue;
        }
        let mut new = NewKeys::new(client, name);
        let result = import(client, &mut new, key, Template::default()).await;
        new.undo_if_failed(result).await?;
    }
    Ok(())
}

/// Returns the id of the new KMS key.
async fn import(
    client: &Client,
    new: &mut NewKeys<'_>,
    key: &PrivateKey,
    template: Template,
) -> Result<String> {
    let id = new.create(key.role, OriginType::External, template).await?;
    let wrapping = (WrappingAlgorithm::default_for(KeySpec::EccNistP521), KeySpec::Rsa3072);
    let request = wrapped_for_import(client, &id, wrapping, &key.pkcs8, "the key").await?;
    client.send_change(&request).await?;
    new.add_thumbprints(&id, &key.point).await?;
    Ok(id)
}
