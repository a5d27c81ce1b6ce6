//! Keystead's own actions, and those of STS, CloudTrail and the tagging API.

use super::declaration::FurtherAccess::*;
use super::declaration::Protocol::*;
use super::declaration::ResourceType::*;
use super::declaration::WithoutIam::*;
use super::declaration::{Declaration, declare, own};

pub(super) const ACTIONS: &[Declaration] = &[
    own("keystead:ListKeyAccess", &[Key], &[AwsJson], Given),
    own("keystead:ExplainAccess", &[Key], &[AwsJson], Given),
    own("keystead:PreviewKeyPolicy", &[Key], &[AwsJson], Given),
    own("keystead:ListReachableKeys", &[Account, Key], &[AwsJson], Given),
    own("keystead:ListPrincipals", &[Account], &[AwsJson], Given),
    own("keystead:GetClusterHealth", &[Account], &[AwsJson], Given),
    // Power users have managed KMIP clients since 0.5.0. An enrolment also needs `iam:PassRole`.
    own("keystead:RemoveKmipCertificate", &[Account], &[AwsJson], Given),
    own("keystead:EnrolKmipCertificate", &[Account], &[AwsJson], Given).gives(Enrols),
    own("keystead:RevokeCredentials", &[Account], &[AwsJson], Withheld),
    own("keystead:ReadmitPerson", &[Account], &[AwsJson], Withheld),
    declare("sts:AssumeRole", &[Role], &[AwsQuery, Grpc, Transit, Kmip]),
    declare("sts:AssumeRoleWithWebIdentity", &[Role], &[AwsQuery, Grpc, Transit]),
    declare("sts:SetSourceIdentity", &[Role], &[AwsQuery, Grpc, Transit]),
    declare("sts:TagSession", &[Role, FederatedUser], &[AwsQuery, Grpc, Transit]),
    declare("sts:GetFederationToken", &[FederatedUser], &[AwsQuery, Grpc]),
    declare("sts:GetAccessKeyInfo", &[Account], &[AwsQuery, Grpc]),
    declare("sts:DecodeAuthorizationMessage", &[Account], &[AwsQuery, Grpc]),
    declare("cloudtrail:LookupEvents", &[Account], &[AwsJson]),
    declare("cloudtrail:DescribeTrails", &[Account], &[AwsJson]),
    declare("cloudtrail:ListPublicKeys", &[Account], &[AwsJson]),
    // These three also need `cloudtrail:DescribeTrails`.
    declare("cloudtrail:GetTrailStatus", &[Account], &[AwsJson]),
    declare("cloudtrail:GetEventSelectors", &[Account], &[AwsJson]),
    declare("cloudtrail:ListTags", &[Account], &[AwsJson]),
    declare("tag:GetResources", &[Account], &[AwsJson]),
    // These two also need `kms:TagResource` or `kms:UntagResource` on each key.
    declare("tag:TagResources", &[Account], &[AwsJson]),
    declare("tag:UntagResources", &[Account], &[AwsJson]),
];
