//! The DNS names in node certificates, which identify the members of a cluster.

use keystead_types::{ClusterId, Incarnation, NodeId};
use rustls::pki_types::CertificateDer;

/// A reserved domain, for which no public CA issues certificates.
pub(crate) const DNS_SUFFIX: &str = "keystead.internal";

/// One incarnation of a cluster. Only nodes of the same incarnation accept each other as members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterIdentity {
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
}

impl ClusterIdentity {
    /// The DNS names in the certificate of a node.
    pub fn dns_names(self, node: NodeId) -> Vec<String> {
        let mut names = vec![self.node_dns_name(node), self.incarnation_member_dns_name()];
        if self.incarnation != Incarnation::FIRST {
            names.push(member_dns_name(self.cluster));
        }
        names
    }

    pub(crate) fn node_dns_name(self, node: NodeId) -> String {
        format!("n-{node}.{}", self.dns_suffix())
    }

    pub(crate) fn incarnation_member_dns_name(self) -> String {
        format!("member.{}", self.dns_suffix())
    }

    fn dns_suffix(self) -> String {
        match self.incarnation {
            Incarnation::FIRST => cluster_dns_suffix(self.cluster),
            later => format!("{later}.{}", cluster_dns_suffix(self.cluster)),
        }
    }

    /// Returns the node id in a certificate, if it names exactly one node of this incarnation.
    pub(crate) fn node_id_of(self, certificate: &CertificateDer<'_>) -> Option<NodeId> {
        let names = node_dns_labels(certificate, &self.dns_suffix())?;
        match names.as_slice() {
            [id] => parse_node_id(id),
            _ => None,
        }
    }

    /// Returns the incarnation in a certificate, if it names exactly one node of this cluster.
    pub(crate) fn incarnation_of(self, certificate: &CertificateDer<'_>) -> Option<Incarnation> {
        let [labels] = &node_dns_labels(certificate, &cluster_dns_suffix(self.cluster))?[..] else {
            return None;
        };
        match labels.split_once('.') {
            Some((_, incarnation)) => u64::from_str_radix(incarnation, 16).ok().map(Incarnation),
            None => Some(Incarnation::FIRST),
        }
    }
}

/// Returns the DNS name by which other Regions identify members of this cluster.
pub fn member_dns_name(cluster: ClusterId) -> String {
    format!("member.{}", cluster_dns_suffix(cluster))
}

pub(crate) fn cluster_dns_suffix(cluster: ClusterId) -> String {
    format!("{cluster}.{DNS_SUFFIX}")
}

/// Returns the `<label>` of each DNS name `n-<label>.<suffix>` in a certificate.
pub(crate) fn node_dns_labels(
    certificate: &CertificateDer<'_>,
    suffix: &str,
) -> Option<Vec<String>> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    let suffix = format!(".{suffix}");
    let names = certificate.valid_dns_names();
    let nodes = names.filter_map(|name| name.strip_suffix(&suffix)?.strip_prefix("n-"));
    Some(nodes.map(str::to_owned).collect())
}

pub(crate) fn parse_node_id(digits: &str) -> Option<NodeId> {
    u64::from_str_radix(digits, 16).ok().map(NodeId)
}

/// Returns the associated data (AAD) that binds an encrypted root key to its receiving node.
pub fn root_key_aad(cluster: ClusterId, node: NodeId) -> Vec<u8> {
    [cluster.bytes(), &node.0.to_be_bytes()[..]].concat()
}
