//! The declarations of all condition keys.

use super::declaration::ConditionValueType::{Arn, Bool, Date, IpAddress, Numeric, String};
use super::declaration::PossibleValues::*;
use super::declaration::Source::*;
use super::declaration::{ConditionKey, multi_valued, optional, required, single_valued};
use crate::action;
use crate::actions::Action;

/// The actions for stored keys have an encryption context too, with only the id of the stored key.
const WITH_CONTEXT: &[Action] = &[
    action!("kms:Encrypt"),
    action!("kms:Decrypt"),
    action!("kms:ReEncryptFrom"),
    action!("kms:ReEncryptTo"),
    action!("kms:GenerateDataKey"),
    action!("kms:GenerateDataKeyWithoutPlaintext"),
    action!("kms:ChooseEncryptionVersion"),
    action!("kms:GenerateDataKeyPair"),
    action!("kms:GenerateDataKeyPairWithoutPlaintext"),
    action!("kms:CreateGrant"),
    action!("kms:RetireGrant"),
];
const OF_ROLE_SESSIONS: &[Action] = &[
    action!("sts:AssumeRole"),
    action!("sts:AssumeRoleWithWebIdentity"),
    action!("sts:TagSession"),
    action!("sts:SetSourceIdentity"),
];

/// The KMS, STS and global condition keys that are known at cluster version 8.
pub(super) const VERSION8_KEYS: &[ConditionKey] = &[
    single_valued(
        "kms:BypassPolicyLockoutSafetyCheck",
        Bool,
        Parameter(required(Flag), &[action!("kms:PutKeyPolicy"), action!("kms:CreateKey")]),
    ),
    single_valued("kms:CallerAccount", String, Principal),
    single_valued("kms:CustomerMasterKeySpec", String, Resource),
    single_valued("kms:CustomerMasterKeyUsage", String, Resource),
    single_valued(
        "kms:DataKeyPairSpec",
        String,
        Parameter(
            required(KeyPairSpecs),
            &[
                action!("kms:GenerateDataKeyPair"),
                action!("kms:GenerateDataKeyPairWithoutPlaintext"),
            ],
        ),
    ),
    single_valued(
        "kms:EncryptionAlgorithm",
        String,
        Parameter(
            required(AlgorithmsOfKey),
            &[
                action!("kms:Encrypt"),
                action!("kms:Decrypt"),
                action!("kms:ReEncryptFrom"),
                action!("kms:ReEncryptTo"),
                action!("kms:GenerateDataKey"),
                action!("kms:GenerateDataKeyWithoutPlaintext"),
                action!("kms:ChooseEncryptionVersion"),
                action!("kms:GenerateDataKeyPair"),
                action!("kms:GenerateDataKeyPairWithoutPlaintext"),
            ],
        ),
    ),
    single_valued(
        "kms:EncryptionContext:",
        String,
        Parameter(optional(EncryptionContext), WITH_CONTEXT),
    ),
    multi_valued("kms:EncryptionContextKeys", Parameter(optional(EncryptionContext), WITH_CONTEXT)),
    single_valued(
        "kms:ExpirationModel",
        String,
        Parameter(
            required(OneOf(&["KEY_MATERIAL_EXPIRES", "KEY_MATERIAL_DOES_NOT_EXPIRE"])),
            &[action!("kms:ImportKeyMaterial")],
        ),
    ),
    single_valued(
        "kms:GrantConstraintSourceArn",
        Arn,
        Parameter(optional(Text), &[action!("kms:CreateGrant")]),
    ),
    multi_valued(
        "kms:GrantConstraintType",
        Parameter(
            optional(OneOf(&["EncryptionContextSubset", "EncryptionContextEquals", "SourceArn"])),
            &[action!("kms:CreateGrant"), action!("kms:RetireGrant")],
        ),
    ),
    single_valued(
        "kms:GrantIsForAWSResource",
        Bool,
        Parameter(
            required(Always("false")),
            &[action!("kms:CreateGrant"), action!("kms:ListGrants"), action!("kms:RevokeGrant")],
        ),
    ),
    multi_valued(
        "kms:GrantOperations",
        Parameter(required(GrantOperations), &[action!("kms:CreateGrant")]),
    ),
    single_valued(
        "kms:GranteePrincipal",
        String,
        Parameter(optional(Text), &[action!("kms:CreateGrant")]),
    ),
    single_valued(
        "kms:GranteeServicePrincipal",
        String,
        Parameter(optional(Text), &[action!("kms:CreateGrant")]),
    ),
    single_valued(
        "kms:KeyAgreementAlgorithm",
        String,
        Parameter(required(AlgorithmsOfKey), &[action!("kms:DeriveSharedSecret")]),
    ),
    single_valued("kms:KeyOrigin", String, Resource),
    single_valued("kms:KeySpec", String, Resource),
    single_valued("kms:KeyUsage", String, Resource),
    single_valued(
        "kms:MacAlgorithm",
        String,
        Parameter(required(MacAlgorithms), &[action!("kms:GenerateMac"), action!("kms:VerifyMac")]),
    ),
    single_valued(
        "kms:MessageType",
        String,
        Parameter(required(MessageTypes), &[action!("kms:Sign"), action!("kms:Verify")]),
    ),
    single_valued("kms:MultiRegion", Bool, Resource),
    single_valued("kms:MultiRegionKeyType", String, Resource),
    single_valued(
        "kms:PolicyName",
        String,
        Parameter(
            required(Always("default")),
            &[action!("kms:GetKeyPolicy"), action!("kms:PutKeyPolicy")],
        ),
    ),
    single_valued(
        "kms:PrimaryRegion",
        String,
        Parameter(required(Text), &[action!("kms:UpdatePrimaryRegion")]),
    ),
    single_valued(
        "kms:ReEncryptOnSameKey",
        Bool,
        Parameter(required(Flag), &[action!("kms:ReEncryptFrom"), action!("kms:ReEncryptTo")]),
    ),
    single_valued(
        "kms:RecipientAttestation:",
        String,
        Parameter(
            optional(Text),
            &[
                action!("kms:Decrypt"),
                action!("kms:GenerateDataKey"),
                action!("kms:GenerateDataKeyPair"),
                action!("kms:DeriveSharedSecret"),
                action!("kms:GenerateRandom"),
            ],
        ),
    ),
    single_valued(
        "kms:ReplicaRegion",
        String,
        Parameter(required(Text), &[action!("kms:ReplicateKey"), action!("kms:CreateKey")]),
    ),
    single_valued("kms:RequestAlias", String, RequestedAlias),
    multi_valued("kms:ResourceAliases", Resource),
    single_valued(
        "kms:RetiringPrincipal",
        String,
        Parameter(optional(Text), &[action!("kms:CreateGrant")]),
    ),
    single_valued(
        "kms:RetiringServicePrincipal",
        String,
        Parameter(optional(Text), &[action!("kms:CreateGrant")]),
    ),
    single_valued(
        "kms:RotationPeriodInDays",
        Numeric,
        Parameter(required(Between(1, 2560)), &[action!("kms:EnableKeyRotation")]),
    ),
    single_valued(
        "kms:ScheduleKeyDeletionPendingWindowInDays",
        Numeric,
        Parameter(required(Between(7, 30)), &[action!("kms:ScheduleKeyDeletion")]),
    ),
    single_valued(
        "kms:SigningAlgorithm",
        String,
        Parameter(required(AlgorithmsOfKey), &[action!("kms:Sign"), action!("kms:Verify")]),
    ),
    single_valued(
        "kms:TrailingDaysWithoutKeyUsage",
        Numeric,
        Parameter(
            optional(Number),
            &[action!("kms:DisableKey"), action!("kms:ScheduleKeyDeletion")],
        ),
    ),
    single_valued(
        "kms:ValidTo",
        Date,
        Parameter(optional(SecondsFromNow), &[action!("kms:ImportKeyMaterial")]),
    ),
    single_valued("kms:ViaService", String, Credentials),
    single_valued(
        "kms:WrappingAlgorithm",
        String,
        Parameter(
            required(OneOf(&[
                "RSAES_OAEP_SHA_256",
                "RSAES_OAEP_SHA_1",
                "RSA_AES_KEY_WRAP_SHA_256",
                "RSA_AES_KEY_WRAP_SHA_1",
            ])),
            &[action!("kms:GetParametersForImport")],
        ),
    ),
    single_valued(
        "kms:WrappingKeySpec",
        String,
        Parameter(
            required(OneOf(&["RSA_2048", "RSA_3072", "RSA_4096"])),
            &[action!("kms:GetParametersForImport")],
        ),
    ),
    multi_valued("aws:CalledVia", Credentials),
    single_valued("aws:CalledViaFirst", String, Credentials),
    single_valued("aws:CalledViaLast", String, Credentials),
    single_valued("aws:CurrentTime", Date, Request(required(TimeFromNow))),
    single_valued("aws:EpochTime", Numeric, Request(required(SecondsFromNow))),
    single_valued("aws:FederatedProvider", String, Credentials),
    single_valued("aws:MultiFactorAuthAge", Numeric, Never),
    single_valued("aws:MultiFactorAuthPresent", Bool, Credentials),
    single_valued("aws:PrincipalAccount", String, Principal),
    single_valued("aws:PrincipalArn", Arn, Principal),
    single_valued("aws:PrincipalIsAWSService", Bool, Principal),
    single_valued("aws:PrincipalOrgID", String, Never),
    multi_valued("aws:PrincipalOrgPaths", Never),
    single_valued("aws:PrincipalServiceName", String, Principal),
    multi_valued("aws:PrincipalServiceNamesList", Principal),
    single_valued("aws:PrincipalTag/", String, Principal),
    single_valued("aws:PrincipalType", String, Principal),
    single_valued("aws:RequestedRegion", String, Resource),
    single_valued("aws:RequestTag/", String, Tags),
    single_valued("aws:ResourceAccount", String, Resource),
    single_valued("aws:ResourceOrgID", String, Never),
    multi_valued("aws:ResourceOrgPaths", Never),
    single_valued("aws:ResourceTag/", String, Resource),
    single_valued("aws:SecureTransport", Bool, Request(required(OneOf(&["true", "false"])))),
    single_valued("aws:SourceAccount", String, Service),
    single_valued("aws:SourceArn", Arn, Service),
    single_valued("aws:SourceIdentity", String, Credentials),
    single_valued("aws:SourceIp", IpAddress, Request(required(Address))),
    single_valued("aws:SourceOrgID", String, Never),
    multi_valued("aws:SourceOrgPaths", Never),
    single_valued("aws:SourceVpc", String, Never),
    single_valued("aws:SourceVpcArn", Arn, Never),
    single_valued("aws:SourceVpce", String, Never),
    multi_valued("aws:TagKeys", Tags),
    single_valued("aws:TokenIssueTime", Date, Credentials),
    single_valued("aws:UserAgent", String, Request(optional(Text))),
    single_valued("aws:ViaAWSService", Bool, Credentials),
    single_valued("aws:VpceAccount", String, Never),
    single_valued("aws:VpceOrgID", String, Never),
    multi_valued("aws:VpceOrgPaths", Never),
    single_valued("aws:VpcSourceIp", IpAddress, Never),
    single_valued("aws:referer", String, Request(optional(Text))),
    single_valued("aws:userid", String, Principal),
    single_valued("aws:username", String, Principal),
    single_valued("sts:ExternalId", String, Parameter(optional(Text), OF_ROLE_SESSIONS)),
    single_valued("sts:RoleSessionName", String, Parameter(required(Text), OF_ROLE_SESSIONS)),
    single_valued("sts:SourceIdentity", String, Parameter(optional(Text), OF_ROLE_SESSIONS)),
    multi_valued("sts:TransitiveTagKeys", Parameter(optional(Text), OF_ROLE_SESSIONS)),
];

/// The condition keys that were added after cluster version 8.
pub(super) const POST_VERSION8_KEYS: &[ConditionKey] = &[
    single_valued(
        "kms:EncapsulationAlgorithm",
        String,
        Parameter(
            required(AlgorithmsOfKey),
            &[action!("kms:Encapsulate"), action!("kms:Decapsulate")],
        ),
    ),
    single_valued("aws:AssumedRoot", Bool, Never),
    single_valued("aws:CalledViaAWSMCP", String, Never),
    single_valued("aws:ChatbotSourceArn", Arn, Never),
    single_valued("aws:Ec2InstanceSourcePrivateIPv4", IpAddress, Never),
    single_valued("aws:Ec2InstanceSourceVpc", String, Never),
    single_valued("aws:IsMcpServiceAction", Bool, Never),
    single_valued("aws:SignInSessionArn", Arn, Never),
    single_valued("aws:ViaAWSMCPService", Bool, Never),
    single_valued("sts:AWSServiceName", String, Never),
    single_valued("sts:DurationSeconds", Numeric, Never),
    multi_valued("sts:IdentityTokenAudience", Never),
    single_valued("sts:RequestContext/", String, Never),
    multi_valued("sts:RequestContextProviders", Never),
    single_valued("sts:RoleAuthorizedByIdp", Bool, Credentials),
    single_valued("sts:SigningAlgorithm", String, Never),
    single_valued("sts:TaskPolicyArn", Arn, Never),
];

/// The keys of the services whose names the parser does not check. New keys belong here, because the
/// parser runs in `apply`, and must accept what the releases accept.
pub(super) const UNCHECKED_KEYS: &[ConditionKey] = &[
    single_valued(
        "keystead:StoredKeyUse",
        String,
        Parameter(optional(StoredKeyUses), &[action!("kms:Decrypt")]),
    ),
    single_valued("iam:PermissionsBoundary", Arn, Resource),
    single_valued(
        "iam:PolicyARN",
        Arn,
        Parameter(
            optional(Text),
            &[
                action!("iam:AttachUserPolicy"),
                action!("iam:AttachGroupPolicy"),
                action!("iam:AttachRolePolicy"),
                action!("iam:DetachUserPolicy"),
                action!("iam:DetachGroupPolicy"),
                action!("iam:DetachRolePolicy"),
            ],
        ),
    ),
    single_valued("iam:ResourceTag/", String, Resource),
];
