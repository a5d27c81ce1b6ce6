//! Starts a node without peers, for the unit tests that use the crate's internals.

use std::sync::Arc;

use keystead_crypto::keyring::{Keyring, RootKey};
use keystead_state_machine::Command;
use keystead_state_machine::proto::Tick;
use keystead_state_machine::proto::command::Operation;
use keystead_types::{ClusterId, Incarnation, NodeId};

use crate::traits::Store;
use crate::{Node, NodeMetadata, NodeOptions, SnapshotStore};

/// Starts a node that belongs to no cluster yet.
pub(crate) async fn start_empty_node(node_id: NodeId, store: impl Store + 'static) -> Node {
    let keyring = Arc::new(Keyring::new(&RootKey::generate().unwrap()).unwrap());
    let metadata = NodeMetadata {
        cluster_id: ClusterId::new([7; 16]),
        node_id,
        region: "eu-central-1".parse().unwrap(),
        wrapped_root_keys: Vec::new(),
        incarnation: Incarnation::FIRST,
    };
    let store = Arc::new(store);
    let options = NodeOptions::single_node(metadata, store, SnapshotStore::in_memory(), keyring);
    Node::start(options).await.unwrap()
}

/// Starts the only voter of a new cluster.
pub(crate) async fn start_single_node(store: impl Store + 'static) -> Node {
    let node = start_empty_node(NodeId(1), store).await;
    node.initialise().await.unwrap();
    node
}

pub(crate) fn tick() -> Command {
    Command { version: 1, operation: Some(Operation::Tick(Tick {})), ..Command::default() }
}
