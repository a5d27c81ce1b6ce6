//! Decrypt: decrypts the output of Encrypt, ReEncrypt and the data key operations.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_region::audit::Parameters;
use keystead_types::{EncryptionAlgorithm, KeyUsage};

use super::{Operation, StateRule, cipher};
use crate::call::Call;
use crate::recipient;

pub struct Decrypt;

impl Operation for Decrypt {
    type Input = kms::DecryptRequest;
    type Output = kms::DecryptResponse;

    const NAME: &'static str = "Decrypt";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn recipient(input: &Self::Input) -> Option<&kms::RecipientInfo> {
        input.recipient.as_ref()
    }

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let ignored = ignores_ciphertext(input)?;
        let algorithm = cipher::algorithm(input.encryption_algorithm())?;
        // Only a symmetric ciphertext contains the id of its key.
        let names_key = !ignored && algorithm == EncryptionAlgorithm::SymmetricDefault;
        let blob = names_key.then(|| input.ciphertext_blob());
        Ok(vec![
            Target::ciphertext(blob, input.key_id.as_deref(), "keyId", "kms:Decrypt")?
                .context(&input.encryption_context)
                .condition("kms:EncryptionAlgorithm", algorithm.as_str()),
        ])
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let (key, algorithm) = (call.key(0)?, cipher::algorithm(input.encryption_algorithm())?);
        if !ignores_ciphertext(input)? {
            cipher::check_ciphertext_key(call, key, algorithm, input.ciphertext_blob())?;
        }
        cipher::check_context(algorithm, &input.encryption_context)
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let algorithm = cipher::algorithm(input.encryption_algorithm())?;
        cipher::check_key_supports(call.key(0)?, algorithm).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(input: &Self::Input) -> bool {
        ignores_ciphertext(input).is_ok_and(|ignored| !ignored)
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let (algorithm, context) =
            (cipher::algorithm(input.encryption_algorithm())?, &input.encryption_context);
        let blob = input.ciphertext_blob.clone().unwrap_or_default();
        let (plaintext, material_id) =
            cipher::decrypt(call, key, algorithm, context, &blob).await?;
        let (plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &plaintext)?;
        Ok(kms::DecryptResponse {
            key_id: Some(call.key_arn(key).to_string()),
            plaintext,
            encryption_algorithm: cipher::to_response(algorithm),
            key_material_id: material_id.filter(|_| call.recipient.is_none()),
            ciphertext_for_recipient,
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

/// Returns whether to ignore the ciphertext, which only a dry run may request.
fn ignores_ciphertext(input: &kms::DecryptRequest) -> Result<bool, Error> {
    dry_run_without_ciphertext(
        input.dry_run(),
        !input.dry_run_modifiers.is_empty(),
        input.ciphertext_blob.is_some(),
    )
}

/// Validates `DryRunModifiers` for Decrypt and ReEncrypt. Returns whether to ignore the ciphertext.
pub(super) fn dry_run_without_ciphertext(
    dry_run: bool,
    ignore: bool,
    has_ciphertext: bool,
) -> Result<bool, Error> {
    if ignore && !dry_run {
        let text = "DryRunModifiers can only be specified when DryRun is true.";
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    if !ignore && !has_ciphertext {
        return Err(messages::required_member("ciphertextBlob"));
    }
    Ok(ignore)
}
