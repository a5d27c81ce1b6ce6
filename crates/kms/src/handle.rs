//! Handles a KMS request, from the encoded request to the encoded response.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use keystead_access::authenticate;
use keystead_access::caller::Caller;
use keystead_access::pipeline::{self, Attempt, Failure, RequestHandler};
use keystead_access::record::Record;
use keystead_access::request::WireRequest;
use keystead_api::{Error, Wire};
use keystead_region::audit::AuditTrail;
use keystead_region::region::RegionServer;
use keystead_state::View;
use keystead_types::RequestId;

use crate::call::Call;
use crate::operations::{Operation, Plan};
use crate::steps;

/// A received KMS request, with the Region and audit trail that serve it.
pub struct KmsRequest {
    pub region: Arc<RegionServer>,
    pub audit: Arc<AuditTrail>,
    pub request: WireRequest,
    pub wire: Wire,
    pub operation: &'static str,
}

pub struct Reply {
    pub result: Result<Bytes, Error>,
    /// The log index at which the request was evaluated.
    pub index: Option<u64>,
    /// The name of the Raft leader, for clients that prefer to send requests there.
    pub leader: Option<String>,
    pub request_id: RequestId,
}

impl Reply {
    /// Creates the reply to a request that failed before it got a View.
    pub fn early_error(error: Error, request_id: RequestId) -> Self {
        Self { result: Err(error), index: None, leader: None, request_id }
    }
}

pub type ReplyFuture = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// Handles a request for the operation `O`.
pub fn handle<O: Operation>(kms_request: KmsRequest) -> ReplyFuture {
    Box::pin(async move {
        let handler = KmsHandler::<O> { kms_request: &kms_request, input: OnceLock::new() };
        let KmsRequest { region, audit, request, operation, .. } = &kms_request;
        let begun = Instant::now();
        let mut record = request.record(operation, region.name());
        record.set_read_only(O::READ_ONLY);
        let result = pipeline::run(&handler, region, request, &mut record).await;
        let index = record.log_index();
        let leader = region.node().leader().map(|(_, member)| member.name);
        let result = pipeline::audit_and_finish(audit, request, begun, record, result).await;
        Reply { result, index, leader, request_id: request.request_id }
    })
}

/// Runs an operation through these steps:
///
/// ```text
/// decode, validate ─ resolve ─ throttle ─ verify recipient ─ authorise ─ semantic checks
///   ─ key state, usage, algorithm ─ dry run? ─ execute ─ encode
/// ```
struct KmsHandler<'a, O: Operation> {
    kms_request: &'a KmsRequest,
    /// The decoded request. The first attempt decodes it, and retries reuse it.
    input: OnceLock<Result<O::Input, Error>>,
}

impl<O: Operation> RequestHandler for KmsHandler<'_, O> {
    type Response = Bytes;
    type Fault = Error;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Error> {
        let KmsRequest { request, region, .. } = self.kms_request;
        authenticate::authenticate(request, region, view, "kms").map(Some)
    }

    async fn execute(&self, attempt: Attempt, record: &mut Record) -> Result<Bytes, Failure> {
        execute(self, attempt, record).await
    }
}

/// Runs one attempt. This function is compiled for each operation, so all steps that do not depend
/// on the operation's type are in [`steps`].
async fn execute<O: Operation>(
    handler: &KmsHandler<'_, O>,
    attempt: Attempt,
    record: &mut Record,
) -> Result<Bytes, Failure> {
    let KmsRequest { region, request, wire, .. } = handler.kms_request;
    let mut attestation = None;
    let (mut call, is_charged) = steps::begin(region, request, O::NAME, attempt)?;
    let parse = || keystead_api::decode(*wire, &request.body);
    let input = handler.input.get_or_init(parse).as_ref().map_err(Clone::clone)?;
    let (operation, plan) = O::prepare(input);
    record.set_parameters(operation.audit_parameters(input));
    steps::check_via_service(&call, &O::RULES)?;
    if O::EMPTY_REPLY && steps::already_succeeded(&call)? {
        return Ok(encode_response::<O>(*wire, &O::Output::default()));
    }

    let Plan { dry_run, executes_in_dry_run, .. } = plan;
    let (_admitted, unsafe_use) =
        steps::authorise(&mut call, &O::RULES, plan, is_charged, &mut attestation, record).await?;
    let output = match replay_response::<O>(&call, input)? {
        Some(output) => output,
        None => {
            operation.check(&call, input)?;
            steps::check_keys(&call, &O::RULES).await?;
            operation.check_key_supports(&call, input)?;
            steps::end_dry_run(dry_run && !executes_in_dry_run)?;
            let output = operation.execute(&call, input).await?;
            steps::end_dry_run(dry_run)?;
            call.record_key_usage();
            output
        }
    };
    O::audit_response(&call, &output, record);
    steps::record_success(&call, unsafe_use, record);
    Ok(encode_response::<O>(*wire, &output))
}

/// Returns the original response if this is a retry of a completed request. Executing it again
/// could fail: for example, a key cannot be scheduled for deletion twice.
fn replay_response<O: Operation>(
    call: &Call<'_>,
    input: &O::Input,
) -> Result<Option<O::Output>, Error> {
    if O::READ_ONLY || O::EMPTY_REPLY || !call.request.has_invocation_id() {
        return Ok(None);
    }
    let first = call.view.first_result(&call.idempotency_key()?);
    Ok(first.and_then(|first| O::replay_response(call, input, &first)))
}

fn encode_response<O: Operation>(wire: Wire, output: &O::Output) -> Bytes {
    let empty = O::EMPTY_REPLY && wire == Wire::AwsJson;
    if empty { Bytes::new() } else { keystead_api::encode(wire, output) }
}
