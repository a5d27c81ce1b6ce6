//! The section `[transit]`.

use anyhow::{Context, Result, anyhow, ensure};
use keystead_transit::{EarlierBehaviour, Mounts};

use crate::read::{SettingsReader, parse_duration};

pub(crate) fn read(read: &SettingsReader) -> Result<Option<Mounts>> {
    let account = read.parse_with("transit", "account", |id| Ok(id.parse()?))?;
    let names = read.string_list("transit", "mounts")?;
    ensure!(account.is_some() || names.is_empty(), "transit.mounts needs transit.account");
    let lifetime = read.parse_with("transit", "max_token_lifetime", parse_duration)?;
    let earlier = EarlierBehaviour {
        narrow_permissions: read.flag("transit", "narrow_permissions")?,
        decrypt_repeated_names: read.flag("transit", "decrypt_repeated_names")?,
    };
    let Some(account) = account else {
        ensure!(!earlier.narrow_permissions, "transit.narrow_permissions needs transit.account");
        ensure!(
            !earlier.decrypt_repeated_names,
            "transit.decrypt_repeated_names needs transit.account"
        );
        ensure!(lifetime.is_none(), "transit.max_token_lifetime needs transit.account");
        return Ok(None);
    };
    let mounts = Mounts::of_account(account).with_earlier_behaviour(earlier).named(names);
    let mounts = mounts.map_err(|error| anyhow!("transit.mounts: {error}"))?;
    let Some(lifetime) = lifetime else { return Ok(Some(mounts)) };
    let mounts = mounts.with_max_token_lifetime(lifetime);
    mounts.context("transit.max_token_lifetime must be from 1s to 3650d").map(Some)
}
