//! Failover: the remaining Regions continue without a lost Region.

use keystead_admin_api::proto::region_incident::What;
use keystead_admin_api::proto::{self, FailOverKey};
use keystead_region::clock;
use keystead_region::peer_queries::PeerQueries;
use keystead_server::ServedRegion;
use keystead_state_machine::proto::{self as state, command};
use keystead_state_machine::{DiscardedChanges, Key, Revision, View};
use keystead_types::{KeyId, Region};
use tonic::Status;

use crate::errors::change_failed;

/// Lists the keys that a failover affects, and performs the failover if the request asks for it.
pub(crate) async fn run(
    ServedRegion { server: region, peer_exchange: exchange, .. }: &ServedRegion,
    view: &View,
    request: &proto::FailOverRequest,
) -> Result<proto::FailOverResponse, Status> {
    let lost: Region = parse(&request.lost, "a Region")?;
    if lost == *region.name() {
        return Err(Status::invalid_argument(format!("{lost} is the Region that was asked")));
    }
    if let Some(peer) = view.region_peer(&lost)
        && exchange.is_reachable(view, peer).await
    {
        return Err(Status::failed_precondition(format!(
            "{lost} is reachable. Use UpdatePrimaryRegion to move its primary keys without data \
            loss"
        )));
    }
    let named: Vec<KeyId> =
        request.key_ids.iter().map(|id| parse(id, "a key id")).collect::<Result<_, _>>()?;
    let keys = match named.as_slice() {
        [] => view
            .multi_region_keys()
            .filter_map(|id| failover_effect(view.key(&id)?, &lost))
            .collect(),
        named => named
            .iter()
            .map(|id| require_failover_effect(view, *id, &lost))
            .collect::<Result<_, _>>()?,
    };
    if request.carry_out {
        let keys = named.into_iter().map(Into::into).collect();
        let command = state::FailOver { region: lost.to_string(), keys };
        region
            .propose_system_checked(command::Operation::FailOver(command))
            .await
            .map_err(change_failed)?;
    }
    let heard_ms =
        region.peer_tracker.status_of(&lost).last_response.map(|last_response| last_response.0);
    Ok(proto::FailOverResponse { keys, heard_ms })
}

fn parse<T: std::str::FromStr>(text: &str, what: &str) -> Result<T, Status> {
    text.parse().map_err(|_| Status::invalid_argument(format!("{text:?} is not {what}")))
}

fn require_failover_effect(view: &View, id: KeyId, lost: &Region) -> Result<FailOverKey, Status> {
    let key = view.key(&id).ok_or_else(|| Status::not_found(format!("there is no key {id}")))?;
    failover_effect(key, lost).ok_or_else(|| {
        Status::failed_precondition(format!("{id} has no related key in {lost} that it depends on"))
    })
}

/// Returns the effect of the failover on `key`, or `None` if the key is not affected.
fn failover_effect(key: &Key, lost: &Region) -> Option<FailOverKey> {
    let relatives = key.multi_region.as_deref()?;
    let of_key = FailOverKey { key_id: key.id.to_string(), ..FailOverKey::default() };
    if key.as_primary().is_some() {
        let there = relatives.replica(lost).is_some_and(|replica| replica.known_revision.is_some());
        return there.then_some(of_key);
    }
    let incomplete = relatives.revision == Revision::default();
    let rotation = key.rotation.as_deref().filter(|rotation| rotation.next_at <= clock::now());
    let key = FailOverKey {
        promoted: !incomplete,
        incomplete,
        rotation_ms: rotation.map(|rotation| rotation.next_at.0),
        ..of_key
    };
    (relatives.primary == *lost).then_some(key)
}

/// Lists the incidents of multi-Region keys, oldest first: a Region refused to create a replica, or
/// changes were discarded because two Regions both had a primary.
pub(crate) fn report_incidents(view: &View) -> proto::ReportRegionsResponse {
    let keys = view.multi_region_keys().filter_map(|id| view.key(&id));
    let mut incidents: Vec<_> = keys.flat_map(|key| incidents(key)).collect();
    incidents.sort_by_key(|incident| incident.at_ms);
    proto::ReportRegionsResponse { incidents }
}

fn incidents(key: &Key) -> Vec<proto::RegionIncident> {
    let Some(relatives) = key.multi_region.as_deref() else { return Vec::new() };
    let incident = |region: &Region, at_ms, what| proto::RegionIncident {
        key_id: key.id.to_string(),
        region: region.to_string(),
        at_ms,
        what: Some(what),
    };
    let refused = relatives
        .refused_offers
        .iter()
        .map(|offer| incident(&offer.region, offer.at.0, What::Refused(offer.reason.to_string())));
    let given_up = relatives.discarded_changes.as_deref();
    let given_up = given_up.map(|given_up| {
        incident(&given_up.region, given_up.at.0, What::GivenUp(discarded_to_proto(given_up)))
    });
    refused.chain(given_up).collect()
}

fn discarded_to_proto(given_up: &DiscardedChanges) -> proto::GivenUp {
    proto::GivenUp {
        key_material_ids: given_up.materials.iter().map(ToString::to_string).collect(),
        rotation_period_in_days: given_up.period_days,
        replicas: given_up.replicas.iter().map(ToString::to_string).collect(),
    }
}
