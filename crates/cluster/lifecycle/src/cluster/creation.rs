//! The request to create a cluster. Nodes that wait for it cannot take the loss of all their disks
//! for a first start.

use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_raft::peer::join::{
    self, Creation, EarlierCluster, Greeting, JoinRequestError, JoinSecret,
};
use keystead_raft::peer::resolve_addresses;
use parking_lot::Mutex;

/// A request lapses after this time, so one that the operator has interrupted has no later effect.
const VALID_FOR: Duration = Duration::from_secs(10);

/// What an operator can do if new nodes find the files of an earlier cluster.
pub const EARLIER_CLUSTER_ADVICE: &str = "to get its keys back, mount its disks, or run `keystead \
    recover`. For a new cluster without those keys, run `keystead cluster create \
    --ignore-earlier-cluster`";

/// When a new node was last asked to create a cluster.
#[derive(Default)]
pub(super) struct CreationRequest(Mutex<Option<Instant>>);

impl CreationRequest {
    pub(super) fn renew(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    pub(super) fn is_current(&self) -> bool {
        let asked = *self.0.lock();
        asked.is_some_and(|at| at.elapsed() < VALID_FOR)
    }
}

pub enum CreationProgress {
    /// The node with this name is a member of a cluster.
    Member(String),
    /// Only the new nodes with these names answer. One may have found an earlier cluster's files.
    NewNodes { names: Vec<String>, earlier_cluster: Option<String> },
}

/// Describes the first find among these nodes.
pub(super) fn describe_earlier_cluster<'a>(
    nodes: impl IntoIterator<Item = &'a Greeting>,
) -> Option<String> {
    nodes.into_iter().find_map(|node| match &node.earlier_cluster {
        EarlierCluster::Found(files) => {
            Some(format!("{} has found an earlier cluster's {files}", node.name))
        }
        EarlierCluster::Searching | EarlierCluster::NotFound => None,
    })
}

/// Asks the nodes at `seeds` once to create a cluster.
///
/// # Errors
/// A node has another join secret.
pub async fn request_creation(
    seeds: &[String],
    secret: &JoinSecret,
    creation: Creation,
) -> Result<CreationProgress, JoinRequestError> {
    let (seeds, mut new) = (resolve_addresses(seeds).await, Vec::new());
    let requests = seeds.iter().map(|seed| join::request_creation(seed, secret, creation));
    for answer in join_all(requests).await {
        match answer {
            Ok(Greeting { name, is_member: true, .. }) => {
                return Ok(CreationProgress::Member(name));
            }
            Ok(greeting) => new.push(greeting),
            Err(error @ JoinRequestError::SecretMismatch) => return Err(error),
            Err(_) => {}
        }
    }
    let earlier_cluster = describe_earlier_cluster(&new);
    let mut names = Vec::from_iter(new.into_iter().map(|node| node.name));
    names.sort();
    names.dedup();
    Ok(CreationProgress::NewNodes { names, earlier_cluster })
}
