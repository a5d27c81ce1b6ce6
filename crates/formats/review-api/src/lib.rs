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

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use access::*;
pub use health::*;
pub use inventory::*;
pub use keys::*;
pub use principals::*;
use stored_keys::{KmipCertificates, ListKmipCertificates, ListStoredKeys, StoredKeyPage};

/// The service's name in signatures and IAM actions.
pub const SERVICE: &str = "keystead";
pub const TARGET_PREFIX: &str = "Keystead.";
pub const EVENT_SOURCE: &str = "review.keystead";
/// With this header, a request changes a key policy or an inline policy only if it has this version.
pub const IF_POLICY_HEADER: &str = "x-keystead-if-policy";

/// The input of an operation.
pub trait Operation: Serialize + DeserializeOwned {
    const NAME: &'static str;
    type Output: Serialize + DeserializeOwned;
}

macro_rules! operations {
    ($($input:ident -> $output:ty,)*) => {
        $(impl Operation for $input {
            const NAME: &'static str = stringify!($input);
            type Output = $output;
        })*
        pub const OPERATIONS: &[&str] = &[$(stringify!($input)),*];
    };
}

operations! {
    GetCaller -> Caller,
    SearchKeys -> KeyPage,
    GetKeyDetails -> FoundKey,
    ListKeyAccess -> KeyAccess,
    ExplainAccess -> Explanation,
    PreviewKeyPolicy -> Preview,
    PreviewKeyChange -> Preview,
    ListPrincipals -> Principals,
    ListReachableKeys -> ReachableKeys,
    ListInventory -> InventoryPage,
    ListUnusedAccess -> UnusedAccessPage,
    GetNodeHealth -> NodeHealth,
    GetClusterHealth -> serde_json::Value,
    ListStoredKeys -> StoredKeyPage,
    ListKmipCertificates -> KmipCertificates,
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
