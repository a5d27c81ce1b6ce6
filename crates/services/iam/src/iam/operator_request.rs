//! Lets operators change IAM entities with the same request types as API callers.

use keystead_api::query as wire;
use keystead_api::query::Fault;
use keystead_audit::Parameters;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::Reason;
use keystead_types::{AccountId, Principal};

use super::call::Call;
use super::{Change, rejections};

/// An IAM request that changes the state. An operator runs it as the account's root.
pub trait OperatorRequest: Send + Sync {
    fn operation_name(&self) -> &'static str;

    /// Builds the command for `account`, based on `view`.
    ///
    /// # Errors
    /// The request violates its constraints, or the operation's own validation rejects it.
    fn command(
        &self,
        region: &RegionServer,
        view: &View,
        account: AccountId,
    ) -> Result<keystead_auth::author::StateChange, Fault>;

    /// Converts a rejection by the state machine to an IAM error.
    fn rejection_error(&self, reason: Reason) -> Fault;

    fn audit_parameters(&self) -> Parameters;
}

impl<C: Change> OperatorRequest for C {
    fn operation_name(&self) -> &'static str {
        C::OPERATION
    }

    fn command(
        &self,
        region: &RegionServer,
        view: &View,
        account: AccountId,
    ) -> Result<keystead_auth::author::StateChange, Fault> {
        wire::validate_message(self)?;
        Change::command(
            self,
            Call {
                region,
                view,
                principal: &Principal::Root(account),
                action: C::ACTION,
                request: None,
            },
        )
    }

    fn rejection_error(&self, reason: Reason) -> Fault {
        rejections::to_fault(reason, self)
    }

    fn audit_parameters(&self) -> Parameters {
        Parameters::from_message(self)
    }
}
