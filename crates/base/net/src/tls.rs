//! TLS for the client and admin listeners. The certificate and key come from PEM files, and are
//! reloaded when the files change.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use keystead_background::{Job, TaskHandle, every, spawn_blocking};
use parking_lot::{Mutex, MutexGuard};
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, NoClientAuth, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{ServerConfig, SupportedProtocolVersion, version};

use crate::certificate_damage::is_broken_kit_chain;
use crate::certificate_facts::CertificateFacts;
use crate::chain;
use crate::client_certificate::{ClientCaConfig, ClientCaVerifier};
use crate::tls_error::TlsError;
use crate::tls_files::{read_pem, read_private_key};
use crate::validity::{self, Validity};

/// How often the files are checked for changes.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// A server's certificate chain and key, and the TLS configuration that presents them.
///
/// After a reload, new connections get the new certificate. Open connections are not affected.
#[derive(Debug)]
pub struct TlsIdentity {
    config: Arc<ServerConfig>,
    /// The files to watch; `None` for a fixed identity.
    files: Option<Arc<CertificateFiles>>,
    metadata_at_load: Option<CertAndKeyMetadata>,
}

impl TlsIdentity {
    /// Loads the certificate chain (in any order), the private key (PKCS#8,
    /// PKCS#1 or SEC 1) and the CAs for client certificates. All files are PEM.
    ///
    /// # Errors
    /// A file cannot be read or parsed, or the key does not match the certificate.
    pub fn load(
        cert: &Path,
        key: &Path,
        client_authorities: &[ClientCaConfig],
    ) -> Result<Self, TlsError> {
        let verifier: Arc<dyn ClientCertVerifier> = if client_authorities.is_empty() {
            Arc::new(NoClientAuth)
        } else {
            Arc::new(ClientCaVerifier::load(client_authorities, &Arc::new(provider()))?)
        };
        let versions = [&version::TLS13, &version::TLS12];
        Self::load_with_verifier((cert, key), verifier, &versions, &[b"h2", b"http/1.1"])
    }

    /// Like [`Self::load`], with a custom client verifier, TLS versions and ALPN protocols.
    pub fn load_with_verifier(
        (cert, key): (&Path, &Path),
        verifier: Arc<dyn ClientCertVerifier>,
        versions: &[&'static SupportedProtocolVersion],
        protocols: &[&[u8]],
    ) -> Result<Self, TlsError> {
        let provider = Arc::new(provider());
        let loaded_from = CertAndKeyMetadata::read(cert, key);
        let loaded = load_certified_key(cert, key, &provider)?;
        let files = Arc::new(CertificateFiles {
            cert: cert.to_owned(),
            key: key.to_owned(),
            provider: Arc::clone(&provider),
            installed: Mutex::new(facts_of(&loaded)),
            current: ArcSwap::from_pointee(loaded),
        });
        let resolver = Arc::clone(&files) as Arc<dyn ResolvesServerCert>;
        let asks_for_certificates = verifier.offer_client_auth();
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .map_err(TlsError::Config)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(resolver);
        config.alpn_protocols = protocols.iter().map(|protocol| protocol.to_vec()).collect();
        if asks_for_certificates {
            // Disable resumption: a resumed session would skip the expiry check of the certificate.
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
        let config = Arc::new(checked(config, ServerConfig::fips));
        Ok(Self { config, files: Some(files), metadata_at_load: loaded_from })
    }

    /// Creates an identity that is never reloaded.
    pub fn fixed(config: Arc<ServerConfig>) -> Self {
        Self { config, files: None, metadata_at_load: None }
    }

    /// Returns `None` for a fixed identity.
    pub fn served_chain(&self) -> Option<ServedChain> {
        self.files.clone().map(ServedChain)
    }

    pub fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Polls the files every second, forever, and reloads them when they change. If the new
    /// certificate and key do not match, the last valid pair stays in use. An error is logged once.
    ///
    /// Dropping the result ends the polling. An identity without files needs none.
    pub fn watch(&self) -> Option<TaskHandle> {
        let files = self.files.clone()?;
        let job = Job::TlsReload.for_subject(files.cert.display());
        let watcher = Watcher { files, last_metadata: self.metadata_at_load, failure: None };
        Some(job.spawn(Arc::new(Mutex::new(watcher)), |watcher| {
            every(WATCH_INTERVAL, move || look_at_files(watcher.clone()))
        }))
    }
}

async fn look_at_files(watcher: Arc<Mutex<Watcher>>) {
    let looking = spawn_blocking(move || {
        let mut watcher = watcher.lock();
        watcher.reload_if_changed();
        watcher.files.update_expiry_metric();
    });
    // The supervisor notices a panic. Otherwise this fails only while the runtime shuts down.
    let _ = looking.await;
}

/// The certificate chain that a listener presents. After a renewal or a failed reload, it differs
/// from the file.
#[derive(Debug, Clone)]
pub struct ServedChain(Arc<CertificateFiles>);

impl ServedChain {
    pub fn validities(&self) -> Vec<Validity> {
        validity::of_chain(&self.0.cert, &self.0.current.load().cert)
    }

    pub fn file(&self) -> &Path {
        &self.0.cert
    }

    /// Returns the chain that was last loaded from the file.
    pub fn installed(&self) -> Vec<CertificateFacts> {
        self.0.installed().clone()
    }

    /// Presents `chain`, which is for the same key, unless the file no longer has `installed`.
    pub fn present(&self, installed: &[CertificateFacts], chain: &[CertificateFacts]) {
        let (loaded, current) = (self.0.installed(), self.0.current.load_full());
        let chain = Vec::from_iter(chain.iter().map(|one| one.der.clone()));
        if !installed.is_empty() && loaded.as_slice() == installed && current.cert != chain {
            self.0.current.store(Arc::new(CertifiedKey::new(chain, Arc::clone(&current.key))));
        }
    }
}

/// Returns nothing if any certificate cannot be parsed. Such a chain is never renewed.
fn facts_of(loaded: &CertifiedKey) -> Vec<CertificateFacts> {
    let facts: Option<Vec<_>> =
        loaded.cert.iter().map(|der| CertificateFacts::parse(der)).collect();
    facts.unwrap_or_default()
}

/// The certificate and key files, and the last valid pair loaded from them.
#[derive(Debug)]
struct CertificateFiles {
    cert: PathBuf,
    key: PathBuf,
    provider: Arc<CryptoProvider>,
    /// A thread must hold this lock to change `current`.
    installed: Mutex<Vec<CertificateFacts>>,
    current: ArcSwap<CertifiedKey>,
}

impl CertificateFiles {
    fn installed(&self) -> MutexGuard<'_, Vec<CertificateFacts>> {
        self.installed.lock()
    }

    /// A start accepts a broken chain, because the node is still of use to the other members.
    fn load_replacement(&self) -> Result<CertifiedKey, TlsError> {
        let loaded = load_certified_key(&self.cert, &self.key, &self.provider)?;
        if is_broken_kit_chain(&loaded.cert) {
            return Err(TlsError::BrokenKitChain { path: self.cert.clone() });
        }
        Ok(loaded)
    }

    /// A file that was only written again must not displace its renewal.
    fn install(&self, loaded: CertifiedKey) {
        let (mut installed, new) = (self.installed(), facts_of(&loaded));
        if new.is_empty() || new != *installed {
            *installed = new;
            self.current.store(Arc::new(loaded));
        }
    }

    /// Sets the expiry metric from the certificate in use, which differs from the file after a
    /// failed reload.
    fn update_expiry_metric(&self) {
        let current = self.current.load();
        let own = current.cert.first().map(|own| x509_parser::parse_x509_certificate(own));
        if let Some(Ok((_, own))) = own {
            let file = self.cert.display().to_string();
            metrics::gauge!("keystead_certificate_expiry_timestamp_seconds", "file" => file)
                .set(own.validity().not_after.timestamp() as f64);
        }
    }
}

impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load_full())
    }
}

/// The metadata of both files, for detecting changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CertAndKeyMetadata([FileMetadata; 2]);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FileMetadata {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
}

impl CertAndKeyMetadata {
    /// Reads the metadata, following symbolic links. Returns `None` if a file is missing.
    fn read(cert: &Path, key: &Path) -> Option<Self> {
        let stamp = |path: &Path| fs::metadata(path).ok().map(|found| FileMetadata::from(&found));
        Some(Self([stamp(cert)?, stamp(key)?]))
    }
}

impl From<&Metadata> for FileMetadata {
    fn from(found: &Metadata) -> Self {
        Self {
            device: found.dev(),
            inode: found.ino(),
            size: found.size(),
            modified: (found.mtime(), found.mtime_nsec()),
        }
    }
}

struct Watcher {
    files: Arc<CertificateFiles>,
    last_metadata: Option<CertAndKeyMetadata>,
    failure: Option<String>,
}

impl Watcher {
    /// Reloads the files if they changed. Also retries a failed load, because the two files are not
    /// replaced atomically. The metadata is read first, so that the next check sees a change that
    /// happens during the load.
    fn reload_if_changed(&mut self) {
        let files = &self.files;
        let stamp = CertAndKeyMetadata::read(&files.cert, &files.key);
        if stamp == self.last_metadata && self.failure.is_none() {
            return;
        }
        self.last_metadata = stamp;
        match files.load_replacement() {
            Ok(loaded) => {
                files.install(loaded);
                self.failure = None;
                tracing::info!(certificate = %files.cert.display(), "TLS certificate replaced");
            }
            Err(error) => {
                let text = error.to_string();
                if self.failure.as_ref() != Some(&text) {
                    tracing::error!(
                        error = %text,
                        "cannot load the new TLS certificate; the previous one stays in use: check \
                        the certificate and its key"
                    );
                }
                self.failure = Some(text);
            }
        }
    }
}

/// Returns the aws-lc-rs provider. It has rustls's ranking of key exchanges: the post-quantum
/// hybrid, then P-384, and last the curves of 256 bits, although those are much faster. The
/// FIPS build has only the approved ones.
pub fn provider() -> CryptoProvider {
    aws_lc_rs::default_provider()
}

/// Returns a configuration, after `is_approved` has confirmed it in the FIPS build.
///
/// # Panics
/// If the configuration has an algorithm that is not approved. No input can cause that.
pub fn checked<C>(config: C, is_approved: fn(&C) -> bool) -> C {
    let is_fips_build = cfg!(feature = "fips");
    assert!(
        !is_fips_build || is_approved(&config),
        "invariant: the FIPS build has only approved TLS"
    );
    config
}

pub fn load_certified_key(
    cert: &Path,
    key: &Path,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    let chain = CertificateDer::pem_slice_iter(&read_pem(cert)?)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|cause| TlsError::InvalidCertificate { path: cert.to_owned(), cause })?;
    if chain.is_empty() {
        return Err(TlsError::NoCertificate { path: cert.to_owned() });
    }
    let private_key = read_private_key(key)?;
    // The key may belong to the first certificate, although that is not the leaf.
    CertifiedKey::from_der(chain::in_order(&chain), private_key.clone_key(), provider)
        .or_else(|_| CertifiedKey::from_der(chain, private_key, provider))
        .map_err(|cause| TlsError::KeyMismatch {
            cert: cert.to_owned(),
            key: key.to_owned(),
            cause,
        })
}

/// Returns the reasons why clients may reject the certificate in this file.
pub fn certificate_warnings(cert: &Path) -> Result<Vec<String>, TlsError> {
    let text = read_pem(cert)?;
    let found: Vec<_> = CertificateDer::pem_slice_iter(&text).filter_map(Result::ok).collect();
    let objections = chain::objections(&chain::in_order(&found));
    Ok(objections.iter().map(|text| format!("{}: {text}", cert.display())).collect())
}

#[cfg(test)]
mod tests;
