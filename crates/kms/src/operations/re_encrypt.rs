//! ReEncrypt: changes the key or context of a ciphertext without exposing the plaintext.

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_access::resource::Resource;
use keystead_api::{Error, kms};
use keystead_region::audit::Parameters;
use keystead_types::{EncryptionAlgorithm, KeyUsage};

use super::decrypt::dry_run_without_ciphertext;
use super::{Operation, StateRule, cipher};
use crate::call::Call;

pub struct ReEncrypt;

impl Operation for ReEncrypt {
    type Input = kms::ReEncryptRequest;
    type Output = kms::ReEncryptResponse;

    const NAME: &'static str = "ReEncrypt";
    const READ_ONLY: bool = true;
    const STATES: StateRule = StateRule::Usable;
    const USAGE: Option<KeyUsage> = Some(KeyUsage::EncryptDecrypt);

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let ignored = ignores_ciphertext(input)?;
        let algorithm = cipher::algorithm(input.source_encryption_algorithm())?;
        let names_key = !ignored && algorithm == EncryptionAlgorithm::SymmetricDefault;
        let blob = names_key.then(|| input.ciphertext_blob());
        let source = input.source_key_id.as_deref();
        Ok(vec![
            Target::ciphertext(blob, source, "sourceKeyId", "kms:ReEncryptFrom")?
                .context(&input.source_encryption_context)
                .condition("kms:EncryptionAlgorithm", algorithm.as_str()),
            Target::key_or_alias(input.destination_key_id(), "kms:ReEncryptTo")
                .context(&input.destination_encryption_context)
                .condition(
                    "kms:EncryptionAlgorithm",
                    cipher::audit_name(input.destination_encryption_algorithm()),
                ),
        ])
    }

    fn add_cross_resource_conditions(resources: &mut [Resource<'_>]) {
        let keys: Vec<_> = resources.iter().filter_map(Resource::key).map(|key| key.id).collect();
        let same = matches!(keys.as_slice(), [source, destination] if source == destination);
        for resource in resources {
            resource.condition_values.add_flag("kms:ReEncryptOnSameKey", Some(same));
        }
    }

    fn grant_tokens(input: &Self::Input) -> &[String] {
        &input.grant_tokens
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let (from, to) = algorithms(input)?;
        if !ignores_ciphertext(input)? {
            cipher::check_ciphertext_key(call, call.key(0)?, from, input.ciphertext_blob())?;
        }
        cipher::check_context(from, &input.source_encryption_context)?;
        cipher::check_context(to, &input.destination_encryption_context)
    }

    fn check_key_supports(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let (from, to) = algorithms(input)?;
        cipher::check_key_supports(call.key(0)?, from)?;
        cipher::check_key_supports(call.key(1)?, to).map(|_| ())
    }

    fn dry_run(input: &Self::Input) -> bool {
        input.dry_run()
    }

    fn executes_in_dry_run(input: &Self::Input) -> bool {
        ignores_ciphertext(input).is_ok_and(|ignored| !ignored)
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (source, destination) = (call.key(0)?, call.key(1)?);
        let (from, to) = algorithms(input)?;
        let ciphertext = input.ciphertext_blob.clone().unwrap_or_default();
        let context = &input.source_encryption_context;
        let (plaintext, source_material) =
            cipher::decrypt(call, source, from, context, &ciphertext).await?;
        let context = &input.destination_encryption_context;
        let (blob, material) = cipher::encrypt(call, destination, to, context, &plaintext).await?;
        Ok(kms::ReEncryptResponse {
            ciphertext_blob: Some(blob),
            source_key_id: Some(call.key_arn(source).to_string()),
            key_id: Some(call.key_arn(destination).to_string()),
            source_encryption_algorithm: cipher::to_response(from),
            destination_encryption_algorithm: cipher::to_response(to),
            source_key_material_id: source_material,
            destination_key_material_id: material,
        })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .name(
                "sourceEncryptionAlgorithm",
                cipher::audit_name(input.source_encryption_algorithm()),
            )
            .name(
                "destinationEncryptionAlgorithm",
                cipher::audit_name(input.destination_encryption_algorithm()),
            )
            .map("sourceEncryptionContext", &input.source_encryption_context)
            .map("destinationEncryptionContext", &input.destination_encryption_context)
            .text("sourceKeyId", &input.source_key_id)
            .text("destinationKeyId", &input.destination_key_id)
            .flag("dryRun", input.dry_run)
    }
}

fn algorithms(
    input: &kms::ReEncryptRequest,
) -> Result<(EncryptionAlgorithm, EncryptionAlgorithm), Error> {
    let from = cipher::algorithm(input.source_encryption_algorithm())?;
    Ok((from, cipher::algorithm(input.destination_encryption_algorithm())?))
}

/// Returns whether to ignore the ciphertext, which only a dry run may request.
fn ignores_ciphertext(input: &kms::ReEncryptRequest) -> Result<bool, Error> {
    dry_run_without_ciphertext(
        input.dry_run(),
        !input.dry_run_modifiers.is_empty(),
        input.ciphertext_blob.is_some(),
    )
}
