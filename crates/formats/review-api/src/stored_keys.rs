//! Stored keys and the certificates of KMIP clients: the lists, and the changes that commands make.

use keystead_types::json_operation::JsonService;
use keystead_types::json_operations;
use serde_json::Value;

use crate::messages;

/// The changes are no part of the review API. They are signed for the service `kms`, because some call it.
pub const CHANGE_SERVICE: JsonService = JsonService {
    target_prefix: "KeysteadStoredKeys.",
    signing_name: "kms",
    event_source: "stored-keys.keystead",
};

messages! {
    pub struct ListStoredKeys {
        /// An id, an ARN or an alias.
        pub key_id: String,
        pub marker: String,
    }

    pub struct StoredKeyPage {
        /// How many stored keys the key has, including the destroyed ones that can be restored.
        pub count: u64,
        /// The live ones, and then the destroyed ones, each newest first.
        pub stored_keys: Vec<StoredKey>,
        pub next_marker: Option<String>,
    }

    pub struct StoredKey {
        pub id: String,
        pub names: Vec<String>,
        /// A type of KMIP, such as `SymmetricKey`, or `KvVersion`.
        pub kind: String,
        pub bits: Option<i32>,
        /// A state of KMIP. A version in KV is `Active`, `Hidden` or `Destroyed`.
        pub state: String,
        pub created: u64,
        /// For a destroyed key: until when it can be restored.
        pub restorable_until: Option<u64>,
    }

    pub struct ListKmipCertificates {}

    pub struct KmipCertificates {
        pub certificates: Vec<KmipCertificate>,
        /// The periods in which uses may be missing.
        pub gaps: Vec<String>,
    }

    pub struct KmipCertificate {
        pub fingerprint: String,
        pub role_name: String,
        pub key_arn: String,
        pub subject: String,
        pub enrolled: u64,
        /// `None` if only the fingerprint was enrolled.
        pub expires: Option<u64>,
        pub last_used: Option<u64>,
    }
}

json_operations! {
    pub const CHANGES of CHANGE_SERVICE;
    EnrolKmipCertificate -> Value: Change;
    RemoveKmipCertificate -> Value: Change;
    CreateKvMount -> Value: Change;
    CheckKvMount -> Value: Check;
    DestroyStoredKey -> Value: StoredKeyChange;
    RestoreStoredKey -> Value: StoredKeyChange;
    ImportStoredKey -> Value: StoredKeyChange;
}

/// Defines the inputs of changes. All their members are texts.
macro_rules! changes {
    ($($(#[$doc:meta])* $name:ident { $($(#[$member_doc:meta])* $member:ident,)* })*) => {$(
        $(#[$doc])*
        #[derive(Default, serde::Serialize, serde::Deserialize)]
        #[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
        pub struct $name {
            $($(#[$member_doc])* pub $member: String,)*
        }
    )*};
}

changes! {
    /// Returns `Fingerprint`, and `IsServed`: whether this node has a KMIP listener for the account.
    EnrolKmipCertificate {
        role_name,
        key_arn,
        /// DER in base64. Give either this or the next.
        certificate,
        fingerprint,
    }
    RemoveKmipCertificate { fingerprint, }
    /// Returns `IsNew`.
    CreateKvMount { name, key_arn, }
    /// Fails as `CreateKvMount` would, and changes nothing. An empty `KeyArn` stands for a new key.
    CheckKvMount { name, key_arn, }
    /// Returns `HasChanged` and `SharesName`, like the next.
    DestroyStoredKey { key_arn, id, }
    RestoreStoredKey { key_arn, id, }
    /// Returns `IsNew`, `SharesName` and `HasOtherAttributes`.
    ImportStoredKey {
        key_arn,
        /// A structure in TTLV and base64, with the fields of the responses to Get and to Get Attributes.
        object,
    }
}
