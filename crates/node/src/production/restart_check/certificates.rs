//! Finds damage in the files of certificates that would not stop a start, but would stop clients.

use std::path::PathBuf;
use std::sync::Arc;

use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_health::{Condition, Finding};
use keystead_net::certificate_damage::KnownCertificates;
use parking_lot::Mutex;

use crate::config_files::is_stream;

pub(super) struct CertificateCheck(Arc<Mutex<KnownCertificates>>);

impl CertificateCheck {
    pub(super) fn new(config: &Config) -> Self {
        let mut known = KnownCertificates::default();
        damaged_files(&mut known, certificate_files(config));
        Self(Arc::new(Mutex::new(known)))
    }

    pub(super) async fn find_damage(&self, config: &Config) -> Vec<Finding> {
        let known = self.0.clone();
        let files = certificate_files(config);
        let damaged = spawn_blocking(move || damaged_files(&mut known.lock(), files)).await;
        // The supervisor notices a panic. Otherwise this fails only while the runtime shuts down.
        damaged.unwrap_or_default().into_iter().map(describe).collect()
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
    let cause = format!("A few bytes of a certificate in {file} have changed, so TLS would fail.");
    let next = "Put the file back from a copy, or issue the certificate again. If the change was \
                such a repair, restart the node.";
    Finding::new(Condition::WouldNotStart, cause, next).with_subject(file)
}
