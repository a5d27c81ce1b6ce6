//! What all phases share: the configuration, the audit trail and the exporters.

use std::path::Path;
use std::sync::Arc;

use anyhow::Result;
use keystead_audit::AuditTrail;
use keystead_config::Config;
use keystead_crypto::fips;
use keystead_lifecycle::boot::DataLocation;
use keystead_lifecycle::seals::UnsealGate;
use keystead_telemetry::Exporters;
use tokio::signal::unix::Signal;

use crate::audit::open_audit;
use crate::remembered_seeds;
use crate::signals::reopen_on_sighup;

pub(super) struct Process<'a> {
    pub config: &'a Config,
    pub config_file: &'a Path,
    /// Operators unseal and seal the node through this.
    pub gate: Arc<UnsealGate>,
    pub audit: Arc<AuditTrail>,
    pub exporters: Option<Exporters>,
}

impl<'a> Process<'a> {
    pub(super) fn open(config: &'a Config, config_file: &'a Path, hangups: Signal) -> Result<Self> {
        log_configuration(config);
        let known_seeds = remembered_seeds::configured_first(config);
        let gate = Arc::new(UnsealGate::new(&config.data_dir, config.seals.clone(), &known_seeds));
        let audit = open_audit(config)?;
        reopen_on_sighup(hangups, audit.clone());
        let exporters = config.otlp.start(&config.name, config.region.as_str())?;
        Ok(Self { config, config_file, gate, audit, exporters })
    }

    pub(super) fn data_location(&self) -> DataLocation {
        DataLocation::Folder(self.config.data_dir.clone())
    }

    pub(super) async fn close(self) {
        // This fails if the node has served, because it has then closed the trail already.
        let _ = self.audit.close().await;
        if let Some(exporters) = self.exporters {
            exporters.stop().await;
        }
    }
}

fn log_configuration(config: &Config) {
    for warning in config.warnings() {
        // Queries of the log may name the field `doubt`.
        tracing::warn!(doubt = %warning, "the configuration may have a mistake");
    }
    if let Some(module) = fips::module() {
        tracing::info!(
            module,
            entropy = fips::entropy_source(),
            refuses_unapproved = fips::refuses_unapproved(),
            "the FIPS module passed its self-tests"
        );
    }
}
