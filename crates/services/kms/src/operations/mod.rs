//! The KMS operations, one file each, and the [`Operation`] trait that they implement.

pub mod cancel_key_deletion;
pub mod connect_custom_key_store;
pub mod create_alias;
pub mod create_custom_key_store;
pub mod create_grant;
pub mod create_key;
pub mod decapsulate;
pub mod decrypt;
pub mod delete_alias;
pub mod delete_custom_key_store;
pub mod delete_imported_key_material;
pub mod derive_shared_secret;
pub mod describe_custom_key_stores;
pub mod describe_key;
pub mod disable_key;
pub mod disable_key_rotation;
pub mod disconnect_custom_key_store;
pub mod enable_key;
pub mod enable_key_rotation;
pub mod encapsulate;
pub mod encrypt;
pub mod generate_data_key;
pub mod generate_data_key_pair;
pub mod generate_data_key_pair_without_plaintext;
pub mod generate_data_key_without_plaintext;
pub mod generate_mac;
pub mod generate_random;
pub mod get_key_last_usage;
pub mod get_key_policy;
pub mod get_key_rotation_status;
pub mod get_parameters_for_import;
pub mod get_public_key;
pub mod import_key_material;
pub mod list_aliases;
pub mod list_grants;
pub mod list_key_policies;
pub mod list_key_rotations;
pub mod list_keys;
pub mod list_resource_tags;
pub mod list_retirable_grants;
pub mod minimum_versions;
pub mod put_key_policy;
pub mod re_encrypt;
pub mod replicate_key;
pub mod retire_grant;
pub mod revoke_grant;
pub mod rotate_key_on_demand;
pub mod schedule_key_deletion;
pub mod sign;
pub mod tag_resource;
pub mod transit_macs;
pub mod untag_resource;
pub mod update_alias;
pub mod update_custom_key_store;
pub mod update_key_description;
pub mod update_primary_region;
pub mod vault_import;
pub mod vault_retirement;
pub mod verify;
pub mod verify_mac;

// These modules have the code that several operations share.
mod cipher;
mod custom_store_key;
mod first_alias;
mod grants;
mod key_material;
mod key_overrides;
pub(crate) mod key_state;
mod key_store;
mod key_store_settings;
pub(crate) mod key_version;
mod metadata;
mod plan;
mod rotation_checks;
mod rules;
mod signing_scheme;
mod symmetric;
pub(crate) mod tags;

use keystead_api::{Error, Message};
use keystead_audit::{Event, Parameters};
use keystead_auth::pipeline::Failure;
use keystead_auth::target::{Target, TargetName};
use keystead_crypto::fips::Service;
use keystead_state_machine::proto::outcome::Result as Outcome;

use crate::call::Call;

pub use key_state::StateRule;
pub use plan::Plan;
pub use rules::Rules;

/// Selects a text field of a message, if the message has it.
pub type SelectText<M> = fn(&mut M) -> Option<&mut String>;

/// One KMS operation: its resources, checks, execution and audit record. A value of the type holds
/// what [`Operation::prepare`] has parsed from one request.
pub trait Operation: Send + Sync + Sized + 'static {
    type Input: Message;
    type Output: Message;

    /// The API name.
    const NAME: &'static str;
    /// The value of `readOnly` in the audit record.
    const READ_ONLY: bool;
    /// A field whose constraints do not apply on development nodes.
    const UNCHECKED_IN_DEVELOPMENT: Option<SelectText<Self::Input>> = None;
    /// Whether AWS returns an empty body on success.
    const EMPTY_REPLY: bool = false;
    /// Whether the response waits until a strict archive has the new key material.
    const ADDS_MATERIAL: bool = false;
    /// What the operation requires of its caller and its keys, such as the key state and usage.
    const RULES: Rules;

    /// Parses the request. Never fails, because an invalid request must be audited too. An error to
    /// report before authorisation goes into the plan. An error to report after authorisation goes
    /// into a [`DeferredResult`] field of `Self`.
    fn prepare(input: &Self::Input) -> (Self, Plan<'_>);

    /// Validates the request. Runs after authorisation and before the key state check.
    fn check(&self, _call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// Checks that the keys support the request. Runs after the key state and key usage checks,
    /// and also in a dry run that skips `execute`.
    fn check_key_supports(&self, _call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the cryptographic service that the request asks for. Only operations for which that
    /// can be an unapproved one implement this.
    fn fips_service(&self, _call: &Call<'_>) -> Option<Service> {
        None
    }

    /// Executes the operation: performs cryptography locally, or proposes a command.
    fn execute(
        self,
        call: &Call<'_>,
        input: &Self::Input,
    ) -> impl Future<Output = Result<Self::Output, Failure>> + Send;

    /// Answers a retried request from the stored outcome of its first attempt. No key checks run
    /// before this, because the keys may no longer be in a state that allows the operation.
    fn replay_response(_: &Call<'_>, _: &Self::Input, _first: &Outcome) -> Option<Self::Output> {
        None
    }

    /// The audit record's `requestParameters`: never plaintext, ciphertext or tokens.
    fn audit_parameters(&self, input: &Self::Input) -> Parameters;

    /// On success, adds details to the audit record: `responseElements`, a new key, or a warning.
    fn audit_response(_call: &Call<'_>, _output: &Self::Output, _record: &mut Event) {}
}

/// A parse result whose error is reported after authorisation, as AWS does for most invalid values.
type DeferredResult<T> = Result<T, Error>;

fn require_valid<T>(value: &DeferredResult<T>) -> Result<&T, Error> {
    value.as_ref().map_err(Error::clone)
}
