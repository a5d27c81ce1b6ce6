//! What the steps shared by all operations, such as authorisation, need to know about a request.

use keystead_api::{Error, kms};
use keystead_auth::target::Target;
use keystead_policy::Action;
use keystead_types::KeySpec;

pub struct Plan<'a> {
    /// The resources, each with the action to authorise. An error if they cannot be determined.
    pub(crate) targets: Result<Vec<Target<'a>>, Error>,
    /// Like [`Rules::second_action`](super::Rules), for an operation whose input decides this.
    pub(crate) second_action: Option<Action>,
    /// These are only validated. They are never needed, as grants take effect at once in Keystead.
    pub(crate) grant_tokens: &'a [String],
    pub(crate) recipient: Option<&'a kms::RecipientInfo>,
    /// The spec of the data key pair to generate. Throttling depends on it.
    pub(crate) key_pair_spec: Option<KeySpec>,
    /// The request's `DryRun` flag. A dry run ends in an error, even if all checks pass.
    pub(crate) dry_run: bool,
    /// Whether a dry run calls `execute` and discards the result. This is for operations such as
    /// Verify, which change nothing and can only be validated by executing them.
    pub(crate) executes_in_dry_run: bool,
}

impl<'a> Plan<'a> {
    pub(super) fn new(targets: impl Into<Vec<Target<'a>>>) -> Self {
        Self {
            targets: Ok(targets.into()),
            second_action: None,
            grant_tokens: &[],
            recipient: None,
            key_pair_spec: None,
            dry_run: false,
            executes_in_dry_run: false,
        }
    }

    /// Creates the plan of a request that fails before its resources are resolved.
    pub(super) fn invalid(error: Error) -> Self {
        Self { targets: Err(error), ..Self::new([]) }
    }

    pub(super) fn second_action(self, second_action: Option<Action>) -> Self {
        Self { second_action, ..self }
    }

    pub(super) fn grant_tokens(self, grant_tokens: &'a [String]) -> Self {
        Self { grant_tokens, ..self }
    }

    pub(super) fn recipient(self, recipient: &'a Option<kms::RecipientInfo>) -> Self {
        Self { recipient: recipient.as_ref(), ..self }
    }

    pub(super) fn dry_run(self, dry_run: bool) -> Self {
        Self { dry_run, ..self }
    }

    pub(super) fn executes_in_dry_run(self, executes_in_dry_run: bool) -> Self {
        Self { executes_in_dry_run, ..self }
    }
}
