//! Decides when the KMIP port is open. KMIP has no health check, and a client with a list of servers
//! tries the next one only if it cannot connect.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::{BoxStream, unfold};
use keystead_net::stream_listener::PortState;
use tokio::time::{sleep, timeout};

use crate::readiness::Readiness;

const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE_AFTER_SUCCESS: Duration = Duration::from_secs(1);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
/// The port closes when checks have failed for this long. An election takes less time.
const PATIENCE: Duration = Duration::from_secs(5);

/// Checks again and again whether the node can serve, and gives the port's state after each check.
pub fn kmip_port_states(readiness: Arc<Readiness>) -> BoxStream<'static, PortState> {
    let start = (readiness, Outage::default(), None::<PortState>);
    let states = unfold(start, |(readiness, mut outage, last)| async move {
        match last {
            None => {}
            Some(PortState::Open) => sleep(PAUSE_AFTER_SUCCESS).await,
            Some(_) => sleep(PAUSE_AFTER_FAILURE).await,
        }
        let serves = timeout(CHECK_TIMEOUT, can_serve(&readiness)).await.unwrap_or(false);
        let state = outage.state_after_check(serves, Instant::now());
        match (last == Some(PortState::Closed), state == PortState::Closed) {
            (false, true) => tracing::warn!("the KMIP port is closed until this node can serve"),
            (true, false) => tracing::info!("the KMIP port opens again"),
            _ => {}
        }
        Some((state, (readiness, outage, Some(state))))
    });
    states.boxed()
}

/// This asks for less than `/readyz`: a member that still waits for its vote can answer requests.
async fn can_serve(readiness: &Readiness) -> bool {
    let Some([served, ..]) = readiness.regions() else { return false };
    if served.enrolment.was_removed() || served.audit.check().await.is_err() {
        return false;
    }
    served.server.barrier(Instant::now() + CHECK_TIMEOUT).await.is_ok()
}

#[derive(Default)]
struct Outage {
    since: Option<Instant>,
}

impl Outage {
    fn state_after_check(&mut self, serves: bool, now: Instant) -> PortState {
        self.since = if serves { None } else { self.since.or(Some(now)) };
        match self.since {
            None => PortState::Open,
            Some(since) if now < since + PATIENCE => PortState::Waiting,
            Some(_) => PortState::Closed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unbroken_outage_closes_the_port() {
        let (mut outage, start) = (Outage::default(), Instant::now());
        for (second, serves, expected) in [
            (0, false, PortState::Waiting),
            (4, false, PortState::Waiting),
            (5, true, PortState::Open),
            (6, false, PortState::Waiting),
            (11, false, PortState::Closed),
            (12, true, PortState::Open),
        ] {
            let now = start + Duration::from_secs(second);
            assert_eq!(outage.state_after_check(serves, now), expected, "{second}");
        }
    }
}
