//! VerifyMac: verifies a MAC. An invalid MAC gives an error, never `MacValid: false`.

use keystead_api::kms;
use keystead_crypto::spec::Spec;
use keystead_policy::{action, condition};
use keystead_types::{KeyUsage, MacAlgorithm};

use super::key_material::{self, parse_enum, supported_algorithm};
use super::{
    Call, DeferredResult, Event, Failure, Operation, Parameters, Plan, Rules, Target, key_version,
};

pub struct VerifyMac {
    algorithm: DeferredResult<MacAlgorithm>,
}

impl Operation for VerifyMac {
    type Input = kms::VerifyMacRequest;
    type Output = kms::VerifyMacResponse;

    const NAME: &'static str = "VerifyMac";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::GenerateVerifyMac);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let algorithm = input.mac_algorithm().as_text();
        let target = Target::key_or_alias(input.key_id(), action!("kms:VerifyMac"))
            .with_condition(condition!("kms:MacAlgorithm"), algorithm);
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { algorithm: parse_enum(algorithm) }, plan.executes_in_dry_run(true))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, &self.algorithm, Spec::mac)?;
        key_material::current_material(call, key)?
            .verify_mac(algorithm, input.message(), input.mac())
            .map_err(key_material::to_api_error)?;
        Ok(kms::VerifyMacResponse {
            key_id: Some(call.key_arn(key).to_string()),
            mac_valid: Some(true),
            mac_algorithm: input.mac_algorithm,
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
