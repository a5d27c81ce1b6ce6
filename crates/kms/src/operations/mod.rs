//! The KMS operations, one file each, and the [`Operation`] trait that they implement.

pub mod cancel_key_deletion;
pub mod cipher;
pub mod connect_custom_key_store;
pub mod create_alias;
pub mod create_custom_key_store;
pub mod create_grant;
pub mod create_key;
pub mod custom_store_key;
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
pub mod key_material;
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
use keystead_state::proto::outcome::Result as Outcome;
use keystead_types::{KeyArn, KeySpec, KeyUsage};

use crate::call::Call;
use crate::publishing::Publishing;

pub use key_state::StateRule;

/// One KMS operation: its resources, checks, execution and audit record.
pub trait Operation: Send + Sync + Sized + 'static {
    /// The request message.
    type Input: Message;
    /// The response message.
    type Output: Message;

    /// The API name. It is also the IAM action, unless [`Operation::targets`] names another.
    const NAME: &'static str;
    /// The value of `readOnly` in the audit record.
    const READ_ONLY: bool;
    /// The key states that the operation accepts.
    const STATES: StateRule = StateRule::Any;
    /// The key usage that the operation requires.
    const USAGE: Option<KeyUsage> = None;
    /// Whether a service may call this on behalf of a user. True for operations that use or
    /// describe a key; others could change permissions or exceed the user's request.
    const ALLOWED_VIA_SERVICE: bool = Self::USAGE.is_some();
    /// Whether the audit record lists the keys of the request.
    const RECORDS_RESOURCES: bool = true;
    /// Whether the operation changes properties that related multi-Region keys share.
    const CHANGES_SHARED_PROPERTIES: bool = false;
    /// Whether AWS returns an empty body on success.
    const EMPTY_REPLY: bool = false;
    /// Whether the operation publishes or withdraws a key when used on a JWKS alias.
    const PUBLISHING: Publishing = Publishing::NoEffect;

    /// Returns the attested recipient, if the request names one.
    fn recipient(_input: &Self::Input) -> Option<&kms::RecipientInfo> {
        None
    }

    /// Returns the resources of the request, each with the action to authorise.
    fn targets(input: &Self::Input) -> Result<Vec<Target<'_>>, Error>;

    /// Adds condition keys that depend on several resources, such as `kms:ReEncryptOnSameKey`.
    fn add_cross_resource_conditions(_resources: &mut [Resource<'_>]) {}

    /// Returns the grant tokens of the request. Grants take effect at once in Keystead, so tokens
    /// are only checked for validity.
    fn grant_tokens(_input: &Self::Input) -> &[String] {
        &[]
    }

    /// Validates the request. Runs after authorisation and before the key state check.
    fn check(_call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// Checks that the keys support the request. Runs after the key state and key usage checks.
    fn check_key_supports(_call: &Call<'_>, _input: &Self::Input) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the spec of the data key pair to generate, if any. Throttling depends on it.
    fn pair_spec(_input: &Self::Input) -> Option<KeySpec> {
        None
    }

    /// Returns whether the request is a dry run. A dry run always returns an error.
    fn dry_run(_input: &Self::Input) -> bool {
        false
    }

    /// Returns whether a dry run calls `execute` and discards the result. This is for operations
    /// that change nothing and can only be validated by executing them.
    fn executes_in_dry_run(_input: &Self::Input) -> bool {
        false
    }

    /// Executes the operation: performs cryptography locally, or proposes a command.
    fn execute(
        call: &Call<'_>,
        input: &Self::Input,
    ) -> impl Future<Output = Result<Self::Output, Failure>> + Send;

    /// The audit record's `requestParameters`: never plaintext, ciphertext or tokens.
    fn audit_parameters(input: &Self::Input) -> Parameters;

    /// Returns the ARN of the created key, for the audit record's `resources`.
    fn created_key_arn(_call: &Call<'_>, _output: &Self::Output) -> Option<KeyArn> {
        None
    }

    /// Rebuilds the response for a retry from the outcome of the original request. The keys may no
    /// longer be in a state that allows the operation.
    fn replay_response(
        _call: &Call<'_>,
        _input: &Self::Input,
        _first: &Outcome,
    ) -> Option<Self::Output> {
        None
    }

    /// Returns a warning for the reader of the audit trail.
    fn audit_warning(_call: &Call<'_>) -> Option<String> {
        None
    }

    /// The audit record's `responseElements`, where CloudTrail has any.
    fn audit_response(_call: &Call<'_>, _output: &Self::Output) -> Parameters {
        Parameters::none()
    }
}
