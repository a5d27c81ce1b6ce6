//! VerifyMac: verifies a MAC. An invalid MAC is an error, not a negative response.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::KeyUsage;

use super::generate_mac::supported_algorithm;
use super::{Operation, StateRule, key_material};
use crate::call::Call;

pub struct VerifyMac;

impl Operation for VerifyMac {
    type Input = kms::VerifyMacRequest;
    type Output = kms::VerifyMacResponse;

    const NAME: &'static str = "VerifyMac";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::GenerateVerifyMac);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.mac_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:VerifyMac")
                .condition("kms:MacAlgorithm", algorithm),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        supported_algorithm(call.key(0)?, input.mac_algorithm()).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(_: &Self::Input) -> bool {
        true
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, input.mac_algorithm())?;
        key_material::material(call, key)?
            .verify_mac(algorithm, input.message(), input.mac())
            .map_err(key_material::to_api_error)?;
        Ok(kms::VerifyMacResponse {
            key_id: Some(call.key_arn(key).to_string()),
            mac_valid: Some(true),
            mac_algorithm: input.mac_algorithm,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("macAlgorithm", input.mac_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}
