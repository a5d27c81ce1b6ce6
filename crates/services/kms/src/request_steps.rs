//! The steps of a KMS request that are the same for all operations, in the order in which they run.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::Event;
use keystead_auth::authorise::Authoriser;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::grant_token;
use keystead_auth::pipeline::{self, Attempt, Failure};
use keystead_auth::resolve::Resolver;
use keystead_auth::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_crypto::fips::{self, Service};
use keystead_nitro::Attestation;
use keystead_policy::Action;
use keystead_region::change_record::ChangeRecord;
use keystead_region::security::UnsafeUse;
use keystead_region::throttle::{Admitted, Class};
use keystead_types::KmsArn;

use crate::call::Call;
use crate::operations::{Plan, Rules, StateRule, key_state, key_version};
use crate::service::Kms;
use crate::{days_without_use, managed_keys, publishing, recipient};

/// Creates the `Call`, with no resources yet. The `bool` says whether the request has been charged
/// to a quota. If the quota depends on the specs of the keys, [`authorise`] charges it later.
pub(crate) fn begin_call<'a>(
    kms: &'a Kms,
    request: &'a RequestContext,
    operation: &'static str,
    Attempt { view, caller, is_first }: Attempt,
) -> Result<(Call<'a>, bool), Error> {
    let (region, caller) = (&*kms.region, caller.ok_or_else(messages::internal)?);
    // Reject a caller that exceeds its quota before doing more work.
    let class = Class::for_operation(operation);
    if let Some(class) = class.filter(|_| is_first) {
        region.throttle.charge_quota(caller.principal.account(), class)?;
    }
    let (log_index, resources) = (AtomicU64::new(view.applied_index()), Vec::new());
    let call = Call {
        kms,
        region,
        log_index,
        view,
        caller,
        request,
        operation,
        resources,
        recipient: None,
        record: None,
        known_idempotency_key: OnceLock::new(),
        rehearsed: None,
    };
    Ok((call, !is_first || class.is_some()))
}

/// Rejects a service that calls on behalf of a user, unless the operation allows that.
pub(crate) fn check_via_service(call: &Call<'_>, rules: &Rules) -> Result<(), Error> {
    if call.caller.via_service().is_some() && !rules.allowed_via_service {
        return Err(messages::access_denied_via_service(&call.caller.principal, &call.action()));
    }
    Ok(())
}

/// Returns whether this is a retry of a request that succeeded. A retry must succeed even if the
/// first request removed the caller's access, for example by retiring a grant or changing a policy.
pub(crate) fn already_succeeded(call: &Call<'_>) -> Result<bool, Error> {
    Ok(call.request.invocation.is_some() && call.view.is_request_done(&call.idempotency_key()?))
}

/// Resolves the keys and aliases that a request names, throttles the request and authorises it. If
/// it has a Nitro `Recipient`, stores the verified document in `attestation`, for `call` to borrow.
pub(crate) async fn authorise<'a>(
    call: &mut Call<'a>,
    rules: &Rules,
    plan: Plan<'a>,
    is_charged: bool,
    attestation: &'a mut Option<Attestation>,
    event: &mut Event,
) -> Result<(Admitted<'a>, Option<UnsafeUse>), Failure> {
    let (region, account, now) = (call.region, call.account(), call.now());
    let via_service = call.caller.via_service().is_some();
    let resolver = Resolver { view: &call.view, region, account, via_service, now };
    let targets = plan.targets?;
    call.resources.reserve_exact(targets.len());
    for target in targets {
        call.resources.push(resolver.resolve(target)?);
    }
    (rules.add_cross_resource_conditions)(&mut call.resources);
    audit_resources(call, event);

    if !is_charged {
        let keys = call.resources.iter().filter_map(|resource| Some(resource.key()?.spec));
        region
            .throttle
            .charge_quota(account, Class::for_request(call.operation, keys, plan.key_pair_spec))?;
    }
    let admitted = region.throttle.admit(account)?;
    grant_token::check_all(region, plan.grant_tokens)?;
    if matches!(
        call.operation,
        "DisableKey" | "ScheduleKeyDeletion" | "RetireVaultVersions" | "SetMinimumVersions"
    ) {
        Box::pin(days_without_use::update(call)).await;
    }

    if let Some(given) = plan.recipient {
        let verified =
            Box::pin(recipient::verify_attestation(call.kms, account, given, now)).await?;
        let attested = &*attestation.insert(verified);
        event.additional_data_mut().recipient = recipient::audit_fields(attested);
        for resource in &mut call.resources {
            resource.condition_values.set_claims(&attested.condition_keys);
        }
        call.recipient = Some(attested);
    }

    // A denial of the second action leaves that action in the resource.
    let action = call.resources.first().map(|resource| resource.action);
    let is_older_version = key_version::asks_for_older_encryption(call);
    let decision = {
        let condition_context = ConditionInputs {
            view: &call.view,
            region: region.name(),
            principal: Some(&call.caller.principal),
            session: call.caller.session.as_deref(),
            source: RequestSource::Request(call.request),
        };
        let authoriser = Authoriser::new(&call.caller.principal, condition_context);
        let resources = &mut call.resources;
        if let Some(action) = rules.second_action.or(plan.second_action) {
            authorise_second_action(action, &authoriser, resources, event)?;
        }
        publishing::authorise(
            rules.jwks_effect,
            region.settings.security,
            &authoriser,
            resources,
            event,
        )
        // This comes last, because its denial reveals that the key was rotated.
        .and_then(|unsafe_use| {
            if is_older_version {
                authorise_older_version(&authoriser, resources, event)?;
            }
            Ok(unsafe_use)
        })
    };
    let unsafe_use = decision.map_err(|error| conceal_reason(call, action, error))?;
    event.is_authorised = true;
    let grants = call.resources.iter().filter_map(|resource| resource.authorising_grant.as_ref());
    event.additional_data_mut().keystead_grants = grants.map(ToString::to_string).collect();
    create_missing_managed_keys(call, plan.dry_run, event).await?;
    Ok((admitted, unsafe_use))
}

/// An adapter derives parameters from the key, such as the signing algorithm. Another account could
/// test those in a Deny of its own, so its denial must not say which policy has decided.
fn conceal_reason(call: &Call<'_>, action: Option<Action>, error: Error) -> Error {
    let Some(action) = action else { return error };
    if call.request.protocol.is_none() || error.code() != ErrorCode::AccessDeniedException {
        return error;
    }
    let mut owners = call.resources.iter().filter_map(|resource| resource.owner);
    if owners.all(|owner| owner == call.account()) {
        return error;
    }
    messages::access_denied_cross_account(&call.caller.principal, action.name())
}

fn authorise_second_action(
    action: Action,
    authoriser: &Authoriser<'_>,
    resources: &mut [Resource<'_>],
    event: &mut Event,
) -> Result<(), Error> {
    for resource in resources {
        let own_action = std::mem::replace(&mut resource.action, action);
        authoriser.check(std::slice::from_mut(resource), event)?;
        resource.action = own_action;
    }
    Ok(())
}

/// The key that encrypts is the last resource. It keeps the grant that has allowed its own action.
fn authorise_older_version(
    authoriser: &Authoriser<'_>,
    resources: &mut [Resource<'_>],
    event: &mut Event,
) -> Result<(), Error> {
    let key = resources.last_mut().ok_or_else(messages::internal)?;
    let grant = key.authorising_grant.take();
    authorise_second_action(
        key_version::CHOOSE_ENCRYPTION_VERSION,
        authoriser,
        std::slice::from_mut(key),
        event,
    )?;
    key.authorising_grant = grant;
    Ok(())
}

fn audit_resources(call: &Call<'_>, event: &mut Event) {
    event.resources = Some(Vec::new());
    for resource in &call.resources {
        match (&resource.resolved_target, &resource.requested_name) {
            (ResolvedTarget::Key(key) | ResolvedTarget::Grant { key, .. }, _) => {
                event.add_key(call.key_arn(key));
                if let ResolvedTarget::Grant { grant, .. } = &resource.resolved_target {
                    event.additional_data_mut().grant_id = Some(grant.id.to_string());
                }
                if let Some(stored) = &key.backing_key {
                    let data = event.additional_data_mut();
                    data.custom_key_store_id = Some(stored.store_id.to_string());
                    data.xks_key_id = key.xks_key_id().map(str::to_owned);
                }
            }
            (ResolvedTarget::Alias(_), RequestedName::Arn(KmsArn::Alias(arn))) => {
                event.add_alias(arn);
            }
            _ => {}
        }
    }
    if let Some(key) = call.governing_key() {
        event.add_key(call.key_arn(key));
    }
}

/// Creates each AWS managed key that the authorised request names but that does not exist yet.
async fn create_missing_managed_keys(
    call: &mut Call<'_>,
    dry_run: bool,
    event: &mut Event,
) -> Result<(), Failure> {
    for at in 0..call.resources.len() {
        let ResolvedTarget::PendingManagedKey(pending) = &call.resources[at].resolved_target else {
            continue;
        };
        let key = match dry_run {
            true => pending.key.clone(),
            false => Box::pin(managed_keys::create(call, pending)).await?,
        };
        event.add_key(call.key_arn(&key));
        call.resources[at].resolved_target = ResolvedTarget::Key(key);
    }
    Ok(())
}

/// Checks the usage and then the state of every key that the operation uses.
pub(crate) async fn check_keys(call: &Call<'_>, rules: &Rules) -> Result<(), Failure> {
    if rules.state_rule != StateRule::Any {
        wait_for_peer_sync(call, rules).await?;
    }
    for key in call.keys() {
        let arn = call.key_arn(key);
        if rules.required_usage.is_some_and(|usage| usage != key.usage) {
            return Err(messages::usage_not_valid_for_operation(
                &arn,
                key.usage.as_str(),
                call.operation,
            )
            .into());
        }
        key_state::check(rules.state_rule, key.origin, key.state, &arn)?;
    }
    Ok(())
}

/// After a start or a restore, this Region may lack changes to a multi-Region key, so this waits
/// for the Regions of its related keys. The wait is short, because they may be permanently down.
async fn wait_for_peer_sync(call: &Call<'_>, rules: &Rules) -> Result<(), Failure> {
    for key in call.keys().filter(|key| key.multi_region.is_some()) {
        let peers = &call.region.peer_tracker;
        if Box::pin(peers.wait_for_peers(&call.view, key)).await {
            return Err(Failure::Stale);
        }
        let unsure =
            rules.changes_shared_properties && !peers.peers_have_responded(&call.view, key);
        if unsure || peers.is_catching_up(&call.view, key) {
            return Err(messages::related_keys_not_synced(call.key_arn(key)).into());
        }
    }
    Ok(())
}

/// Refuses a request for an unapproved service before it runs, if the node has that setting. The
/// ordinary build and a dry run have no indicator, so they note the service here for the report.
pub(crate) fn check_fips(
    call: &Call<'_>,
    service: Option<Service>,
    dry_run: bool,
    event: &mut Event,
) -> Result<(), Error> {
    if fips::IS_BUILD && !fips::refuses_unapproved() && !dry_run {
        return Ok(());
    }
    let services = service.into_iter().chain(call.recipient.map(|_| Service::RsaOaep));
    for service in services.filter(|service| !service.is_approved()) {
        event.fips_watch.get_or_insert_default().add_unapproved(service);
    }
    pipeline::refuse_unapproved(event)
}

/// Fails with the refusal that an adapter has put off until the request is authorised.
pub(crate) fn stop_if_refused(request: &RequestContext) -> Result<(), Error> {
    request.refusal.as_deref().map_or(Ok(()), |refusal| Err(refusal.clone()))
}

/// If `ends_here`, fails with `DryRunOperationException`, which means the request would succeed.
pub(crate) fn stop_if_dry_run(ends_here: bool) -> Result<(), Error> {
    if ends_here { Err(messages::dry_run_would_succeed()) } else { Ok(()) }
}

/// Prepares the audit record that the command of a request will carry.
pub(crate) fn prepare_change_record(
    call: &mut Call<'_>,
    unsafe_use: Option<UnsafeUse>,
    event: &Event,
) {
    let mut event = event.clone();
    unsafe_use.iter().for_each(|kind| event.add_warning(kind.audit_warning()));
    call.record = Some(Box::new(ChangeRecord::new(event)));
}

/// Completes the audit record of a successful request.
pub(crate) fn complete_audit_event(
    call: &Call<'_>,
    unsafe_use: Option<UnsafeUse>,
    event: &mut Event,
) {
    if let Some(kind) = unsafe_use {
        pipeline::record_unsafe_use(kind, event);
    }
    event.set_log_index(call.log_index.load(Ordering::Relaxed));
}
