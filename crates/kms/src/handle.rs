//! Handles a KMS request, from the encoded request to the encoded response.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use keystead_access::authorise::Authoriser;
use keystead_access::caller::Caller;
use keystead_access::conditions::{ConditionContext, RequestSource};
use keystead_access::pipeline::{self, Attempt, Failure, RequestHandler};
use keystead_access::record::Record;
use keystead_access::request::WireRequest;
use keystead_access::resolve::Resolver;
use keystead_access::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_access::{authenticate, grant_token};
use keystead_api::{Error, Wire, messages};
use keystead_region::audit::AuditTrail;
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_state::View;
use keystead_types::{KeyArn, KmsArn, Principal, RequestId};

use crate::call::Call;
use crate::operations::{Operation, StateRule, key_state};
use crate::{managed_keys, publishing, recipient};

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

async fn execute<O: Operation>(
    handler: &KmsHandler<'_, O>,
    Attempt { view, caller, is_first }: Attempt,
    record: &mut Record,
) -> Result<Bytes, Failure> {
    let kms_request = handler.kms_request;
    let caller = caller.ok_or_else(messages::internal)?;
    let account = caller.principal.account();
    let throttle = &kms_request.region.throttle;
    // Reject a caller that exceeds its quota before doing more work.
    let class = Class::by_name(O::NAME);
    if let Some(class) = class.filter(|_| is_first) {
        throttle.charge(account, class)?;
    }
    let parse = || keystead_api::decode(kms_request.wire, &kms_request.request.body);
    let input = handler.input.get_or_init(parse).as_ref().map_err(Clone::clone)?;
    record.set_parameters(O::audit_parameters(input));
    if caller.via().is_some() && !O::ALLOWED_VIA_SERVICE {
        let action = format!("kms:{}", O::NAME);
        return Err(messages::access_denied_through_service(&caller.principal, &action).into());
    }
    if O::EMPTY_REPLY && already_succeeded::<O>(kms_request, &caller.principal, &view)? {
        return Ok(encode_response::<O>(kms_request.wire, &O::Output::default()));
    }

    let region = &*kms_request.region;
    let now = kms_request.request.now(&view);
    let via_service = caller.via().is_some();
    let resolver = Resolver { view: &view, region, account, via_service, now };
    let mut resources = Vec::new();
    for target in O::targets(input)? {
        resources.push(resolver.resolve(target)?);
    }
    O::add_cross_resource_conditions(&mut resources);
    if O::RECORDS_RESOURCES {
        record_resources(record, &resources, region);
    }
    if is_first && class.is_none() {
        let keys = resources.iter().filter_map(|resource| Some(resource.key()?.spec));
        throttle.charge(account, Class::of(O::NAME, keys, O::pair_spec(input)))?;
    }
    let _admitted = throttle.admit(account)?;
    grant_token::check_all(region, O::grant_tokens(input))?;
    let recipient = match O::recipient(input) {
        Some(given) => Some(Box::pin(recipient::verify(region, account, given, now)).await?),
        None => None,
    };
    if let Some(attested) = &recipient {
        record.set_recipient(recipient::audit_fields(attested));
        resources
            .iter_mut()
            .for_each(|resource| resource.condition_values.set_claims(&attested.conditions));
    }
    let condition_context = ConditionContext {
        view: &view,
        region: region.name(),
        principal: Some(&caller.principal),
        session: caller.session.as_ref(),
        source: RequestSource::Request(&kms_request.request),
    };
    let unsafe_use = {
        let authoriser = Authoriser::new(&caller.principal, condition_context);
        publishing::authorise(O::PUBLISHING, region.security, &authoriser, &mut resources, record)?
    };

    let mut call = Call {
        region,
        index: AtomicU64::new(view.applied()),
        view,
        caller,
        request: &kms_request.request,
        operation: O::NAME,
        resources,
        recipient: recipient.as_ref(),
    };
    create_missing_managed_keys(&mut call, O::dry_run(input), record).await?;
    let output = match replay_response::<O>(&call, input)? {
        Some(output) => output,
        None => check_and_execute::<O>(&call, input).await?,
    };
    if let Some(text) = O::audit_warning(&call) {
        record.warning(&text);
    }
    if let Some(kind) = unsafe_use {
        pipeline::record_unsafe_use(kind, record);
    }
    record.set_response(O::audit_response(&call, &output));
    if let Some(arn) = O::created_key_arn(&call, &output) {
        record.add_resource(arn.account, KmsArn::Key(arn));
    }
    record.set_log_index(call.index.load(Ordering::Relaxed));
    Ok(encode_response::<O>(kms_request.wire, &output))
}

/// Creates the AWS managed keys that the caller may use and that do not exist yet.
async fn create_missing_managed_keys(
    call: &mut Call<'_>,
    dry_run: bool,
    record: &mut Record,
) -> Result<(), Failure> {
    for at in 0..call.resources.len() {
        let ResolvedTarget::PendingManagedKey(pending) = &call.resources[at].resolved else {
            continue;
        };
        let key = match dry_run {
            true => pending.key.clone(),
            false => managed_keys::create(call, pending).await?,
        };
        let arn = call.key_arn(&key);
        record.add_resource(arn.account, KmsArn::Key(arn));
        call.resources[at].resolved = ResolvedTarget::Key(key);
    }
    Ok(())
}

/// Checks and executes an authorised request.
async fn check_and_execute<O: Operation>(
    call: &Call<'_>,
    input: &O::Input,
) -> Result<O::Output, Failure> {
    O::check(call, input)?;
    wait_for_related_keys::<O>(call).await?;
    check_keys::<O>(call)?;
    O::check_key_supports(call, input)?;
    let dry_run = O::dry_run(input);
    if dry_run && !O::executes_in_dry_run(input) {
        return Err(messages::dry_run().into());
    }
    let output = O::execute(call, input).await?;
    if dry_run {
        return Err(messages::dry_run().into());
    }
    call.record_key_usage();
    Ok(output)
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

/// Returns whether this is a retry of a request that succeeded. The retry must succeed even if the
/// original made that impossible, such as by retiring the grant or denying the caller in a policy.
fn already_succeeded<O: Operation>(
    kms_request: &KmsRequest,
    principal: &Principal,
    view: &View,
) -> Result<bool, Error> {
    let request = &kms_request.request;
    Ok(request.has_invocation_id() && view.is_done(&request.idempotency_key(principal, O::NAME)?))
}

fn encode_response<O: Operation>(wire: Wire, output: &O::Output) -> Bytes {
    let empty = O::EMPTY_REPLY && wire == Wire::AwsJson;
    if empty { Bytes::new() } else { keystead_api::encode(wire, output) }
}

/// Waits until this Region has the latest changes of the related multi-Region keys, which it may
/// lack after a restore. The wait is short, because the other Regions may be permanently down.
async fn wait_for_related_keys<O: Operation>(call: &Call<'_>) -> Result<(), Failure> {
    if O::STATES == StateRule::Any {
        return Ok(());
    }
    for key in call.keys().filter(|key| key.multi_region.is_some()) {
        let peers = &call.region.peer_tracker;
        if peers.wait_for_peers(&call.view, key).await {
            return Err(Failure::Stale);
        }
        let unsure = O::CHANGES_SHARED_PROPERTIES && !peers.peers_have_responded(&call.view, key);
        if unsure || peers.is_catching_up(&call.view, key) {
            return Err(messages::related_keys_not_synced(call.key_arn(key)).into());
        }
    }
    Ok(())
}

/// Checks the state and then the usage of every key that the operation uses.
fn check_keys<O: Operation>(call: &Call<'_>) -> Result<(), Error> {
    for key in call.keys() {
        let arn = call.key_arn(key);
        key_state::check(O::STATES, key.origin, key.state, &arn)?;
        if O::USAGE.is_some_and(|usage| usage != key.usage) {
            return Err(messages::usage_not_valid(&arn, key.usage.as_str(), O::NAME));
        }
    }
    Ok(())
}

fn record_resources(record: &mut Record, resources: &[Resource<'_>], region: &RegionServer) {
    record.clear_resources();
    for resource in resources {
        match (&resource.resolved, &resource.requested) {
            (ResolvedTarget::Key(key) | ResolvedTarget::Grant { key, .. }, _) => {
                let (region, account, id) = (region.name().clone(), key.account, key.id);
                record.add_resource(account, KmsArn::Key(KeyArn { region, account, id }));
                if let Some(stored) = &key.stored {
                    record.set_key_store(&stored.store_id, key.xks_key_id());
                }
            }
            (ResolvedTarget::Alias(_), RequestedName::Arn(KmsArn::Alias(arn))) => {
                record.add_resource(arn.account, KmsArn::Alias(arn.clone()));
            }
            _ => {}
        }
    }
}
