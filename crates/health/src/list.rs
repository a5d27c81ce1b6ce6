//! The one list of health conditions.

use crate::condition::{Scope, Severity, conditions};

conditions! {
    // Whether a node serves.

    /// The node waits for a seal.
    Sealed: Critical, Member, "docs/recover/sealed-node.md";

    // Members that heal, and disks that hang.

    // The setup that members share.

    // The certificates of nodes, operators and CAs.

    /// A certificate that the node serves expires soon, or has expired.
    CertificateExpires: Warning, Member, "docs/recover/expired-certificate.md";
    /// A CA that the node uses expires soon, or has expired.
    CaExpires: Warning, Member, "docs/operate/monitoring.md#expiry";

    // The space of the audit trail.

    // Clients and gateways.

    // What else expires.

    /// Imported key material expires soon.
    KeyMaterialExpires: Warning, Cluster, "docs/use/keys.md#import-key-material";
}
