//! Finds two mistakes with which every node still serves: `cluster init` on several machines, and one
//! `cluster.advertise` for several members.
//!
//! Neither stops a node. Its clients may depend on it, and another cluster's answer is not authenticated.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use keystead_health::Condition;
use keystead_raft::peer::{identify, resolve_addresses};
use keystead_raft::{Member, Node};
use keystead_types::ClusterId;

/// Each entry describes one address for an operator.
#[derive(Debug, Clone, Default)]
pub struct AddressFaults {
    pub other_clusters: Vec<String>,
    pub shared_addresses: Vec<String>,
}

impl AddressFaults {
    pub(super) async fn find(node: &Node, seeds: &[String]) -> Self {
        let status = node.status();
        let members: Vec<Member> = status.members.into_iter().map(|one| one.member).collect();
        let mut shared_addresses = shared_addresses(&members);
        // A new node learns of no members while the leader calls another node in its place.
        // The only member of a cluster is called by nobody, and would not notice either.
        let is_own_seed = matches!(&members[..], [only] if seeds.contains(&only.address));
        if members.is_empty() || is_own_seed {
            let address = node.address();
            let own = (status.cluster_identity.cluster, status.node_id);
            if let Some(other) =
                identify(address).await.filter(|shown| (shown.cluster, shown.node) != own)
            {
                shared_addresses.push(format!(
                    "this node advertises {address}, where node {} answers",
                    other.node
                ));
            }
        }
        let other_clusters = other_clusters(status.cluster_identity.cluster, &members, seeds).await;
        Self { other_clusters, shared_addresses }
    }

    /// Logs the faults that `earlier` did not have.
    pub(super) fn log_new(&self, earlier: &Self) {
        for found in &self.other_clusters {
            if !earlier.other_clusters.contains(found) {
                let advice = Condition::SeparateClusters.next_step();
                tracing::error!(%found, %advice, "the nodes form separate clusters");
            }
        }
        for found in &self.shared_addresses {
            if !earlier.shared_addresses.contains(found) {
                let advice = Condition::SharedAddress.next_step();
                tracing::warn!(%found, %advice, "members share an address");
            }
        }
    }
}

/// Members with the same name count once, because a node with a new disk replaces its predecessor.
fn shared_addresses(members: &[Member]) -> Vec<String> {
    let mut names_by_address = BTreeMap::<&str, BTreeSet<&str>>::new();
    for member in members.iter().filter(|member| !member.address.is_empty()) {
        names_by_address.entry(&member.address).or_default().insert(&member.name);
    }
    let mut found = Vec::new();
    for (address, names) in names_by_address {
        if names.len() > 1 {
            found.push(format!("{} advertise {address}", Vec::from_iter(names).join(" and ")));
        }
    }
    found
}

/// Asks only the seeds that are not the address of a member, so usually none.
async fn other_clusters(own: ClusterId, members: &[Member], seeds: &[String]) -> Vec<String> {
    let advertised: Vec<String> = members.iter().map(|member| member.address.clone()).collect();
    if seeds.iter().all(|seed| advertised.contains(seed)) {
        return Vec::new();
    }
    let known = resolve_addresses(&advertised).await;
    let mut unknown = resolve_addresses(seeds).await;
    unknown.retain(|address| !known.contains(address));
    let answers = join_all(unknown.iter().map(|address| identify(address))).await;
    let mut found = Vec::new();
    for (address, answer) in unknown.iter().zip(answers) {
        let Some(shown) = answer else { continue };
        if shown.cluster != own {
            found.push(format!("the seed {address} belongs to another cluster, {}", shown.cluster));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_shared_only_between_different_names() {
        let members =
            [("a", "a:1"), ("b", "a:1"), ("c", "c:1"), ("c", "c:1"), ("d", ""), ("e", "")];
        let members =
            members.map(|(name, address)| Member { name: name.into(), address: address.into() });
        assert_eq!(shared_addresses(&members), ["a and b advertise a:1"]);
    }
}
