//! What a member still knows about itself when its database cannot be opened.

use std::io;
use std::path::Path;

use keystead_types::{Incarnation, NodeId};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::log::first_watermark;
use crate::membership::cluster_identity::{ClusterIdentity, DNS_SUFFIX, node_dns_labels};
use crate::store::watermark_file::FoundWatermark;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberClaim {
    pub cluster_identity: ClusterIdentity,
    pub node: NodeId,
    pub name: String,
    /// The stored note of what the node has acknowledged. It is empty if that note is lost too.
    pub watermark: Vec<u8>,
    /// The latest landmarks of the log, encoded, and then its last command. Only a clean stop leaves
    /// them. After a rollback, the other members may repeat a log id, but not the random id of a command.
    pub landmarks: Vec<u8>,
}

impl MemberClaim {
    /// Takes the identity from the member's certificate (PEM), which may have expired.
    pub fn read(name: &str, certificate: &[u8], database: &Path) -> io::Result<Self> {
        let (cluster_identity, node) = identity_in(certificate)
            .ok_or_else(|| io::Error::other("the certificate names no node"))?;
        let (watermark, landmarks) = match FoundWatermark::read(database)? {
            FoundWatermark::Lost => (Vec::new(), Vec::new()),
            FoundWatermark::Blank => (first_watermark(), Vec::new()),
            FoundWatermark::MaybeOld(watermark) => (watermark, Vec::new()),
            FoundWatermark::Final { watermark, landmarks } => (watermark, landmarks),
        };
        Ok(Self { cluster_identity, node, name: name.to_owned(), watermark, landmarks })
    }
}

fn identity_in(pem: &[u8]) -> Option<(ClusterIdentity, NodeId)> {
    let certificate = CertificateDer::from_pem_slice(pem).ok()?;
    let labels = node_dns_labels(&certificate, DNS_SUFFIX)?.pop()?;
    let cluster = labels.rsplit('.').next()?.parse().ok()?;
    let first = ClusterIdentity { cluster, incarnation: Incarnation::FIRST };
    let identity = ClusterIdentity { cluster, incarnation: first.incarnation_of(&certificate)? };
    Some((identity, identity.node_id_of(&certificate)?))
}

#[cfg(test)]
mod tests {
    use keystead_types::ClusterId;

    use super::*;

    #[test]
    fn the_certificate_names_the_node_and_its_timeline() {
        for incarnation in [Incarnation::FIRST, Incarnation(0xab)] {
            let identity = ClusterIdentity { cluster: ClusterId::new([7; 16]), incarnation };
            let made = rcgen::generate_simple_self_signed(identity.dns_names(NodeId(5))).unwrap();
            assert_eq!(identity_in(made.cert.pem().as_bytes()), Some((identity, NodeId(5))));
        }
        assert_eq!(identity_in(&[0; 100]), None);
    }
}
