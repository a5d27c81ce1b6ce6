//! The messages of the review API, which has what the console needs beyond AWS's API.
//!
//! They travel as JSON. Times are milliseconds since the epoch.
#![forbid(unsafe_code)]

mod access;
pub mod credentials;
mod health;
mod inventory;
mod keys;
mod principals;
pub mod sign_in;
pub mod stored_keys;

use keystead_types::json_operation::JsonService;
use keystead_types::json_operations;

pub use access::*;
pub use health::*;
pub use inventory::*;
pub use keys::*;
pub use principals::*;
use sign_in::{AssumableRoles, ListRolesForWebIdentity};
use stored_keys::{KmipCertificates, ListKmipCertificates, ListStoredKeys, StoredKeyPage};

pub const SERVICE: JsonService = JsonService {
    target_prefix: "Keystead.",
    signing_name: "keystead",
    event_source: "review.keystead",
};
/// With this header, a request changes a key policy or an inline policy only if it has this version.
pub const IF_POLICY_HEADER: &str = "x-keystead-if-policy";

json_operations! {
    /// The reviews, which operators can ask for too.
    pub const OPERATIONS of SERVICE;
    GetCaller -> Caller: Read;
    SearchKeys -> KeyPage: Read;
    GetKeyDetails -> FoundKey: Read;
    ListKeyAliases -> KeyAliases: Read;
    ListKeyAccess -> KeyAccess: LongRead;
    ListKeyUsePolicies -> KeyUsePolicies: Read;
    ExplainAccess -> Explanation: LongRead;
    PreviewKeyPolicy -> Preview: LongRead;
    PreviewKeyChange -> Preview: LongRead;
    ListPrincipals -> Principals: Read;
    ListReachableKeys -> ReachableKeys: LongRead;
    ListInventory -> InventoryPage: LongRead;
    ListUnusedAccess -> UnusedAccessPage: LongRead;
    GetNodeHealth -> NodeHealth: Read;
    GetClusterHealth -> serde_json::Value: Read;
    ListStoredKeys -> StoredKeyPage: Read;
    ListKmipCertificates -> KmipCertificates: Read;
}

json_operations! {
    /// The operations that have a caller or rights of another kind.
    pub const SPECIAL_OPERATIONS of SERVICE;
    RehearseKey -> Rehearsed: Read;
    ListRolesForWebIdentity -> AssumableRoles: Check;
}

/// The IAM actions of the operations that reveal more than AWS's API.
pub mod action {
    use keystead_policy::{Action, action};

    pub const LIST_KEY_ACCESS: Action = action!("keystead:ListKeyAccess");
    pub const EXPLAIN_ACCESS: Action = action!("keystead:ExplainAccess");
    pub const PREVIEW_KEY_POLICY: Action = action!("keystead:PreviewKeyPolicy");
    pub const LIST_PRINCIPALS: Action = action!("keystead:ListPrincipals");
    pub const GET_CLUSTER_HEALTH: Action = action!("keystead:GetClusterHealth");
    pub const LIST_REACHABLE_KEYS: Action = action!("keystead:ListReachableKeys");
}

/// Defines structs whose members have AWS's spelling in JSON, and may be absent.
macro_rules! messages {
    ($($item:item)*) => {$(
        #[derive(Debug, Clone, Default, PartialEq, serde::Serialize, serde::Deserialize)]
        #[serde(default, rename_all = "PascalCase")]
        $item
    )*};
}
pub(crate) use messages;
