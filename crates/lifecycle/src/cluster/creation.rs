//! The request to create a cluster. Nodes that wait for it cannot take the loss of all their disks
//! for a first start.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_raft::peer::join::{self, Greeting, JoinRequestError, JoinSecret};
use keystead_raft::peer::resolve_addresses;

/// A request lapses after this time, so one that the operator has interrupted has no later effect.
const VALID_FOR: Duration = Duration::from_secs(10);

/// When a new node was last asked to create a cluster.
#[derive(Default)]
pub(super) struct CreationRequest(Mutex<Option<Instant>>);

impl CreationRequest {
    pub(super) fn renew(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    pub(super) fn is_current(&self) -> bool {
        let asked = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        asked.is_some_and(|at| at.elapsed() < VALID_FOR)
    }
}

pub enum CreationProgress {
    /// The node with this name is a member of a cluster.
    Member(String),
    /// Only the new nodes with these names answer.
    NewNodes(Vec<String>),
}

/// Asks the nodes at `seeds` once to create a cluster.
///
/// # Errors
/// A node has another join secret.
pub async fn request_creation(
    seeds: &[String],
    secret: &JoinSecret,
) -> Result<CreationProgress, JoinRequestError> {
    let (seeds, mut new) = (resolve_addresses(seeds).await, Vec::new());
    for answer in join_all(seeds.iter().map(|seed| join::request_creation(seed, secret))).await {
        match answer {
            Ok(Greeting { name, is_member: true, .. }) => {
                return Ok(CreationProgress::Member(name));
            }
            Ok(Greeting { name, .. }) => new.push(name),
            Err(error @ JoinRequestError::SecretMismatch) => return Err(error),
            Err(_) => {}
        }
    }
    new.sort();
    new.dedup();
    Ok(CreationProgress::NewNodes(new))
}
