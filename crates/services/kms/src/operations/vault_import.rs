//! GetParametersForImport and ImportKeyMaterial for the versions of a key in Vault. They have the
//! permissions and the audit records of AWS's operations, and the import also needs [`ADD_ACTION`].
//! Only the transit API calls them.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::transit_input::TransitInput;
use keystead_crypto::material::{KeyMaterial, MaterialError};
use keystead_crypto::{vault, vault_signing};
use keystead_policy::{Action, action, condition};
use keystead_region::materials::KeyAttributes;
use keystead_state_machine::limits::{
    MAX_VAULT_VERSION, VAULT_VERSIONS_PER_KEY, VERSIONS_PER_KEY_PAIR,
};
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Key, TRANSIT_VERSION};
use keystead_types::{KeySpec, Origin};

use super::get_parameters_for_import::GetParametersForImport;
use super::import_key_material::ImportKeyMaterial;
use super::{
    Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, Service, StateRule, Target,
};
use crate::import_token::ImportToken;
use crate::propose;

/// Whoever adds a version can forge ciphertexts of the key. No action of AWS KMS begins like this
/// one, so a pattern such as `kms:Import*` does not allow it.
pub const ADD_ACTION: Action = action!("kms:AddVaultVersions");
/// The caller needs this action too, so that a policy that denies imports also denies these.
pub const IMPORT_ACTION: Action = action!("kms:ImportKeyMaterial");
pub(super) const ADDING_RULES: Rules =
    Rules::new(StateRule::NotPendingDeletion).second_action(IMPORT_ACTION);
/// The end of the year 9999, in Unix seconds.
const LATEST_CREATION: u64 = 253_402_300_799;

pub struct GetParametersForVaultImport;

impl Operation for GetParametersForVaultImport {
    type Input = kms::GetParametersForImportRequest;
    type Output = kms::GetParametersForImportResponse;

    const NAME: &'static str = GetParametersForImport::NAME;
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::NotPendingDeletion);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, GetParametersForImport::prepare(input).1)
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        check_key(call.key(0)?)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        GetParametersForImport.execute(call, input).await
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        GetParametersForImport.audit_parameters(input)
    }
}

/// The encrypted key material of its input is a bundle of [`vault`] or of [`vault_signing`].
pub struct ImportVaultVersions(ImportKeyMaterial);

impl Operation for ImportVaultVersions {
    type Input = kms::ImportKeyMaterialRequest;
    type Output = kms::ImportKeyMaterialResponse;

    const NAME: &'static str = ImportKeyMaterial::NAME;
    const READ_ONLY: bool = false;
    const ADDS_MATERIAL: bool = true;
    const RULES: Rules = ADDING_RULES;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let (operation, _) = ImportKeyMaterial::prepare(input);
        (Self(operation), adding_plan(input.key_id()))
    }

    fn check_key_supports(&self, call: &Call<'_>, _: &Self::Input) -> Result<(), Error> {
        check_key(call.key(0)?)
    }

    fn fips_service(&self, call: &Call<'_>) -> Option<Service> {
        self.0.fips_service(call)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let versions = unwrap_versions(call, key, input).await?;
        let numbers = Vec::from_iter(versions.iter().map(|one| one.number));
        check_numbers(&numbers)?;
        let materials = versions.into_iter().map(|version| wrap(call, key, version));
        let materials = materials.collect::<Result<_, _>>()?;
        call.describe_change(|event| record_versions(event, &numbers));
        let command = proto::AddVaultVersions {
            key: Some(key.id.into()),
            materials,
            traits: traits(call, key),
        };
        match propose::submit_allowing_rejection(call, command).await? {
            Outcome::Rejected(rejected) => Err(rejection_error(call, rejected.reason()).into()),
            _ => Ok(Self::Output::default()),
        }
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        self.0.audit_parameters(input)
    }
}

pub(super) fn adding_plan(key: &str) -> Plan<'_> {
    let model = kms::ExpirationModelType::KeyMaterialDoesNotExpire.as_text();
    Plan::new([Target::key_id_or_arn(key, ADD_ACTION)
        .with_condition(condition!("kms:ExpirationModel"), model)])
}

fn check_numbers(numbers: &[u32]) -> Result<(), Error> {
    let Some(number) = numbers.iter().find(|number| **number > MAX_VAULT_VERSION) else {
        return Ok(());
    };
    let text = format!("The version number {number} is above the limit of {MAX_VAULT_VERSION}.");
    Err(Error::new(ErrorCode::ValidationException, text))
}

fn check_key(key: &Key) -> Result<(), Error> {
    let text = "Only a single-Region key for encryption that Keystead has generated can take \
                versions from Vault, and the copy of a signing key that was not rotated here.";
    let unsupported = || Error::new(ErrorCode::UnsupportedOperationException, text);
    (key.can_take_vault_versions() || key.can_take_signing_versions())
        .then_some(())
        .ok_or_else(unsupported)
}

/// Earlier releases cannot store traits. The command for a signing key always has them.
fn traits(call: &Call<'_>, key: &Key) -> Option<proto::TransitTraits> {
    let given = match call.request.transit_input.as_deref() {
        Some(TransitInput::Traits(given)) => given.clone(),
        _ => None,
    };
    match key.spec {
        KeySpec::SymmetricDefault => {
            given.filter(|_| call.view.cluster_version() >= TRANSIT_VERSION)
        }
        _ => Some(proto::TransitTraits::default()),
    }
}

struct Version {
    /// In Unix seconds.
    created: u64,
    number: u32,
    is_derived: bool,
    material: KeyMaterial,
}

async fn unwrap_versions(
    call: &Call<'_>,
    key: &Key,
    input: &kms::ImportKeyMaterialRequest,
) -> Result<Vec<Version>, Error> {
    let token = ImportToken::decrypt(call.region, key, input.import_token(), call.now())?;
    let (wrapped, spec) = (input.encrypted_key_material.clone().unwrap_or_default(), key.spec);
    let work = move || {
        let invalid = |text| Error::new(ErrorCode::IncorrectKeyMaterialException, text);
        let bundle = token.wrapping_key.unwrap(token.algorithm, &wrapped);
        let bundle = bundle.map_err(|_| invalid("The versions are not wrapped for this token."))?;
        decode(spec, &bundle).map_err(|error| match error {
            MaterialError::Malformed | MaterialError::Unsupported(_) => {
                invalid("The versions are malformed, or too many.")
            }
            _ => messages::internal(),
        })
    };
    call.kms.private_key_pool.run(call.account(), work).await?
}

fn decode(spec: KeySpec, bundle: &[u8]) -> Result<Vec<Version>, MaterialError> {
    if spec != KeySpec::SymmetricDefault {
        let versions = vault_signing::decode_bundle(bundle).ok_or(MaterialError::Malformed)?;
        let parsed = versions.iter().map(|one| {
            let material = one.to_material(spec)?;
            Ok(Version { created: one.created, number: one.number, is_derived: false, material })
        });
        return parsed.collect();
    }
    let versions = vault::decode_bundle(bundle, VAULT_VERSIONS_PER_KEY)?;
    Ok(Vec::from_iter(versions.into_iter().map(|(created, one)| Version {
        created,
        number: one.version(),
        is_derived: one.is_derived(),
        material: KeyMaterial::Vault(one),
    })))
}

fn wrap(call: &Call<'_>, key: &Key, version: Version) -> Result<proto::MaterialRecord, Error> {
    let Key { account, id, spec, usage, .. } = *key;
    let attributes = KeyAttributes { account, id, spec, usage, origin: Origin::External };
    Ok(proto::MaterialRecord {
        created_ms: version.created.min(LATEST_CREATION) * 1000,
        vault_version: version.number,
        is_derived: version.is_derived,
        ..call.region.wrap_material(&call.view, &attributes, &version.material)?
    })
}

pub(super) fn record_versions(event: &mut Event, numbers: &[u32]) {
    let text = Vec::from_iter(numbers.iter().map(u32::to_string)).join(",");
    event.set_response(Parameters::new().text_if_any("keysteadVaultVersions", &text));
}

fn rejection_error(call: &Call<'_>, reason: Reason) -> Error {
    match reason {
        Reason::MaterialMismatch => Error::new(
            ErrorCode::IncorrectKeyMaterialException,
            "The key has one of these versions from another key in Vault.",
        ),
        Reason::RotationLimit => Error::new(
            ErrorCode::LimitExceededException,
            format!(
                "A key cannot have more than {VAULT_VERSIONS_PER_KEY} versions from Vault, and a \
                 signing key no more than {VERSIONS_PER_KEY_PAIR}."
            ),
        ),
        _ => propose::rejection_error(call, reason),
    }
}
