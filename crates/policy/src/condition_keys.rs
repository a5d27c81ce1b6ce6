//! The known condition keys: names, types, and whether they are multi-valued.

use crate::error::Reason;
use crate::kind::Kind;
use crate::rules::{ParseOptions, RulesVersion};

/// The type of a condition key's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConditionValueType {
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
    pub value_type: ConditionValueType,
    pub multi_valued: bool,
}

use ConditionValueType::{Arn, Bool, Date, IpAddress, Numeric, String};

const fn single_valued(name: &'static str, value_type: ConditionValueType) -> ConditionKey {
    ConditionKey { name, value_type, multi_valued: false }
}

const fn multi_valued(name: &'static str) -> ConditionKey {
    ConditionKey { name, value_type: String, multi_valued: true }
}

/// The KMS, STS and global condition keys that are known at cluster version 8.
const VERSION8_KEYS: &[ConditionKey] = &[
    single_valued("kms:BypassPolicyLockoutSafetyCheck", Bool),
    single_valued("kms:CallerAccount", String),
    single_valued("kms:CustomerMasterKeySpec", String),
    single_valued("kms:CustomerMasterKeyUsage", String),
    single_valued("kms:DataKeyPairSpec", String),
    single_valued("kms:EncryptionAlgorithm", String),
    single_valued("kms:EncryptionContext:", String),
    multi_valued("kms:EncryptionContextKeys"),
    single_valued("kms:ExpirationModel", String),
    single_valued("kms:GrantConstraintSourceArn", Arn),
    multi_valued("kms:GrantConstraintType"),
    single_valued("kms:GrantIsForAWSResource", Bool),
    multi_valued("kms:GrantOperations"),
    single_valued("kms:GranteePrincipal", String),
    single_valued("kms:GranteeServicePrincipal", String),
    single_valued("kms:KeyAgreementAlgorithm", String),
    single_valued("kms:KeyOrigin", String),
    single_valued("kms:KeySpec", String),
    single_valued("kms:KeyUsage", String),
    single_valued("kms:MacAlgorithm", String),
    single_valued("kms:MessageType", String),
    single_valued("kms:MultiRegion", Bool),
    single_valued("kms:MultiRegionKeyType", String),
    single_valued("kms:PolicyName", String),
    single_valued("kms:PrimaryRegion", String),
    single_valued("kms:ReEncryptOnSameKey", Bool),
    single_valued("kms:RecipientAttestation:", String),
    single_valued("kms:ReplicaRegion", String),
    single_valued("kms:RequestAlias", String),
    multi_valued("kms:ResourceAliases"),
    single_valued("kms:RetiringPrincipal", String),
    single_valued("kms:RetiringServicePrincipal", String),
    single_valued("kms:RotationPeriodInDays", Numeric),
    single_valued("kms:ScheduleKeyDeletionPendingWindowInDays", Numeric),
    single_valued("kms:SigningAlgorithm", String),
    single_valued("kms:TrailingDaysWithoutKeyUsage", Numeric),
    single_valued("kms:ValidTo", Date),
    single_valued("kms:ViaService", String),
    single_valued("kms:WrappingAlgorithm", String),
    single_valued("kms:WrappingKeySpec", String),
    multi_valued("aws:CalledVia"),
    single_valued("aws:CalledViaFirst", String),
    single_valued("aws:CalledViaLast", String),
    single_valued("aws:CurrentTime", Date),
    single_valued("aws:EpochTime", Numeric),
    single_valued("aws:FederatedProvider", String),
    single_valued("aws:MultiFactorAuthAge", Numeric),
    single_valued("aws:MultiFactorAuthPresent", Bool),
    single_valued("aws:PrincipalAccount", String),
    single_valued("aws:PrincipalArn", Arn),
    single_valued("aws:PrincipalIsAWSService", Bool),
    single_valued("aws:PrincipalOrgID", String),
    multi_valued("aws:PrincipalOrgPaths"),
    single_valued("aws:PrincipalServiceName", String),
    multi_valued("aws:PrincipalServiceNamesList"),
    single_valued("aws:PrincipalTag/", String),
    single_valued("aws:PrincipalType", String),
    single_valued("aws:RequestedRegion", String),
    single_valued("aws:RequestTag/", String),
    single_valued("aws:ResourceAccount", String),
    single_valued("aws:ResourceOrgID", String),
    multi_valued("aws:ResourceOrgPaths"),
    single_valued("aws:ResourceTag/", String),
    single_valued("aws:SecureTransport", Bool),
    single_valued("aws:SourceAccount", String),
    single_valued("aws:SourceArn", Arn),
    single_valued("aws:SourceIdentity", String),
    single_valued("aws:SourceIp", IpAddress),
    single_valued("aws:SourceOrgID", String),
    multi_valued("aws:SourceOrgPaths"),
    single_valued("aws:SourceVpc", String),
    single_valued("aws:SourceVpcArn", Arn),
    single_valued("aws:SourceVpce", String),
    multi_valued("aws:TagKeys"),
    single_valued("aws:TokenIssueTime", Date),
    single_valued("aws:UserAgent", String),
    single_valued("aws:ViaAWSService", Bool),
    single_valued("aws:VpceAccount", String),
    single_valued("aws:VpceOrgID", String),
    multi_valued("aws:VpceOrgPaths"),
    single_valued("aws:VpcSourceIp", IpAddress),
    single_valued("aws:referer", String),
    single_valued("aws:userid", String),
    single_valued("aws:username", String),
    single_valued("sts:ExternalId", String),
    single_valued("sts:RoleSessionName", String),
    single_valued("sts:SourceIdentity", String),
    multi_valued("sts:TransitiveTagKeys"),
];

/// The condition keys that were added after cluster version 8.
const POST_VERSION8_KEYS: &[ConditionKey] = &[
    single_valued("kms:EncapsulationAlgorithm", String),
    single_valued("aws:AssumedRoot", Bool),
    single_valued("aws:CalledViaAWSMCP", String),
    single_valued("aws:ChatbotSourceArn", Arn),
    single_valued("aws:Ec2InstanceSourcePrivateIPv4", IpAddress),
    single_valued("aws:Ec2InstanceSourceVpc", String),
    single_valued("aws:IsMcpServiceAction", Bool),
    single_valued("aws:SignInSessionArn", Arn),
    single_valued("aws:ViaAWSMCPService", Bool),
    single_valued("sts:AWSServiceName", String),
    single_valued("sts:DurationSeconds", Numeric),
    multi_valued("sts:IdentityTokenAudience"),
    single_valued("sts:RequestContext/", String),
    multi_valued("sts:RequestContextProviders"),
    single_valued("sts:RoleAuthorizedByIdp", Bool),
    single_valued("sts:SigningAlgorithm", String),
    single_valued("sts:TaskPolicyArn", Arn),
];

/// Looks up a known KMS, STS or global condition key.
pub fn condition_key(name: &str) -> Option<&'static ConditionKey> {
    VERSION8_KEYS.iter().chain(POST_VERSION8_KEYS).find(|key| key.matches_name(name))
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
/// make a negated condition always true. The part before `:` may be an OIDC issuer with a path.
pub(crate) fn check_name(language: ParseOptions, name: &str) -> Result<(), Reason> {
    let ParseOptions { kind, rules, .. } = language;
    let bad = || Reason::invalid_text("a condition key", name);
    let (service, rest) = name.split_once(':').ok_or_else(bad)?;
    let well_formed = !service.is_empty()
        && !rest.is_empty()
        && service.bytes().all(|b| {
            let issuer = (kind == Kind::Trust || rules == RulesVersion::Current) && b == b'/';
            b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_') || issuer
        });
    let services = ["kms", "aws", "sts"];
    let services = if kind == Kind::Trust { &services[..] } else { &services[..2] };
    let ours = services.iter().any(|ours| service.eq_ignore_ascii_case(ours));
    let known = || match rules {
        RulesVersion::Current => condition_key(name).is_some(),
        RulesVersion::Version8 => VERSION8_KEYS.iter().any(|key| key.matches_name(name)),
    };
    if well_formed && (!ours || known()) { Ok(()) } else { Err(bad()) }
}

/// Whether the `Null` operator treats this key as absent if the request left it to its default.
pub(crate) fn default_counts_as_null(name: &str) -> bool {
    ["kms:BypassPolicyLockoutSafetyCheck", "kms:ExpirationModel"]
        .iter()
        .any(|key| key.eq_ignore_ascii_case(name))
}

/// Whether a key policy must not use `ForAllValues` with this key, as that is overly permissive.
pub(crate) fn rejects_for_all_values(name: &str) -> bool {
    ["kms:EncryptionContext:", "aws:RequestTag/"].iter().any(|family| {
        name.get(..family.len()).is_some_and(|start| start.eq_ignore_ascii_case(family))
    })
}
