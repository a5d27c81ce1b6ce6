//! UpdatePrimaryRegion: the primary key and one of its replicas swap roles.

use std::sync::Arc;

use keystead_api::{Error, kms, messages};
use keystead_auth::authorise::Authoriser;
use keystead_auth::condition_values::ConditionValues;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_policy::{Action, action, condition};
use keystead_region::peer_queries::ReplicaDetails;
use keystead_state_machine::{Key, Policy, proto};
use keystead_types::{KeyArn, Region};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, StateRule, Target, key_state};
use crate::propose;

const ACTION: Action = action!("kms:UpdatePrimaryRegion");

pub struct UpdatePrimaryRegion;

impl Operation for UpdatePrimaryRegion {
    type Input = kms::UpdatePrimaryRegionRequest;
    type Output = kms::UpdatePrimaryRegionResponse;

    const NAME: &'static str = "UpdatePrimaryRegion";
    const READ_ONLY: bool = false;
    const EMPTY_REPLY: bool = true;
    const RULES: Rules = Rules::new(StateRule::UsableOrUnavailable).changes_shared_properties();

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::key_id_or_arn(input.key_id(), ACTION)
            .with_condition(condition!("kms:PrimaryRegion"), input.primary_region());
        (Self, Plan::new([target]))
    }

    /// Only starts the handover: the replica becomes the primary shortly after this returns. Until
    /// then the key stays usable, but its shared properties cannot change.
    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        key.multi_region.as_ref().ok_or_else(|| messages::not_multi_region(call.key_arn(key)))?;
        key.as_primary().ok_or_else(|| messages::replica_cannot_hand_over(call.key_arn(key)))?;
        let region = input.primary_region();
        if let Some(successor) =
            region.parse().ok().filter(|region| needs_replica_check(key, region))
        {
            check_new_primary(call, key, &successor).await?;
        }
        let command =
            proto::UpdatePrimaryRegion { key: Some(key.id.into()), region: region.to_owned() };
        propose::submit_ignoring_outcome(call, command).await?;
        Ok(Self::Output::default())
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id).text("primaryRegion", &input.primary_region)
    }
}

/// Whether `region` has a fully created replica, and no handover to that replica has begun. In all
/// other cases, the state machine alone validates the request.
fn needs_replica_check(key: &Key, region: &Region) -> bool {
    key.as_primary().is_some_and(|primary| {
        let replica = primary.replica(region);
        replica.is_some_and(|replica| !replica.is_creating())
            && primary.successor.as_ref() != Some(region)
    })
}

/// Fetches the replica from its Region, and checks that its state and key policy allow the request.
async fn check_new_primary(call: &Call<'_>, key: &Key, region: &Region) -> Result<(), Error> {
    let Some(peer) = call.view.region_peer(region) else { return Ok(()) };
    let details = match call.kms.peers.describe_replica(&call.view, peer, key.id).await {
        Ok(Some(details)) => details,
        // The peer's release predates this query, so only the state machine validates the request.
        Ok(None) => return Ok(()),
        Err(error) => {
            tracing::warn!(%error, peer = %region, key = %key.id, "a peer was not asked about a key");
            return Err(messages::region_unreachable(region));
        }
    };
    let arn = KeyArn { region: region.clone(), account: key.account, id: key.id };
    authorise_on_replica(call, key, &arn, &details)?;
    key_state::check(UpdatePrimaryRegion::RULES.state_rule, key.origin, details.state, &arn)
}

/// Authorises the request on the replica, with the caller's identity policies from this Region.
fn authorise_on_replica(
    call: &Call<'_>,
    key: &Key,
    arn: &KeyArn,
    details: &ReplicaDetails,
) -> Result<(), Error> {
    let policy = Arc::new(Policy::from_other_region(&call.view, &details.policy));
    let replica = Key { policy, tags: (&details.tags).into(), ..Key::clone(key) };
    let mut condition_values = ConditionValues::default();
    condition_values.add(condition!("kms:PrimaryRegion"), arn.region.as_str());
    condition_values.set_aliases(&details.aliases);
    let resource = Resource {
        action: ACTION,
        condition_values,
        authorising_grant: None,
        requested_name: RequestedName::Arn(arn.clone().into()),
        owner: Some(key.account),
        resolved_target: ResolvedTarget::Key(Arc::new(replica)),
        days_without_key_usage: None,
    };
    let condition_context = ConditionInputs {
        view: &call.view,
        region: &arn.region,
        principal: Some(&call.caller.principal),
        session: call.caller.session.as_deref(),
        source: RequestSource::Request(call.request),
    };
    let mut event =
        call.request.audit_event(keystead_audit::KMS_SOURCE, call.operation, call.region.name());
    Authoriser::new(&call.caller.principal, condition_context).check(&mut [resource], &mut event)
}
