//! Keeps this member's entry in the record of the cluster's machines current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_background::every;
use keystead_region::region::RegionServer;
use keystead_state::SETUP_VERSION;
use keystead_state::proto::command::Operation;
use keystead_state::proto::{MachineRecord, RecordMachine};
use tokio::time::Instant;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs for ever. `settings` are those of this node that members should share.
pub async fn keep_machine_recorded(region: Arc<RegionServer>, settings: BTreeMap<String, String>) {
    every(POLL_INTERVAL, || async {
        // The barrier keeps a node that lags from reporting an old list of members.
        if due_report(&region, &settings).is_some()
            && region.node().strict_barrier(Instant::now() + BARRIER_TIMEOUT).await.is_ok()
            && let Some(report) = due_report(&region, &settings)
        {
            // After an error, the next round tries again.
            let _ = region.propose_system(Operation::RecordMachine(report)).await;
        }
    })
    .await;
}

/// A drill reports nothing, so that it still shows the setup of the real cluster.
fn due_report(region: &RegionServer, settings: &BTreeMap<String, String>) -> Option<RecordMachine> {
    let (node, view) = (region.node(), region.view());
    if view.cluster_version() < SETUP_VERSION || view.lineage().is_drill() {
        return None;
    }
    let present = node.members();
    let own = &present.iter().find(|one| one.id == node.id())?.member;
    let members = Vec::from_iter(present.iter().map(|one| one.id.0));
    if let Some(record) = view.setup()
        && let Some(known) = record.machine(node.id())
        && (&known.name, &known.address, &known.settings) == (&own.name, &own.address, settings)
    {
        let has_former_member = record.machines.iter().any(|one| !members.contains(&one.node_id));
        if !has_former_member || !node.is_leader() {
            return None;
        }
    }
    let machine = MachineRecord {
        node_id: node.id().0,
        name: own.name.clone(),
        address: own.address.clone(),
        settings: settings.clone(),
        accepted: Vec::new(),
    };
    Some(RecordMachine { machine: Some(machine), members })
}
