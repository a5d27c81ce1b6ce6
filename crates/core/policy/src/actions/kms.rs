//! The actions of the service `kms`.

use keystead_types::KeyUsage::{EncapsulateDecapsulate, EncryptDecrypt, KeyAgreement, SignVerify};

use super::declaration::FurtherAccess::*;
use super::declaration::Keys::*;
use super::declaration::Protocol::*;
use super::declaration::ResourceType::*;
use super::declaration::{Declaration, KeyAccess, declare, on_key};

pub(super) const ACTIONS: &[Declaration] = &[
    on_key("kms:Encrypt", KeyAccess::Use, &[AwsJson, Grpc, Transit, Kv, Kmip, Kubernetes])
        .only(Usage(EncryptDecrypt)),
    on_key("kms:Decrypt", KeyAccess::Use, &[AwsJson, Grpc, Transit, Kv, Kmip, Kubernetes])
        .only(Usage(EncryptDecrypt)),
    on_key("kms:ReEncryptFrom", KeyAccess::Use, &[AwsJson, Grpc, Transit])
        .only(Usage(EncryptDecrypt)),
    on_key("kms:ReEncryptTo", KeyAccess::Use, &[AwsJson, Grpc, Transit])
        .only(Usage(EncryptDecrypt)),
    on_key("kms:GenerateDataKey", KeyAccess::Use, &[AwsJson, Grpc, Transit, Kmip]).only(Symmetric),
    on_key("kms:GenerateDataKeyWithoutPlaintext", KeyAccess::Use, &[AwsJson, Grpc, Transit])
        .only(Symmetric),
    on_key("kms:GenerateDataKeyPair", KeyAccess::Use, &[AwsJson, Grpc, Kmip]).only(Symmetric),
    on_key("kms:GenerateDataKeyPairWithoutPlaintext", KeyAccess::Use, &[AwsJson, Grpc])
        .only(Symmetric),
    on_key("kms:Sign", KeyAccess::Use, &[AwsJson, Grpc, Transit, Tang]).only(Usage(SignVerify)),
    on_key("kms:Verify", KeyAccess::Use, &[AwsJson, Grpc, Transit]).only(Usage(SignVerify)),
    on_key("kms:GenerateMac", KeyAccess::Use, &[AwsJson, Grpc, Transit, Xks]).only(ForMacs),
    on_key("kms:VerifyMac", KeyAccess::Use, &[AwsJson, Grpc, Transit]).only(ForMacs),
    on_key("kms:DeriveSharedSecret", KeyAccess::Use, &[AwsJson, Grpc, Tang])
        .only(Usage(KeyAgreement)),
    on_key("kms:Encapsulate", KeyAccess::Use, &[AwsJson, Grpc]).only(Usage(EncapsulateDecapsulate)),
    on_key("kms:Decapsulate", KeyAccess::Use, &[AwsJson, Grpc]).only(Usage(EncapsulateDecapsulate)),
    on_key("kms:GetPublicKey", KeyAccess::Read, &[AwsJson, Grpc, Transit, Tang])
        .only(WithPublicKey),
    on_key("kms:DescribeKey", KeyAccess::Read, &[AwsJson, Grpc, Transit, Xks]),
    on_key("kms:GetKeyLastUsage", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:GetKeyPolicy", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:GetKeyRotationStatus", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:GetParametersForImport", KeyAccess::Read, &[AwsJson, Grpc, Transit]),
    on_key("kms:ListGrants", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:ListKeyPolicies", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:ListKeyRotations", KeyAccess::Read, &[AwsJson, Grpc]),
    on_key("kms:ListResourceTags", KeyAccess::Read, &[AwsJson, Grpc, Tang]),
    on_key("kms:PutKeyPolicy", KeyAccess::Manage, &[AwsJson, Grpc]).gives(Allows),
    on_key("kms:CreateGrant", KeyAccess::Manage, &[AwsJson, Grpc]).gives(Grants),
    on_key("kms:ReplicateKey", KeyAccess::Manage, &[AwsJson, Grpc]).gives(Replicates),
    on_key("kms:TagResource", KeyAccess::Manage, &[AwsJson, Grpc, Transit])
        .on(&[Key, Account])
        .gives(Relabels),
    on_key("kms:UntagResource", KeyAccess::Manage, &[AwsJson, Grpc]).gives(Relabels),
    on_key("kms:CreateAlias", KeyAccess::Manage, &[AwsJson, Grpc, Transit])
        .on(&[Key, Alias])
        .gives(ChangesAliases),
    on_key("kms:UpdateAlias", KeyAccess::Manage, &[AwsJson, Grpc])
        .on(&[Key, Alias])
        .gives(ChangesAliases),
    on_key("kms:DeleteAlias", KeyAccess::Manage, &[AwsJson, Grpc, Transit])
        .on(&[Key, Alias])
        .gives(ChangesAliases),
    on_key("kms:CancelKeyDeletion", KeyAccess::Manage, &[AwsJson, Grpc]),
    on_key("kms:DeleteImportedKeyMaterial", KeyAccess::Manage, &[AwsJson, Grpc]),
    on_key("kms:DisableKey", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:DisableKeyRotation", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:EnableKey", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:EnableKeyRotation", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:ImportKeyMaterial", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:RevokeGrant", KeyAccess::Manage, &[AwsJson, Grpc]),
    on_key("kms:RotateKeyOnDemand", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:ScheduleKeyDeletion", KeyAccess::Manage, &[AwsJson, Grpc, Transit]),
    on_key("kms:UpdateKeyDescription", KeyAccess::Manage, &[AwsJson, Grpc]),
    on_key("kms:UpdatePrimaryRegion", KeyAccess::Manage, &[AwsJson, Grpc]),
    on_key("kms:AddVaultVersions", KeyAccess::Manage, &[Transit]).only(WithVaultVersions),
    on_key("kms:ChooseEncryptionVersion", KeyAccess::Manage, &[Transit]).only(Symmetric),
    on_key("kms:ListStoredKeys", KeyAccess::Read, &[AwsJson, Kv, Kmip]).only(WithStoredKeys),
    on_key("kms:CreateStoredKey", KeyAccess::StoredKeys, &[AwsJson, Kv, Kmip]),
    on_key("kms:UpdateStoredKey", KeyAccess::StoredKeys, &[AwsJson, Kmip]),
    on_key("kms:DestroyStoredKey", KeyAccess::StoredKeys, &[AwsJson, Kv, Kmip]),
    on_key("kms:RestoreStoredKey", KeyAccess::StoredKeys, &[AwsJson]),
    on_key("kms:HideStoredKey", KeyAccess::StoredKeys, &[Kv]),
    on_key("kms:ImportKvVersion", KeyAccess::StoredKeys, &[Kv]),
    declare("kms:RetireGrant", &[Key], &[AwsJson, Grpc]),
    declare("kms:PublishKey", &[Alias], &[AwsJson, Grpc]),
    declare("kms:ManageTransitMounts", &[Account], &[AwsJson, Transit]),
    declare("kms:CreateKey", &[Account], &[AwsJson, Grpc, Transit]),
    declare("kms:GenerateRandom", &[Account], &[AwsJson, Grpc, Transit]),
    declare("kms:ListAliases", &[Account], &[AwsJson, Grpc, Transit]),
    declare("kms:ListKeys", &[Account], &[AwsJson, Grpc]),
    declare("kms:ListRetirableGrants", &[Account], &[AwsJson, Grpc]),
    declare("kms:ConnectCustomKeyStore", &[Account], &[AwsJson, Grpc]),
    declare("kms:CreateCustomKeyStore", &[Account], &[AwsJson, Grpc]),
    declare("kms:DeleteCustomKeyStore", &[Account], &[AwsJson, Grpc]),
    declare("kms:DescribeCustomKeyStores", &[Account], &[AwsJson, Grpc]),
    declare("kms:DisconnectCustomKeyStore", &[Account], &[AwsJson, Grpc]),
    declare("kms:UpdateCustomKeyStore", &[Account], &[AwsJson, Grpc]),
];
