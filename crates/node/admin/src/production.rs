//! Which steps of `docs/start/production.md` a cluster lacks.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use keystead_admin_api::proto::{MissingStep, ProductionReport, RecordDrillResponse};
use keystead_background::spawn_blocking;
use keystead_lifecycle::seals::{ClearSealFile, PACKAGED_SEAL_FILE, advice_on_unused_seals};
use keystead_region::region::RegionServer;
use keystead_server::health::{overdue_drill, too_few_seals};
use keystead_server::{Readiness, ServedRegion};
use keystead_state_machine::View;
use keystead_state_machine::proto::RecordDrill;
use keystead_state_machine::proto::command::Operation;
use keystead_types::Incarnation;
use tonic::Status;

use crate::errors::change_failed;
use crate::{backup_status, members};

const MAX_SCRAPE_AGE: Duration = Duration::from_secs(600);

/// Returns `None` for a development node.
pub(crate) async fn report(
    served: &Arc<ServedRegion>,
    readiness: &Readiness,
) -> Result<Option<ProductionReport>, Status> {
    let (region, view) = (&served.server, served.server.view());
    if region.settings.development.is_some() {
        return Ok(None);
    }
    let (own, text) = (&region.settings.deployment, str::to_owned);
    let is_scraped = readiness.last_scrape.borrow().is_some_and(|at| at.elapsed() < MAX_SCRAPE_AGE);
    let unwatched = "nothing has fetched this node's metrics for ten minutes, or since its start";
    let faults = served.enrolment.address_faults();
    let listed = |found: &[String]| (!found.is_empty()).then(|| found.join("; "));
    let causes = [
        ("one cluster", listed(&faults.other_clusters)),
        ("distinct addresses", listed(&faults.shared_addresses)),
        ("three nodes", too_few_voters(region).await),
        ("two seals", too_few_seals(&view)),
        ("TLS", (!own.has_tls).then(|| text("this node serves its clients without TLS"))),
        ("the archive", archive_fault(served).await?),
        ("the trail in S3", undelivered_trail(served, &view)),
        ("alerts", (!is_scraped && !own.exports_metrics).then(|| text(unwatched))),
        ("a drill", overdue_drill(&view)),
    ];
    let missing = causes
        .into_iter()
        .filter_map(|(step, cause)| Some(MissingStep { step: text(step), cause: cause? }));
    Ok(Some(ProductionReport {
        missing: missing.collect(),
        seal_advice: seal_advice(region).await,
    }))
}

pub(crate) async fn record_drill(region: &RegionServer) -> Result<RecordDrillResponse, Status> {
    let drill = Operation::RecordDrill(RecordDrill {});
    region.propose_system_checked(drill).await.map_err(change_failed)?;
    Ok(RecordDrillResponse {})
}

async fn too_few_voters(region: &RegionServer) -> Option<String> {
    let members = members::list(region).await.members;
    let voters = members.iter().filter(|member| member.voter);
    let all = voters.clone().count();
    let answering = voters.filter(|voter| voter.max_cluster_version.is_some()).count();
    let majority = all / 2 + 1;
    (answering <= majority)
        .then(|| format!("{answering} of {all} voters answer; the loss of one stops the cluster"))
}

async fn seal_advice(region: &RegionServer) -> Vec<String> {
    let view = region.view();
    let roots = view.wrapped_root_keys();
    let search = spawn_blocking(|| ClearSealFile::find(Path::new(PACKAGED_SEAL_FILE)));
    let clear = search.await.unwrap_or_default();
    let clear = clear.filter(|file| roots.iter().any(|root| root.seal_id == file.seal_id));
    let mut advice = Vec::from_iter(clear.as_ref().map(ClearSealFile::advice));
    if view.incarnation() != Incarnation::FIRST {
        advice.extend(advice_on_unused_seals(roots, |root| {
            let will_be_used = clear.as_ref().is_some_and(|file| file.seal_id == root.seal_id);
            will_be_used || region.keyring().has_open_seal(root)
        }));
    }
    advice
}

/// One place that works is enough.
async fn archive_fault(served: &Arc<ServedRegion>) -> Result<Option<String>, Status> {
    let places = backup_status::describe(served).await?.archives;
    let mut faults = Vec::new();
    for one in places {
        match (one.failures.first(), one.through_index) {
            (Some(failure), _) => faults.push(format!("{}: {failure}", one.place)),
            (None, None) => faults.push(format!("{} has nothing yet", one.place)),
            (None, Some(_)) => return Ok(None),
        }
    }
    Ok(Some(if faults.is_empty() {
        "this node writes no archive".to_owned()
    } else {
        faults.join("; ")
    }))
}

fn undelivered_trail(served: &ServedRegion, view: &View) -> Option<String> {
    if !served.cloudtrail.delivers() {
        return Some("this node has no audit.deliver_to".to_owned());
    }
    if let Some(failure) = served.cloudtrail.delivery_failure() {
        return Some(format!("this node's last delivery failed: {failure}"));
    }
    let written = view.audit().trails().filter(|trail| trail.ended == 0);
    let undelivered = written.filter(|trail| view.audit().delivery(&trail.origin).is_none());
    let names = Vec::from_iter(undelivered.map(|trail| trail.name.as_str()));
    (!names.is_empty()).then(|| format!("no records have arrived yet from {}", names.join(", ")))
}
