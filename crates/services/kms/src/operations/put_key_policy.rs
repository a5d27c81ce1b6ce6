//! PutKeyPolicy: replaces the key policy.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::conditions::KeyProperties;
use keystead_policy::{Document, Kind, MAX_KEY_POLICY_BYTES, Reason, action, condition};
use keystead_state_machine::proto;
use keystead_types::{AccountId, lower_hex};

use super::list_key_policies::DEFAULT_POLICY_NAME;
use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, get_key_policy};
use crate::propose;

pub struct PutKeyPolicy;

impl Operation for PutKeyPolicy {
    type Input = kms::PutKeyPolicyRequest;
    type Output = kms::PutKeyPolicyResponse;

    const NAME: &'static str = "PutKeyPolicy";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let name = input.policy_name.as_deref().unwrap_or(DEFAULT_POLICY_NAME);
        let bypass = input.bypass_policy_lockout_safety_check;
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:PutKeyPolicy"))
            .with_condition(condition!("kms:PolicyName"), name)
            .with_bool_condition(condition!("kms:BypassPolicyLockoutSafetyCheck"), bypass);
        (Self, Plan::new([target]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        get_key_policy::check_policy_name(input.policy_name.as_deref())?;
        check_key_policy(call, input.policy())?;
        let key = call.key(0)?;
        // A change of the policy after this View makes the request stale, so it gets here again.
        let expected = call.request.client.expected_policy.as_ref();
        if expected.is_some_and(|version| *version != lower_hex(&key.policy.id)) {
            let text = "The key policy has changed since it was read.";
            return Err(Error::new(ErrorCode::ConflictException, text).into());
        }
        let checked = !input.bypass_policy_lockout_safety_check();
        let lockout_check =
            checked.then(|| call.lockout_check(&KeyProperties::from(&**key), key.account));
        let command = proto::PutKeyPolicy {
            key: Some(key.id.into()),
            policy: input.policy().to_owned(),
            lockout_check,
        };
        propose::submit_ignoring_outcome(call, command).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let bypass = input.bypass_policy_lockout_safety_check();
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("policyName", &input.policy_name)
            .text("policy", &input.policy)
            .flag("bypassPolicyLockoutSafetyCheck", Some(bypass))
    }
}

/// Rejects a key policy that is too large or malformed. The error locates the mistake.
pub(super) fn check_key_policy(call: &Call<'_>, text: &str) -> Result<(), Error> {
    let most = call.region.settings.quotas.max_policy_bytes;
    if text.len() > most {
        return Err(messages::policy_too_large(most));
    }
    match Document::parse(Kind::Key, text) {
        Ok(_) => Ok(()),
        Err(error) => Err(match error.reason {
            Reason::TooLarge(_) => messages::policy_too_large(MAX_KEY_POLICY_BYTES),
            _ => messages::malformed_policy(error),
        }),
    }
}

/// Returns the policy for a new key: the one in the request, or else the default key policy.
pub(super) fn policy_or_default(given: &Option<String>, owner: AccountId) -> String {
    given.clone().unwrap_or_else(|| keystead_policy::default_key_policy(owner))
}
