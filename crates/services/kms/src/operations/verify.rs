//! Verify: checks a signature. An invalid signature gives an error, not `SignatureValid: false`.

use keystead_api::{kms, messages};
use keystead_auth::transit_input::TransitInput;
use keystead_crypto::public_key::SaltLength;
use keystead_policy::action;
use keystead_types::KeyUsage;

use super::signing_scheme::SigningScheme;
use super::{
    Call, Event, Failure, Operation, Parameters, Plan, Rules, Service, key_material, key_version,
};

pub struct Verify {
    scheme: SigningScheme,
}

impl Operation for Verify {
    type Input = kms::VerifyRequest;
    type Output = kms::VerifyResponse;

    const NAME: &'static str = "Verify";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::SignVerify);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let scheme = SigningScheme::parse(input.signing_algorithm(), input.message_type());
        let target = scheme.target(input.key_id(), action!("kms:Verify"));
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { scheme }, plan.executes_in_dry_run(true))
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        Service::of_signature(call.key(0).ok()?.spec, self.scheme.message_type)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        self.scheme.check_key_supports(key, input.message())?;
        let (algorithm, message_type) = (self.scheme.algorithm?, self.scheme.message_type);
        let salt = match call.request.transit_input.as_deref() {
            Some(TransitInput::Version { salt, .. }) => *salt,
            _ => SaltLength::Hash,
        };
        let material = key_material::current_material(call, key)?;
        let public_key = material.public_key().ok_or_else(messages::internal)?;
        public_key
            .verify_with_salt((algorithm, salt), message_type, input.message(), input.signature())
            .map_err(key_material::to_api_error)?;
        Ok(kms::VerifyResponse {
            key_id: Some(call.key_arn(key).to_string()),
            signature_valid: Some(true),
            signing_algorithm: input.signing_algorithm,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        self.scheme.audit_parameters(&input.key_id).flag("dryRun", input.dry_run)
    }

    fn audit_response(call: &Call<'_>, _: &Self::Output, event: &mut Event) {
        key_version::record(call, event);
    }
}
