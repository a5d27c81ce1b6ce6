//! The section `[transit]`.

use anyhow::{Context, Result, anyhow, ensure};
use keystead_transit::{EarlierBehaviour, Mounts};

use crate::read::SettingsReader;
use crate::settings;

pub(crate) fn read(read: &SettingsReader) -> Result<Option<Mounts>> {
    let account = read.parse_with(settings::TRANSIT_ACCOUNT, |id| Ok(id.parse()?))?;
    let names = read.string_list(settings::TRANSIT_MOUNTS)?;
    let has_mounts = read.is_set(settings::TRANSIT_MOUNTS) && !names.is_empty();
    ensure!(account.is_some() || !has_mounts, "transit.mounts needs transit.account");
    let lifetime = read.duration(settings::TRANSIT_MAX_TOKEN_LIFETIME)?;
    let lease = read.duration(settings::TRANSIT_APPROLE_LEASE)?;
    let earlier = EarlierBehaviour {
        narrow_permissions: read.flag(settings::TRANSIT_NARROW_PERMISSIONS)?,
        decrypt_repeated_names: read.flag(settings::TRANSIT_DECRYPT_REPEATED_NAMES)?,
    };
    let Some(account) = account else {
        ensure!(!earlier.narrow_permissions, "transit.narrow_permissions needs transit.account");
        ensure!(
            !earlier.decrypt_repeated_names,
            "transit.decrypt_repeated_names needs transit.account"
        );
        ensure!(
            !read.is_set(settings::TRANSIT_MAX_TOKEN_LIFETIME),
            "transit.max_token_lifetime needs transit.account"
        );
        ensure!(
            !read.is_set(settings::TRANSIT_APPROLE_LEASE),
            "transit.approle_lease needs transit.account"
        );
        return Ok(None);
    };
    let mounts = Mounts::of_account(account).with_earlier_behaviour(earlier).named(names);
    let mounts = mounts.map_err(|error| anyhow!("transit.mounts: {error}"))?;
    let mounts = mounts.with_max_token_lifetime(lifetime);
    let mounts = mounts.context("transit.max_token_lifetime must be from 1s to 3650d")?;
    let mounts = mounts.with_approle_lease(lease);
    mounts.context("transit.approle_lease must be from 1s to transit.max_token_lifetime").map(Some)
}
