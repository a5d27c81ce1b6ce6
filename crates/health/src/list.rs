//! The one list of health conditions.

use crate::condition::{Scope, Severity, conditions};

conditions! {
    // Whether a node serves.

    /// The node waits for a seal.
    Sealed: Critical, Member, "docs/recover/sealed-node.md";

    // Members that heal, and disks that hang.

    // The setup that members share.

    /// A member's settings differ from those of its cluster.
    SettingsDiffer: Warning, Member, "docs/operate/shared-settings.md#when-members-differ";
    /// The cluster had a setting that none of its present machines has, as after a restore.
    SettingsLost: Warning, Member, "docs/operate/shared-settings.md#when-members-differ";

    // The certificates of nodes, operators and CAs.

    /// A certificate that the node serves expires soon, or has expired.
    CertificateExpires: Warning, Member, "docs/recover/expired-certificate.md";
    /// A CA that the node uses expires soon, or has expired.
    CaExpires: Warning, Member, "docs/operate/monitoring.md#expiry";

    // The space of the audit trail.

    /// At its rate of growth, the disk of the trail or of the data is full within two months.
    DiskFillsUp: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out";
    /// The node drops undelivered audit records for space, or will within two months.
    AuditRecordsAtRisk: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out";
    /// Within two months, the trail reaches the size limit at which the node stops.
    AuditLimitNears: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out";
    /// The node may not drop undelivered audit records when its disk is full.
    DropForSpaceOff: Advice, Member, "docs/audit/audit-storage.md#the-floor-of-free-space";

    // Clients and gateways.

    // What else expires.

    /// Imported key material expires soon.
    KeyMaterialExpires: Warning, Cluster, "docs/use/keys.md#import-key-material";
}
