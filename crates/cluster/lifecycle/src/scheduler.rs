//! The background work of a node: scheduled changes, and reports of key usage.

use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use keystead_api::Error;
use keystead_background::{Next, Periodic, every, repeat};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::{self, command};
use keystead_state_machine::{CLUSTER_VERSION, IdentityUse, View, required_version};
use keystead_types::KeyId;

use crate::cluster::advance_ca_rotation;
use crate::rewrap::{self, RewrapScan};
use crate::rotation;

const MAX_KEYS_PER_DELETE: usize = 100;
/// The maximum number of keys whose expired material one command deletes.
const MAX_KEYS_PER_EXPIRE: usize = 100;
/// How often to check for due work.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often an idle leader proposes a `Tick`. Only commands advance the replicated clock.
const IDLE_TICK_INTERVAL: Duration = Duration::from_secs(60);
/// The timeout for the last usage report when a node stops.
const FINAL_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs forever. On the leader, it deletes keys whose waiting period has ended, deletes expired
/// imported material, rotates keys, and advances the replicated clock while the cluster is idle.
pub async fn run_due_work(server: &RegionServer) {
    repeat(Scheduler { server, last_command: Instant::now(), scan: RewrapScan::default() }).await;
}

struct Scheduler<'a> {
    server: &'a RegionServer,
    last_command: Instant,
    scan: RewrapScan,
}

impl Periodic for Scheduler<'_> {
    async fn run_once(&mut self) -> Next {
        let began = Instant::now();
        if self.server.view().is_initialised() && self.server.node().is_leader() {
            self.propose_due_work().await;
        }
        // Each run takes one batch, so a backlog should not wait for a whole pause.
        Next::After(POLL_INTERVAL.saturating_sub(began.elapsed()))
    }
}

impl Scheduler<'_> {
    async fn propose_due_work(&mut self) {
        let server = self.server;
        raise_cluster_version(server).await;
        advance_ca_rotation(server).await;
        let view = server.view();
        let mut work = due_work(server, &view, &mut self.scan).await;
        if work.is_empty() && self.last_command.elapsed() >= IDLE_TICK_INTERVAL {
            work.push(command::Operation::Tick(proto::Tick {}));
        }
        for operation in work {
            self.last_command = Instant::now();
            if let Err(error) = server.propose_system(operation).await {
                tracing::warn!(%error, region = %server.name(), "scheduled work failed");
            }
        }
    }
}

/// Returns the commands for the work that is due. Each command covers a bounded batch.
async fn due_work(
    server: &RegionServer,
    view: &View,
    scan: &mut RewrapScan,
) -> Vec<command::Operation> {
    // Use the time that a majority of the voters has reached, as this node's clock may be wrong.
    let now = server.node().majority_time();
    let mut work = Vec::new();
    let certain = view.clock_leaps().subtract_from(now);
    let keys = key_refs(view.keys_with_expired_material(certain).take(MAX_KEYS_PER_EXPIRE));
    if !keys.is_empty() {
        work.push(command::Operation::ExpireMaterials(proto::ExpireMaterials { keys }));
    }
    let keys = key_refs(view.deletions_due(now).take(MAX_KEYS_PER_DELETE));
    if !keys.is_empty() {
        work.push(command::Operation::DeleteDueKeys(proto::DeleteDueKeys { keys }));
    }
    if view.stored_keys_due(now).next().is_some() {
        work.push(command::Operation::EraseDueStoredKeys(proto::EraseDueStoredKeys {}));
    }
    if view.usage_tracked_since().is_none() {
        // The first report, even if empty, starts usage tracking. The node that initialised the
        // Region normally proposes it, but stopped too early.
        work.push(command::Operation::RecordKeyUses(proto::RecordKeyUses::default()));
    }
    match rewrap::rotation_command_if_due(server, view, now) {
        Ok(rotation) => work.extend(rotation),
        Err(error) => {
            tracing::warn!(%error, region = %server.name(), "cannot create a new domain key")
        }
    }
    match rewrap::next_rewrap_command(server, view, scan) {
        Ok(rewraps) => work.extend(rewraps),
        Err(error) => {
            tracing::error!(%error, region = %server.name(), "cannot rewrap the key material");
        }
    }
    match rotation::due_rotations_command(server, view, now).await {
        Ok(rotations) => work.extend(rotations),
        Err(error) => {
            tracing::warn!(
                %error, region = %server.name(),
                "cannot create key material for automatic rotation"
            );
        }
    }
    work.retain(|operation| required_version(operation) <= view.cluster_version());
    work
}

/// Raises the cluster version as soon as every member supports a higher one. Afterwards, a node
/// whose release does not support the new version cannot be a member.
async fn raise_cluster_version(server: &RegionServer) {
    let view = server.view();
    if view.cluster_version() >= CLUSTER_VERSION {
        return;
    }
    let Some(version) = server.node().common_cluster_version().await else { return };
    let version = version.min(CLUSTER_VERSION);
    if version <= view.cluster_version() {
        return;
    }
    let raise = command::Operation::RaiseVersion(proto::RaiseVersion { version });
    match server.propose_system(raise).await {
        Ok(_) => {
            tracing::info!(region = %server.name(), version, "raised the cluster version")
        }
        Err(error) => {
            tracing::warn!(%error, region = %server.name(), "failed to raise the cluster version");
        }
    }
}

/// Runs forever, writing to the log when keys and identities were last used. Proposes at most one
/// command per `period`. Reports a use only if it is at least `period` later than the stored one.
pub async fn run_usage_reports(server: &RegionServer, period: Duration) {
    let least = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
    every(period, || async {
        if let Err(error) = report_uses(server, least).await {
            tracing::warn!(%error, region = %server.name(), "failed to report key usage");
        }
    })
    .await;
}

/// Reports all remaining key usage. This is the last step of a node's shutdown.
pub fn report_uses_at_shutdown(server: &RegionServer) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        let reporting = async {
            while report_uses(server, 0).await? {}
            Ok::<(), Error>(())
        };
        match tokio::time::timeout(FINAL_REPORT_TIMEOUT, reporting).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                let region = server.name();
                tracing::warn!(%error, %region, "failed to report key usage before the shutdown")
            }
            Err(_) => {
                let region = server.name();
                tracing::warn!(%region, "key usage was not reported before the shutdown")
            }
        }
    })
}

/// Proposes one usage report. Returns `false` if there was nothing to report.
async fn report_uses(server: &RegionServer, min_lag_ms: u64) -> Result<bool, Error> {
    let view = server.view();
    if !view.is_initialised() {
        return Ok(false);
    }
    let key_uses = server.key_uses.uses_to_report(&view, min_lag_ms);
    let mut seen = server.identity_uses.uses_to_report(&view, min_lag_ms);
    let identities = seen.iter().map(IdentityUse::to_record).collect();
    let command = proto::RecordKeyUses { identities, ..Default::default() };
    let version = required_version(&command::Operation::RecordKeyUses(command));
    if version > view.cluster_version() {
        // Older members do not support identity usage, so report it after the upgrade.
        seen.clear();
    }
    if key_uses.is_empty() && seen.is_empty() {
        return Ok(false);
    }
    server.report_uses(&key_uses, &seen).await?;
    Ok(true)
}

fn key_refs(keys: impl Iterator<Item = KeyId>) -> Vec<proto::KeyRef> {
    keys.map(proto::KeyRef::from).collect()
}

#[cfg(test)]
mod tests {
    use keystead_api::messages;
    use keystead_crypto::seal::Seal;
    use keystead_state_machine::Command;

    use super::*;
    use crate::boot::{DataLocation, NodeSetup};

    #[tokio::test]
    async fn commands_above_the_cluster_version_are_rejected() {
        let (name, seals) = ("eu-central-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
        let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
        let region = setup.open_or_initialise().await.unwrap();
        let tick = |version| {
            let operation = Some(command::Operation::Tick(proto::Tick {}));
            region.propose(Command { version, operation, ..Command::default() })
        };
        assert!(tick(region.view().cluster_version()).await.is_ok());
        let refused = tick(region.view().cluster_version() + 1).await.err();
        assert_eq!(refused, Some(messages::cluster_version_too_old()));
    }
}
