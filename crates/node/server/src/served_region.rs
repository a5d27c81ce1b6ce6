//! The components that serve one Region on this node, and their background tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use keystead_audit::AuditTrail;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::JsonRequest;
use keystead_background::{Job, TaskHandle, idle};
use keystead_backups::maintenance::MaintenanceSettings;
use keystead_backups::{archive, drill, scheduled};
use keystead_cloudtrail::{CloudTrail, DeliveryOptions};
use keystead_kms::{Kms, KmsOptions};
use keystead_lifecycle::cluster::{Enrolment, OwnMachine};
use keystead_lifecycle::issuer_keys::FileJwksStore;
use keystead_lifecycle::seals::PreparedChanges;
use keystead_lifecycle::{erasure, excluded_operators, key_stores, scheduler};
use keystead_multi_region::PeerExchange;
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
    /// A node with a configuration file sets this before it serves.
    pub own_machine: OnceLock<OwnMachine>,
    pub maintenance: MaintenanceSettings,
    pub prepared_seal_changes: PreparedChanges,
}

impl ServedRegion {
    pub(crate) fn json_request<'a>(&'a self, context: &'a RequestContext) -> JsonRequest<'a> {
        JsonRequest { region: &self.server, audit: &self.audit, context }
    }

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
            own_machine: OnceLock::new(),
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

    /// Starts the background jobs of the Region. They run until their handles are dropped.
    pub fn spawn_jobs(self: &Arc<Self>) -> Vec<TaskHandle> {
        let mut jobs = vec![
            Job::StrictArchiveSetting.spawn(self.clone(), |region| async move {
                archive::follow_strict_setting(&region.server).await;
            }),
            Job::DueWork.spawn(self.clone(), |region| async move {
                scheduler::run_due_work(&region.server).await;
            }),
            Job::UsageReports.spawn(self.clone(), |region| async move {
                let interval = region.maintenance.usage_report_interval;
                scheduler::run_usage_reports(&region.server, interval).await;
            }),
            Job::Erasure.spawn(self.clone(), |region| async move {
                erasure::run_erasures(&region.server, region.maintenance.erase_within).await;
            }),
            Job::ExcludedOperators.spawn(self.clone(), |region| async move {
                let data_dir = region.maintenance.data_dir.as_deref();
                excluded_operators::keep_copy(&region.server, data_dir).await;
            }),
            Job::KeyStores.spawn(self.clone(), |region| async move {
                key_stores::run(&region.server, &region.kms.key_stores).await;
            }),
            Job::IssuerKeys.spawn(self.clone(), Self::fetch_issuer_keys),
            Job::RegionSenders.spawn(self.clone(), Self::send_to_other_regions),
        ];
        jobs.extend(self.cloudtrail.spawn_jobs());
        if let Some(schedule) = &self.maintenance.backups {
            jobs.extend(scheduled::spawn(&self.server, schedule));
            if let Some(archive) = &self.maintenance.archive {
                jobs.extend(archive::spawn_archive(&self.server, archive, schedule));
            }
        }
        jobs
    }

    async fn fetch_issuer_keys(self: Arc<Self>) {
        let server = &self.server;
        let data_dir = self.maintenance.data_dir.as_deref();
        let store = FileJwksStore { keyring: server.keyring(), data_dir };
        server.settings.issuers.run(server.name(), || server.view(), &store).await;
    }

    async fn send_to_other_regions(self: Arc<Self>) {
        if drill::is_drill(self.server.node()).await {
            tracing::info!(
                "this cluster is a drill: it writes no backups, no archive and no audit records \
                 to any storage location, and talks to no other Region"
            );
            return idle(std::future::pending()).await;
        }
        self.peer_exchange.clone().run().await;
    }
}
