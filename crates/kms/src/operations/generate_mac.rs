//! GenerateMac: computes the MAC of a message.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_state::Key;
use keystead_types::{KeyUsage, MacAlgorithm};

use super::{Operation, StateRule, key_material};
use crate::call::Call;

pub struct GenerateMac;

impl Operation for GenerateMac {
    type Input = kms::GenerateMacRequest;
    type Output = kms::GenerateMacResponse;

    const NAME: &'static str = "GenerateMac";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::GenerateVerifyMac);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.mac_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:GenerateMac")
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

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, input.mac_algorithm())?;
        let material = key_material::material(call, key)?;
        let mac = material.mac(algorithm, input.message()).map_err(key_material::to_api_error)?;
        Ok(kms::GenerateMacResponse {
            mac: Some(mac.into()),
            mac_algorithm: input.mac_algorithm,
            key_id: Some(call.key_arn(key).to_string()),
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("macAlgorithm", input.mac_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}

/// Returns the requested algorithm, if the key supports it.
pub(super) fn supported_algorithm(
    key: &Key,
    algorithm: kms::MacAlgorithmSpec,
) -> Result<MacAlgorithm, Error> {
    let algorithm = key_material::parse_name(algorithm.as_text())?;
    match spec::of(key.spec).mac(algorithm) {
        Some(_) => Ok(algorithm),
        None => Err(messages::algorithm_incompatible(algorithm, key.spec)),
    }
}
