//! A drill often has the configuration of the original cluster, and must leave its places alone.

use keystead_background::idle;
use keystead_raft::Node;

/// Waits until the node has a state, which a node that joins gets from the leader.
pub async fn is_drill(node: &Node) -> bool {
    let mut view = node.view();
    while !view.is_initialised() {
        view = idle(node.view_after(view.applied_index())).await;
    }
    view.lineage().is_drill()
}
