//! Versions of managed policies.

use keystead_api::iam;
use keystead_api::query::{Fault, encode_document, messages};
use keystead_audit::Parameters;
use keystead_state_machine::PolicyVersion;
use keystead_state_machine::proto::{self, outcome};

use super::call::Call;
use super::listing::{Listing, paged};
use super::{Change, Operation, Query, documents, operation, to_response};

operation!(
    CreatePolicyVersion: CreatePolicyVersionRequest => CreatePolicyVersionResponse,
    GetPolicyVersion: GetPolicyVersionRequest => GetPolicyVersionResponse,
    ListPolicyVersions: ListPolicyVersionsRequest => ListPolicyVersionsResponse,
    SetDefaultPolicyVersion: SetDefaultPolicyVersionRequest => SetDefaultPolicyVersionResponse,
    DeletePolicyVersion: DeletePolicyVersionRequest => DeletePolicyVersionResponse,
    |this, call| call.policy_resource(this.policy_arn())?
);

impl Change for iam::CreatePolicyVersionRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let policy = call.policy_ref(self.policy_arn())?;
        Ok(proto::CreatePolicyVersion {
            account: policy.account,
            policy: policy.name,
            document: documents::validate_managed_policy(self.policy_document())?,
            set_as_default: self.set_as_default(),
        }
        .into())
    }

    fn respond(&self, call: Call<'_>, outcome: &outcome::Result) -> Result<Self::Output, Fault> {
        let outcome::Result::PolicyVersionCreated(created) = outcome else {
            return Err(messages::internal());
        };
        let policy = call.policy(self.policy_arn())?;
        let version = policy.version(created.version).ok_or_else(|| {
            messages::policy_version_not_found(self.policy_arn(), format!("v{}", created.version))
        })?;
        Ok(Self::Output { policy_version: Some(to_response::version_summary(policy, version)) })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        Parameters::from_message(output)
    }
}

impl Query for iam::GetPolicyVersionRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let policy = call.policy(self.policy_arn())?;
        let number = parse_version_id(self.policy_arn(), self.version_id())?;
        let version = policy.version(number).ok_or_else(|| {
            messages::policy_version_not_found(self.policy_arn(), self.version_id())
        })?;
        let document = Some(encode_document(&version.policy.text));
        let shown =
            iam::PolicyVersion { document, ..to_response::version_summary(policy, version) };
        Ok(Self::Output { policy_version: Some(shown) })
    }
}

impl Query for iam::ListPolicyVersionsRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let policy = call.policy(self.policy_arn())?;
        let listing =
            Listing::new(call, Self::OPERATION, policy.id, self.marker.as_deref(), self.max_items);
        // Invert the number, so that the newest version sorts first.
        let sort_key = |version: &&PolicyVersion| format!("{:010}", u32::MAX - version.number);
        let show = |version: &PolicyVersion| to_response::version_summary(policy, version);
        Ok(paged!(listing.sorted_page(policy.versions.iter(), sort_key, show)?, versions))
    }
}

impl Change for iam::SetDefaultPolicyVersionRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let policy = call.policy_ref(self.policy_arn())?;
        let version = parse_version_id(self.policy_arn(), self.version_id())?;
        let (account, policy) = (policy.account, policy.name);
        Ok(proto::SetDefaultPolicyVersion { account, policy, version }.into())
    }
}

impl Change for iam::DeletePolicyVersionRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let policy = call.policy_ref(self.policy_arn())?;
        let version = parse_version_id(self.policy_arn(), self.version_id())?;
        let (account, policy) = (policy.account, policy.name);
        Ok(proto::DeletePolicyVersion { account, policy, version }.into())
    }
}

/// Parses the number in a version id such as `v2`.
fn parse_version_id(arn: &str, id: &str) -> Result<u32, Fault> {
    let number = id.strip_prefix('v').and_then(|number| number.parse().ok());
    number.ok_or_else(|| messages::policy_version_not_found(arn, id))
}
