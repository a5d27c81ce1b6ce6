//! The section `[transit]`.

use anyhow::{Result, anyhow, ensure};
use keystead_transit::Mounts;

use crate::read::SettingsReader;

pub(crate) fn read(read: &SettingsReader) -> Result<Option<Mounts>> {
    let account = read.parse_with("transit", "account", |id| Ok(id.parse()?))?;
    let names = read.string_list("transit", "mounts")?;
    ensure!(account.is_some() || names.is_empty(), "transit.mounts needs transit.account");
    let mounts = account.map(|account| Mounts::of_account(account).named(names));
    mounts.transpose().map_err(|error| anyhow!("transit.mounts: {error}"))
}
