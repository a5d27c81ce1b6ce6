//! ReplicateKey: creates a replica of a multi-Region primary key in another Region.

use std::time::Duration;

use keystead_api::{Error, kms, messages};
use keystead_auth::conditions::KeyProperties;
use keystead_auth::resource::Resource;
use keystead_policy::{action, condition};
use keystead_state_machine::proto::{self, Reason};
use keystead_state_machine::{Key, MultiRegion, Replica, Revision};
use keystead_types::{KeyState, Region};
use tokio::time::Instant;

use super::{
    Call, DeferredResult, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule,
    Target, metadata, put_key_policy, require_valid, tags,
};
use crate::propose;

/// How long a request waits for the other Region to accept or reject the replica.
const REPLICA_WAIT_TIMEOUT: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct ReplicateKey {
    tags: DeferredResult<tags::Tags>,
}

impl Operation for ReplicateKey {
    type Input = kms::ReplicateKeyRequest;
    type Output = kms::ReplicateKeyResponse;

    const NAME: &'static str = "ReplicateKey";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::RotateOrReplicate)
        .changes_shared_properties()
        .cross_resource_conditions(add_replica_conditions);

    /// The caller also needs `kms:CreateKey` for the replica. This Region checks that against its
    /// own policies, with `aws:RequestedRegion` set to the replica's Region.
    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let described = |action| {
            let bypass = input.bypass_policy_lockout_safety_check;
            Target::account(action)
                .with_requested_region(input.replica_region())
                .with_condition(condition!("kms:ReplicaRegion"), input.replica_region())
                .with_bool_condition(condition!("kms:BypassPolicyLockoutSafetyCheck"), bypass)
                .with_tags(&input.tags)
        };
        let mut targets = vec![
            Target::key_id_or_arn(input.key_id(), action!("kms:ReplicateKey"))
                .with_condition(condition!("kms:ReplicaRegion"), input.replica_region()),
            described(action!("kms:CreateKey")),
        ];
        if !input.tags.is_empty() {
            targets.push(described(action!("kms:TagResource")));
        }
        (Self { tags: tags::parse(&input.tags) }, Plan::new(targets))
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        if let Some(given) = &input.policy {
            put_key_policy::check_key_policy(call, given)?;
        }
        tags::check_count(call, require_valid(&self.tags)?)
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        key.multi_region.as_ref().ok_or_else(|| messages::not_multi_region(call.key_arn(key)))?;
        key.as_primary().ok_or_else(|| messages::not_primary(call.key_arn(key)))?;
        let checked = input.policy.is_some() && !input.bypass_policy_lockout_safety_check();
        let command = proto::ReplicateKey {
            key: Some(key.id.into()),
            region: input.replica_region().to_owned(),
            description: input.description().to_owned(),
            policy: put_key_policy::policy_or_default(&input.policy, key.account),
            tags: self.tags?,
            lockout_check: checked
                .then(|| call.lockout_check(&KeyProperties::from(&**key), key.account)),
        };
        let expected = build_response(call, input).unwrap_or_default();
        call.describe_change(|event| Self::audit_response(call, &expected, event));
        propose::submit_ignoring_outcome(call, command).await?;
        wait_for_replica(call, input).await?;
        Ok(build_response(call, input)?)
    }

    fn replay_response(
        call: &Call<'_>,
        input: &Self::Input,
        first: &Outcome,
    ) -> Option<Self::Output> {
        let Outcome::Done(_) = first else { return None };
        build_response(call, input).ok()
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let bypass = input.bypass_policy_lockout_safety_check();
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("replicaRegion", &input.replica_region)
            .text("policy", &input.policy)
            .flag("bypassPolicyLockoutSafetyCheck", Some(bypass))
            .text("description", &input.description)
            .list("tags", tags::audit_parameters(&input.tags))
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        let elements = Parameters::new()
            .message("replicaKeyMetadata", output.replica_key_metadata.as_ref())
            .text("replicaPolicy", &output.replica_policy);
        event.set_response(elements);
    }
}

/// Waits briefly until the other Region can use the replica or rejects it. A timeout is not an
/// error: an unreachable Region gets its replica later.
async fn wait_for_replica(call: &Call<'_>, input: &kms::ReplicateKeyRequest) -> Result<(), Error> {
    let id = call.key(0)?.id;
    let until = Instant::now() + REPLICA_WAIT_TIMEOUT;
    while Instant::now() < until {
        let view = call.region.view();
        let related_keys = view.key(&id).and_then(|key| key.multi_region.as_deref());
        let replica = related_keys.and_then(|related_keys| {
            let mut replicas = related_keys.replicas.iter();
            replicas.find(|replica| replica.region.as_str() == input.replica_region())
        });
        match replica {
            Some(replica) if replica.is_creating() => tokio::time::sleep(POLL_INTERVAL).await,
            Some(_) => return Ok(()),
            None => return Err(replica_rejection(related_keys, input.replica_region())),
        }
    }
    Ok(())
}

fn replica_rejection(related_keys: Option<&MultiRegion>, region: &str) -> Error {
    let mut offers = related_keys.iter().flat_map(|related_keys| &related_keys.refused_offers);
    let offer = offers.find(|offer| offer.region.as_str() == region);
    messages::replica_refused(region, offer.map_or(Reason::Unspecified, |offer| offer.reason))
}

/// Builds the response, which shows the replica in its initial state.
fn build_response(
    call: &Call<'_>,
    input: &kms::ReplicateKeyRequest,
) -> Result<kms::ReplicateKeyResponse, Error> {
    let primary = call.key(0)?;
    let region: Region = input.replica_region().parse().map_err(|_| messages::internal())?;
    let related_keys = primary.as_primary().ok_or_else(messages::internal)?;
    let mut replicas = related_keys.replicas.clone();
    if related_keys.replica(&region).is_none() {
        let since = Revision::default();
        replicas.push(Replica::offered(region.clone(), since));
    }
    let since = Some(Revision::default());
    let replica = Key {
        state: KeyState::Creating,
        description: input.description().into(),
        created: call.now(),
        current_material: None,
        materials: Box::default(),
        deletion_at: None,
        multi_region: Some(Box::new(MultiRegion {
            replicas,
            offer_revision: since,
            ..related_keys.clone()
        })),
        ..Key::clone(primary)
    };
    Ok(kms::ReplicateKeyResponse {
        replica_key_metadata: Some(metadata::key_metadata(
            &replica,
            &region,
            &call.view,
            call.request.wire,
        )),
        replica_policy: Some(put_key_policy::policy_or_default(&input.policy, primary.account)),
        replica_tags: input.tags.clone(),
    })
}

/// Adds the replica's properties as condition keys for `kms:CreateKey` and `kms:TagResource`.
fn add_replica_conditions(resources: &mut [Resource<'_>]) {
    let Some(key) = resources.iter().find_map(Resource::key).cloned() else { return };
    for resource in resources.iter_mut().filter(|resource| resource.key().is_none()) {
        let condition_values = &mut resource.condition_values;
        for name in [condition!("kms:KeySpec"), condition!("kms:CustomerMasterKeySpec")] {
            condition_values.add(name, key.spec.as_str());
        }
        for name in [condition!("kms:KeyUsage"), condition!("kms:CustomerMasterKeyUsage")] {
            condition_values.add(name, key.usage.as_str());
        }
        condition_values.add(condition!("kms:KeyOrigin"), key.origin.as_str());
        condition_values.add_flag(condition!("kms:MultiRegion"), Some(true));
        condition_values.add(condition!("kms:MultiRegionKeyType"), "REPLICA");
    }
}
