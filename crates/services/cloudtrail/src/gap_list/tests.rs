//! A real node, whose state lists the trails of members that are gone.

use std::sync::Arc;

use keystead_audit::{AuditTrail, TrailOptions};
use keystead_audit_api::{Request, Wanted};
use keystead_audit_store::{Extent, ExtentKind, Gap, LogName, Missing, Query, Retention, Span};
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::clock;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{AnchorAudit, DeliveryRecord, ReportDelivery, TrailReport};
use tempfile::TempDir;

use crate::CloudTrail;
use crate::delivered::undelivered;
use crate::questions::Reader;

const TREE: &str = "keystead/1/requests";

struct World {
    service: Arc<CloudTrail>,
    /// All lost trails have records of this time, so their gaps look alike.
    time: u64,
    _dir: TempDir,
}

impl World {
    async fn new() -> Self {
        let name = "eu-central-1".parse().unwrap();
        let seals = [Seal::in_memory().unwrap()];
        let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
        let region = Arc::new(setup.open_or_initialise().await.unwrap());
        let dir = TempDir::new().unwrap();
        let retention = Retention {
            keep_requests_for: 86_400,
            keep_changes_for: 86_400,
            max_bytes: 64 << 20,
            drops_at_limit: false,
        };
        let mut options = TrailOptions::new(region.name().clone(), clock::now);
        options.store = Some((dir.path().join("trail"), retention));
        let service = CloudTrail::new(region, Arc::new(AuditTrail::open(options).unwrap()), None);
        service.start_signing().await.unwrap();
        Self { service, time: clock::now().seconds() - 100, _dir: dir }
    }

    async fn propose(&self, operation: Operation) {
        self.service.region.propose_system_checked(operation).await.unwrap();
    }

    async fn report(&self, origin: &str, size: u64) {
        let trail = TrailReport {
            origin: origin.to_owned(),
            name: "kms-1".to_owned(),
            since: self.time,
            size,
            time: self.time,
            closed: false,
        };
        let anchor = AnchorAudit { node_id: 7, trail: Some(trail), ..AnchorAudit::default() };
        self.propose(Operation::AnchorAudit(anchor)).await;
    }

    /// Loses a trail, and returns the id of its gap.
    async fn lose(&self, origin: &str, size: u64) -> String {
        self.report(origin, size).await;
        self.service.end_trails().await.unwrap();
        let mut listed = self.service.list_gaps().await.unwrap();
        listed.retain(|gap| gap.parts[0].acknowledgement.is_none());
        assert_eq!(listed.len(), 1, "{listed:?}");
        listed.remove(0).id
    }

    async fn acknowledge(&self, id: &str, reason: &str) -> Result<(), String> {
        let command = self.service.prepare_acknowledgement(id, "ann".to_owned(), reason).await?;
        self.propose(Operation::AcknowledgeGap(command)).await;
        Ok(())
    }

    /// Returns the reason of each gap that a search names, or "open".
    async fn reasons(&self) -> Vec<String> {
        let found = self.service.search(Query::default(), Reader::Account, Wanted::Gaps).await;
        let lost = found.page.gaps.into_iter().filter(|gap| !gap.is_expired);
        lost.map(|gap| gap.acknowledgement.map_or("open".to_owned(), |it| it.reason)).collect()
    }
}

#[tokio::test]
async fn another_loss_with_the_same_name_and_period_is_not_covered() {
    let world = World::new().await;
    let id = world.lose(TREE, 10).await;
    assert_eq!(world.reasons().await, ["open"]);
    world.acknowledge(&id, "fire").await.unwrap();
    assert_eq!(world.reasons().await, ["fire"]);
    let repeated = world.acknowledge(&id, "again").await.unwrap_err();
    assert!(repeated.contains("already acknowledged by ann"), "{repeated}");

    let id = world.lose("keystead/2/requests", 5).await;
    assert_eq!(world.reasons().await, ["open", "fire"]);
    world.acknowledge(&id, "flood").await.unwrap();
    assert_eq!(world.reasons().await, ["fire", "flood"]);
}

#[tokio::test]
async fn a_gap_that_grows_loses_its_id_and_its_acknowledgement() {
    let world = World::new().await;
    let old_id = world.lose(TREE, 10).await;
    let id = world.lose(TREE, 11).await;
    assert!(world.acknowledge(&old_id, "fire").await.unwrap_err().contains("no gap has the id"));
    world.acknowledge(&id, "fire").await.unwrap();
    world.lose(TREE, 12).await;
    assert_eq!(world.reasons().await, ["open"]);
}

#[tokio::test]
async fn open_periods_bad_reasons_and_accounts_are_refused() {
    let world = World::new().await;
    world.report(TREE, 10).await;
    assert!(world.service.list_gaps().await.unwrap_err().contains("try again"));
    let id = world.lose(TREE, 10).await;
    for reason in ["", " ", "a\nb", "a\u{202e}b", &"x".repeat(501)] {
        assert!(world.acknowledge(&id, reason).await.unwrap_err().starts_with("the reason"));
    }
    let account = Some("111122223333".parse().unwrap());
    assert!(world.service.execute(Request::ListGaps, account).await.is_err());
}

#[tokio::test]
async fn records_in_s3_are_no_part_of_a_gap() {
    let world = World::new().await;
    world.lose(TREE, 10).await;
    let delivery = Some(DeliveryRecord { first: 2, end: 7, ..DeliveryRecord::default() });
    let report = ReportDelivery { origin: TREE.to_owned(), delivered_change: 0, delivery };
    world.propose(Operation::ReportDelivery(report)).await;
    let gap =
        Gap::lost(LogName::Requests, Span::at(5), "").with_extent(Extent::records(TREE, 0..10));
    let missing = Missing { gap, records: Some((TREE.to_owned(), 0..10)) };
    let parts = undelivered(&world.service.region.view(), &missing);
    let extents = Vec::from_iter(parts.into_iter().filter_map(|gap| gap.extent));
    assert_eq!(extents, [Extent::records(TREE, 0..2), Extent::records(TREE, 7..10)]);
}

#[test]
fn an_extent_covers_only_what_lies_within_it() {
    let records = Extent::records(TREE, 5..10);
    assert!(records.covers(&Extent::records(TREE, 6..9)));
    assert!(!records.covers(&Extent::records(TREE, 4..10)));
    let counts = Extent { kind: ExtentKind::Uncounted, ..records.clone() };
    assert!(records.covers(&counts));
    assert!(!counts.covers(&records));
    let tail = Extent::new(ExtentKind::Unanchored, TREE, 10..10, Span::at(50));
    assert!(!records.covers(&tail));
    assert!(!tail.covers(&Extent { since: 49, ..tail.clone() }));
    assert!(!tail.covers(&Extent { until: 51, ..tail.clone() }));
}
