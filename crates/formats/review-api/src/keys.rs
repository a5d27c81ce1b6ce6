//! Keys. A member is absent if the caller lacks the action of AWS's operation that returns it.

/// How long before imported key material expires the console and the report warn: 30 days.
pub const MATERIAL_NOTICE_MS: u64 = 30 * 24 * 60 * 60 * 1000;

/// Keys whose time the caller may not see come last.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum KeyOrder {
    #[default]
    Alias,
    Newest,
    Oldest,
    LastUsed,
    LongestUnused,
}

crate::messages! {
    pub struct SearchKeys {
        /// A key id, a key ARN or the start of an alias. If it is none of these: a part of an alias,
        /// a description or a tag.
        pub text: String,
        pub state: String,
        pub usage: String,
        pub marker: String,
        pub order: KeyOrder,
        /// Only the keys that the caller may describe. A node of release 0.6.0 or earlier ignores this.
        pub only_own: bool,
    }

    pub struct KeyPage {
        pub keys: Vec<KeySummary>,
        /// A page that is not full may have one too.
        pub next_marker: Option<String>,
        /// A node before 0.4.0 knows only the order by alias.
        pub order: KeyOrder,
        /// Set if the node could not sort all keys that match: how many it sorted.
        pub sorted_only: Option<usize>,
        /// Whether `only_own` has left out a key.
        pub has_other_keys: bool,
    }

    pub struct KeySummary {
        pub id: String,
        pub arn: String,
        pub aliases: Option<Vec<String>>,
        pub metadata: Option<KeyMetadata>,
        pub rotation: Option<Rotation>,
        pub last_use: Option<LastUse>,
        /// Whether the key policy opens the key to every account. Only a search and the details of a
        /// key tell, and only to a caller who may read the policy.
        pub is_public: bool,
    }

    pub struct KeyMetadata {
        pub description: String,
        pub state: String,
        pub spec: String,
        pub usage: String,
        pub origin: String,
        pub manager: String,
        pub created: u64,
        pub deletion_date: Option<u64>,
        /// When imported key material expires next.
        pub material_expiry: Option<u64>,
        /// Of a multi-Region key: the primary Region, and then those of the replicas.
        pub regions: Vec<String>,
    }

    /// Both members are absent while automatic rotation is off.
    pub struct Rotation {
        pub period_days: Option<u32>,
        pub next: Option<u64>,
    }

    /// The time is absent if no use is known.
    pub struct LastUse {
        pub time: Option<u64>,
        pub operation: String,
        /// Why a later use may be missing.
        pub gaps: Vec<String>,
    }

    pub struct ListKeyAliases {
        pub key_ids: Vec<String>,
    }

    pub struct KeyAliases {
        /// The present aliases of the account's own keys, by key id. Empty without kms:ListAliases.
        pub aliases: std::collections::BTreeMap<String, Vec<String>>,
    }

    pub struct GetKeyDetails {
        /// An id, an ARN or an alias.
        pub key_id: String,
    }

    pub struct FoundKey {
        /// Absent if there is no such key, or the caller may not describe it.
        pub key: Option<KeyDetails>,
    }

    pub struct KeyDetails {
        pub summary: KeySummary,
        pub policy: Option<KeyPolicy>,
        pub tags: Option<Vec<(String, String)>>,
        pub grants: Option<Grants>,
        /// The times of the latest rotations, newest first.
        pub rotations: Option<Vec<u64>>,
        /// How many versions came from Vault, if any did.
        pub vault_versions: Option<usize>,
        /// How many of those versions are retired, if any are.
        pub retired_versions: Option<usize>,
        /// All versions, oldest first, if the key has more than one.
        pub versions: Option<Vec<KeyVersion>>,
        /// The first stored keys, if the key has any.
        pub stored_keys: Option<crate::stored_keys::StoredKeyPage>,
        /// The caller's actions on the key, in requests without optional parameters.
        pub allowed: Vec<String>,
        /// The caller's further uses of the key, which need a parameter such as an encryption context.
        /// Absent for a key of another account, and from a node of release 0.6.0 or earlier.
        pub conditional_uses: Option<Vec<String>>,
    }

    pub struct KeyVersion {
        pub number: usize,
        pub material_id: String,
        pub created: u64,
        pub is_retired: bool,
    }

    pub struct KeyPolicy {
        pub text: String,
        pub version: String,
        /// The principals in the text that do not exist in this Region, so that no new policy may name
        /// them. A node of release 0.6.0 or earlier lists none.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub missing_principals: Vec<String>,
    }

    pub struct Grants {
        pub count: usize,
        pub first: Vec<Grant>,
    }

    pub struct Grant {
        pub id: String,
        pub name: String,
        pub grantee: String,
        pub is_grantee_deleted: bool,
        pub operations: Vec<String>,
        pub constraint: Option<String>,
        pub created: u64,
    }
}

crate::messages! {
    /// Asks whether the caller could set up a key with these calls of KMS. It changes nothing.
    pub struct RehearseKey {
        /// The input of CreateKey.
        pub create: Option<serde_json::Value>,
        /// The key to change, if none is created.
        pub key_id: String,
        pub changes: Vec<KeyChange>,
    }

    pub struct KeyChange {
        pub operation: String,
        /// Lacks the id of the key.
        pub input: serde_json::Value,
    }

    pub struct Rehearsed {
        /// The first call that would fail.
        pub refusal: Option<Refusal>,
        /// If the key would be created: for how many keys the account's quota has room now.
        pub room_for_keys: Option<usize>,
    }

    pub struct Refusal {
        pub operation: String,
        pub code: String,
        pub message: String,
    }
}

impl KeySummary {
    /// Returns the Regions of the related keys. Each of those has its own policy, state and uses.
    pub fn other_regions(&self) -> Vec<&str> {
        let all = self.metadata.iter().flat_map(|about| &about.regions).map(String::as_str);
        all.filter(|region| self.arn.split(':').nth(3) != Some(*region)).collect()
    }
}

impl KeyChange {
    pub fn new(operation: &str, input: serde_json::Value) -> Self {
        Self { operation: operation.to_owned(), input }
    }

    pub fn input_for(&self, key_id: &str) -> serde_json::Value {
        let member = if self.operation == "CreateAlias" { "TargetKeyId" } else { "KeyId" };
        let mut input = self.input.as_object().cloned().unwrap_or_default();
        input.insert(member.to_owned(), key_id.into());
        input.into()
    }
}
