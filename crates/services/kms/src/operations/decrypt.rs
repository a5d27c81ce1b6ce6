//! Decrypt: decrypts the output of Encrypt, ReEncrypt and the data key operations.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::action;
use keystead_types::{EncryptionAlgorithm, KeyUsage};

use super::cipher::EncryptionScheme;
use super::{Call, Event, Failure, Operation, Parameters, Plan, Rules, Service, Target};
use crate::recipient;

pub struct Decrypt {
    cipher: EncryptionScheme,
    ignores_ciphertext: bool,
}

impl Operation for Decrypt {
    type Input = kms::DecryptRequest;
    type Output = kms::DecryptResponse;

    const NAME: &'static str = "Decrypt";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let cipher =
            EncryptionScheme::parse(input.encryption_algorithm(), &input.encryption_context);
        let ignores_ciphertext = !input.dry_run_modifiers.is_empty();
        let (blob, key_id) = (input.ciphertext_blob.as_deref(), input.key_id.as_deref());
        let targets = ciphertext_for_key_lookup(&cipher, blob, ignores_ciphertext, input.dry_run())
            .and_then(|blob| {
                Target::key_of_ciphertext(blob, key_id, "keyId", action!("kms:Decrypt"))
            })
            .map(|target| {
                [target.with_algorithm_and_context(cipher.algorithm, &input.encryption_context)]
            });
        let plan = targets
            .map_or_else(Plan::invalid, Plan::new)
            .grant_tokens(&input.grant_tokens)
            .recipient(&input.recipient)
            .dry_run(input.dry_run())
            .executes_in_dry_run(!ignores_ciphertext);
        (Self { cipher, ignores_ciphertext }, plan)
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        if !self.ignores_ciphertext {
            self.cipher.check_ciphertext_key(call, input.ciphertext_blob())?;
        }
        self.cipher.check_context()
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.cipher.check_key_supports(call.key(0)?)
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        self.cipher.fips_service_of_decryption(call)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let blob = input.ciphertext_blob.clone().unwrap_or_default();
        let (plaintext, material_id) = self.cipher.decrypt(call, key, blob).await?;
        let (plaintext, ciphertext_for_recipient) =
            recipient::encrypt_if_attested(call, &plaintext)?;
        Ok(kms::DecryptResponse {
            key_id: Some(call.key_arn(key).to_string()),
            plaintext,
            encryption_algorithm: self.cipher.response_algorithm(),
            key_material_id: material_id.filter(|_| call.recipient.is_none()),
            ciphertext_for_recipient,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .map("encryptionContext", &input.encryption_context)
            .enum_name("encryptionAlgorithm", self.cipher.algorithm.as_str())
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.additional_data_mut().key_material_id.clone_from(&output.key_material_id);
    }
}

/// Returns the ciphertext of Decrypt or ReEncrypt if the key id should be read from it, or `None`.
/// `is_ignored` means that `DryRunModifiers` is set, which is an error without `dry_run`.
pub(super) fn ciphertext_for_key_lookup<'a>(
    cipher: &EncryptionScheme,
    blob: Option<&'a [u8]>,
    is_ignored: bool,
    dry_run: bool,
) -> Result<Option<&'a [u8]>, Error> {
    if is_ignored && !dry_run {
        let text = "DryRunModifiers can only be specified when DryRun is true.";
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    if !is_ignored && blob.is_none() {
        return Err(messages::missing_required_field("ciphertextBlob"));
    }
    // Only a symmetric ciphertext contains the id of its key.
    Ok(blob.filter(|_| !is_ignored && cipher.algorithm == EncryptionAlgorithm::SymmetricDefault))
}
