//! Features of AWS IAM and STS that Keystead does not support. Lists are empty, single items are
//! not found, and creation fails with the feature's name. Tools that only read can thus continue.

use futures::future::BoxFuture;
use keystead_access::record::Record;
use keystead_api::query::{Fault, FaultCode, IAM_NAMESPACE, messages};
use keystead_region::audit::Parameters;

use crate::iam::authorise_by_parameters;
use crate::query_call::{Attempted, Handler, OpenCall, QueryCall};

/// An unsupported feature and its actions.
pub struct Feature {
    /// The feature's name in error messages.
    what: &'static str,
    /// The name of one item in "cannot be found" errors.
    one: &'static str,
    /// The parameter that names the item. Empty if the item belongs to the account itself.
    named_by: &'static str,
    /// List actions: the action's name in policies, and the response member that holds the items.
    lists: &'static [(&'static str, &'static str)],
    /// Actions on one existing item.
    uses: &'static [&'static str],
    /// Actions that create an item or that make sense only with the feature.
    makes: &'static [&'static str],
}

const NO_FEATURE: Feature =
    Feature { what: "", one: "", named_by: "", lists: &[], uses: &[], makes: &[] };

/// All IAM actions that are not implemented.
const OF_IAM: &[Feature] = &[
    Feature {
        what: "passwords",
        one: "Login Profile for User",
        named_by: "UserName",
        uses: &["iam:GetLoginProfile", "iam:UpdateLoginProfile", "iam:DeleteLoginProfile"],
        makes: &["iam:CreateLoginProfile", "iam:ChangePassword", "iam:UpdateAccountPasswordPolicy"],
        ..NO_FEATURE
    },
    Feature {
        what: "passwords",
        one: "Password Policy",
        uses: &["iam:GetAccountPasswordPolicy", "iam:DeleteAccountPasswordPolicy"],
        ..NO_FEATURE
    },
    Feature {
        what: "devices for a second factor",
        one: "MFA Device",
        named_by: "SerialNumber",
        lists: &[
            ("iam:ListMFADevices", "MFADevices"),
            ("iam:ListVirtualMFADevices", "VirtualMFADevices"),
        ],
        uses: &[
            "iam:DeactivateMFADevice",
            "iam:DeleteVirtualMFADevice",
            "iam:GetMFADevice",
            "iam:ListMFADeviceTags",
            "iam:ResyncMFADevice",
            "iam:TagMFADevice",
            "iam:UntagMFADevice",
        ],
        makes: &["iam:CreateVirtualMFADevice", "iam:EnableMFADevice"],
    },
    Feature {
        what: "SSH keys",
        one: "Public Key",
        named_by: "SSHPublicKeyId",
        lists: &[("iam:ListSSHPublicKeys", "SSHPublicKeys")],
        uses: &["iam:DeleteSSHPublicKey", "iam:GetSSHPublicKey", "iam:UpdateSSHPublicKey"],
        makes: &["iam:UploadSSHPublicKey"],
    },
    Feature {
        what: "signing certificates",
        one: "Certificate",
        named_by: "CertificateId",
        lists: &[("iam:ListSigningCertificates", "Certificates")],
        uses: &["iam:DeleteSigningCertificate", "iam:UpdateSigningCertificate"],
        makes: &["iam:UploadSigningCertificate"],
    },
    Feature {
        what: "service-specific credentials",
        one: "Service Specific Credential",
        named_by: "ServiceSpecificCredentialId",
        lists: &[("iam:ListServiceSpecificCredentials", "ServiceSpecificCredentials")],
        uses: &[
            "iam:DeleteServiceSpecificCredential",
            "iam:ResetServiceSpecificCredential",
            "iam:UpdateServiceSpecificCredential",
        ],
        makes: &["iam:CreateServiceSpecificCredential"],
    },
    Feature {
        what: "server certificates",
        one: "Server Certificate",
        named_by: "ServerCertificateName",
        lists: &[("iam:ListServerCertificates", "ServerCertificateMetadataList")],
        uses: &[
            "iam:DeleteServerCertificate",
            "iam:GetServerCertificate",
            "iam:ListServerCertificateTags",
            "iam:TagServerCertificate",
            "iam:UntagServerCertificate",
            "iam:UpdateServerCertificate",
        ],
        makes: &["iam:UploadServerCertificate"],
    },
    Feature {
        what: "instance profiles",
        one: "Instance Profile",
        named_by: "InstanceProfileName",
        lists: &[
            ("iam:ListInstanceProfiles", "InstanceProfiles"),
            ("iam:ListInstanceProfilesForRole", "InstanceProfiles"),
        ],
        uses: &[
            "iam:AddRoleToInstanceProfile",
            "iam:DeleteInstanceProfile",
            "iam:GetInstanceProfile",
            "iam:ListInstanceProfileTags",
            "iam:RemoveRoleFromInstanceProfile",
            "iam:TagInstanceProfile",
            "iam:UntagInstanceProfile",
        ],
        makes: &["iam:CreateInstanceProfile"],
    },
    Feature {
        what: "SAML providers",
        one: "SAML Provider",
        named_by: "SAMLProviderArn",
        lists: &[("iam:ListSAMLProviders", "SAMLProviderList")],
        uses: &[
            "iam:DeleteSAMLProvider",
            "iam:GetSAMLProvider",
            "iam:ListSAMLProviderTags",
            "iam:TagSAMLProvider",
            "iam:UntagSAMLProvider",
            "iam:UpdateSAMLProvider",
        ],
        makes: &["iam:CreateSAMLProvider"],
    },
    Feature {
        what: "names of accounts",
        one: "Account Alias",
        named_by: "AccountAlias",
        lists: &[("iam:ListAccountAliases", "AccountAliases")],
        uses: &["iam:DeleteAccountAlias"],
        makes: &["iam:CreateAccountAlias"],
    },
    Feature {
        what: "service-linked roles",
        one: "Role",
        named_by: "RoleName",
        uses: &["iam:DeleteServiceLinkedRole"],
        makes: &["iam:CreateServiceLinkedRole"],
        ..NO_FEATURE
    },
    Feature {
        what: "service-linked roles",
        one: "Deletion Task",
        named_by: "DeletionTaskId",
        uses: &["iam:GetServiceLinkedRoleDeletionStatus"],
        ..NO_FEATURE
    },
    Feature {
        what: "delegation requests",
        one: "Delegation Request",
        named_by: "DelegationRequestId",
        lists: &[("iam:ListDelegationRequests", "DelegationRequests")],
        uses: &[
            "iam:AcceptDelegationRequest",
            "iam:AssociateDelegationRequest",
            "iam:GetDelegationRequest",
            "iam:RejectDelegationRequest",
            "iam:SendDelegationToken",
            "iam:UpdateDelegationRequest",
        ],
        makes: &["iam:CreateDelegationRequest"],
    },
    Feature {
        what: "reports on credentials and on the use of services",
        one: "Report",
        named_by: "JobId",
        uses: &[
            "iam:GetCredentialReport",
            "iam:GetOrganizationsAccessReport",
            "iam:GetServiceLastAccessedDetails",
            "iam:GetServiceLastAccessedDetailsWithEntities",
        ],
        makes: &[
            "iam:GenerateCredentialReport",
            "iam:GenerateOrganizationsAccessReport",
            "iam:GenerateServiceLastAccessedDetails",
            "iam:ListPoliciesGrantingServiceAccess",
        ],
        ..NO_FEATURE
    },
    Feature {
        what: "organisations",
        lists: &[("iam:ListOrganizationsFeatures", "EnabledFeatures")],
        makes: &[
            "iam:DisableOrganizationsRootCredentialsManagement",
            "iam:DisableOrganizationsRootSessions",
            "iam:EnableOrganizationsRootCredentialsManagement",
            "iam:EnableOrganizationsRootSessions",
        ],
        ..NO_FEATURE
    },
    Feature {
        what: "role templates",
        one: "Role Template",
        named_by: "TemplateArn",
        uses: &["iam:GetRoleTemplateVersion"],
        makes: &["iam:AcquireRole"],
        ..NO_FEATURE
    },
    Feature {
        what: "tokens that identify its principals to other services",
        makes: &[
            "iam:DisableOutboundWebIdentityFederation",
            "iam:EnableOutboundWebIdentityFederation",
            "iam:GetOutboundWebIdentityFederationInfo",
        ],
        ..NO_FEATURE
    },
    Feature {
        what: "such settings of accounts",
        makes: &[
            "iam:GetAccountProperties",
            "iam:GetHumanReadableSummary",
            "iam:PutAccountProperties",
            "iam:SetSecurityTokenServicePreferences",
        ],
        ..NO_FEATURE
    },
];

/// All STS actions that are not implemented.
const OF_STS: &[Feature] = &[
    Feature {
        what: "organisations",
        makes: &["sts:AssumeRoot", "sts:GetDelegatedAccessToken"],
        ..NO_FEATURE
    },
    Feature {
        what: "tokens that identify its principals to other services",
        makes: &["sts:GetWebIdentityToken"],
        ..NO_FEATURE
    },
];

/// The response to an unsupported action.
enum Answer {
    /// An empty list in the named response member.
    Empty(&'static str),
    Missing,
    Unsupported,
}

impl Feature {
    fn answer(&self, action: &str) -> Option<(&'static str, Answer)> {
        let list = self.lists.iter().find(|(listed, _)| name(listed) == action);
        let named = |all: &'static [&'static str]| all.iter().find(|one| name(one) == action);
        let list = list.map(|(name, member)| (*name, Answer::Empty(member)));
        let used = || named(self.uses).map(|name| (*name, Answer::Missing));
        let made = || named(self.makes).map(|name| (*name, Answer::Unsupported));
        list.or_else(used).or_else(made)
    }
}

/// Returns all unsupported actions, as policies name them.
pub fn actions() -> impl Iterator<Item = &'static str> {
    OF_IAM.iter().chain(OF_STS).flat_map(|feature| {
        let lists = feature.lists.iter().map(|(action, _)| *action);
        lists.chain(feature.uses.iter().copied()).chain(feature.makes.iter().copied())
    })
}

/// Removes the service prefix from an action's name.
fn name(action: &'static str) -> &'static str {
    action.split_once(':').map_or(action, |(_, name)| name)
}

/// Returns the name and the handler of an unsupported IAM action.
pub fn of_iam(action: &str) -> Option<(&'static str, Handler)> {
    find(OF_IAM, action).map(|(_, action, _)| (name(action), handle as Handler))
}

/// Returns the name and the handler of an unsupported STS action.
pub fn of_sts(action: &str) -> Option<(&'static str, Handler)> {
    find(OF_STS, action).map(|(_, action, _)| (name(action), refuse as Handler))
}

fn find(
    features: &'static [Feature],
    action: &str,
) -> Option<(&'static Feature, &'static str, Answer)> {
    features.iter().find_map(|feature| {
        let (action, answer) = feature.answer(action)?;
        Some((feature, action, answer))
    })
}

fn handle<'a>(call: &'a QueryCall<'a>, record: &'a mut Record) -> BoxFuture<'a, Attempted> {
    Box::pin(async move {
        let action = call.form.get("Action").unwrap_or_default();
        let (feature, action, answer) =
            find(OF_IAM, action).ok_or_else(|| messages::invalid_action(action))?;
        // The parameters are not audited, because they may contain a password.
        record.parameters(Parameters::new());
        authorise_by_parameters(call, action, record)?;
        match answer {
            Answer::Empty(member) => {
                Ok(call.format.empty_list(name(action), IAM_NAMESPACE, call.id, member))
            }
            Answer::Missing => Err(feature.missing(call).into()),
            Answer::Unsupported => Err(messages::unsupported(feature.what).into()),
        }
    })
}

fn refuse<'a>(call: &'a QueryCall<'a>, _: &'a mut Record) -> BoxFuture<'a, Attempted> {
    Box::pin(async move {
        let action = call.form.get("Action").unwrap_or_default();
        let found = find(OF_STS, action).ok_or_else(|| messages::invalid_action(action))?;
        Err(messages::unsupported(found.0.what).into())
    })
}

/// Rejects AssumeRoleWithSAML, whose requests are unsigned, as unsupported.
pub fn assume_role_with_saml<'a>(
    _: &'a OpenCall<'a>,
    _: &'a mut Record,
) -> BoxFuture<'a, Attempted> {
    Box::pin(async { Err(messages::unsupported("SAML providers").into()) })
}

impl Feature {
    fn missing(&self, call: &QueryCall<'_>) -> Fault {
        let account = call.caller.principal.account().to_string();
        let name = call.form.get(self.named_by).unwrap_or(&account);
        Fault::new(FaultCode::NoSuchEntity, format!("{} {name} cannot be found.", self.one))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn no_action_is_there_twice() {
        for (features, served) in
            [(OF_IAM, keystead_api::iam_operations()), (OF_STS, keystead_api::sts_operations())]
        {
            let served = served.iter().map(|operation| operation.name);
            let absent = features.iter().flat_map(|feature| {
                let lists = feature.lists.iter().map(|(action, _)| *action);
                lists.chain(feature.uses.iter().copied()).chain(feature.makes.iter().copied())
            });
            let all: Vec<_> = served.chain(absent.map(name)).collect();
            let once: BTreeSet<_> = all.iter().collect();
            assert_eq!(all.len(), once.len());
        }
    }
}
