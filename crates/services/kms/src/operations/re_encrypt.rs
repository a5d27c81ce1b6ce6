//! ReEncrypt: changes the key or context of a ciphertext without exposing the plaintext.

use keystead_api::{Error, kms};
use keystead_auth::resource::Resource;
use keystead_policy::{action, condition};
use keystead_types::KeyUsage;

use super::cipher::EncryptionScheme;
use super::decrypt::ciphertext_for_key_lookup;
use super::{Call, Event, Failure, Operation, Parameters, Plan, Rules, Service, Target};

pub struct ReEncrypt {
    source: EncryptionScheme,
    destination: EncryptionScheme,
    ignores_ciphertext: bool,
}

impl Operation for ReEncrypt {
    type Input = kms::ReEncryptRequest;
    type Output = kms::ReEncryptResponse;

    const NAME: &'static str = "ReEncrypt";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::cryptographic(KeyUsage::EncryptDecrypt)
        .cross_resource_conditions(add_same_key_condition);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let (from, to) = (&input.source_encryption_context, &input.destination_encryption_context);
        let source = EncryptionScheme::parse(input.source_encryption_algorithm(), from);
        let destination = EncryptionScheme::parse(input.destination_encryption_algorithm(), to);
        let ignores_ciphertext = !input.dry_run_modifiers.is_empty();
        let (blob, key_id) = (input.ciphertext_blob.as_deref(), input.source_key_id.as_deref());
        let destination_key =
            Target::key_or_alias(input.destination_key_id(), action!("kms:ReEncryptTo"))
                .with_algorithm_and_context(destination.algorithm, to);
        let targets = ciphertext_for_key_lookup(&source, blob, ignores_ciphertext, input.dry_run())
            .and_then(|blob| {
                Target::key_of_ciphertext(blob, key_id, "sourceKeyId", action!("kms:ReEncryptFrom"))
            })
            .map(|source_key| {
                [source_key.with_algorithm_and_context(source.algorithm, from), destination_key]
            });
        let plan = targets
            .map_or_else(Plan::invalid, Plan::new)
            .grant_tokens(&input.grant_tokens)
            .dry_run(input.dry_run())
            .executes_in_dry_run(!ignores_ciphertext);
        (Self { source, destination, ignores_ciphertext }, plan)
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        if !self.ignores_ciphertext {
            self.source.check_ciphertext_key(call, input.ciphertext_blob())?;
        }
        self.source.check_context()?;
        self.destination.check_context()
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        self.source.check_key_supports(call.key(0)?)?;
        self.destination.check_key_supports(call.key(1)?)
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        self.source.fips_service_of_decryption(call).or(self.destination.fips_service())
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (source, destination) = (call.key(0)?, call.key(1)?);
        let blob = input.ciphertext_blob.clone().unwrap_or_default();
        let (plaintext, source_key_material_id) = self.source.decrypt(call, source, blob).await?;
        let ciphertext = self.destination.encrypt(call, destination, &plaintext).await?;
        Ok(kms::ReEncryptResponse {
            ciphertext_blob: Some(ciphertext.blob),
            source_key_id: Some(call.key_arn(source).to_string()),
            key_id: Some(call.key_arn(destination).to_string()),
            source_encryption_algorithm: self.source.response_algorithm(),
            destination_encryption_algorithm: self.destination.response_algorithm(),
            source_key_material_id,
            destination_key_material_id: ciphertext.material_id.map(|id| id.to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .enum_name("sourceEncryptionAlgorithm", self.source.algorithm.as_str())
            .enum_name("destinationEncryptionAlgorithm", self.destination.algorithm.as_str())
            .map("sourceEncryptionContext", &input.source_encryption_context)
            .map("destinationEncryptionContext", &input.destination_encryption_context)
            .text("sourceKeyId", &input.source_key_id)
            .text("destinationKeyId", &input.destination_key_id)
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        let data = event.additional_data_mut();
        data.source_key_material_id.clone_from(&output.source_key_material_id);
        data.destination_key_material_id.clone_from(&output.destination_key_material_id);
    }
}

/// Sets `kms:ReEncryptOnSameKey` on both keys.
fn add_same_key_condition(resources: &mut [Resource<'_>]) {
    let keys: Vec<_> = resources.iter().filter_map(Resource::key).map(|key| key.id).collect();
    let same = matches!(keys.as_slice(), [source, destination] if source == destination);
    for resource in resources {
        resource.condition_values.add_flag(condition!("kms:ReEncryptOnSameKey"), Some(same));
    }
}
