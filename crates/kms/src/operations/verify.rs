//! Verify: verifies a signature. An invalid signature is an error, not a negative response.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::KeyUsage;

use super::signing::{self, Scheme};
use super::{Operation, StateRule, key_material};
use crate::call::Call;

pub struct Verify;

impl Operation for Verify {
    type Input = kms::VerifyRequest;
    type Output = kms::VerifyResponse;

    const NAME: &'static str = "Verify";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::SignVerify);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.signing_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:Verify")
                .condition("kms:SigningAlgorithm", algorithm)
                .condition("kms:MessageType", signing::message_type(input.message_type())),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        scheme(input)?.check_key_supports(call.key(0)?, input.message())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(_: &Self::Input) -> bool {
        true
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let Scheme { algorithm, message_type } = scheme(input)?;
        key_material::material(call, key)?
            .verify(algorithm, message_type, input.message(), input.signature())
            .map_err(key_material::to_api_error)?;
        Ok(kms::VerifyResponse {
            key_id: Some(call.key_arn(key).to_string()),
            signature_valid: Some(true),
            signing_algorithm: input.signing_algorithm,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        let algorithm = input.signing_algorithm();
        signing::audit_parameters(&input.key_id, algorithm, input.message_type(), input.dry_run)
    }
}

fn scheme(input: &kms::VerifyRequest) -> Result<Scheme, Error> {
    Scheme::of(input.signing_algorithm(), input.message_type())
}
