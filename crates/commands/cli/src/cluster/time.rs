//! `keystead cluster confirm-time` and `reset-time`: say whether a clock jump was right.

use anyhow::Result;
use clap::Args;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto::{
    ClockLeapsResponse, ConfirmTimeRequest, ListClockLeapsRequest, ResetTimeRequest,
};
use keystead_terminal::output::print_result;
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UnixMillis;
use serde_json::json;

use crate::arguments::RegionArguments;

/// The clocks of members may differ by this much.
const MAX_SKEW_MS: u64 = 2000;

/// Arguments of both commands.
#[derive(Args)]
pub struct TimeArguments {
    #[command(flatten)]
    region: RegionArguments,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub async fn confirm_time(TimeArguments { region, yes }: TimeArguments) -> Result<()> {
    let mut client = region.connect().await?;
    let request = ListClockLeapsRequest { region: region.region_name() };
    let ClockLeapsResponse { clock_ms, leaps, held_key_count, held_keys, .. } =
        client.api().list_clock_leaps(request).await.into_message()?;
    let Some(through_ms) = leaps.iter().map(|leap| leap.to_ms).max() else {
        return print_outcome("There is no clock jump to confirm.", false, UnixMillis(clock_ms));
    };
    for leap in &leaps {
        let (from, to) = (UnixMillis(leap.from_ms), UnixMillis(leap.to_ms));
        eprint_line(&format!("The cluster clock jumped from {from} to {to}."));
    }
    eprint_line(&format!("Keys that will be deleted as soon as you confirm: {held_key_count}"));
    held_keys.iter().for_each(|key| eprint_line(&format!("  {key}")));
    eprint_line("Expired imported key material and expired audit records will also be deleted.");
    confirm(yes, &format!("Is it really {}?", UnixMillis(clock_ms)))?;
    let request = ConfirmTimeRequest { region: region.region_name(), through_ms };
    client
        .api()
        .confirm_time(request)
        .await
        .into_message()
        .map_err(|error| error.of_change("Repeat the command."))?;
    print_outcome("The time is confirmed.", true, UnixMillis(clock_ms))
}

pub async fn reset_time(TimeArguments { region, yes }: TimeArguments) -> Result<()> {
    let mut client = region.connect_to_one_node().await?;
    let request = ListClockLeapsRequest { region: region.region_name() };
    let found = client.api().list_clock_leaps(request).await.into_message()?;
    let (clock, now) = (UnixMillis(found.clock_ms), UnixMillis(found.node_clock_ms));
    if clock <= now.plus(MAX_SKEW_MS) {
        let text = format!(
            "The cluster clock is not ahead of this node's, which says {now}; nothing was changed."
        );
        return print_outcome(&text, false, clock);
    }
    eprint_line(&format!("The cluster clock says {clock}, and this node's says {now}."));
    eprint_line("Correct the clocks of all members first. All sessions will be revoked.");
    eprint_line("All transit tokens will be revoked, too, except non-expiring ones.");
    confirm(yes, "Set the cluster clock back to this node's?")?;
    let request = ResetTimeRequest { region: region.region_name() };
    let done = client
        .api()
        .reset_time(request)
        .await
        .into_message()
        .map_err(|error| error.of_change("Repeat the command."))?;
    let clock = UnixMillis(done.clock_ms);
    print_outcome(&format!("The cluster clock says {clock}."), true, clock)
}

fn print_outcome(text: &str, has_changed: bool, clock: UnixMillis) -> Result<()> {
    print_result(text, &json!({ "Changed": has_changed, "Time": clock.to_string() }))
}
