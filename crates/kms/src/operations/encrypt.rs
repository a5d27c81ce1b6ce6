//! Encrypt: encrypts up to 4,096 bytes under a key.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::KeyUsage;

use super::{Operation, StateRule, cipher};
use crate::call::Call;

pub struct Encrypt;

impl Operation for Encrypt {
    type Input = kms::EncryptRequest;
    type Output = kms::EncryptResponse;

    const NAME: &'static str = "Encrypt";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let algorithm = cipher::audit_name(input.encryption_algorithm());
        Ok(vec![
            Target::key_or_alias(input.key_id(), "kms:Encrypt")
                .context(&input.encryption_context)
                .condition("kms:EncryptionAlgorithm", algorithm),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check(_: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let algorithm = cipher::algorithm(input.encryption_algorithm())?;
        cipher::check_context(algorithm, &input.encryption_context)
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let algorithm = cipher::algorithm(input.encryption_algorithm())?;
        cipher::check_plaintext_len(call.key(0)?, algorithm, input.plaintext())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let (algorithm, context) =
            (cipher::algorithm(input.encryption_algorithm())?, &input.encryption_context);
        let (blob, _) = cipher::encrypt(call, key, algorithm, context, input.plaintext()).await?;
        Ok(kms::EncryptResponse {
            ciphertext_blob: Some(blob),
            key_id: Some(call.key_arn(key).to_string()),
            encryption_algorithm: cipher::to_response(algorithm),
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .map("encryptionContext", &input.encryption_context)
            .name("encryptionAlgorithm", cipher::audit_name(input.encryption_algorithm()))
            .flag("dryRun", input.dry_run)
    }
}
