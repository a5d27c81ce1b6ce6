//! The AWS managed policies that apply to Keystead's services. Every account can attach them, but
//! cannot change them.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use keystead_types::{AccountId, IamPath, PolicyId, PolicyName, UnixMillis};

use crate::model::{ManagedPolicy, Policy, PolicyVersion};

/// From this cluster version, the policy `SecurityAudit` exists.
pub(crate) const SECURITY_AUDIT_VERSION: u32 = 12;
pub(crate) const SECURITY_AUDIT: &str = "SecurityAudit";

/// A policy as AWS publishes it in its "AWS Managed Policy Reference".
struct PublishedPolicy {
    name: &'static str,
    id: &'static str,
    /// The creation time, in seconds since 1970.
    created_secs: u64,
    updated_secs: u64,
    version: u32,
    description: &'static str,
    document: &'static str,
}

/// The supported policies, ordered by name.
const PUBLISHED_POLICIES: &[PublishedPolicy] = &[
    PublishedPolicy {
        name: "AdministratorAccess",
        id: "ANPAIWMBCKSKIEE64ZLYK",
        created_secs: 1_423_247_986,
        updated_secs: 1_423_247_986,
        version: 1,
        description: "Provides full access to AWS services and resources.",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ { "Effect" : "Allow", "Action" : "*", "Resource" : "*" } ]
}"#,
    },
    PublishedPolicy {
        name: "AWSKeyManagementServicePowerUser",
        id: "ANPAJNPP7PPPPMJRV2SA4",
        created_secs: 1_423_248_020,
        updated_secs: 1_488_848_111,
        version: 2,
        description: "Provides access to AWS Key Management Service (KMS).",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ {
    "Effect" : "Allow",
    "Action" : [
      "kms:CreateAlias", "kms:CreateKey", "kms:DeleteAlias", "kms:Describe*", "kms:GenerateRandom",
      "kms:Get*", "kms:List*", "kms:TagResource", "kms:UntagResource",
      "iam:ListGroups", "iam:ListRoles", "iam:ListUsers"
    ],
    "Resource" : "*"
  } ]
}"#,
    },
    PublishedPolicy {
        name: "IAMFullAccess",
        id: "ANPAI7XKCFMBPM3QQRRVQ",
        created_secs: 1_423_248_038,
        updated_secs: 1_561_146_060,
        version: 2,
        description: "Provides full access to IAM via the AWS Management Console.",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ {
    "Effect" : "Allow",
    "Action" : [
      "iam:*", "organizations:DescribeAccount", "organizations:DescribeOrganization",
      "organizations:DescribeOrganizationalUnit", "organizations:DescribePolicy",
      "organizations:ListChildren", "organizations:ListParents",
      "organizations:ListPoliciesForTarget", "organizations:ListRoots",
      "organizations:ListPolicies", "organizations:ListTargetsForPolicy"
    ],
    "Resource" : "*"
  } ]
}"#,
    },
    PublishedPolicy {
        name: "IAMReadOnlyAccess",
        id: "ANPAJKSO7NDY4T57MWDSQ",
        created_secs: 1_423_248_039,
        updated_secs: 1_516_907_487,
        version: 4,
        description: "Provides read only access to IAM via the AWS Management Console.",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ {
    "Effect" : "Allow",
    "Action" : [
      "iam:GenerateCredentialReport", "iam:GenerateServiceLastAccessedDetails", "iam:Get*",
      "iam:List*", "iam:SimulateCustomPolicy", "iam:SimulatePrincipalPolicy"
    ],
    "Resource" : "*"
  } ]
}"#,
    },
    PublishedPolicy {
        name: "PowerUserAccess",
        id: "ANPAJYRXTHIB4FOVS3ZXS",
        created_secs: 1_423_247_987,
        updated_secs: 1_688_681_040,
        version: 5,
        description: "Provides full access to AWS services and resources, but does not allow \
                      management of Users and groups.",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ {
    "Effect" : "Allow",
    "NotAction" : [ "iam:*", "organizations:*", "account:*" ],
    "Resource" : "*"
  }, {
    "Effect" : "Allow",
    "Action" : [
      "account:GetAccountInformation", "account:GetPrimaryEmail", "account:ListRegions",
      "iam:CreateServiceLinkedRole", "iam:DeleteServiceLinkedRole", "iam:ListRoles",
      "organizations:DescribeOrganization"
    ],
    "Resource" : "*"
  } ]
}"#,
    },
    // Of AWS's actions, this has those of our services. It adds what the console reads.
    PublishedPolicy {
        name: SECURITY_AUDIT,
        id: "ANPAIX2T3QCXHR2OGGCTO",
        created_secs: 1_423_248_060,
        updated_secs: 1_757_095_440,
        version: 55,
        description: "The security audit template grants access to read security configuration \
                      metadata. It is useful for software that audits the configuration of an AWS \
                      account.",
        document: r#"{
  "Version" : "2012-10-17",
  "Statement" : [ {
    "Effect" : "Allow",
    "Action" : [
      "cloudtrail:LookupEvents",
      "iam:GenerateCredentialReport", "iam:GenerateServiceLastAccessedDetails", "iam:Get*",
      "iam:List*", "iam:SimulateCustomPolicy", "iam:SimulatePrincipalPolicy",
      "keystead:ExplainAccess", "keystead:ListKeyAccess", "keystead:ListPrincipals",
      "keystead:ListReachableKeys",
      "kms:Describe*", "kms:Get*", "kms:List*",
      "tag:GetResources"
    ],
    "Resource" : "*"
  } ]
}"#,
    },
];

static POLICIES: LazyLock<Vec<Arc<ManagedPolicy>>> = LazyLock::new(|| {
    PUBLISHED_POLICIES.iter().filter_map(PublishedPolicy::to_managed_policy).collect()
});

/// Returns the AWS managed policies that all members of a cluster know, ordered by name, ignoring case.
pub(crate) fn all(cluster_version: u32) -> impl Iterator<Item = &'static Arc<ManagedPolicy>> {
    let has_security_audit = cluster_version >= SECURITY_AUDIT_VERSION;
    POLICIES.iter().filter(move |one| has_security_audit || one.name.as_str() != SECURITY_AUDIT)
}

pub(crate) fn by_id(id: &PolicyId) -> Option<&'static Arc<ManagedPolicy>> {
    POLICIES.iter().find(|policy| policy.id == *id)
}

/// Returns the policy with this name, ignoring case.
pub(crate) fn by_name(
    name: &PolicyName,
    cluster_version: u32,
) -> Option<&'static Arc<ManagedPolicy>> {
    all(cluster_version).find(|policy| policy.name.case_folded() == name.case_folded())
}

impl PublishedPolicy {
    fn to_managed_policy(&self) -> Option<Arc<ManagedPolicy>> {
        let [created, updated] =
            [self.created_secs, self.updated_secs].map(|at| UnixMillis(at * 1000));
        let policy = Arc::new(Policy::new(self.document, BTreeMap::new()));
        Some(Arc::new(ManagedPolicy {
            id: self.id.parse().ok()?,
            account: AccountId::AWS,
            path: IamPath::default(),
            name: self.name.parse().ok()?,
            description: self.description.into(),
            created,
            updated,
            versions: vec![PolicyVersion { number: self.version, policy, created: updated }],
            default_version: self.version,
            highest_version_used: self.version,
            tags: BTreeMap::new(),
            rights_removed_at: 0,
        }))
    }
}
