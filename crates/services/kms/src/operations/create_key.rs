//! CreateKey: creates a key, which is usable at once unless its key material must be imported.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::conditions::KeyProperties;
use keystead_auth::transit_input::{NewKey, TransitInput};
use keystead_crypto::copy_proof::{CopyProof, ORIGINAL_TAG};
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::spec;
use keystead_policy::{action, condition};
use keystead_region::materials::KeyAttributes;
use keystead_state_machine::{Pairs, preview_key, proto};
use keystead_types::{KeyArn, KeyId, KeySpec, KeyUsage, Origin};

use super::key_material::parse_enum;
use super::key_overrides::{self, KeyOverrides};
use super::{
    Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, SelectText, Service, Target,
    custom_store_key, first_alias, metadata, put_key_policy, tags,
};
use crate::propose;

pub struct CreateKey {
    /// The names of the key spec and the key usage, which are validated after authorisation.
    spec: &'static str,
    usage: &'static str,
    origin: Origin,
}

impl Operation for CreateKey {
    type Input = kms::CreateKeyRequest;
    type Output = kms::CreateKeyResponse;

    const NAME: &'static str = "CreateKey";
    const READ_ONLY: bool = false;
    const ADDS_MATERIAL: bool = true;
    const RULES: Rules = Rules::ANY_STATE;
    const UNCHECKED_IN_DEVELOPMENT: Option<SelectText<Self::Input>> =
        Some(key_overrides::material_tag_value);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        // `CustomerMasterKeySpec` is the old name of `KeySpec`.
        let spec = match (input.key_spec, input.customer_master_key_spec) {
            (Some(_), _) => input.key_spec().as_text(),
            (None, Some(_)) => input.customer_master_key_spec().as_text(),
            (None, None) => KeySpec::SymmetricDefault.as_str(),
        };
        let usage = input.key_usage.map_or("ENCRYPT_DECRYPT", |_| input.key_usage().as_text());
        let origin = match input.origin() {
            kms::OriginType::Unspecified | kms::OriginType::AwsKms => Origin::AwsKms,
            kms::OriginType::External => Origin::External,
            kms::OriginType::AwsCloudhsm => Origin::AwsCloudHsm,
            kms::OriginType::ExternalKeyStore => Origin::ExternalKeyStore,
        };
        let bypass = input.bypass_policy_lockout_safety_check;
        let key_type = if input.multi_region() { "PRIMARY" } else { "" };
        let described = |action| {
            Target::account(action)
                .with_condition(condition!("kms:KeySpec"), spec)
                .with_condition(condition!("kms:CustomerMasterKeySpec"), spec)
                .with_condition(condition!("kms:KeyUsage"), usage)
                .with_condition(condition!("kms:CustomerMasterKeyUsage"), usage)
                .with_condition(condition!("kms:KeyOrigin"), origin.as_str())
                .with_bool_condition(condition!("kms:MultiRegion"), Some(input.multi_region()))
                .with_condition(condition!("kms:MultiRegionKeyType"), key_type)
                .with_bool_condition(condition!("kms:BypassPolicyLockoutSafetyCheck"), bypass)
                .with_tags(&input.tags)
        };
        let mut targets = vec![described(action!("kms:CreateKey"))];
        if !input.tags.is_empty() {
            targets.push(described(action!("kms:TagResource")));
        }
        (Self { spec, usage, origin }, Plan::new(targets))
    }

    fn fips_service(&self, _: &Call<'_>) -> Option<Service> {
        self.spec
            .parse()
            .ok()
            .filter(|_| self.origin != Origin::External)
            .map(Service::of_generation)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (spec, usage) = self.parse_spec_and_usage(input)?;
        let (region, account, origin) = (call.region, call.account(), self.origin);
        let of_transit = transit_input(call);
        if origin == Origin::External && !KeyMaterial::is_importable(spec) {
            return Err(messages::not_importable(spec).into());
        }
        custom_store_key::check_create_key(call, input, origin, spec)?;
        if let Some(given) = &input.policy {
            put_key_policy::check_key_policy(call, given)?;
        }
        let mut tags = tags::parse(&input.tags)?;
        tags::check_count(call, &tags)?;

        let fixed = match region.settings.development.is_some() {
            true => KeyOverrides::take_from_tags(&mut tags, spec, origin, input.multi_region())?,
            false => KeyOverrides::default(),
        };
        let id = fixed.id.unwrap_or(new_key_id(call, input)?);
        let material = match (origin, &fixed.material) {
            (Origin::External, _) => None,
            (_, Some(material)) => {
                let of = KeyAttributes { account, id, spec, usage, origin };
                Some(region.wrap_material(&call.view, &of, material)?)
            }
            _ => {
                // A rehearsal never uses the material, so it generates the fastest kind.
                let spec = call.rehearsed.map_or(spec, |_| KeySpec::SymmetricDefault);
                Some(region.generate_material(&call.view, account, id, spec, usage).await?)
            }
        };
        let condition_tags = Pairs::from(&tags);
        let condition_values = KeyProperties {
            id,
            spec,
            usage,
            origin,
            primary_region: input.multi_region().then(|| call.region.name()),
            tags: &condition_tags,
        };
        let checked = input.policy.is_some() && !input.bypass_policy_lockout_safety_check();
        let lockout_check = checked.then(|| call.lockout_check(&condition_values, call.account()));
        let family = match input.multi_region() {
            true => call.region.random_id()?.to_vec(),
            false => Vec::new(),
        };
        let stored = Box::pin(custom_store_key::prepare_backing_key(call, input, id)).await?;
        let mut command = proto::CreateKey {
            key: Some(id.into()),
            account: call.account().number(),
            spec: spec.code().into(),
            usage: usage.code().into(),
            origin: origin.code().into(),
            description: input.description().to_owned(),
            material,
            policy: put_key_policy::policy_or_default(&input.policy, account),
            policy_given: input.policy.is_some(),
            lockout_check,
            tags,
            family,
            stored: stored.clone(),
            alias: String::new(),
            traits: of_transit.and_then(|new| new.traits.clone()),
            rotation_days: of_transit.map_or(0, |new| new.rotation_days),
        };
        first_alias::add(call, id, &mut command)?;
        let expected = preview_key(&call.view, &command);
        let command = propose::command(call, command.into())?;
        call.describe_change(|event| {
            let expected = expected.map(|key| {
                metadata::key_metadata(&key, call.region.name(), &call.view, call.request.wire)
            });
            let arn = KeyArn { region: call.region.name().clone(), account, id };
            event.set_response(Parameters::new().message("keyMetadata", expected.as_ref()));
            event.add_key(arn);
        });
        let result = propose::submit_command(call, command).await;
        if let Some(stored) = stored.filter(|_| is_certainly_not_created(&result, id)) {
            Box::pin(custom_store_key::try_destroy_backing_key(call, &stored)).await;
        }
        let created = match result? {
            Outcome::KeyCreated(created) => created,
            Outcome::Rejected(no) if no.reason() == proto::Reason::KeyExists => {
                return Err(key_overrides::already_exists_error(id).into());
            }
            Outcome::Rejected(no) if no.reason() == proto::Reason::AliasExists => {
                return Err(first_alias::taken().into());
            }
            Outcome::Rejected(no) => {
                return Err(propose::rejection_error(call, no.reason()).into());
            }
            _ => return Err(messages::internal().into()),
        };
        // For a retry, the outcome names the key that the original request created.
        let view = call.view_after_change();
        let id = created.key.as_ref().and_then(proto::KeyRef::key_id);
        let key = id.and_then(|id| view.key(&id)).ok_or_else(messages::internal)?;
        let key_metadata =
            Some(metadata::key_metadata(key, call.region.name(), &view, call.request.wire));
        Ok(kms::CreateKeyResponse { key_metadata })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let bypass = input.bypass_policy_lockout_safety_check();
        Parameters::new()
            .text("policy", &input.policy)
            .text("description", &input.description)
            .enum_name("keyUsage", self.usage)
            .enum_name("keySpec", self.spec)
            .enum_name("customerMasterKeySpec", self.spec)
            .enum_name("origin", self.origin.as_str())
            .flag("multiRegion", Some(input.multi_region()))
            .flag("bypassPolicyLockoutSafetyCheck", Some(bypass))
            .text("customKeyStoreId", &input.custom_key_store_id)
            .text("xksKeyId", &input.xks_key_id)
            .list("tags", tags::audit_parameters(&input.tags))
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        let metadata = output.key_metadata.as_ref();
        event.set_response(Parameters::new().message("keyMetadata", metadata));
        if let Some(arn) = metadata.and_then(|metadata| metadata.arn().parse::<KeyArn>().ok()) {
            event.add_key(arn);
        }
    }
}

impl CreateKey {
    fn parse_spec_and_usage(
        &self,
        input: &kms::CreateKeyRequest,
    ) -> Result<(KeySpec, KeyUsage), Error> {
        if input.key_spec.is_some() && input.customer_master_key_spec.is_some() {
            let text = "You cannot specify KeySpec and CustomerMasterKeySpec in the same \
                        request. CustomerMasterKeySpec is deprecated.";
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        // As in AWS's model, only a response has the specs after SM2 under the old name.
        if input.customer_master_key_spec() > kms::CustomerMasterKeySpec::Sm2 {
            let text = format!("CustomerMasterKeySpec cannot be {}. Use KeySpec.", self.spec);
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        let spec: KeySpec = parse_enum(self.spec)?;
        if !spec::lookup(spec).is_supported() {
            return Err(messages::unsupported_spec(spec));
        }
        if input.key_usage.is_none() && spec != KeySpec::SymmetricDefault {
            return Err(messages::usage_required());
        }
        let usage = parse_enum(self.usage)?;
        match spec::lookup(spec).usage(usage) {
            Some(_) => Ok((spec, usage)),
            None => Err(messages::usage_incompatible_with_spec(usage, spec)),
        }
    }
}

/// Whether the key `id` was certainly not created. After an error such as a timeout this is false,
/// because the command may still be applied.
fn is_certainly_not_created(result: &Result<Outcome, Failure>, id: KeyId) -> bool {
    match result {
        Ok(Outcome::KeyCreated(created)) => created.key != Some(id.into()),
        Ok(Outcome::Rejected(_)) | Err(Failure::Stale) => true,
        _ => false,
    }
}

fn transit_input<'c>(call: &Call<'c>) -> Option<&'c NewKey> {
    match call.request.transit_input.as_deref()? {
        TransitInput::NewKey(new) => Some(new),
        _ => None,
    }
}

/// Draws the id of the key. The id of a copy also proves who created it.
fn new_key_id(call: &Call<'_>, input: &kms::CreateKeyRequest) -> Result<KeyId, Failure> {
    let id = KeyId::from_random(call.region.random_id()?, input.multi_region());
    let tag = input.tags.iter().find(|tag| tag.tag_key() == ORIGINAL_TAG);
    let of_transit = transit_input(call).and_then(|new| new.original.as_deref());
    let original = of_transit.or(tag.map(kms::Tag::tag_value));
    let Some(original) = original else { return Ok(id) };
    let random = KeyArn { region: call.region.name().clone(), account: call.account(), id };
    let creator = call.caller.principal.unique_id();
    Ok(CopyProof { creator: &creator, original }.key_id(&random))
}
