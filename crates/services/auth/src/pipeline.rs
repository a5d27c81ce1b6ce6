//! The request pipeline that KMS, IAM and STS share.
//!
//! ```text
//! barrier → View ─ authenticate ─── execute ─ audit
//!     ▲                               │
//!     └─── stale: a right is gone ◄───┘
//! ```
//!
//! Each attempt passes the read barrier and uses exactly one View. If the state machine rejects a
//! command as stale, the request passes the read barrier again and is authorised again.

use std::borrow::Cow;
use std::pin::pin;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use keystead_api::query::{Fault, FaultCode};
use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{AuditTrail, Commit, Event};
use keystead_crypto::fips::{self, NotApproved};
use keystead_region::credential_uses::CertificateOwner;
use keystead_region::metrics;
use keystead_region::region::RegionServer;
use keystead_region::security::UnsafeUse;
use keystead_region::watched::watched;
use keystead_state_machine::{IdentityUse, View, kmip_use_id};
use keystead_types::{Principal, RequestId};

use crate::audit_identity;
use crate::authenticate::authenticate;
use crate::caller::Caller;
use crate::context::RequestContext;
use crate::credentials::Credentials;
use crate::sessions::SessionKind;

/// The timeout of a request, including the wait for a leader.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A denial is delayed until a multiple of this interval has passed since the request began.
const DENIAL_DELAY_STEP: Duration = Duration::from_millis(2);

/// The steps of the pipeline that differ between services.
pub trait RequestHandler: Sync {
    type Response: Send;
    type Fault: ServiceError;

    /// Identifies the caller; `None` for an unsigned request.
    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Self::Fault>;

    /// Executes the request, using only the View of this attempt.
    fn execute(
        &self,
        attempt: Attempt,
        event: &mut Event,
    ) -> impl Future<Output = Result<Self::Response, Failure<Self::Fault>>> + Send;
}

/// One attempt at a request, after authentication.
pub struct Attempt {
    pub view: Arc<View>,
    pub caller: Option<Caller>,
    /// Whether this is the first attempt. Only the first is charged to a quota.
    pub is_first: bool,
}

/// The result of a request whose audit event has been written.
pub struct Reply<T, E = Error> {
    pub result: Result<T, E>,
    /// The log index at which the request was evaluated or took effect, if it got a View.
    pub log_index: Option<u64>,
    /// The name of the Raft leader, for clients that prefer to send requests there.
    pub leader: Option<String>,
}

impl<T, E> From<Result<T, E>> for Reply<T, E> {
    fn from(result: Result<T, E>) -> Self {
        Self { result, log_index: None, leader: None }
    }
}

#[derive(Debug)]
pub enum Failure<E = Error> {
    Error(E),
    /// A permission was removed since the View was taken: the request must be authorised again.
    Stale,
}

impl<E> From<E> for Failure<E> {
    fn from(error: E) -> Self {
        Self::Error(error)
    }
}

/// An error of a service, in the form of its protocol.
pub trait ServiceError: From<Error> + Send + Sync {
    /// Returns the error code, for metrics.
    fn code_name(&self) -> &'static str;

    fn is_denial(&self) -> bool;

    /// Returns the `errorCode` and `errorMessage` of the audit event.
    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>);

    /// Returns the error for a request whose audit record could not be written.
    fn audit_write_error() -> Self;
}

impl ServiceError for Error {
    fn code_name(&self) -> &'static str {
        self.code().as_str()
    }

    fn is_denial(&self) -> bool {
        self.code() == ErrorCode::AccessDeniedException
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        (if self.is_denial() { "AccessDenied" } else { self.code_name() }.into(), self.message())
    }

    fn audit_write_error() -> Self {
        messages::internal()
    }
}

impl ServiceError for Fault {
    fn code_name(&self) -> &'static str {
        self.code().as_str()
    }

    fn is_denial(&self) -> bool {
        self.code() == FaultCode::AccessDenied
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        (self.code().cloudtrail_name(), Some(self.message()))
    }

    fn audit_write_error() -> Self {
        Self::new(FaultCode::InternalFailure, "The request could not be recorded.")
    }
}

/// Runs a request and writes its audit event. The future must be polled to its end, because
/// otherwise a key could be used without an event.
pub async fn run<H: RequestHandler>(
    handler: &H,
    region: &RegionServer,
    audit: &AuditTrail,
    request: &RequestContext,
    mut event: Box<Event>,
) -> Reply<H::Response, H::Fault> {
    audit.add_node(&mut event);
    // A node that cannot record must not change anything.
    let result = match audit.check_after_failure().await {
        Ok(()) => {
            let watch = event.fips_watch.clone();
            watched(watch, pin!(run_attempts(handler, region, request, &mut event))).await
        }
        Err(_) => Err(H::Fault::audit_write_error()),
    };
    let index = event.additional_event_data.as_ref().and_then(|data| data.keystead_index);
    let leader = region.node().leader_name();
    if event.read_only == Some(false) {
        // If this fails, the record of the change is still safe in the replicated state.
        let _ = Box::pin(audit.record_changes(region.node().id(), region.view())).await;
    }
    let audited = audit_and_finish(audit, request, event, result.as_ref().err()).await;
    Reply { result: audited.and(result), log_index: index, leader }
}

/// Writes the audit event of a request that names no operation or cannot be read. Returns the error
/// for the client.
pub async fn reject<F: ServiceError>(
    audit: &AuditTrail,
    request: &RequestContext,
    mut event: Box<Event>,
    error: F,
) -> F {
    audit.add_node(&mut event);
    audit_and_finish(audit, request, event, Some(&error)).await.err().unwrap_or(error)
}

/// Whether [`run`] would accept the credentials, for a service that must decode its input earlier.
pub async fn is_authentic(region: &RegionServer, request: &RequestContext, service: &str) -> bool {
    let Ok(_in_flight) = region.throttle.begin_request() else { return false };
    let view = region.barrier(Instant::now() + REQUEST_TIMEOUT).await;
    view.is_ok_and(|view| authenticate(request, region, &view, service).is_ok())
}

/// Retries a request while it is stale and the deadline has not passed.
async fn run_attempts<H: RequestHandler>(
    handler: &H,
    region: &RegionServer,
    request: &RequestContext,
    event: &mut Event,
) -> Result<H::Response, H::Fault> {
    if let Some(development) = &region.settings.development {
        Box::pin(development.faults.inject(event.event_name)).await?;
    } else if request.came_in_clear {
        check_secret_in_clear(region, request, event)?;
    }
    if let Credentials::OidcToken { token, .. } = &request.credentials {
        Box::pin(region.settings.issuers.wait_for_key(token)).await;
    }
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let mut attempts = 0;
    loop {
        match run_attempt(handler, region, request, event, (attempts == 0, deadline)).await {
            Ok(answer) => return Ok(answer),
            Err(Failure::Error(fault)) => return Err(fault),
            Err(Failure::Stale) if Instant::now() < deadline => {
                tokio::time::sleep(retry_backoff(attempts, request.request_id)).await;
                attempts += 1;
            }
            Err(Failure::Stale) => return Err(messages::internal().into()),
        }
    }
}

async fn run_attempt<H: RequestHandler>(
    handler: &H,
    region: &RegionServer,
    request: &RequestContext,
    event: &mut Event,
    (is_first, deadline): (bool, Instant),
) -> Result<H::Response, Failure<H::Fault>> {
    let _in_flight = region.throttle.begin_request().map_err(H::Fault::from)?;
    let step = request.trace.child_span("read barrier");
    let view = region.barrier(deadline).await.map_err(H::Fault::from)?;
    drop(step);
    event.set_log_index(view.applied_index());
    let caller = handler.authenticate(&view);
    let caller =
        caller.inspect_err(|_| audit_identity::set_claimed_key(event, request, region, &view))?;
    if let Some(caller) = &caller {
        audit_identity::set_caller(event, caller, &view);
        record_identity_use(caller, region, request, event.service_name());
        request.connection.set_account(caller.principal.account());
        if is_first && matches!(request.credentials, Credentials::SessionToken { proof: None, .. })
        {
            record_unsafe_use(UnsafeUse::TokenWithoutProof, event);
        }
    }
    // The indicator can also depend on an input, such as the size of an OIDC issuer's key.
    refuse_unapproved(event).map_err(H::Fault::from)?;
    let response = handler.execute(Attempt { view, caller, is_first }, event).await?;
    if event.commit == Commit::None && event.read_only == Some(true) {
        refuse_unapproved(event).map_err(H::Fault::from)?;
    }
    Ok(response)
}

/// Applies `security.require_tls_for_secrets` to a request that has crossed a network without TLS.
fn check_secret_in_clear(
    region: &RegionServer,
    request: &RequestContext,
    event: &mut Event,
) -> Result<(), Error> {
    let has_token_as_parameter =
        matches!(event.event_name, "AssumeRoleWithWebIdentity" | "ListRolesForWebIdentity");
    if !has_token_as_parameter && !request.credentials.is_bearer_secret() {
        return Ok(());
    }
    if region.settings.security.require_tls_for_secrets {
        let text =
            "Tokens and logins need TLS here. Use https://, and replace the secret that was sent.";
        return Err(Error::new(ErrorCode::UnrecognizedClientException, text));
    }
    record_unsafe_use(UnsafeUse::SecretWithoutTls, event);
    Ok(())
}

/// Applies `fips.refuse_unapproved` to the services that the request's watch has so far.
pub fn refuse_unapproved(event: &Event) -> Result<(), Error> {
    let watch = event.fips_watch.as_ref().filter(|_| fips::refuses_unapproved());
    match watch.and_then(|watch| watch.unapproved().next()) {
        Some(service) => Err(Error::new(
            ErrorCode::UnsupportedOperationException,
            format!("{}.", NotApproved(service)),
        )),
        None => Ok(()),
    }
}

/// Counts a request that passed only because a `[security]` check is off. Adds an audit warning,
/// which shows the operator which client or policy to change before turning the check on.
pub fn record_unsafe_use(kind: UnsafeUse, event: &mut Event) {
    metrics::count_unsafe_use(kind);
    event.add_warning(kind.audit_warning());
}

/// Records the use of a credential and its role, so that administrators can find unused ones.
pub fn record_identity_use(
    caller: &Caller,
    region: &RegionServer,
    request: &RequestContext,
    service: &str,
) {
    static KMS: LazyLock<Arc<str>> = LazyLock::new(|| "kms".into());
    let Caller { principal, access_key_id, session, certificate, .. } = caller;
    let service = || -> Arc<str> { if service == &**KMS { KMS.clone() } else { service.into() } };
    let used_at = request.arrived_at;
    let record = |id: Arc<str>| {
        region.identity_uses.record(IdentityUse::new(id, used_at, service()));
    };
    if let Principal::Session { id, .. } = principal {
        record(id.clone());
    }
    if let Some(id) = access_key_id
        && session.as_ref().is_none_or(|session| session.kind != SessionKind::Plain)
    {
        record(id.clone().into());
    }
    let Some(certificate) = certificate.as_deref() else { return };
    if matches!(request.credentials, Credentials::EnrolledCertificate(_)) {
        return record(kmip_use_id(principal.account(), &certificate.id));
    }
    let owner = CertificateOwner {
        account: Some(principal.account().number()),
        id: principal.entity_id().unwrap_or_default(),
        user_name: principal.user_name().unwrap_or_default(),
    };
    region.record_certificate_use(&region.view(), (certificate, owner), used_at, service());
}

/// Writes the audit event and reports metrics. Fails if the event cannot be written.
async fn audit_and_finish<F: ServiceError>(
    audit: &AuditTrail,
    request: &RequestContext,
    mut event: Box<Event>,
    error: Option<&F>,
) -> Result<(), F> {
    let (service, operation) = (event.service_name(), event.event_name);
    let is_recorded = event.commit == Commit::Recorded && error.is_none();
    if let Some((code, message)) = error.map(F::audit_fields) {
        event.set_error(code, message);
    }
    match event.commit {
        Commit::Recorded | Commit::Proposed => event.renew_id(),
        Commit::Repeated => event.additional_data_mut().keystead_retry = true,
        Commit::None | Commit::Unreplicated => {}
    }
    let written = match is_recorded {
        true => Ok(()),
        false => audit.record(&mut event).await.map_err(|_| F::audit_write_error()),
    };
    let error = written.as_ref().err().or(error);
    if error.is_some_and(F::is_denial) {
        delay_denial(request.started).await;
    }
    // Report after the delay, so that metrics and traces do not reveal the real duration.
    let code = error.map(F::code_name);
    metrics::record_request(operation, code, request.started.elapsed());
    request.trace.end(service, operation, request.request_id, code);
    written
}

/// Delays a denial so that its timing does not reveal whether the resource exists. Denying an
/// existing resource takes longer, because its policy and grants are evaluated too.
async fn delay_denial(begun: Instant) {
    let passed = begun.elapsed().as_micros() / DENIAL_DELAY_STEP.as_micros();
    let steps = u32::try_from(passed).unwrap_or(u32::MAX).saturating_add(1);
    tokio::time::sleep_until((begun + DENIAL_DELAY_STEP.saturating_mul(steps)).into()).await;
}

/// Returns the delay before a stale request is retried. Concurrent changes of one key make each
/// other stale, and every attempt costs a log entry, so retries back off exponentially up to 64 ms.
/// The request id supplies the jitter.
fn retry_backoff(attempts: usize, request: RequestId) -> Duration {
    let most = Duration::from_millis(1 << attempts.min(6));
    let bytes = request.bytes();
    most * u32::from(bytes[(attempts + 9) % bytes.len()]) / 256
}
