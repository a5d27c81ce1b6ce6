//! The operations: one file each, and the registry through which both wires and the
//! authorisation reach them.

pub mod cancel_key_deletion;
pub mod cipher;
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
mod fixed_key;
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
pub mod grants;
pub mod import_key_material;
pub mod key_state;
pub mod key_store;
pub mod key_store_settings;
pub mod list_aliases;
pub mod list_grants;
pub mod list_key_policies;
pub mod list_key_rotations;
pub mod list_keys;
pub mod list_resource_tags;
pub mod list_retirable_grants;
pub mod metadata;
pub mod private_key;
pub mod put_key_policy;
pub mod re_encrypt;
pub mod replicate_key;
pub mod retire_grant;
pub mod revoke_grant;
pub mod rotate_key_on_demand;
pub mod rotation;
pub mod schedule_key_deletion;
pub mod sign;
pub mod signing;
pub mod stored_key;
pub mod symmetric;
pub mod tag_resource;
pub mod tags;
pub mod untag_resource;
pub mod update_alias;
pub mod update_custom_key_store;
pub mod update_key_description;
pub mod update_primary_region;
pub mod verify;
pub mod verify_mac;

use std::future::Future;

use keystead_access::pipeline::Failure;
use keystead_access::resolve::Target;
use keystead_access::resource::Resource;
use keystead_api::{Error, Message, kms};
use keystead_region::audit::Parameters;
use keystead_state::proto::outcome::Result as First;
use keystead_types::{KeyArn, KeySpec, KeyUsage};

use crate::call::Call;
use crate::publishing::Publishing;

pub use key_state::StateRule;

/// One operation of the API: what it touches, what it needs, what it does, what is recorded.
pub trait Operation: Send + Sync + Sized + 'static {
    /// The request message.
    type Input: Message;
    /// The response message.
    type Output: Message;

    /// The name on the wire; also its IAM action where [`Operation::targets`] says no other.
    const NAME: &'static str;
    /// Whether the audit trail calls it read-only.
    const READ_ONLY: bool;
    /// In which states its keys may be.
    const STATES: StateRule = StateRule::Any;
    /// What its keys must be for.
    const USAGE: Option<KeyUsage> = None;
    /// Whether a service may do it for a user who sent it a request: what uses a key, and what tells how.
    /// Nothing may outlast the request that a user made, nor change who may do what.
    const FOR_SERVICES: bool = Self::USAGE.is_some();
    /// Whether the audit trail names the keys it touches.
    const RECORDS_RESOURCES: bool = true;
    /// Whether it changes what the relatives of a multi-Region key share.
    const SHARED: bool = false;
    /// Whether AWS answers success with an empty body.
    const EMPTY_REPLY: bool = false;
    /// What it does to an alias that publishes a key.
    const PUBLISHING: Publishing = Publishing::Nothing;

    /// The attested recipient, if the request names one.
    fn recipient(_input: &Self::Input) -> Option<&kms::RecipientInfo> {
        None
    }

    /// What it touches, each with the action that must be allowed on it.
    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error>;

    /// Notes with each target what policies may ask about all of them together.
    fn relate(_resources: &mut [Resource<'_>]) {}

    /// Tokens of grants that the caller wants to count. All grants count at once here, so that
    /// they need only be tokens.
    fn grant_tokens(_input: &Self::Input) -> &[String] {
        &[]
    }

    /// Semantic checks: after authorisation, before the state of the keys is looked at.
    fn check(_call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// Whether its keys can do it, in the way that is asked for: after their state and usage.
    fn check_key_supports(_call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// What kind of pair it makes, if that is what it does: its cost.
    fn pair_spec(_input: &Self::Input) -> Option<KeySpec> {
        None
    }

    /// Whether this is a dry run, which never succeeds.
    fn dry_run(_input: &Self::Input) -> bool {
        false
    }

    /// Whether a dry run tries it and throws the result away: where only trying tells whether it
    /// would succeed, and trying changes nothing.
    fn tried_by_dry_run(_input: &Self::Input) -> bool {
        false
    }

    /// Does it: cryptography here, or a command to the log.
    fn execute(
        call: &Call<'_>,
        input: &Self::Input,
    ) -> impl Future<Output = Result<Self::Output, Failure>> + Send;

    /// The audit record's `requestParameters`: never plaintext, ciphertext or tokens.
    fn record(input: &Self::Input) -> Parameters;

    /// The ARN of the key it created, for the audit record's `resources`.
    fn created(_call: &Call<'_>, _output: &Self::Output) -> Option<KeyArn> {
        None
    }

    /// The output that a request had when it was carried out before, where its first result tells
    /// it. It may be that the keys are not in a state any more in which it could be carried out.
    fn again(_call: &Call<'_>, _input: &Self::Input, _first: &First) -> Option<Self::Output> {
        None
    }

    /// What whoever reads the audit trail should look at.
    fn warning(_call: &Call<'_>) -> Option<String> {
        None
    }

    /// The audit record's `responseElements`, where CloudTrail has any.
    fn record_response(_call: &Call<'_>, _output: &Self::Output) -> Parameters {
        Parameters::none()
    }
}
