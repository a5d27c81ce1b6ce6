//! The files of the administrator's profile with which commands for operators reach a node.

use std::path::Path;

use anyhow::{Context, Result};
use keystead_admin_api::client::{AdminClient, Chosen, RemoteNode};
use keystead_admin_api::proto::{OriginCause, StatusResponse};
pub use keystead_aws_client::machines::ADDRESS_FILE;
use keystead_aws_client::machines::{self, Machine};
use keystead_aws_client::profile_folder::{self, CA_FILE};

/// The port for clients on prepared machines.
pub const CLIENT_PORT: u16 = 9470;
pub const CERTIFICATE_FILE: &str = "operator.crt";
pub const KEY_FILE: &str = "operator.key";

/// Whether the folder that this command has selected holds an operator's certificate.
pub fn is_in_selected_folder() -> bool {
    profile_folder::current().is_some_and(|folder| folder.join(CERTIFICATE_FILE).exists())
}

pub fn remote_node(folder: &Path, address: Option<&str>) -> Result<RemoteNode> {
    let file = folder.join(ADDRESS_FILE);
    let default_address = keystead_files::text::read(&file)
        .with_context(|| format!("read {} of the administrator's profile", file.display()))?;
    Ok(RemoteNode {
        address: address.unwrap_or(default_address.trim()).to_owned(),
        ca_file: folder.join(CA_FILE),
        certificate_file: folder.join(CERTIFICATE_FILE),
        key_file: folder.join(KEY_FILE),
    })
}

/// Connects to `first` or to another machine of the profile, and updates the list of machines.
pub async fn connect_to_any(folder: &Path, first: &RemoteNode) -> Result<AdminClient> {
    let known = machines::read(folder)?;
    let nodes = candidates(first, &known);
    let Chosen { client, node, status } = AdminClient::connect_any(&nodes).await?;
    let status = status.filter(speaks_for_cluster);
    if let Some((status, asked)) = status.zip(machine_at(&node.address, &known)) {
        let addresses = status.member_addresses.iter();
        let hosts = Vec::from_iter(addresses.filter_map(|it| Some(it.rsplit_once(':')?.0)));
        // A profile may be read-only. Its list then stays as it is.
        let _ = machines::follow_members(folder, &asked, &hosts);
    }
    Ok(client)
}

/// A drill, or one side of a split cluster, would mark the real members as removed.
fn speaks_for_cluster(status: &StatusResponse) -> bool {
    status.other_clusters.is_empty()
        && status.regions.iter().all(|region| {
            region.other_incarnations.is_empty()
                && region.origin.as_ref().is_none_or(|origin| origin.cause() != OriginCause::Drill)
        })
}

fn candidates(first: &RemoteNode, known: &[Machine]) -> Vec<RemoteNode> {
    let mut nodes = vec![first.clone()];
    for machine in known {
        let address = machine.operator_address();
        if machine.is_removed {
            nodes.retain(|node| node.address != address);
        } else if address != first.address {
            nodes.push(RemoteNode { address, ..first.clone() });
        }
    }
    nodes
}

/// A profile of release 0.5.0 has no list yet.
fn machine_at(address: &str, known: &[Machine]) -> Option<Machine> {
    let (host, port) = address.rsplit_once(':')?;
    let listed = known.iter().find(|machine| machine.operator_address() == address);
    let client_port = listed.map_or(CLIENT_PORT, |machine| machine.client_port);
    Some(Machine::new(host, client_port, port.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use keystead_admin_api::proto::{Origin, RegionStatus};

    use super::*;

    #[test]
    fn a_drill_or_a_split_cluster_does_not_update_the_list() {
        let after = |cause: OriginCause, other_incarnations: Vec<String>| {
            let origin = Some(Origin { cause: cause.into(), ..Origin::default() });
            let region = RegionStatus { origin, other_incarnations, ..RegionStatus::default() };
            StatusResponse { regions: vec![region], ..StatusResponse::default() }
        };
        assert!(!speaks_for_cluster(&after(OriginCause::Drill, Vec::new())));
        assert!(!speaks_for_cluster(&after(OriginCause::Restore, vec!["other".into()])));
        let mut restored = after(OriginCause::Restore, Vec::new());
        assert!(speaks_for_cluster(&restored));
        restored.other_clusters.push("other".into());
        assert!(!speaks_for_cluster(&restored));
    }
}
