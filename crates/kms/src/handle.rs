//! Handles a KMS request, from the encoded request to the encoded response.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use keystead_access::authorise::Authoriser;
use keystead_access::caller::Caller;
use keystead_access::conditions::{Circumstances, Sent};
use keystead_access::pipeline::{self, Admitted, Failure, Way};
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
pub struct Handling {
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
    pub fn unevaluated(error: Error, request_id: RequestId) -> Self {
        Self { result: Err(error), index: None, leader: None, request_id }
    }
}

pub type Answering = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// Handles a request for the operation `O`.
pub fn handle<O: Operation>(handling: Handling) -> Answering {
    Box::pin(async move {
        let way = Kms::<O> { handling: &handling, input: OnceLock::new() };
        let Handling { region, audit, request, operation, .. } = &handling;
        let begun = Instant::now();
        let mut record = request.record(operation, region.name());
        record.read_only(O::READ_ONLY);
        let result = pipeline::run(&way, region, request, &mut record).await;
        let index = record.evaluated_at();
        let leader = region.node().leader().map(|(_, member)| member.name);
        let result = pipeline::conclude(audit, request, begun, record, result).await;
        Reply { result, index, leader, request_id: request.request_id }
    })
}

/// Runs an operation through these steps:
///
/// ```text
/// decode, validate ─ resolve ─ throttle ─ verify recipient ─ authorise ─ semantic checks
///   ─ key state, usage, algorithm ─ dry run? ─ execute ─ encode
/// ```
struct Kms<'a, O: Operation> {
    handling: &'a Handling,
    /// The decoded request. The first attempt decodes it, and retries reuse it.
    input: OnceLock<Result<O::Input, Error>>,
}

impl<O: Operation> Way for Kms<'_, O> {
    type Answer = Bytes;
    type Fault = Error;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Error> {
        let Handling { request, region, .. } = self.handling;
        authenticate::authenticate(request, region, view, "kms").map(Some)
    }

    async fn carry_out(&self, admitted: Admitted, record: &mut Record) -> Result<Bytes, Failure> {
        carry_out(self, admitted, record).await
    }
}

async fn carry_out<O: Operation>(
    way: &Kms<'_, O>,
    Admitted { view, caller, is_first }: Admitted,
    record: &mut Record,
) -> Result<Bytes, Failure> {
    let handling = way.handling;
    let caller = caller.ok_or_else(messages::internal)?;
    let account = caller.principal.account();
    let throttle = &handling.region.throttle;
    // Reject a caller that exceeds its quota before doing more work.
    let class = Class::by_name(O::NAME);
    if let Some(class) = class.filter(|_| is_first) {
        throttle.charge(account, class)?;
    }
    let parse = || keystead_api::decode(handling.wire, &handling.request.body);
    let input = way.input.get_or_init(parse).as_ref().map_err(Clone::clone)?;
    record.parameters(O::record(input));
    if caller.via().is_some() && !O::FOR_SERVICES {
        let action = format!("kms:{}", O::NAME);
        return Err(messages::access_denied_through_service(&caller.principal, &action).into());
    }
    if O::EMPTY_REPLY && is_done::<O>(handling, &caller.principal, &view)? {
        return Ok(body::<O>(handling.wire, &O::Output::default()));
    }

    let region = &*handling.region;
    let now = handling.request.now(&view);
    let via_service = caller.via().is_some();
    let resolver = Resolver { view: &view, region, account, via_service, now };
    let mut resources = Vec::new();
    for target in O::targets(input)? {
        resources.push(resolver.resolve(target)?);
    }
    O::relate(&mut resources);
    if O::RECORDS_RESOURCES {
        note_resources(record, &resources, region);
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
        record.recipient(recipient::audited(attested));
        resources.iter_mut().for_each(|resource| resource.facts.set_claims(&attested.conditions));
    }
    let circumstances = Circumstances {
        view: &view,
        region: region.name(),
        principal: Some(&caller.principal),
        session: caller.session.as_ref(),
        sent: Sent::Request(&handling.request),
    };
    let unsafe_use = {
        let authoriser = Authoriser::new(&caller.principal, circumstances);
        publishing::authorise(O::PUBLISHING, region.security, &authoriser, &mut resources, record)?
    };

    let mut call = Call {
        region,
        index: AtomicU64::new(view.applied()),
        view,
        caller,
        request: &handling.request,
        operation: O::NAME,
        resources,
        recipient: recipient.as_ref(),
    };
    make_unmade(&mut call, O::dry_run(input), record).await?;
    let output = match again::<O>(&call, input)? {
        Some(output) => output,
        None => perform::<O>(&call, input).await?,
    };
    if let Some(text) = O::warning(&call) {
        record.warning(&text);
    }
    if let Some(kind) = unsafe_use {
        pipeline::note_unsafe_use(kind, record);
    }
    record.response(O::record_response(&call, &output));
    if let Some(arn) = O::created(&call, &output) {
        record.resource(arn.account, KmsArn::Key(arn));
    }
    record.index(call.index.load(Ordering::Relaxed));
    Ok(body::<O>(handling.wire, &output))
}

/// Creates the AWS managed keys that the caller may use and that do not exist yet.
async fn make_unmade(
    call: &mut Call<'_>,
    dry_run: bool,
    record: &mut Record,
) -> Result<(), Failure> {
    for at in 0..call.resources.len() {
        let ResolvedTarget::Unmade(unmade) = &call.resources[at].found else { continue };
        let key = match dry_run {
            true => unmade.key.clone(),
            false => managed_keys::make(call, unmade).await?,
        };
        let arn = call.key_arn(&key);
        record.resource(arn.account, KmsArn::Key(arn));
        call.resources[at].found = ResolvedTarget::Key(key);
    }
    Ok(())
}

/// Checks and executes an authorised request.
async fn perform<O: Operation>(call: &Call<'_>, input: &O::Input) -> Result<O::Output, Failure> {
    O::check(call, input)?;
    await_relatives::<O>(call).await?;
    check_keys::<O>(call)?;
    O::check_key_supports(call, input)?;
    let dry_run = O::dry_run(input);
    if dry_run && !O::tried_by_dry_run(input) {
        return Err(messages::dry_run().into());
    }
    let output = O::execute(call, input).await?;
    if dry_run {
        return Err(messages::dry_run().into());
    }
    call.note_uses();
    Ok(output)
}

/// Returns the original response if this is a retry of a completed request. Executing it again
/// could fail: for example, a key cannot be scheduled for deletion twice.
fn again<O: Operation>(call: &Call<'_>, input: &O::Input) -> Result<Option<O::Output>, Error> {
    if O::READ_ONLY || O::EMPTY_REPLY || !call.request.may_be_repeated() {
        return Ok(None);
    }
    let first = call.view.first_result(&call.idempotency()?);
    Ok(first.and_then(|first| O::again(call, input, &first)))
}

/// Whether the same request succeeded before. A retry succeeds, too, even if the first attempt
/// removed what the request needs: it retired the grant, or put a policy that denies the caller.
fn is_done<O: Operation>(
    handling: &Handling,
    principal: &Principal,
    view: &View,
) -> Result<bool, Error> {
    let request = &handling.request;
    Ok(request.may_be_repeated() && view.is_done(&request.idempotency(principal, O::NAME)?))
}

fn body<O: Operation>(wire: Wire, output: &O::Output) -> Bytes {
    let empty = O::EMPTY_REPLY && wire == Wire::AwsJson;
    if empty { Bytes::new() } else { keystead_api::encode(wire, output) }
}

/// Waits until this Region has the latest changes of the related multi-Region keys, which it may
/// lack after a restore from a backup. The wait is short, because their Regions may be lost.
async fn await_relatives<O: Operation>(call: &Call<'_>) -> Result<(), Failure> {
    if O::STATES == StateRule::Any {
        return Ok(());
    }
    for key in call.keys().filter(|key| key.multi_region.is_some()) {
        let peers = &call.region.peers_heard;
        if peers.wait(&call.view, key).await {
            return Err(Failure::Stale);
        }
        let unsure = O::SHARED && !peers.know(&call.view, key);
        if unsure || peers.is_catching_up(&call.view, key) {
            return Err(messages::relatives_unknown(call.key_arn(key)).into());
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

fn note_resources(record: &mut Record, resources: &[Resource<'_>], region: &RegionServer) {
    record.clear_resources();
    for resource in resources {
        match (&resource.found, &resource.asked) {
            (ResolvedTarget::Key(key) | ResolvedTarget::Grant { key, .. }, _) => {
                let (region, account, id) = (region.name().clone(), key.account, key.id);
                record.resource(account, KmsArn::Key(KeyArn { region, account, id }));
                if let Some(stored) = &key.stored {
                    record.key_store(&stored.store_id, key.xks_key_id());
                }
            }
            (ResolvedTarget::Alias(_), RequestedName::Arn(KmsArn::Alias(arn))) => {
                record.resource(arn.account, KmsArn::Alias(arn.clone()));
            }
            _ => {}
        }
    }
}
