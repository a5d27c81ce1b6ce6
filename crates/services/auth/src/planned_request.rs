//! Runs a request that is no operation of KMS or IAM, and that one function judges on a View: those
//! for tokens, mounts and stored keys.

use std::sync::Arc;

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{AuditTrail, Event};
use keystead_region::change_record::ChangeRecord;
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_state_machine::proto::{Reason, outcome};
use keystead_state_machine::{Command, Flag, View};

use crate::authenticate::authenticate;
use crate::author::{Author, StateChange};
use crate::caller::Caller;
use crate::context::RequestContext;
use crate::pipeline::{self, Attempt, Failure, RequestHandler, ServiceError};

/// What a request does, if it has anything to change, and its result once that is done.
pub type Planned<T> = (Option<StateChange>, T);

/// Authorises and judges a request on a View, and describes it in its audit record. It runs again if
/// the View was outdated.
pub type Plan<'p, T, F> =
    &'p (dyn Fn(&Caller, &Arc<View>, &mut Event) -> Result<Planned<T>, F> + Sync);

#[derive(Clone, Copy)]
pub struct PlannedRequest<'a> {
    pub region: &'a RegionServer,
    pub audit: &'a AuditTrail,
    pub context: &'a RequestContext,
    /// The service for which the request must be signed.
    pub signing_name: &'static str,
    /// The `eventSource` and the `eventName` of the audit record.
    pub source: &'static str,
    pub name: &'static str,
    pub quota: Class,
    pub is_read_only: bool,
}

impl PlannedRequest<'_> {
    /// The future must be polled to its end, like that of `Kms::invoke`.
    pub async fn run<T: Send, F: ServiceError>(self, plan: Plan<'_, T, F>) -> Result<T, F> {
        let Self { region, audit, context, .. } = self;
        let mut event = context.audit_event(self.source, self.name, region.name());
        event.read_only = Some(self.is_read_only);
        let handler = Handler { request: self, plan };
        Box::pin(pipeline::run(&handler, region, audit, context, event)).await.result
    }

    async fn commit(
        &self,
        caller: &Caller,
        command: Command,
        event: &mut Event,
    ) -> Result<(), Failure> {
        let region = self.region;
        let has = |flag| command.operation.as_ref().is_some_and(|operation| operation.has(flag));
        let adds_material = has(Flag::AddsMaterial);
        if adds_material {
            region.admit_new_material().await?;
        }
        let turn = match has(Flag::Urgent) {
            true => None,
            false => region.throttle.changes.wait_for_turn(caller.principal.account()).await,
        };
        let record = ChangeRecord::new(event.clone());
        let applied = region.propose_recorded(command, Some(&record)).await;
        drop(turn);
        record.report_to(event);
        let applied = applied?;
        event.set_log_index(applied.index);
        match applied.outcome.result {
            Some(outcome::Result::Done(_)) if adds_material => {
                Ok(region.wait_for_archive(applied.index).await?)
            }
            Some(outcome::Result::Done(_)) => Ok(()),
            Some(outcome::Result::Stale(_)) => Err(Failure::Stale),
            Some(outcome::Result::Rejected(no)) => Err(rejection_error(no.reason()).into()),
            _ => Err(messages::internal().into()),
        }
    }
}

struct Handler<'a, T, F> {
    request: PlannedRequest<'a>,
    plan: Plan<'a, T, F>,
}

impl<T: Send, F: ServiceError> RequestHandler for Handler<'_, T, F> {
    type Response = T;
    type Fault = F;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, F> {
        let PlannedRequest { context, region, signing_name, .. } = self.request;
        Ok(Some(authenticate(context, region, view, signing_name)?))
    }

    async fn execute(&self, attempt: Attempt, event: &mut Event) -> Result<T, Failure<F>> {
        let (PlannedRequest { region, context, name, quota, .. }, view) =
            (self.request, &attempt.view);
        let caller = attempt.caller.as_ref().ok_or_else(|| F::from(messages::internal()))?;
        let account = caller.principal.account();
        if caller.via_service().is_some() {
            let text = "a service that acts for a user may only use keys";
            return Err(F::from(Error::new(ErrorCode::AccessDeniedException, text)).into());
        }
        if attempt.is_first {
            region.throttle.charge_quota(account, quota).map_err(F::from)?;
        }
        let _admitted = region.throttle.admit(account).map_err(F::from)?;
        let (change, result) = (self.plan)(caller, view, event)?;
        let Some(change) = change else { return Ok(result) };
        let id = context.idempotency_key(&caller.principal, name, view).map_err(F::from)?;
        let command = Author { caller, view }.command(id, change);
        match self.request.commit(caller, command, event).await {
            Ok(()) => Ok(result),
            Err(Failure::Stale) => Err(Failure::Stale),
            Err(Failure::Error(error)) => Err(F::from(error).into()),
        }
    }
}

fn rejection_error(reason: Reason) -> Error {
    let code = match reason {
        Reason::TokenNotFound => ErrorCode::AccessDeniedException,
        Reason::TokenLimit
        | Reason::TokenDepth
        | Reason::MountLimit
        | Reason::RevocationLimit
        | Reason::StoredKeyLimit
        | Reason::KmipClientLimit => ErrorCode::LimitExceededException,
        Reason::StoredKeyExists | Reason::StoredKeyNameTaken | Reason::KmipClientExists => {
            ErrorCode::AlreadyExistsException
        }
        Reason::KeyNotFound
        | Reason::UserNotFound
        | Reason::AccessKeyNotFound
        | Reason::PersonNotRevoked
        | Reason::RoleNotFound
        | Reason::KmipClientNotFound => ErrorCode::NotFoundException,
        Reason::KeyDisabled => ErrorCode::DisabledException,
        Reason::KeyPendingDeletion | Reason::KeyPendingImport => {
            ErrorCode::KMSInvalidStateException
        }
        Reason::MountHasKeys
        | Reason::KeyAwsManaged
        | Reason::CredentialRevoked
        | Reason::StoredKeyTooLarge
        | Reason::StoredKeyMultiRegion => ErrorCode::ValidationException,
        _ => return messages::internal(),
    };
    Error::new(code, reason.to_string())
}
