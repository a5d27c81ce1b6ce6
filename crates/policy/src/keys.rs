//! The known condition keys: names, types, and whether they are multi-valued.

use crate::error::Reason;
use crate::kind::Kind;
use crate::rules::{Language, Rules};

/// The type of a condition key's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum KeyType {
    String,
    Bool,
    Numeric,
    Date,
    Arn,
    IpAddress,
}

/// A condition key or, if the name ends in `:` or `/`, a family of keys.
#[derive(Debug, Clone, Copy)]
pub struct ConditionKey {
    /// The name as documented. It is compared without regard to case.
    pub name: &'static str,
    /// The type of the key's values.
    pub kind: KeyType,
    /// Whether a request may have several values for the key.
    pub multi_valued: bool,
}

use KeyType::{Arn, Bool, Date, IpAddress, Numeric, String};

const fn one(name: &'static str, kind: KeyType) -> ConditionKey {
    ConditionKey { name, kind, multi_valued: false }
}

const fn many(name: &'static str) -> ConditionKey {
    ConditionKey { name, kind: String, multi_valued: true }
}

/// The KMS, STS and global condition keys that a version 8 cluster knows.
const CONDITION_KEYS: &[ConditionKey] = &[
    one("kms:BypassPolicyLockoutSafetyCheck", Bool),
    one("kms:CallerAccount", String),
    one("kms:CustomerMasterKeySpec", String),
    one("kms:CustomerMasterKeyUsage", String),
    one("kms:DataKeyPairSpec", String),
    one("kms:EncryptionAlgorithm", String),
    one("kms:EncryptionContext:", String),
    many("kms:EncryptionContextKeys"),
    one("kms:ExpirationModel", String),
    one("kms:GrantConstraintSourceArn", Arn),
    many("kms:GrantConstraintType"),
    one("kms:GrantIsForAWSResource", Bool),
    many("kms:GrantOperations"),
    one("kms:GranteePrincipal", String),
    one("kms:GranteeServicePrincipal", String),
    one("kms:KeyAgreementAlgorithm", String),
    one("kms:KeyOrigin", String),
    one("kms:KeySpec", String),
    one("kms:KeyUsage", String),
    one("kms:MacAlgorithm", String),
    one("kms:MessageType", String),
    one("kms:MultiRegion", Bool),
    one("kms:MultiRegionKeyType", String),
    one("kms:PolicyName", String),
    one("kms:PrimaryRegion", String),
    one("kms:ReEncryptOnSameKey", Bool),
    one("kms:RecipientAttestation:", String),
    one("kms:ReplicaRegion", String),
    one("kms:RequestAlias", String),
    many("kms:ResourceAliases"),
    one("kms:RetiringPrincipal", String),
    one("kms:RetiringServicePrincipal", String),
    one("kms:RotationPeriodInDays", Numeric),
    one("kms:ScheduleKeyDeletionPendingWindowInDays", Numeric),
    one("kms:SigningAlgorithm", String),
    one("kms:TrailingDaysWithoutKeyUsage", Numeric),
    one("kms:ValidTo", Date),
    one("kms:ViaService", String),
    one("kms:WrappingAlgorithm", String),
    one("kms:WrappingKeySpec", String),
    many("aws:CalledVia"),
    one("aws:CalledViaFirst", String),
    one("aws:CalledViaLast", String),
    one("aws:CurrentTime", Date),
    one("aws:EpochTime", Numeric),
    one("aws:FederatedProvider", String),
    one("aws:MultiFactorAuthAge", Numeric),
    one("aws:MultiFactorAuthPresent", Bool),
    one("aws:PrincipalAccount", String),
    one("aws:PrincipalArn", Arn),
    one("aws:PrincipalIsAWSService", Bool),
    one("aws:PrincipalOrgID", String),
    many("aws:PrincipalOrgPaths"),
    one("aws:PrincipalServiceName", String),
    many("aws:PrincipalServiceNamesList"),
    one("aws:PrincipalTag/", String),
    one("aws:PrincipalType", String),
    one("aws:RequestedRegion", String),
    one("aws:RequestTag/", String),
    one("aws:ResourceAccount", String),
    one("aws:ResourceOrgID", String),
    many("aws:ResourceOrgPaths"),
    one("aws:ResourceTag/", String),
    one("aws:SecureTransport", Bool),
    one("aws:SourceAccount", String),
    one("aws:SourceArn", Arn),
    one("aws:SourceIdentity", String),
    one("aws:SourceIp", IpAddress),
    one("aws:SourceOrgID", String),
    many("aws:SourceOrgPaths"),
    one("aws:SourceVpc", String),
    one("aws:SourceVpcArn", Arn),
    one("aws:SourceVpce", String),
    many("aws:TagKeys"),
    one("aws:TokenIssueTime", Date),
    one("aws:UserAgent", String),
    one("aws:ViaAWSService", Bool),
    one("aws:VpceAccount", String),
    one("aws:VpceOrgID", String),
    many("aws:VpceOrgPaths"),
    one("aws:VpcSourceIp", IpAddress),
    one("aws:referer", String),
    one("aws:userid", String),
    one("aws:username", String),
    one("sts:ExternalId", String),
    one("sts:RoleSessionName", String),
    one("sts:SourceIdentity", String),
    many("sts:TransitiveTagKeys"),
];

/// The condition keys that a version 8 cluster does not know.
const LATER_CONDITION_KEYS: &[ConditionKey] = &[
    one("kms:EncapsulationAlgorithm", String),
    one("aws:AssumedRoot", Bool),
    one("aws:CalledViaAWSMCP", String),
    one("aws:ChatbotSourceArn", Arn),
    one("aws:Ec2InstanceSourcePrivateIPv4", IpAddress),
    one("aws:Ec2InstanceSourceVpc", String),
    one("aws:IsMcpServiceAction", Bool),
    one("aws:SignInSessionArn", Arn),
    one("aws:ViaAWSMCPService", Bool),
    one("sts:AWSServiceName", String),
    one("sts:DurationSeconds", Numeric),
    many("sts:IdentityTokenAudience"),
    one("sts:RequestContext/", String),
    many("sts:RequestContextProviders"),
    one("sts:RoleAuthorizedByIdp", Bool),
    one("sts:SigningAlgorithm", String),
    one("sts:TaskPolicyArn", Arn),
];

/// Looks up a known KMS, STS or global condition key.
pub fn condition_key(name: &str) -> Option<&'static ConditionKey> {
    CONDITION_KEYS.iter().chain(LATER_CONDITION_KEYS).find(|key| key.matches_name(name))
}

impl ConditionKey {
    fn matches_name(&self, name: &str) -> bool {
        let Self { name: known, .. } = self;
        let family = known.ends_with([':', '/']);
        let start = name.get(..known.len());
        start.is_some_and(|start| start.eq_ignore_ascii_case(known))
            && (name.len() > known.len()) == family
    }
}

/// Validates the name of a condition key. Keys of other services are accepted, but are never set.
/// Unknown KMS and global keys (and STS keys in a trust policy) are rejected, because a typo would
/// make a negated condition always true. An OIDC issuer used as the prefix may contain a path.
pub(crate) fn check(language: Language, name: &str) -> Result<(), Reason> {
    let Language { kind, rules, .. } = language;
    let bad = || Reason::text("a condition key", name);
    let (service, rest) = name.split_once(':').ok_or_else(bad)?;
    let well_formed = !service.is_empty()
        && !rest.is_empty()
        && service.bytes().all(|b| {
            let issuer = (kind == Kind::Trust || rules == Rules::Current) && b == b'/';
            b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_') || issuer
        });
    let services = ["kms", "aws", "sts"];
    let services = if kind == Kind::Trust { &services[..] } else { &services[..2] };
    let ours = services.iter().any(|ours| service.eq_ignore_ascii_case(ours));
    let known = || match rules {
        Rules::Current => condition_key(name).is_some(),
        Rules::Version8 => CONDITION_KEYS.iter().any(|key| key.matches_name(name)),
    };
    if well_formed && (!ours || known()) { Ok(()) } else { Err(bad()) }
}

/// Whether `Null` treats this key as absent when it has its default value.
pub(crate) fn null_ignores_default(name: &str) -> bool {
    ["kms:BypassPolicyLockoutSafetyCheck", "kms:ExpirationModel"]
        .iter()
        .any(|key| key.eq_ignore_ascii_case(name))
}

/// Whether the key is in a single-valued family for which `ForAllValues` is rejected.
pub(crate) fn refuses_for_all(name: &str) -> bool {
    ["kms:EncryptionContext:", "aws:RequestTag/"].iter().any(|family| {
        name.get(..family.len()).is_some_and(|start| start.eq_ignore_ascii_case(family))
    })
}
