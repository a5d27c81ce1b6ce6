//! Finds damage in the certificates for clients that would load nevertheless, and in those for members.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_health::{Condition, Finding};
use keystead_lifecycle::cluster::{NodeKey, StoredIdentity};
use keystead_net::certificate_damage::KnownCertificates;
use keystead_region::region::RegionServer;
use parking_lot::Mutex;

use crate::config_files::is_stream;

pub(super) struct CertificateCheck {
    known: Arc<Mutex<KnownCertificates>>,
    /// Whether the certificate for members was from an external CA when it was last intact.
    has_external_ca: AtomicBool,
}

impl CertificateCheck {
    pub(super) fn new(server: &RegionServer, config: &Config) -> Self {
        let mut known = KnownCertificates::default();
        damaged_files(&mut known, certificate_files(config));
        let stored = NodeKey::check_stored(server, &config.data_dir, config.cluster.heals);
        Self {
            known: Arc::new(Mutex::new(known)),
            has_external_ca: AtomicBool::new(matches!(stored, Ok(StoredIdentity::OfExternalCa))),
        }
    }

    pub(super) async fn find_damage(&self, config: &Config) -> Vec<Finding> {
        let known = self.known.clone();
        let files = certificate_files(config);
        let damaged = spawn_blocking(move || damaged_files(&mut known.lock(), files)).await;
        // The supervisor notices a panic. Otherwise this fails only while the runtime shuts down.
        damaged.unwrap_or_default().into_iter().map(describe).collect()
    }

    /// Checks the certificate and the key that the node shows to other members.
    pub(super) async fn check_member_files(
        &self,
        server: &Arc<RegionServer>,
        config: &Config,
    ) -> Option<Finding> {
        // A node without these ports reads no such files.
        config.member_addr.or(config.region_addr)?;
        let server = server.clone();
        let data_dir = config.data_dir.clone();
        let heals = config.cluster.heals;
        let checking = spawn_blocking(move || NodeKey::check_stored(&server, &data_dir, heals));
        let has_external_ca = self.has_external_ca.load(Ordering::Relaxed);
        let reason = match checking.await.ok()? {
            Ok(StoredIdentity::Missing) if has_external_ca => "it is missing".to_owned(),
            Ok(StoredIdentity::Missing) => return None,
            Ok(stored) => {
                let is_external = stored == StoredIdentity::OfExternalCa;
                self.has_external_ca.store(is_external, Ordering::Relaxed);
                return None;
            }
            // The error of a damaged PEM file may quote the key.
            Err(error) => keystead_files::redact::redact_text(&error.to_string()),
        };
        let cause = format!("The node could not load its certificate for members: {reason}.");
        let next = if has_external_ca {
            "Put the files of your CA back into the folder `peer` of the data directory."
        } else {
            "Move the folder `peer` out of the data directory, and restart only this node."
        };
        Some(Finding::new(Condition::WouldNotStart, cause, next).with_subject("peer"))
    }
}

fn certificate_files(config: &Config) -> Vec<PathBuf> {
    let of_operators = config.admin.as_ref().map(|admin| &admin.tls);
    let of_kmip = config.kmip.as_ref().map(|kmip| &kmip.tls);
    let served = config.tls.iter().chain(of_operators).chain(of_kmip).map(|(file, _)| file);
    let mut files = Vec::from_iter(served.cloned());
    files.extend(config.client_cas.iter().map(|ca| ca.file.clone()));
    files.extend(config.admin.as_ref().map(|admin| admin.client_ca.clone()));
    files.sort();
    files.dedup();
    files
}

fn damaged_files(known: &mut KnownCertificates, mut files: Vec<PathBuf>) -> Vec<PathBuf> {
    files.retain(|file| !is_stream(file) && known.finds_damage_in(file));
    files
}

fn describe(file: PathBuf) -> Finding {
    let file = file.display().to_string();
    let cause = format!(
        "A certificate in {file} has changed in a few bytes, or lacks its issuer, so TLS may fail."
    );
    let next = "Put the file back from a copy, or issue the certificate again. If the change was \
                such a repair, restart the node.";
    Finding::new(Condition::WouldNotStart, cause, next).with_subject(file)
}
