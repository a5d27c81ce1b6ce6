//! Turns healing on, and puts each of its acts into the audit trail of every member.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::FutureExt;
use keystead_audit::{Event, Parameters};
use keystead_raft::{HealingAct, HealingOptions};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_types::NodeId;

/// A voter that has been silent for `dead_after` loses its vote to a successor.
pub fn enable_healing(region: &Arc<RegionServer>, dead_after: Duration) {
    let weak = Arc::downgrade(region);
    let record = Arc::new(move |act: HealingAct| record_act(weak.clone(), act).boxed());
    region.node().enable_healing(HealingOptions { dead_after, record });
}

async fn record_act(region: Weak<RegionServer>, act: HealingAct) -> Result<(), String> {
    let region = region.upgrade().ok_or("the node is stopping")?;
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

fn about((id, name): (NodeId, String)) -> Parameters {
    Parameters::new().text_if_any("nodeId", &id.to_string()).text_if_any("name", &name)
}
