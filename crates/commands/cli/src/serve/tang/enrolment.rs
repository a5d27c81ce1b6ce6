//! `keystead tang enrol`, and the last step of an import.

use anyhow::{Result, bail};
use keystead_aws_client::Client;
use keystead_gateways::tang::jose::Role;
use keystead_types::tang::{ADDRESSES_TAG, MachineName};

use super::addresses::Addresses;
use super::aliases::{self, Aliases};
use super::keys::{NewKeys, Template, current_alias};

pub(super) async fn enrol(client: &Client, name: &MachineName, from: &Addresses) -> Result<()> {
    let of_exchange = template_with(from)?;
    ensure_name_is_free(name, aliases::read(client).await?.get(name))?;
    let mut new = NewKeys::new(client, name);
    let result = async {
        let signing = new.generate(Role::Signing, Template::default()).await?;
        let exchange = new.generate(Role::Exchange, of_exchange).await?;
        advertise(&mut new, name, &signing, &exchange).await
    };
    let result = result.await;
    new.undo_if_failed(result).await
}

pub(super) fn template_with(addresses: &Addresses) -> Result<Template> {
    let tag = addresses.tag_value()?.map(|value| (ADDRESSES_TAG.to_owned(), value));
    Ok(Template { tags: tag.into_iter().collect(), policy: None })
}

/// Refuses a name that has any alias. Another principal may control its key, and a new current key
/// would make the older keys of a machine that was locked out work again.
pub(super) fn ensure_name_is_free(name: &MachineName, existing: Option<&Aliases>) -> Result<()> {
    match existing {
        None => Ok(()),
        Some(Aliases { exchange: Some(id), .. }) => bail!(
            "{} already exists, for key {id}; nothing was changed. If you have enrolled this \
             machine, `keystead tang show {name} --url URL` prints its command. To give its name \
             to another machine, run `keystead tang remove {name}`",
            name.exchange_alias()
        ),
        Some(_) => bail!(
            "keys of an earlier {name} remain, and would work again; nothing was changed. Run \
             `keystead tang remove {name}` first"
        ),
    }
}

/// The alias of the exchange key comes last, because nothing of the machine is served without it.
pub(super) async fn advertise(
    new: &mut NewKeys<'_>,
    name: &MachineName,
    signing: &str,
    exchange: &str,
) -> Result<()> {
    new.add_alias(current_alias(name, Role::Signing), signing).await?;
    new.add_alias(current_alias(name, Role::Exchange), exchange).await
}
