//! Keeps this member's entry in the record of the cluster's machines current.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_background::every;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{MachineRecord, RecordMachine};
use keystead_state_machine::{PEER_ENDPOINTS_VERSION, SETUP_VERSION};
use tokio::time::Instant;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// What this node has started with.
#[derive(Debug, Clone)]
pub struct OwnMachine {
    /// The settings that members should share.
    pub settings: BTreeMap<String, String>,
    /// The port at which the node serves other Regions.
    pub region_port: Option<u16>,
}

impl OwnMachine {
    /// Whether the cluster has yet to learn these settings, as in the moment after a restart.
    pub fn has_unrecorded_settings(&self, region: &RegionServer) -> bool {
        let view = region.view();
        let known = view.setup().and_then(|record| record.machine(region.node().id()));
        known.is_none_or(|known| known.settings != self.settings)
            && due_report(region, self).is_some()
    }
}

/// Runs for ever.
pub async fn keep_machine_recorded(region: Arc<RegionServer>, machine: OwnMachine) {
    every(POLL_INTERVAL, || async {
        // The barrier keeps a node that lags from reporting an old list of members.
        if due_report(&region, &machine).is_some()
            && region.node().strict_barrier(Instant::now() + BARRIER_TIMEOUT).await.is_ok()
            && let Some(report) = due_report(&region, &machine)
        {
            // After an error, the next round tries again.
            let _ = region.propose_system(Operation::RecordMachine(report)).await;
        }
    })
    .await;
}

/// A drill reports nothing, so that it still shows the setup of the real cluster.
fn due_report(region: &RegionServer, machine: &OwnMachine) -> Option<RecordMachine> {
    let (node, view) = (region.node(), region.view());
    if view.cluster_version() < SETUP_VERSION || view.lineage().is_drill() {
        return None;
    }
    let present = node.members();
    let own = &present.iter().find(|one| one.id == node.id())?.member;
    let members = Vec::from_iter(present.iter().map(|one| one.id.0));
    let settings = &machine.settings;
    let port = machine.region_port.filter(|_| view.cluster_version() >= PEER_ENDPOINTS_VERSION);
    let region_port = port.map_or(0, u32::from);
    if let Some(record) = view.setup()
        && let Some(known) = record.machine(node.id())
        && (&known.name, &known.address, &known.settings) == (&own.name, &own.address, settings)
        && known.region_port == region_port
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
        region_port,
    };
    Some(RecordMachine { machine: Some(machine), members })
}
