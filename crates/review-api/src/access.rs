//! Who may use a key, and why.
//!
//! A list of conditions has sentences that begin with "if" or "denied if". They are about what only a
//! request can tell, such as its encryption context. An empty list means "always".

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PrincipalKind {
    Root,
    #[default]
    User,
    Role,
    /// One session of a role, or a federated user.
    Session,
    Service,
    /// Another account, or one of its principals. That account must allow the action too.
    Foreign,
    /// Every account that the policy does not name.
    Anyone,
}

crate::messages! {
    pub struct ListKeyAccess {
        /// An id or an ARN.
        pub key_id: String,
    }

    pub struct KeyAccess {
        pub principals: Vec<PrincipalAccess>,
        /// False if the time ran out before all principals were evaluated.
        pub is_complete: bool,
    }

    pub struct PrincipalAccess {
        pub principal: String,
        pub kind: PrincipalKind,
        /// When a user or a role was created. Earlier records of its ARN are of another.
        pub created: u64,
        /// Of a role: the account's users and roles that may assume it, and whom else it trusts.
        pub assumed_by: Vec<String>,
        pub rights: Vec<Right>,
    }

    pub struct Right {
        pub actions: Vec<String>,
        /// The statements and grants that together allow the actions.
        pub allowed_by: Vec<String>,
        pub conditions: Vec<String>,
    }

    pub struct ExplainAccess {
        pub key_id: String,
        pub principal: String,
        pub action: String,
        /// Condition keys and their values.
        pub context: Vec<(String, String)>,
    }

    pub struct Explanation {
        pub is_allowed: bool,
        pub reason: String,
        /// Whether a statement denies the action, and if so, whether it is in the key policy.
        pub denied_by_key_policy: Option<bool>,
        /// Not empty if other values of the request could change the answer.
        pub conditions: Vec<String>,
        pub others: Vec<OtherStatement>,
        pub notes: Vec<String>,
    }

    /// A statement or a grant that did not decide.
    pub struct OtherStatement {
        pub name: String,
        pub denies: bool,
        /// Why it does not apply; absent if it does.
        pub mismatch: Option<String>,
    }

    pub struct PreviewKeyPolicy {
        pub key_id: String,
        pub policy: String,
    }

    pub struct Preview {
        /// If this is set, the other members are empty.
        pub mistake: Option<Mistake>,
        /// Whether the caller could not change the policy again.
        pub locks_out: bool,
        /// The actions in the policy that do not exist.
        pub unknown_actions: Vec<String>,
        pub changes: Vec<AccessChange>,
        pub is_complete: bool,
    }

    pub struct Mistake {
        pub message: String,
        /// Counted from 1.
        pub line: Option<usize>,
    }

    pub struct AccessChange {
        pub principal: String,
        pub kind: PrincipalKind,
        /// When a user or a role was created. Earlier records of its ARN are of another.
        pub created: u64,
        pub actions: Vec<String>,
        /// The conditions under which the actions are allowed; absent if they never are.
        pub before: Option<Vec<String>>,
        pub after: Option<Vec<String>>,
    }
}
