//! GenerateMac and VerifyMac as Vault has them: with a key of any usage, and with any hash function.
//! They have the permissions and the audit records of AWS's operations.

use std::sync::Arc;

use keystead_api::{Error, ErrorCode, kms};
use keystead_crypto::material::KeyMaterial;
use keystead_types::{MacAlgorithm, MaterialId};

use super::generate_mac::GenerateMac;
use super::key_material::{parse_enum, to_api_error};
use super::key_version::{self, Purpose};
use super::verify_mac::VerifyMac;
use super::{Call, Event, Failure, Operation, Parameters, Plan, Rules, StateRule};

const RULES: Rules = Rules::new(StateRule::Usable).allowed_via_service();

pub struct GenerateTransitMac(GenerateMac);

impl Operation for GenerateTransitMac {
    type Input = kms::GenerateMacRequest;
    type Output = kms::GenerateMacResponse;

    const NAME: &'static str = GenerateMac::NAME;
    const READ_ONLY: bool = true;
    const RULES: Rules = RULES;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let (operation, plan) = GenerateMac::prepare(input);
        (Self(operation), plan)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let algorithm: MacAlgorithm = parse_enum(input.mac_algorithm().as_text())?;
        let (id, material) = material(call, Purpose::Produce)?;
        let mac = material.transit_mac(&id, algorithm, input.message()).map_err(to_api_error)?;
        Ok(kms::GenerateMacResponse { mac: Some(mac.into()), ..Default::default() })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        self.0.audit_parameters(input)
    }

    fn audit_response(call: &Call<'_>, _: &Self::Output, event: &mut Event) {
        key_version::record(call, event);
    }
}

pub struct VerifyTransitMac(VerifyMac);

impl Operation for VerifyTransitMac {
    type Input = kms::VerifyMacRequest;
    type Output = kms::VerifyMacResponse;

    const NAME: &'static str = VerifyMac::NAME;
    const READ_ONLY: bool = true;
    const RULES: Rules = RULES;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let (operation, plan) = VerifyMac::prepare(input);
        (Self(operation), plan)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let algorithm: MacAlgorithm = parse_enum(input.mac_algorithm().as_text())?;
        let verify = |(id, material): (MaterialId, Arc<KeyMaterial>)| {
            let verified =
                material.verify_transit_mac(&id, algorithm, input.message(), input.mac());
            verified.map_err(to_api_error)
        };
        if let Err(error) = material(call, Purpose::Check).and_then(verify) {
            verify_with_renumbered(call, verify)?.then_some(()).ok_or(error)?;
        }
        Ok(kms::VerifyMacResponse { mac_valid: Some(true), ..Default::default() })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        self.0.audit_parameters(input)
    }

    fn audit_response(call: &Call<'_>, _: &Self::Output, event: &mut Event) {
        key_version::record(call, event);
    }
}

fn material(call: &Call<'_>, purpose: Purpose) -> Result<(MaterialId, Arc<KeyMaterial>), Error> {
    let unsupported =
        |text: String| Err(Error::new(ErrorCode::UnsupportedOperationException, text));
    let key = call.key(0)?;
    if key.backing_key.is_some() {
        return unsupported("A key in a custom key store has no key for HMAC.".to_owned());
    }
    let record = key_version::usable(call, key, purpose)?;
    if let Some(version) = record.vault_version {
        return unsupported(format!(
            "The version {version} came from Vault without its key for HMAC. Only the versions that \
             Keystead has generated make and verify an HMAC."
        ));
    }
    Ok((record.id, call.region.material_for_use(&call.view, key, record)?))
}

/// A repeated move from Vault gives a key's own versions higher numbers than its MACs name. Returns
/// whether one of those versions verifies the MAC.
fn verify_with_renumbered(
    call: &Call<'_>,
    verify: impl Fn((MaterialId, Arc<KeyMaterial>)) -> Result<(), Error>,
) -> Result<bool, Error> {
    let key = call.key(0)?;
    if !key.can_take_vault_versions() || key.vault_versions().next().is_none() {
        return Ok(false);
    }
    for (number, record) in key.versions().filter(|(_, record)| record.vault_version.is_none()) {
        if verify((record.id, call.region.material_for_use(&call.view, key, record)?)).is_ok() {
            key_version::note_used(call, number);
            return key_version::refuse_retired(key, record).map(|()| true);
        }
    }
    Ok(false)
}
