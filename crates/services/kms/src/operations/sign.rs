//! Sign: signs a message, a digest, or the precomputed mu of ML-DSA (`EXTERNAL_MU`).

use keystead_api::{Error, kms};
use keystead_crypto::material::KeyMaterial;
use keystead_policy::action;
use keystead_types::KeyUsage;

use super::signing_scheme::SigningScheme;
use super::{
    Call, Event, Failure, Operation, Parameters, Plan, Rules, Service, key_material, key_version,
};

pub struct Sign {
    scheme: SigningScheme,
}

impl Operation for Sign {
    type Input = kms::SignRequest;
    type Output = kms::SignResponse;

    const NAME: &'static str = "Sign";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::SignVerify);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let scheme = SigningScheme::parse(input.signing_algorithm(), input.message_type());
        let target = scheme.target(input.key_id(), action!("kms:Sign"));
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { scheme }, plan)
    }

    fn check_key_supports(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        self.scheme.check_key_supports(call.key(0)?, input.message())
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        Service::of_signature(call.key(0).ok()?.spec, self.scheme.message_type)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let (algorithm, message_type) = (self.scheme.algorithm?, self.scheme.message_type);
        let message = input.message.clone().unwrap_or_default();
        let sign = move |material: &KeyMaterial| material.sign(algorithm, message_type, &message);
        let signature = key_material::with_material(call, key, sign).await?;
        Ok(kms::SignResponse {
            key_id: Some(call.key_arn(key).to_string()),
            signature: Some(signature.into()),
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
