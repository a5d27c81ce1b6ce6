//! Turns healing on, and puts each of its acts into the audit trail of every member. A member that
//! healing removes also goes into the list of disks that an operator must erase.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use keystead_audit::{Event, Parameters};
use keystead_raft::{HealingAct, HealingOptions, Member};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{ChangeRemovedDisks, RemovedDisk};
use keystead_state_machine::{FORMER_MEMBERS_VERSION, View};
use keystead_types::NodeId;

/// A voter that has been silent for `dead_after` loses its vote to a successor.
pub fn enable_healing(region: &Arc<RegionServer>, dead_after: Duration) {
    let weak = Arc::downgrade(region);
    let record = Arc::new(move |act: HealingAct| record_act(weak.clone(), act).boxed());
    region.node().enable_healing(HealingOptions { dead_after, record });
}

async fn record_act(region: Weak<RegionServer>, act: HealingAct) -> Result<(), String> {
    let region = region.upgrade().ok_or("the node is stopping")?;
    if let HealingAct::PassVote { dead: (id, _), .. }
    | HealingAct::ConfirmDamagedMember { member: (id, _), has_moved: true } = &act
    {
        note_removed_disk(&region, *id).await?;
    }
    let (name, details) = match act {
        HealingAct::PassVote { dead, successor: (id, name) } => {
            let details = about(dead).text_if_any("successorNodeId", &id.to_string());
            ("PassVote", details.text_if_any("successorName", &name))
        }
        HealingAct::ConfirmDamagedMember { member, .. } => ("ConfirmDamagedMember", about(member)),
        HealingAct::HandOver { leader, term } => {
            ("HandOverLeadership", about(leader).count("term", term))
        }
    };
    let event = Event::of_node(name, region.name(), clock::now(), details);
    region.replicate(event).await.map_err(|error| error.to_string())
}

async fn note_removed_disk(region: &RegionServer, id: NodeId) -> Result<(), String> {
    let members = region.node().members();
    let Some(leaving) = members.into_iter().find(|member| member.id == id) else { return Ok(()) };
    let Member { name, address } = leaving.member;
    if region.view().cluster_version() < FORMER_MEMBERS_VERSION {
        tracing::warn!(%name, "healing removes a machine whose disk still has the cluster's keys: erase it");
        return Ok(());
    }
    let added = Some(RemovedDisk { node_id: id.0, name, address });
    let change = ChangeRemovedDisks { added, acknowledged: Vec::new() };
    let noted = region.propose_system_checked(Operation::ChangeRemovedDisks(change)).await;
    noted.map_err(|error| error.to_string())
}

/// Returns the disks of the machines that healing has removed, and that no operator has acknowledged.
pub fn removed_disks(region: &RegionServer, view: &View) -> Vec<RemovedDisk> {
    let mut disks = view.setup().map(|setup| setup.removed_disks.clone()).unwrap_or_default();
    // A disk is noted before the removal, which may not have happened.
    let members = region.node().members();
    disks.retain(|disk| members.iter().all(|member| member.id.0 != disk.node_id));
    disks
}

fn about((id, name): (NodeId, String)) -> Parameters {
    Parameters::new().text_if_any("nodeId", &id.to_string()).text_if_any("name", &name)
}
