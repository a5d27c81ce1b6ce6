//! ImportKeyMaterial: imports externally generated key material into a key.

use keystead_api::kms::ExpirationModelType;
use keystead_api::{Error, ErrorCode, Timestamp, kms, messages};
use keystead_crypto::material::{KeyMaterial, MaterialError};
use keystead_policy::{action, condition};
use keystead_region::materials::KeyAttributes;
use keystead_state_machine::Key;
use keystead_state_machine::proto::{self, ImportIntent, Reason};
use keystead_types::{KeySpec, MaterialId, Origin, UnixMillis};

use super::{
    Call, DeferredResult, Failure, Operation, Outcome, Parameters, Plan, Rules, Service, StateRule,
    Target, require_valid,
};
use crate::import_token::ImportToken;
use crate::propose;

pub struct ImportKeyMaterial {
    expiration_model: ExpirationModelType,
    /// When the key material expires; `None` if it never does.
    expires: DeferredResult<Option<UnixMillis>>,
}

/// The longest allowed time until imported key material expires.
const MAX_VALIDITY_MS: u64 = 365 * UnixMillis::DAY_MS;

impl Operation for ImportKeyMaterial {
    type Input = kms::ImportKeyMaterialRequest;
    type Output = kms::ImportKeyMaterialResponse;

    const NAME: &'static str = "ImportKeyMaterial";
    const READ_ONLY: bool = false;
    const ADDS_MATERIAL: bool = true;
    const RULES: Rules = Rules::new(StateRule::Import);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let model = match input.expiration_model() {
            ExpirationModelType::Unspecified => ExpirationModelType::KeyMaterialExpires,
            stated => stated,
        };
        let mut target = Target::key_id_or_arn(input.key_id(), action!("kms:ImportKeyMaterial"))
            .with_condition(condition!("kms:ExpirationModel"), model.as_text());
        if let Some(valid_to) = &input.valid_to {
            target = target.with_condition(condition!("kms:ValidTo"), valid_to.seconds.to_string());
        }
        (
            Self { expiration_model: model, expires: parse_expiry(model, input.valid_to) },
            Plan::new([target]),
        )
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        // The check of the key's state refuses such a key, whatever the other members say.
        if call.key(0)?.origin != Origin::External {
            return Ok(());
        }
        let (now, expires) = (call.now(), require_valid(&self.expires)?);
        if expires.is_some_and(|time| time <= now || time > now.plus(MAX_VALIDITY_MS)) {
            return Err(messages::valid_to_out_of_range());
        }
        if input.import_type() == kms::ImportType::NewKeyMaterial && input.key_material_id.is_some()
        {
            let text = "KeyMaterialId cannot be specified for new key material.";
            return Err(Error::new(ErrorCode::ValidationException, text));
        }
        Ok(())
    }

    fn check_key_supports(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let key = call.key(0)?;
        let symmetric_only = [
            ("ImportType", input.import_type.is_some()),
            ("KeyMaterialDescription", input.key_material_description.is_some()),
            ("KeyMaterialId", input.key_material_id.is_some()),
        ];
        match symmetric_only.iter().find(|(_, set)| *set) {
            Some((member, _)) if key.spec != KeySpec::SymmetricDefault => {
                Err(messages::symmetric_key_required(member, call.key_arn(key)))
            }
            _ => Ok(()),
        }
    }

    fn fips_service(&self, _: &Call<'_>) -> Option<Service> {
        Some(Service::RsaOaep)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let token = ImportToken::decrypt(call.region, key, input.import_token(), call.now())?;
        let token_expires_ms = token.expires.0;
        let material = unwrap_material(call, key, token, input).await?;
        let id = material.id(&key.id, key.spec).map_err(|_| messages::internal())?;
        if let Some(named) =
            input.key_material_id.as_ref().filter(|named| **named != id.to_string())
        {
            return Err(messages::unexpected_key_material(named).into());
        }
        let Key { account, spec, usage, origin, .. } = **key;
        let of = KeyAttributes { account, id: key.id, spec, usage, origin };
        let record = proto::MaterialRecord {
            expires_ms: self.expires?.map(|expires| expires.0),
            description: input.key_material_description().to_owned(),
            ..call.region.wrap_material(&call.view, &of, &material)?
        };
        let command = proto::ImportMaterial {
            key: Some(key.id.into()),
            material: Some(record),
            intent: import_intent(input).into(),
            description_given: input.key_material_description.is_some(),
            token_expires_ms,
        };
        let result = propose::submit_allowing_rejection(call, command).await?;
        if let Outcome::Rejected(rejected) = &result {
            return Err(rejection_error(call, key, id, rejected.reason()).into());
        }
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(call: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        let Outcome::MaterialImported(imported) = first else { return None };
        let id = MaterialId::new(imported.material_id.as_slice().try_into().ok()?);
        let key = call.key(0).ok()?;
        let named = key.spec == KeySpec::SymmetricDefault;
        Some(kms::ImportKeyMaterialResponse {
            key_id: Some(call.key_arn(key).to_string()),
            key_material_id: named.then(|| id.to_string()),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .enum_name("expirationModel", self.expiration_model.as_text())
            .time("validTo", input.valid_to)
            .enum_name("importType", input.import_type().as_text())
            .text("keyMaterialDescription", &input.key_material_description)
            .text("keyMaterialId", &input.key_material_id)
    }
}

/// Parses `ValidTo`. It is required if the key material expires, and forbidden otherwise.
fn parse_expiry(
    model: ExpirationModelType,
    at: Option<Timestamp>,
) -> Result<Option<UnixMillis>, Error> {
    match (model == ExpirationModelType::KeyMaterialExpires, at) {
        (true, Some(at)) => {
            to_unix_millis(&at).map(Some).ok_or_else(messages::valid_to_out_of_range)
        }
        (true, None) => Err(messages::valid_to_required()),
        (false, None) => Ok(None),
        (false, Some(_)) => {
            let text = "A validTo date must not be set if the ExpirationModel is \
                        KEY_MATERIAL_DOES_NOT_EXPIRE";
            Err(Error::new(ErrorCode::ValidationException, text))
        }
    }
}

fn to_unix_millis(time: &Timestamp) -> Option<UnixMillis> {
    let seconds = u64::try_from(time.seconds).ok()?.checked_mul(1000)?;
    let part = u64::try_from(time.nanos).ok()? / 1_000_000;
    seconds.checked_add(part).map(UnixMillis)
}

fn import_intent(input: &kms::ImportKeyMaterialRequest) -> ImportIntent {
    match input.import_type() {
        kms::ImportType::Unspecified => ImportIntent::Unspecified,
        kms::ImportType::NewKeyMaterial => ImportIntent::New,
        kms::ImportType::ExistingKeyMaterial => ImportIntent::Existing,
    }
}

/// Unwraps the key material in the request and checks that it fits the key spec.
async fn unwrap_material(
    call: &Call<'_>,
    key: &Key,
    token: ImportToken,
    input: &kms::ImportKeyMaterialRequest,
) -> Result<KeyMaterial, Error> {
    let (spec, wrapped) = (key.spec, input.encrypted_key_material.clone().unwrap_or_default());
    let work = move || {
        let bytes = token
            .wrapping_key
            .unwrap(token.algorithm, &wrapped)
            .map_err(|_| Error::without_message(ErrorCode::InvalidCiphertextException))?;
        KeyMaterial::import(spec, &bytes).map_err(|error| match error {
            MaterialError::Malformed => messages::incorrect_key_material(),
            MaterialError::Unsupported(_) | MaterialError::Crypto(_) => messages::internal(),
        })
    };
    call.kms.private_key_pool.run(call.account(), work).await?
}

fn rejection_error(call: &Call<'_>, key: &Key, id: MaterialId, reason: Reason) -> Error {
    let latest = call.region.view().key_as_of(&key.id, call.now());
    let key = latest.as_deref().unwrap_or(key);
    match reason {
        Reason::MaterialPendingRotation => {
            let pending = key.pending_material().map(|material| material.id.to_string());
            messages::material_pending_rotation(id, key.id, pending.unwrap_or_default())
        }
        Reason::MaterialMismatch if key.materials.iter().any(|known| known.id == id) => {
            messages::material_not_new(id, call.key_arn(key))
        }
        // Only the material of a symmetric key has a public id.
        Reason::MaterialMismatch => match (&key.materials[..], key.spec) {
            ([only], KeySpec::SymmetricDefault) => messages::unexpected_key_material(only.id),
            _ => messages::material_not_imported_before(call.key_arn(key)),
        },
        _ => propose::rejection_error(call, reason),
    }
}
