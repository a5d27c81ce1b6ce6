//! The components that serve one Region on this node, and their background tasks.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_audit::AuditTrail;
use keystead_backups::maintenance::MaintenanceSettings;
use keystead_backups::{archive, drill, scheduled};
use keystead_cloudtrail::{CloudTrail, DeliveryOptions};
use keystead_kms::{Kms, KmsOptions};
use keystead_lifecycle::cluster::Enrolment;
use keystead_lifecycle::issuer_keys::FileJwksStore;
use keystead_lifecycle::seals::PreparedChanges;
use keystead_lifecycle::{erasure, excluded_operators, key_stores, scheduler};
use keystead_peers::PeerExchange;
use keystead_region::region::RegionServer;

use crate::kmip_expiries::KmipExpiries;

type Settings = BTreeMap<String, String>;
/// Takes the cluster's settings, and returns those that this node would have after
/// `keystead cluster adopt-settings` and a restart. It reads the configuration file.
type AdoptionPreview = Box<dyn Fn(&Settings) -> Option<Settings> + Send + Sync>;

/// The options of a [`ServedRegion`]. The default suits a node without a configuration file.
#[derive(Default)]
pub struct RegionOptions {
    pub kms: KmsOptions,
    pub maintenance: MaintenanceSettings,
    pub enrolment: Enrolment,
    pub preview_adoption: Option<AdoptionPreview>,
    pub audit_delivery: Option<DeliveryOptions>,
}

/// Owns all components that serve one Region. Each component is given only the others that it uses.
pub struct ServedRegion {
    pub server: Arc<RegionServer>,
    pub audit: Arc<AuditTrail>,
    pub cloudtrail: Arc<CloudTrail>,
    pub kms: Kms,
    pub(crate) kmip_expiries: KmipExpiries,
    pub peer_exchange: Arc<PeerExchange>,
    pub enrolment: Enrolment,
    pub preview_adoption: Option<AdoptionPreview>,
    pub maintenance: MaintenanceSettings,
    pub prepared_seal_changes: PreparedChanges,
}

impl ServedRegion {
    pub fn new(
        mut server: RegionServer,
        audit: Arc<AuditTrail>,
        options: RegionOptions,
    ) -> Arc<Self> {
        let RegionOptions { kms, maintenance, enrolment, preview_adoption, audit_delivery } =
            options;
        server.archive = maintenance.archive.as_ref().map(archive::Archive::link);
        let (server, prepared) = (Arc::new(server), PreparedChanges::default());
        let exchange = PeerExchange::new(server.clone());
        let kms = Kms::new(server.clone(), audit.clone(), exchange.clone(), kms);
        let cloudtrail = CloudTrail::new(server.clone(), audit.clone(), audit_delivery);
        cloudtrail.provide_last_uses();
        Arc::new(Self {
            cloudtrail,
            server,
            audit,
            kms,
            kmip_expiries: KmipExpiries::default(),
            peer_exchange: exchange,
            enrolment,
            preview_adoption,
            maintenance,
            prepared_seal_changes: prepared,
        })
    }

    pub(crate) fn stored_key_services(&self) -> keystead_stored_keys::Services<'_> {
        keystead_stored_keys::Services { kms: &self.kms, region: &self.server, audit: &self.audit }
    }

    /// Lets requests wait until the background tasks have compared the state with the archive.
    pub fn hold_reads_for_witness(&self) {
        let places = self.maintenance.archive.iter().flat_map(|archive| &archive.places);
        places.for_each(|place| place.hold_reads(self.server.node()));
    }

    pub async fn save_excluded_operators(&self) {
        excluded_operators::save(&self.server, self.maintenance.data_dir.as_deref()).await;
    }

    pub async fn flush_archive(&self) {
        if let Some(archive) = &self.maintenance.archive {
            archive.flush(&self.server.view()).await;
        }
    }

    /// Runs all background tasks of the Region, for ever.
    pub async fn run_background_tasks(self: Arc<Self>) {
        let Self { server, maintenance, .. } = &*self;
        let (keyring, data_dir) = (server.keyring(), maintenance.data_dir.as_deref());
        let issuer_keys = FileJwksStore { keyring, data_dir };
        let backups = async {
            let Some(schedule) = &maintenance.backups else { return };
            scheduled::run(server, schedule).await;
        };
        let other_regions = async {
            if drill::is_drill(server.node()).await {
                tracing::info!(
                    "this cluster is a drill: it writes no backups, no archive and no audit records \
                     to any storage location, and talks to no other Region"
                );
            } else {
                self.peer_exchange.clone().run().await;
            }
        };
        // A task of its own, so that no other work delays a segment. It ends with this function.
        let mut archiving = tokio::task::JoinSet::new();
        if let Some((archive, schedule)) =
            maintenance.archive.clone().zip(maintenance.backups.clone())
        {
            let server = server.clone();
            archiving
                .spawn(async move { archive::run_archive(&server, &archive, &schedule).await });
        }
        tokio::join!(
            archive::follow_strict_setting(server),
            scheduler::run_due_work(server),
            self.cloudtrail.clone().run(),
            scheduler::run_usage_reports(server, maintenance.usage_report_interval),
            erasure::run_erasures(server, maintenance.erase_within),
            server.settings.issuers.run(server.name(), || server.view(), &issuer_keys),
            excluded_operators::keep_copy(server, data_dir),
            backups,
            key_stores::run(server, &self.kms.key_stores),
            other_regions
        );
    }
}
