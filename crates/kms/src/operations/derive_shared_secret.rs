//! DeriveSharedSecret: performs a key agreement between a KMS key and a peer's public key.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms, messages};
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_region::convert;
use keystead_state::Key;
use keystead_types::{KeyAgreementAlgorithm, KeyUsage};

use super::{Operation, StateRule, key_material};
use crate::call::Call;
use crate::recipient;

pub struct DeriveSharedSecret;

impl Operation for DeriveSharedSecret {
    type Input = kms::DeriveSharedSecretRequest;
    type Output = kms::DeriveSharedSecretResponse;

    const NAME: &'static str = "DeriveSharedSecret";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::KeyAgreement);

    fn recipient(input: &Self::Input) -> Option<&kms::RecipientInfo> {
        input.recipient.as_ref()
    }

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = input.key_agreement_algorithm().as_text();
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:DeriveSharedSecret")
                .condition("kms:KeyAgreementAlgorithm", algorithm),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        supported_algorithm(call.key(0)?, input).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(_: &Self::Input) -> bool {
        true
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let algorithm = supported_algorithm(key, input)?;
        let secret = key_material::material(call, key)?
            .agree(algorithm, input.public_key())
            .map_err(key_material::to_api_error)?;
        let (shared_secret, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &secret)?;
        Ok(kms::DeriveSharedSecretResponse {
            key_id: Some(call.key_arn(key).to_string()),
            shared_secret,
            key_agreement_algorithm: input.key_agreement_algorithm,
            key_origin: convert::enum_number(kms::OriginType::from_text(key.origin.as_str())),
            ciphertext_for_recipient,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .name("keyAgreementAlgorithm", input.key_agreement_algorithm().as_text())
            .flag("dryRun", input.dry_run)
    }
}

/// Returns the requested algorithm, if the key supports it.
fn supported_algorithm(
    key: &Key,
    input: &kms::DeriveSharedSecretRequest,
) -> Result<KeyAgreementAlgorithm, Error> {
    let algorithm = key_material::parse_name(input.key_agreement_algorithm().as_text())?;
    match spec::of(key.spec).agreement(algorithm) {
        Some(_) => Ok(algorithm),
        None => Err(messages::algorithm_incompatible(algorithm, key.spec)),
    }
}
