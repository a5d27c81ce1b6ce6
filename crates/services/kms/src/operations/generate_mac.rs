//! GenerateMac: computes the MAC of a message.

use keystead_api::{Error, kms};
use keystead_crypto::spec::Spec;
use keystead_policy::{action, condition};
use keystead_types::{KeyUsage, MacAlgorithm};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Target, key_version,
};

pub struct GenerateMac {
    algorithm: DeferredResult<MacAlgorithm>,
}

impl Operation for GenerateMac {
    type Input = kms::GenerateMacRequest;
    type Output = kms::GenerateMacResponse;

    const NAME: &'static str = "GenerateMac";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::GenerateVerifyMac);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let algorithm = input.mac_algorithm().as_text();
        let target = Target::key_or_alias(input.key_id(), action!("kms:GenerateMac"))
            .with_condition(condition!("kms:MacAlgorithm"), algorithm);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { algorithm: parse_enum(algorithm) }, plan)
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        supported_algorithm(call.key(0)?, &self.algorithm, Spec::mac).map(|_| ())
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::mac)?;
        let material = key_version::material(call, key, key_version::Purpose::Produce)?;
        let mac = material.mac(algorithm, input.message()).map_err(key_material::to_api_error)?;
        Ok(kms::GenerateMacResponse {
            mac: Some(mac.into()),
            mac_algorithm: input.mac_algorithm,
            key_id: Some(call.key_arn(key).to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("macAlgorithm", input.mac_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(call: &Call<'_>, _: &Self::Output, event: &mut Event) {
        key_version::record(call, event);
    }
}
