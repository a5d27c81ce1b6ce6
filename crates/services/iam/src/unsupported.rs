//! Stubs for the IAM and STS features that Keystead lacks. List actions return nothing, other reads
//! find no item, and creation fails as unsupported. This keeps read-only tools working.

use futures::future::BoxFuture;
use keystead_api::query::{Fault, FaultCode, IAM_NAMESPACE, messages};
use keystead_audit::{Event, Parameters};
use keystead_policy::{Action, action};

use crate::iam::authorise_on_named_entity;
use crate::query_call::{AttemptResult, Handler, QueryCall, UnsignedCall};

pub struct UnsupportedFeature {
    /// The feature's name in error messages.
    label: &'static str,
    /// The name of one item in "cannot be found" errors.
    item_label: &'static str,
    /// The parameter that names the item. Empty if the item belongs to the account itself.
    name_parameter: &'static str,
    /// Pairs of a list action, such as `iam:ListMFADevices`, and its response's list field.
    list_actions: &'static [(Action, &'static str)],
    /// Actions on one existing item. They fail with `NoSuchEntity`.
    item_actions: &'static [Action],
    /// Actions that fail as unsupported: they create an item, or make no sense without the feature.
    rejected_actions: &'static [Action],
}

const EMPTY_FEATURE: UnsupportedFeature = UnsupportedFeature {
    label: "",
    item_label: "",
    name_parameter: "",
    list_actions: &[],
    item_actions: &[],
    rejected_actions: &[],
};

/// All IAM actions that are not implemented.
const IAM_FEATURES: &[UnsupportedFeature] = &[
    UnsupportedFeature {
        label: "passwords",
        item_label: "Login Profile for User",
        name_parameter: "UserName",
        item_actions: &[
            action!("iam:GetLoginProfile"),
            action!("iam:UpdateLoginProfile"),
            action!("iam:DeleteLoginProfile"),
        ],
        rejected_actions: &[
            action!("iam:CreateLoginProfile"),
            action!("iam:ChangePassword"),
            action!("iam:UpdateAccountPasswordPolicy"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "passwords",
        item_label: "Password Policy",
        item_actions: &[
            action!("iam:GetAccountPasswordPolicy"),
            action!("iam:DeleteAccountPasswordPolicy"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "devices for a second factor",
        item_label: "MFA Device",
        name_parameter: "SerialNumber",
        list_actions: &[
            (action!("iam:ListMFADevices"), "MFADevices"),
            (action!("iam:ListVirtualMFADevices"), "VirtualMFADevices"),
        ],
        item_actions: &[
            action!("iam:DeactivateMFADevice"),
            action!("iam:DeleteVirtualMFADevice"),
            action!("iam:GetMFADevice"),
            action!("iam:ListMFADeviceTags"),
            action!("iam:ResyncMFADevice"),
            action!("iam:TagMFADevice"),
            action!("iam:UntagMFADevice"),
        ],
        rejected_actions: &[action!("iam:CreateVirtualMFADevice"), action!("iam:EnableMFADevice")],
    },
    UnsupportedFeature {
        label: "SSH keys",
        item_label: "Public Key",
        name_parameter: "SSHPublicKeyId",
        list_actions: &[(action!("iam:ListSSHPublicKeys"), "SSHPublicKeys")],
        item_actions: &[
            action!("iam:DeleteSSHPublicKey"),
            action!("iam:GetSSHPublicKey"),
            action!("iam:UpdateSSHPublicKey"),
        ],
        rejected_actions: &[action!("iam:UploadSSHPublicKey")],
    },
    UnsupportedFeature {
        label: "signing certificates",
        item_label: "Certificate",
        name_parameter: "CertificateId",
        list_actions: &[(action!("iam:ListSigningCertificates"), "Certificates")],
        item_actions: &[
            action!("iam:DeleteSigningCertificate"),
            action!("iam:UpdateSigningCertificate"),
        ],
        rejected_actions: &[action!("iam:UploadSigningCertificate")],
    },
    UnsupportedFeature {
        label: "service-specific credentials",
        item_label: "Service Specific Credential",
        name_parameter: "ServiceSpecificCredentialId",
        list_actions: &[(
            action!("iam:ListServiceSpecificCredentials"),
            "ServiceSpecificCredentials",
        )],
        item_actions: &[
            action!("iam:DeleteServiceSpecificCredential"),
            action!("iam:ResetServiceSpecificCredential"),
            action!("iam:UpdateServiceSpecificCredential"),
        ],
        rejected_actions: &[action!("iam:CreateServiceSpecificCredential")],
    },
    UnsupportedFeature {
        label: "server certificates",
        item_label: "Server Certificate",
        name_parameter: "ServerCertificateName",
        list_actions: &[(action!("iam:ListServerCertificates"), "ServerCertificateMetadataList")],
        item_actions: &[
            action!("iam:DeleteServerCertificate"),
            action!("iam:GetServerCertificate"),
            action!("iam:ListServerCertificateTags"),
            action!("iam:TagServerCertificate"),
            action!("iam:UntagServerCertificate"),
            action!("iam:UpdateServerCertificate"),
        ],
        rejected_actions: &[action!("iam:UploadServerCertificate")],
    },
    UnsupportedFeature {
        label: "instance profiles (for Ansible's iam_role, set `create_instance_profile: false`)",
        item_label: "Instance Profile",
        name_parameter: "InstanceProfileName",
        list_actions: &[
            (action!("iam:ListInstanceProfiles"), "InstanceProfiles"),
            (action!("iam:ListInstanceProfilesForRole"), "InstanceProfiles"),
        ],
        item_actions: &[
            action!("iam:AddRoleToInstanceProfile"),
            action!("iam:DeleteInstanceProfile"),
            action!("iam:GetInstanceProfile"),
            action!("iam:ListInstanceProfileTags"),
            action!("iam:RemoveRoleFromInstanceProfile"),
            action!("iam:TagInstanceProfile"),
            action!("iam:UntagInstanceProfile"),
        ],
        rejected_actions: &[action!("iam:CreateInstanceProfile")],
    },
    UnsupportedFeature {
        label: "SAML providers",
        item_label: "SAML Provider",
        name_parameter: "SAMLProviderArn",
        list_actions: &[(action!("iam:ListSAMLProviders"), "SAMLProviderList")],
        item_actions: &[
            action!("iam:DeleteSAMLProvider"),
            action!("iam:GetSAMLProvider"),
            action!("iam:ListSAMLProviderTags"),
            action!("iam:TagSAMLProvider"),
            action!("iam:UntagSAMLProvider"),
            action!("iam:UpdateSAMLProvider"),
        ],
        rejected_actions: &[action!("iam:CreateSAMLProvider")],
    },
    UnsupportedFeature {
        label: "names of accounts",
        item_label: "Account Alias",
        name_parameter: "AccountAlias",
        list_actions: &[(action!("iam:ListAccountAliases"), "AccountAliases")],
        item_actions: &[action!("iam:DeleteAccountAlias")],
        rejected_actions: &[action!("iam:CreateAccountAlias")],
    },
    UnsupportedFeature {
        label: "service-linked roles",
        item_label: "Role",
        name_parameter: "RoleName",
        item_actions: &[action!("iam:DeleteServiceLinkedRole")],
        rejected_actions: &[action!("iam:CreateServiceLinkedRole")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "service-linked roles",
        item_label: "Deletion Task",
        name_parameter: "DeletionTaskId",
        item_actions: &[action!("iam:GetServiceLinkedRoleDeletionStatus")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "delegation requests",
        item_label: "Delegation Request",
        name_parameter: "DelegationRequestId",
        list_actions: &[(action!("iam:ListDelegationRequests"), "DelegationRequests")],
        item_actions: &[
            action!("iam:AcceptDelegationRequest"),
            action!("iam:AssociateDelegationRequest"),
            action!("iam:GetDelegationRequest"),
            action!("iam:RejectDelegationRequest"),
            action!("iam:SendDelegationToken"),
            action!("iam:UpdateDelegationRequest"),
        ],
        rejected_actions: &[action!("iam:CreateDelegationRequest")],
    },
    UnsupportedFeature {
        label: "reports on the use of services",
        item_label: "Report",
        name_parameter: "JobId",
        item_actions: &[
            action!("iam:GetOrganizationsAccessReport"),
            action!("iam:GetServiceLastAccessedDetails"),
            action!("iam:GetServiceLastAccessedDetailsWithEntities"),
        ],
        rejected_actions: &[
            action!("iam:GenerateOrganizationsAccessReport"),
            action!("iam:GenerateServiceLastAccessedDetails"),
            action!("iam:ListPoliciesGrantingServiceAccess"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "organisations",
        list_actions: &[(action!("iam:ListOrganizationsFeatures"), "EnabledFeatures")],
        rejected_actions: &[
            action!("iam:DisableOrganizationLevelResources"),
            action!("iam:DisableOrganizationsRootCredentialsManagement"),
            action!("iam:DisableOrganizationsRootSessions"),
            action!("iam:EnableOrganizationLevelResources"),
            action!("iam:EnableOrganizationsRootCredentialsManagement"),
            action!("iam:EnableOrganizationsRootSessions"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "workload identity providers",
        rejected_actions: &[
            action!("iam:CreateWorkloadIdentityProvider"),
            action!("iam:CreateWorkloadIdentityProviderOutboundSigner"),
            action!("iam:CreateWorkloadIdentityTemplate"),
            action!("iam:DeleteWorkloadIdentityProvider"),
            action!("iam:DeleteWorkloadIdentityProviderOutboundSigner"),
            action!("iam:DeleteWorkloadIdentityProviderResourcePolicy"),
            action!("iam:DeleteWorkloadIdentityTemplate"),
            action!("iam:DeleteWorkloadIdentityTemplateAttestationPolicy"),
            action!("iam:DisableWorkloadIdentityProviderOutboundSigner"),
            action!("iam:EnableWorkloadIdentityProviderOutboundSigner"),
            action!("iam:GetWorkloadIdentityProvider"),
            action!("iam:GetWorkloadIdentityProviderDeletionStatus"),
            action!("iam:GetWorkloadIdentityProviderResourcePolicy"),
            action!("iam:GetWorkloadIdentityTemplate"),
            action!("iam:GetWorkloadIdentityTemplateAttestationPolicy"),
            action!("iam:ListWorkloadIdentityProviderOutboundSigners"),
            action!("iam:ListWorkloadIdentityProviderTags"),
            action!("iam:ListWorkloadIdentityProviders"),
            action!("iam:ListWorkloadIdentityTemplateTags"),
            action!("iam:ListWorkloadIdentityTemplates"),
            action!("iam:PutWorkloadIdentityProviderResourcePolicy"),
            action!("iam:PutWorkloadIdentityTemplateAttestationPolicy"),
            action!("iam:TagWorkloadIdentityProvider"),
            action!("iam:TagWorkloadIdentityTemplate"),
            action!("iam:UntagWorkloadIdentityProvider"),
            action!("iam:UntagWorkloadIdentityTemplate"),
            action!("iam:UpdateWorkloadIdentityProviderOutboundSigner"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "IAM Identity Center",
        rejected_actions: &[action!("iam:UpdateOpenIDConnectProvider")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "role templates",
        item_label: "Role Template",
        name_parameter: "TemplateArn",
        item_actions: &[action!("iam:GetRoleTemplateVersion")],
        rejected_actions: &[action!("iam:AcquireRole")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "tokens that identify its principals to other services",
        rejected_actions: &[
            action!("iam:DisableOutboundWebIdentityFederation"),
            action!("iam:EnableOutboundWebIdentityFederation"),
            action!("iam:GetOutboundWebIdentityFederationInfo"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "such settings of accounts",
        rejected_actions: &[
            action!("iam:GetAccountProperties"),
            action!("iam:GetHumanReadableSummary"),
            action!("iam:PutAccountProperties"),
            action!("iam:SetSecurityTokenServicePreferences"),
        ],
        ..EMPTY_FEATURE
    },
];

/// All STS actions that are not implemented.
const STS_FEATURES: &[UnsupportedFeature] = &[
    UnsupportedFeature {
        label: "scoped credentials",
        rejected_actions: &[action!("sts:GetScopedCredentials")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "workload identity providers",
        rejected_actions: &[
            action!("sts:GetCertificate"),
            action!("sts:GetTrustBundles"),
            action!("sts:IssueWorkloadIdentityContext"),
        ],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "organisations",
        rejected_actions: &[action!("sts:AssumeRoot"), action!("sts:GetDelegatedAccessToken")],
        ..EMPTY_FEATURE
    },
    UnsupportedFeature {
        label: "tokens that identify its principals to other services",
        rejected_actions: &[action!("sts:GetWebIdentityToken")],
        ..EMPTY_FEATURE
    },
];

/// The response to an unsupported action.
enum StubResponse {
    /// An empty list in the named response member.
    EmptyList(&'static str),
    NotFound,
    Unsupported,
}

impl UnsupportedFeature {
    fn stub_response(&self, action: &str) -> Option<(Action, StubResponse)> {
        let list = self.list_actions.iter().find(|(listed, _)| listed.operation() == action);
        let named = |all: &'static [Action]| all.iter().find(|one| one.operation() == action);
        let list = list.map(|(name, member)| (*name, StubResponse::EmptyList(member)));
        let used = || named(self.item_actions).map(|name| (*name, StubResponse::NotFound));
        let made = || named(self.rejected_actions).map(|name| (*name, StubResponse::Unsupported));
        list.or_else(used).or_else(made)
    }
}

/// Returns the name and the handler of an unsupported IAM action.
pub fn iam_handler(action: &str) -> Option<(&'static str, Handler)> {
    find_action(IAM_FEATURES, action)
        .map(|(_, action, _)| (action.operation(), handle_iam as Handler))
}

/// Returns the name and the handler of an unsupported STS action.
pub fn sts_handler(action: &str) -> Option<(&'static str, Handler)> {
    find_action(STS_FEATURES, action)
        .map(|(_, action, _)| (action.operation(), handle_sts as Handler))
}

fn find_action(
    features: &'static [UnsupportedFeature],
    action: &str,
) -> Option<(&'static UnsupportedFeature, Action, StubResponse)> {
    features.iter().find_map(|feature| {
        let (action, answer) = feature.stub_response(action)?;
        Some((feature, action, answer))
    })
}

fn handle_iam<'a>(call: &'a QueryCall<'a>, event: &'a mut Event) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let action = call.params.get("Action").unwrap_or_default();
        let (feature, action, answer) =
            find_action(IAM_FEATURES, action).ok_or_else(|| messages::invalid_action(action))?;
        // The parameters are not audited, because they may contain a password.
        event.set_parameters(Parameters::new());
        authorise_on_named_entity(call, action, event)?;
        match answer {
            StubResponse::EmptyList(member) => Ok(call.format.encode_empty_list(
                action.operation(),
                IAM_NAMESPACE,
                call.request_id,
                member,
            )),
            StubResponse::NotFound => Err(feature.not_found_error(call).into()),
            StubResponse::Unsupported => Err(messages::unsupported(feature.label).into()),
        }
    })
}

fn handle_sts<'a>(call: &'a QueryCall<'a>, _: &'a mut Event) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async move {
        let action = call.params.get("Action").unwrap_or_default();
        let found =
            find_action(STS_FEATURES, action).ok_or_else(|| messages::invalid_action(action))?;
        Err(messages::unsupported(found.0.label).into())
    })
}

/// Rejects AssumeRoleWithSAML as unsupported. It has its own handler because it is unsigned.
pub fn assume_role_with_saml<'a>(
    _: &'a UnsignedCall<'a>,
    _: &'a mut Event,
) -> BoxFuture<'a, AttemptResult> {
    Box::pin(async { Err(messages::unsupported("SAML providers").into()) })
}

impl UnsupportedFeature {
    fn not_found_error(&self, call: &QueryCall<'_>) -> Fault {
        let account = call.caller.principal.account().to_string();
        let name = call.params.get(self.name_parameter).unwrap_or(&account);
        Fault::new(FaultCode::NoSuchEntity, format!("{} {name} cannot be found.", self.item_label))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn supported_and_unsupported_actions_have_no_duplicates() {
        for (features, served) in [
            (IAM_FEATURES, keystead_api::iam_operations()),
            (STS_FEATURES, keystead_api::sts_operations()),
        ] {
            let served = served.iter().map(|operation| operation.name);
            let absent = features.iter().flat_map(|feature| {
                let list_actions = feature.list_actions.iter().map(|(action, _)| *action);
                list_actions
                    .chain(feature.item_actions.iter().copied())
                    .chain(feature.rejected_actions.iter().copied())
            });
            let all: Vec<_> = served.chain(absent.map(Action::operation)).collect();
            let once: BTreeSet<_> = all.iter().collect();
            assert_eq!(all.len(), once.len());
        }
    }
}
