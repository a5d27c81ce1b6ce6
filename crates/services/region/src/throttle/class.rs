//! Request classes. Each class has its own quota.

use keystead_types::KeySpec;

macro_rules! classes {
    ($($(#[$meaning:meta])* $name:ident = $text:literal, $default:literal;)+) => {
        /// A group of requests that share a quota, as in AWS: by operation, or by type of key.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Class {
            $($(#[$meaning])* $name,)+
        }

        impl Class {
            pub const ALL: &'static [Self] = &[$(Self::$name),+];
            pub const COUNT: usize = Self::ALL.len();

            /// Returns the name of the class in the configuration and in metrics.
            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text,)+ }
            }

            /// Returns the default quota in requests per second.
            pub fn default_rate(self) -> u32 {
                match self { $(Self::$name => $default,)+ }
            }
        }
    };
}

// The defaults for cryptography and reads are ten times AWS's quotas in most Regions. AWS allows
// other operations only tens of requests per second, because its implementation calls many
// services. Here, those operations may use a node's full capacity.
classes! {
    /// Cryptography with symmetric and HMAC keys, and random bytes.
    Symmetric = "symmetric", 100_000;
    /// Cryptography with RSA keys.
    Rsa = "rsa", 10_000;
    /// Cryptography with elliptic curves.
    Ecc = "ecc", 10_000;
    /// Cryptography with ML-DSA keys.
    MlDsa = "ml_dsa", 10_000;
    /// Cryptography with ML-KEM keys.
    MlKem = "ml_kem", 10_000;
    /// Data key pairs other than RSA: elliptic curves and ML-KEM.
    EccKeyPairs = "ecc_key_pairs", 1_000;
    /// RSA data key pairs of 2048 bits.
    Rsa2048KeyPairs = "rsa_2048_key_pairs", 200;
    /// RSA data key pairs of 3072 bits.
    Rsa3072KeyPairs = "rsa_3072_key_pairs", 100;
    /// RSA data key pairs of 4096 bits.
    Rsa4096KeyPairs = "rsa_4096_key_pairs", 100;
    /// DescribeKey, GetPublicKey, ListResourceTags.
    Describe = "describe", 20_000;
    /// GetKeyPolicy, GetKeyRotationStatus.
    Policies = "policies", 10_000;
    /// ListAliases, ListKeys.
    Lists = "lists", 5_000;
    /// ListGrants, ListKeyPolicies, ListKeyRotations, ListRetirableGrants.
    KeyLists = "key_lists", 5_000;
    /// CreateGrant, RetireGrant, RevokeGrant.
    Grants = "grants", 20_000;
    /// DeleteAlias, PutKeyPolicy, ScheduleKeyDeletion and others, which AWS allows tens per second.
    Changes = "changes", 20_000;
    /// TagResource.
    Tags = "tags", 20_000;
    /// GetParametersForImport, which generates an RSA key.
    ImportParameters = "import_parameters", 100;
    /// Everything else: CreateKey, CreateAlias, DisableKey, …
    Keys = "keys", 20_000;
    /// IAM and STS.
    Iam = "iam", 20_000;
}

impl Class {
    /// Returns the class of a request. For a cryptographic operation, the specs of its `keys`
    /// decide. For a data key pair, the requested spec `pair` decides.
    pub fn for_request(
        operation: &str,
        keys: impl Iterator<Item = KeySpec>,
        pair: Option<KeySpec>,
    ) -> Self {
        let by_request = || match pair {
            Some(KeySpec::Rsa2048) => Self::Rsa2048KeyPairs,
            Some(KeySpec::Rsa3072) => Self::Rsa3072KeyPairs,
            Some(KeySpec::Rsa4096) => Self::Rsa4096KeyPairs,
            Some(_) => Self::EccKeyPairs,
            None => {
                // ReEncrypt has two keys. An asymmetric key decides, as it costs more.
                let mut classes = keys.map(Self::for_key_spec);
                classes.find(|class| *class != Self::Symmetric).unwrap_or(Self::Symmetric)
            }
        };
        Self::for_operation(operation).unwrap_or_else(by_request)
    }

    /// Returns the class of an operation, or `None` if the class depends on the request.
    pub fn for_operation(operation: &str) -> Option<Self> {
        let class = match operation {
            "GenerateDataKeyPair"
            | "GenerateDataKeyPairWithoutPlaintext"
            | "Encrypt"
            | "Decrypt"
            | "ReEncrypt"
            | "GenerateDataKey"
            | "GenerateMac"
            | "GenerateDataKeyWithoutPlaintext"
            | "GenerateRandom"
            | "VerifyMac"
            | "Sign"
            | "Verify"
            | "DeriveSharedSecret"
            | "Encapsulate"
            | "Decapsulate" => return None,
            "DescribeKey" | "GetPublicKey" | "ListResourceTags" => Self::Describe,
            "GetKeyPolicy" | "GetKeyRotationStatus" => Self::Policies,
            "ListAliases" | "ListKeys" => Self::Lists,
            "ListGrants" | "ListKeyPolicies" | "ListKeyRotations" | "ListRetirableGrants" => {
                Self::KeyLists
            }
            "CreateGrant" | "RetireGrant" | "RevokeGrant" => Self::Grants,
            "DeleteAlias"
            | "DeleteImportedKeyMaterial"
            | "EnableKeyRotation"
            | "ImportKeyMaterial"
            | "PutKeyPolicy"
            | "ScheduleKeyDeletion" => Self::Changes,
            "TagResource" => Self::Tags,
            "GetParametersForImport" => Self::ImportParameters,
            _ => Self::Keys,
        };
        Some(class)
    }

    fn for_key_spec(spec: KeySpec) -> Self {
        use KeySpec as Spec;
        match spec {
            Spec::SymmetricDefault
            | Spec::Hmac224
            | Spec::Hmac256
            | Spec::Hmac384
            | Spec::Hmac512 => Self::Symmetric,
            Spec::Rsa2048 | Spec::Rsa3072 | Spec::Rsa4096 => Self::Rsa,
            Spec::MlDsa44 | Spec::MlDsa65 | Spec::MlDsa87 => Self::MlDsa,
            Spec::MlKem512 | Spec::MlKem768 | Spec::MlKem1024 => Self::MlKem,
            _ => Self::Ecc,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_operation_gets_the_quota_of_keys_by_oversight() {
        let intended = [
            "CancelKeyDeletion",
            "ConnectCustomKeyStore",
            "CreateAlias",
            "CreateCustomKeyStore",
            "CreateKey",
            "DeleteCustomKeyStore",
            "DescribeCustomKeyStores",
            "DisableKey",
            "DisableKeyRotation",
            "DisconnectCustomKeyStore",
            "EnableKey",
            "GetKeyLastUsage",
            "ReplicateKey",
            "RotateKeyOnDemand",
            "UntagResource",
            "UpdateAlias",
            "UpdateCustomKeyStore",
            "UpdateKeyDescription",
            "UpdatePrimaryRegion",
        ];
        for name in keystead_api::kms_operations().iter().map(|operation| operation.name) {
            assert_eq!(
                Class::for_operation(name) == Some(Class::Keys),
                intended.contains(&name),
                "give {name} a class in `Class::for_operation`, or add it to this test"
            );
        }
    }
}
