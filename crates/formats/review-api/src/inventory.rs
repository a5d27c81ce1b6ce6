//! What auditors ask about all keys of an account. Each operation returns the keys in the order of
//! their ids, a page at a time.

use crate::access::PrincipalKind;
use crate::keys::KeySummary;

crate::messages! {
    pub struct ListInventory {
        pub marker: String,
    }

    pub struct InventoryPage {
        pub keys: Vec<InventoryKey>,
        pub next_marker: Option<String>,
        /// How many keys the account has, without the AWS managed ones.
        pub total: usize,
        /// What this page may lack, as sentences.
        pub gaps: Vec<String>,
    }

    /// A member is absent if the caller may not see it.
    pub struct InventoryKey {
        pub summary: KeySummary,
        pub tags: Option<Vec<(String, String)>>,
        pub material: Option<CurrentMaterial>,
        /// Whether a gap of the page may hide a use after the last known one.
        pub may_be_used_later: bool,
        pub outsiders: Option<Vec<Outsider>>,
        /// Whether the time ran out before the roles that other accounts can assume were found.
        pub lacks_roles: bool,
        /// Also absent from a node of release 0.5.0, which does not set the next member either.
        pub stored_keys: Option<StoredKeysInUse>,
        pub hides_stored_keys: bool,
    }

    pub struct StoredKeysInUse {
        /// Includes the destroyed ones that can be restored.
        pub count: u64,
        /// When the oldest one was stored that its client has not taken out of use.
        pub oldest: Option<u64>,
    }

    pub struct CurrentMaterial {
        /// Absent while the key has no key material.
        pub created: Option<u64>,
        /// Of a key for signatures or MACs: the creation of the oldest version that still makes them.
        pub oldest_in_use: Option<u64>,
    }

    /// Another account, one of its principals or a service that may use a key or give itself its use.
    pub struct Outsider {
        /// An ARN, the name of a service, or `*` for every account.
        pub principal: String,
        /// The role of the key's account that it must assume first.
        pub role: Option<String>,
        pub has_conditions: bool,
    }

    pub struct ListUnusedAccess {
        /// The start of the period.
        pub since: u64,
        pub marker: String,
        /// Also lists the principals that have used a key, with the actions that they have not used.
        pub by_action: bool,
    }

    pub struct UnusedAccessPage {
        /// As in the request. Release 0.5.0 ignores that member.
        pub by_action: bool,
        /// Only the keys with unused permissions.
        pub keys: Vec<UnusedAccess>,
        /// The ARNs of the keys whose principals the caller may not see.
        pub hidden_keys: Vec<String>,
        /// How many keys this page has looked at, and how many the account has.
        pub examined: usize,
        pub total: usize,
        pub next_marker: Option<String>,
    }

    pub struct UnusedAccess {
        pub key: KeySummary,
        pub principals: Vec<IdlePrincipal>,
        /// Where the counts do not reach. With any of these, a principal may have used the key.
        pub gaps: Vec<String>,
    }

    pub struct IdlePrincipal {
        pub principal: String,
        pub kind: PrincipalKind,
        /// The cryptographic operations that it may call, and has not called.
        pub actions: Vec<String>,
        pub has_conditions: bool,
        /// The start of the period, or else the later creation of the key or the principal.
        pub idle_since: u64,
        /// Why a call that the counts have may be this principal's.
        pub doubt: Option<String>,
    }
}
