//! Builds a node's parts from its configuration, for the server and for commands (`cluster init`).

use std::ffi::OsString;
use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keystead_admin::OperatorTls;
use keystead_backups::archive::{Archive, ArchivePlace, Retention};
use keystead_backups::maintenance::MaintenanceSettings;
use keystead_backups::schedule::Schedule;
use keystead_cloudtrail::DeliveryOptions;
use keystead_config::shared::{SharedSettings, preview_adoption};
use keystead_config::{BackupConfig, Config, ExternalConfig};
use keystead_crypto::random;
use keystead_crypto::seal::Seal;
use keystead_kms::KmsOptions;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_lifecycle::cluster::{Enrolment, FormerIds, JoinCredential};
use keystead_net::pinned_certificates;
use keystead_net::tls::TlsIdentity;
use keystead_object_store::{Location, Storage};
use keystead_oidc::Issuers;
use keystead_raft::peer::{GrpcTransport, PeerListener};
use keystead_raft::{Member, MinFreeSpace};
use keystead_recovery::Place;
use keystead_region::region::{Deployment, RequestSettings};
use keystead_server::RegionOptions;
use keystead_types::Region;

/// Loads the TLS configuration of the admin listener for remote operators, if there is one.
pub fn load_operator_tls(config: &Config) -> Result<Option<OperatorTls>> {
    let Some(admin) = &config.admin else { return Ok(None) };
    let (certificate, key) = &admin.tls;
    let callers = &config.client_cas;
    let loaded = OperatorTls::load((certificate, key), &admin.client_ca, callers, &config.data_dir);
    Ok(Some(loaded.context("set up the listener for operators")?))
}

pub fn load_tls(config: &Config) -> Result<Option<TlsIdentity>> {
    let Some((chain, key)) = &config.tls else { return Ok(None) };
    Ok(Some(TlsIdentity::load(chain, key, &config.client_cas)?))
}

pub fn load_kmip_tls(config: &Config) -> Result<Option<TlsIdentity>> {
    let Some((chain, key)) = config.kmip.as_ref().map(|kmip| &kmip.tls) else { return Ok(None) };
    Ok(Some(
        pinned_certificates::load_identity(chain, key).context("set up the listener for KMIP")?,
    ))
}

/// Creates the join secret file if it is configured but missing. The file holds 256 random bits in
/// base64, and only its owner can read it.
pub fn ensure_join_secret(config: &Config) -> Result<()> {
    let path = config.cluster.join_secret_file.as_deref().filter(|path| !path.exists());
    let Some(path) = path else { return Ok(()) };
    let failed = || format!("make the join secret {}", path.display());
    let secret = URL_SAFE_NO_PAD.encode(random::bytes::<32>()?);
    let mut options = OpenOptions::new();
    let mut file =
        options.write(true).create_new(true).mode(0o600).open(path).with_context(failed)?;
    writeln!(file, "{secret}").with_context(failed)
}

/// Reads a join secret or a join token from a file.
pub fn read_join_credential(path: &Path) -> Result<JoinCredential> {
    let read = || format!("read the join secret {}", path.display());
    let bytes = keystead_files::text::read_raw(path).with_context(read)?;
    JoinCredential::parse(&bytes).with_context(read)
}

/// Returns this node's name and the address at which other members reach it.
pub fn local_member(config: &Config, listening: Option<&PeerListener>) -> Member {
    let address = config.cluster.advertise.clone();
    let listening = listening.map(|listener| listener.address().to_string());
    Member { name: config.name.clone(), address: address.or(listening).unwrap_or_default() }
}

/// Returns the storage locations in which this configuration keeps backups or the archive.
pub fn configured_places(config: &Config) -> Vec<Place> {
    let Some(backups) = &config.backups else { return Vec::new() };
    let mut storages = vec![Storage::open(&Location::Directory(backups.dir.clone()))];
    for destination in backups.archive_destinations.iter().chain(&backups.copy_destinations) {
        if storages.iter().all(|known| known.name() != destination.storage().name()) {
            storages.push(destination.storage().clone());
        }
    }
    storages.into_iter().map(|storage| Place { storage, is_named: false }).collect()
}

pub fn build_node_setup<'a>(
    config: &'a Config,
    place: &'a DataLocation,
    seals: &'a [Seal],
    transport: Arc<GrpcTransport>,
    listening: Option<&PeerListener>,
) -> NodeSetup<'a> {
    NodeSetup {
        min_free: config.min_free_bytes.map_or_else(MinFreeSpace::default, MinFreeSpace::Bytes),
        member: local_member(config, listening),
        transport,
        timings: config.timings.clone(),
        read_consistency: config.read_consistency,
        ..NodeSetup::single_node(&config.region, place, seals)
    }
}

pub(crate) fn request_settings(config: &Config) -> Result<RequestSettings> {
    let authorities = config.client_cas.iter();
    Ok(RequestSettings {
        quotas: config.quotas.clone(),
        security: config.security,
        issuers: Issuers::new(&config.oidc_issuers)?,
        workloads: authorities.flat_map(|authority| authority.workloads.iter().cloned()).collect(),
        deployment: Deployment {
            has_tls: config.tls.is_some(),
            exports_metrics: config.otlp.endpoint.is_some(),
        },
        development: None,
    })
}

pub(crate) fn region_options(config: &Config, file: &Path) -> Result<RegionOptions> {
    let maintenance = MaintenanceSettings {
        usage_report_interval: config.usage_report_interval,
        erase_within: config.erase_within,
        data_dir: Some(config.data_dir.clone()),
        backups: backup_schedule(config, file),
        archive: config.backups.as_ref().and_then(archive),
    };
    let kms = kms_options(&config.external, &config.region)?;
    let delivery = config.audit.delivery.clone();
    let audit_delivery =
        delivery.map(|(location, interval)| DeliveryOptions { location, interval });
    let file = file.to_owned();
    let preview = move |cluster: &SharedSettings| preview_adoption(&file, cluster);
    Ok(RegionOptions {
        kms,
        maintenance,
        enrolment: Enrolment::new(config.cluster.learner, FormerIds::read(&config.data_dir)),
        preview_adoption: Some(Box::new(preview)),
        audit_delivery,
    })
}

pub(crate) fn kms_options(external: &ExternalConfig, region: &Region) -> Result<KmsOptions> {
    Ok(KmsOptions {
        backends: external.key_store_backends(region)?,
        attestation_cas: external.load_attestation_cas()?,
    })
}

fn archive(config: &BackupConfig) -> Option<Archive> {
    let retention = Retention { base_interval: config.interval, bases: config.keep };
    let places = config.archive_destinations.iter();
    let places =
        Vec::from_iter(places.map(|it| ArchivePlace::new(it.storage().clone(), retention)));
    (!places.is_empty()).then_some(Archive { is_strict: config.archives_before_use, places })
}

/// Builds the backup schedule, which tests each backup by running `keystead backup rehearse`.
fn backup_schedule(config: &Config, file: &Path) -> Option<Schedule> {
    let BackupConfig { dir: folder, interval: every, keep, copy_destinations: copies, .. } =
        config.backups.clone()?;
    let arguments =
        ["backup", "rehearse", "--output", "json", "--config"].map(OsString::from).into_iter();
    let test_restore_args = arguments.chain([file.into()]).collect();
    Some(Schedule {
        dir: folder,
        interval: every,
        keep_count: keep,
        copy_destinations: copies,
        test_restore_args,
        last_failure: Arc::default(),
        last_removal_failure: Arc::default(),
    })
}
