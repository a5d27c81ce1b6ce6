//! The node's side of `keystead cluster confirm-time` and `reset-time`.

use keystead_admin_api::proto::{
    ClockLeap, ClockLeapsResponse, ConfirmTimeResponse, ResetTimeResponse,
};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ConfirmTime, ResetTime, Tick};
use tonic::Status;

use crate::errors::{change_failed, failed_precondition};

/// So many of the held keys are named. The message must stay below the limit of gRPC.
const MAX_NAMED_KEYS: usize = 100;
/// If the cluster clock is further ahead of this node's, one of the two is wrong.
const MAX_AHEAD_MS: u64 = 60_000;

pub(crate) fn list_leaps(view: &View) -> ClockLeapsResponse {
    let (clock, leaps) = (view.clock(), view.clock_leaps());
    let leaps = leaps.iter().map(|leap| ClockLeap { from_ms: leap.start().0, to_ms: leap.to.0 });
    let held = || view.deletion_dates_reached(clock);
    ClockLeapsResponse {
        clock_ms: clock.0,
        node_clock_ms: clock::now().0,
        leaps: leaps.collect(),
        held_key_count: held().count() as u64,
        held_keys: held().take(MAX_NAMED_KEYS).map(|key| key.to_string()).collect(),
    }
}

pub(crate) async fn confirm(
    region: &RegionServer,
    through_ms: u64,
) -> Result<ConfirmTimeResponse, Status> {
    let (clock, now) = (region.view().clock(), clock::now());
    if clock > now.plus(MAX_AHEAD_MS) {
        return Err(failed_precondition(format!(
            "the cluster clock says {clock}, but this node's says {now}; nothing was changed. If \
             this node is right, run `keystead cluster reset-time`"
        )));
    }
    let confirm = Operation::ConfirmTime(ConfirmTime { through_ms });
    region.propose_system_checked(confirm).await.map_err(change_failed)?;
    Ok(ConfirmTimeResponse {})
}

pub(crate) async fn reset(region: &RegionServer) -> Result<ResetTimeResponse, Status> {
    let reset = Operation::ResetTime(ResetTime { to_ms: clock::now().0 });
    region.propose_system_checked(reset).await.map_err(change_failed)?;
    // The next command shows what the clocks of the majority say.
    region.propose_system_checked(Operation::Tick(Tick {})).await.map_err(|_| {
        Status::unknown(
            "the cluster clock was reset and all sessions were revoked, but a majority has not \
             confirmed the new time. Check it with `keystead node status`",
        )
    })?;
    let clock = region.view().clock();
    if clock > clock::now().plus(MAX_AHEAD_MS) {
        return Err(failed_precondition(format!(
            "all sessions were revoked, but the cluster clock is back at {clock}, because the \
             clocks of a majority of the members say so. Correct them, and repeat this command"
        )));
    }
    Ok(ResetTimeResponse { clock_ms: clock.0 })
}
