//! CreateKey: creates a key, which is usable at once unless its key material must be imported.

use keystead_access::conditions::KeyProperties;
use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_region::region::KeyAttributes;
use keystead_state::proto::{self, outcome};
use keystead_types::{KeyArn, KeyId, KeySpec, KeyUsage, Origin};

use super::fixed_key::{self, FixedKey};
use super::key_material::parse_name;
use super::{Operation, custom_store_key, metadata, put_key_policy, tags};
use crate::call::Call;
use crate::propose;

pub struct CreateKey;

impl Operation for CreateKey {
    type Input = kms::CreateKeyRequest;
    type Output = kms::CreateKeyResponse;

    const NAME: &'static str = "CreateKey";
    const READ_ONLY: bool = false;

    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error> {
        let described = |action| {
            let (spec, usage) = named_spec_and_usage(input);
            Target::account(action)
                .condition("kms:KeySpec", spec)
                .condition("kms:CustomerMasterKeySpec", spec)
                .condition("kms:KeyUsage", usage)
                .condition("kms:CustomerMasterKeyUsage", usage)
                .condition("kms:KeyOrigin", origin(input).as_str())
                .flag("kms:MultiRegion", Some(input.multi_region()))
                .condition(
                    "kms:MultiRegionKeyType",
                    if input.multi_region() { "PRIMARY" } else { "" },
                )
                .flag(
                    "kms:BypassPolicyLockoutSafetyCheck",
                    input.bypass_policy_lockout_safety_check,
                )
                .tags(&input.tags)
        };
        let mut targets = vec![described("kms:CreateKey")];
        if !input.tags.is_empty() {
            targets.push(described("kms:TagResource"));
        }
        Ok(targets)
    }

    fn check(call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let (spec, _) = spec_and_usage(input)?;
        if origin(input) == Origin::External && !KeyMaterial::is_importable(spec) {
            return Err(messages::not_importable(spec));
        }
        custom_store_key::check_create_key_parameters(call, input, origin(input), spec)?;
        if let Some(given) = &input.policy {
            put_key_policy::check_document(call, given)?;
        }
        tags::to_map(call, &input.tags).map(|_| ())
    }

    async fn execute(call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (spec, usage) = spec_and_usage(input)?;
        let (mut tags, origin) = (tags::to_map(call, &input.tags)?, origin(input));
        let (region, account) = (call.region, call.account());
        let fixed = match region.allows_fixed_keys {
            true => FixedKey::take(&mut tags, spec, origin, input.multi_region())?,
            false => FixedKey::default(),
        };
        let id = fixed.id.unwrap_or(KeyId::from_random(region.entropy()?, input.multi_region()));
        let material = match (origin, &fixed.material) {
            (Origin::External, _) => None,
            (_, Some(material)) => {
                let of = KeyAttributes { account, id, spec, usage, origin };
                Some(region.wrap_material(&call.view, &of, material)?)
            }
            _ => Some(region.new_material(&call.view, account, id, spec, usage).await?),
        };
        let condition_values = KeyProperties {
            id,
            spec,
            usage,
            origin,
            primary: input.multi_region().then(|| call.region.name()),
            tags: &tags,
        };
        let checked = input.policy.is_some() && !input.bypass_policy_lockout_safety_check();
        let lockout_check = checked.then(|| call.lockout_check(&condition_values, call.account()));
        let family = match input.multi_region() {
            true => call.region.entropy()?.to_vec(),
            false => Vec::new(),
        };
        let stored = Box::pin(custom_store_key::prepare(call, input, id)).await?;
        let command = proto::CreateKey {
            key: Some(id.into()),
            account: call.account().number(),
            spec: spec.code().into(),
            usage: usage.code().into(),
            origin: origin.code().into(),
            description: input.description().to_owned(),
            material,
            policy: input
                .policy
                .clone()
                .unwrap_or_else(|| keystead_policy::default_key_policy(call.account())),
            policy_given: input.policy.is_some(),
            lockout_check,
            tags,
            family,
            stored: stored.clone(),
        };
        let result = propose::submit_raw(call, command).await;
        if let Some(stored) = stored.filter(|_| is_not_created(&result, id)) {
            Box::pin(custom_store_key::release(call, &stored)).await;
        }
        let created = match result? {
            outcome::Result::KeyCreated(created) => created,
            outcome::Result::Rejected(no) if no.reason() == proto::Reason::KeyExists => {
                return Err(fixed_key::already_exists_error(id).into());
            }
            outcome::Result::Rejected(no) => {
                return Err(propose::rejection(call, no.reason()).into());
            }
            _ => return Err(messages::internal().into()),
        };
        // For a retry, the outcome names the key that the original request created.
        let id =
            created.key.as_ref().and_then(proto::KeyRef::key_id).ok_or_else(messages::internal)?;
        let view = call.region.view();
        let key = view.key(&id).ok_or_else(messages::internal)?;
        let key_metadata = Some(metadata::key_metadata(key, call.region.name(), &view));
        Ok(kms::CreateKeyResponse { key_metadata })
    }

    fn audit_parameters(input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("policy", &input.policy)
            .text("description", &input.description)
            .name(
                "keyUsage",
                input.key_usage.map_or("ENCRYPT_DECRYPT", |_| input.key_usage().as_text()),
            )
            .name(
                "keySpec",
                input.key_spec.map_or("SYMMETRIC_DEFAULT", |_| input.key_spec().as_text()),
            )
            .name("origin", input.origin.map_or("AWS_KMS", |_| input.origin().as_text()))
            .flag("multiRegion", Some(input.multi_region()))
            .flag(
                "bypassPolicyLockoutSafetyCheck",
                Some(input.bypass_policy_lockout_safety_check()),
            )
            .text("customKeyStoreId", &input.custom_key_store_id)
            .text("xksKeyId", &input.xks_key_id)
            .list("tags", tags::audit_parameters(&input.tags))
    }

    fn created_key_arn(_: &Call<'_>, output: &Self::Output) -> Option<KeyArn> {
        output.key_metadata.as_ref()?.arn.as_ref()?.parse().ok()
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output) -> Parameters {
        Parameters::new().message("keyMetadata", output.key_metadata.as_ref())
    }
}

/// Returns true only if the key was certainly not created. A command without an outcome may still
/// be applied.
fn is_not_created(result: &Result<outcome::Result, Failure>, id: KeyId) -> bool {
    match result {
        Ok(outcome::Result::KeyCreated(created)) => created.key != Some(id.into()),
        Ok(outcome::Result::Rejected(_)) | Err(Failure::Stale) => true,
        _ => false,
    }
}

/// Returns the origin of the key material. The default is `AWS_KMS`.
fn origin(input: &kms::CreateKeyRequest) -> Origin {
    match input.origin() {
        kms::OriginType::External => Origin::External,
        kms::OriginType::AwsCloudhsm => Origin::AwsCloudHsm,
        kms::OriginType::ExternalKeyStore => Origin::ExternalKeyStore,
        _ => Origin::AwsKms,
    }
}

/// Validates the key spec and key usage. `CustomerMasterKeySpec` is the old name of `KeySpec`.
fn spec_and_usage(input: &kms::CreateKeyRequest) -> Result<(KeySpec, KeyUsage), Error> {
    let spec = match (input.key_spec, input.customer_master_key_spec) {
        (Some(_), Some(_)) => {
            let text = "You cannot specify KeySpec and CustomerMasterKeySpec in the same \
                        request. CustomerMasterKeySpec is deprecated.";
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        (Some(_), None) => input.key_spec().as_text(),
        (None, Some(_)) => input.customer_master_key_spec().as_text(),
        (None, None) => KeySpec::SymmetricDefault.as_str(),
    };
    let spec: KeySpec = parse_name(spec)?;
    if !spec::of(spec).supported() {
        return Err(messages::unsupported_spec(spec));
    }
    let usage = match input.key_usage {
        Some(_) => parse_name(input.key_usage().as_text())?,
        None if spec == KeySpec::SymmetricDefault => KeyUsage::EncryptDecrypt,
        None => return Err(messages::usage_required()),
    };
    match spec::of(spec).usage(usage) {
        Some(_) => Ok((spec, usage)),
        None => Err(messages::usage_incompatible(usage, spec)),
    }
}

/// Returns the names of the key spec and key usage for condition keys, without validating them.
fn named_spec_and_usage(input: &kms::CreateKeyRequest) -> (&'static str, &'static str) {
    let spec = match (input.key_spec, input.customer_master_key_spec) {
        (Some(_), _) => input.key_spec().as_text(),
        (None, Some(_)) => input.customer_master_key_spec().as_text(),
        (None, None) => KeySpec::SymmetricDefault.as_str(),
    };
    let usage = match input.key_usage {
        Some(_) => input.key_usage().as_text(),
        None => KeyUsage::EncryptDecrypt.as_str(),
    };
    (spec, usage)
}
