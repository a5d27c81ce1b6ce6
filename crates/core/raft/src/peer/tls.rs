//! The TLS certificates of members. A node is identified only by its certificate.
//!
//! Every certificate from the cluster's CA has two DNS names. The node name lets a client verify
//! that it reached the node that it dialled. The member name is common to all members, for clients
//! that accept any member. After a recovery from one node or a restore from a backup, both names
//! include the incarnation, so members of earlier incarnations are rejected. Certificates then
//! also have the member name without the incarnation, because other Regions know only that name.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use keystead_crypto::{fips, random};
use keystead_types::{ClusterId, Incarnation, NodeId};
use rustls::client::ResolvesClientCert;
use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{self, kx_group};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ClientHello, ResolvesServerCert, VerifierBuilderError, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, CommonState, RootCertStore, ServerConfig, SignatureScheme,
    version,
};

use super::other_incarnations::OtherIncarnations;
use crate::membership::cluster_identity::{
    ClusterIdentity, cluster_dns_suffix, member_dns_name, node_dns_labels, parse_node_id,
};

#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file is not valid PEM, or lacks the expected item.
    #[error("the {file_kind} of this node cannot be read: {cause}")]
    Pem { file_kind: &'static str, cause: pem::Error },
    #[error("the certificate is not that of node {0}")]
    WrongNode(NodeId),
    /// rustls rejects the certificate or the key.
    #[error("the certificate of this node cannot be used: {0}")]
    Tls(#[from] rustls::Error),
    /// The CA file or the certificate file is damaged, or belongs to another cluster.
    #[error("the certificate of this node is not signed by the cluster's authority: {0}")]
    NotSignedByCa(rustls::Error),
    /// rustls rejects the CA certificate.
    #[error("the cluster's authority cannot be used: {0}")]
    InvalidCa(#[from] VerifierBuilderError),
}

/// A random id that tells a process from another with the same certificate.
///
/// It travels as an ALPN protocol name beside `h2`, so a release that does not know it ignores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ProcessId([u8; 16]);

/// A caller offers this name with its own id. No server selects it.
const ANNOUNCEMENT_PREFIX: &[u8] = b"keystead-from/";
/// A server selects this name only if the id is its own.
const QUESTION_PREFIX: &[u8] = b"keystead-is/";

impl ProcessId {
    /// Returns the id that a caller has announced, if any.
    pub(super) fn of_caller(hello: &ClientHello<'_>) -> Option<Self> {
        let id = hello.alpn()?.find_map(|name| name.strip_prefix(ANNOUNCEMENT_PREFIX))?;
        id.try_into().ok().map(Self)
    }

    /// Whether the caller only asks which process this is.
    pub(super) fn is_asked_for(hello: &ClientHello<'_>) -> bool {
        hello.alpn().is_some_and(|mut names| names.any(|name| name.starts_with(QUESTION_PREFIX)))
    }

    pub(super) fn number(self) -> u128 {
        u128::from_be_bytes(self.0)
    }

    pub(super) fn question(self) -> Vec<u8> {
        [QUESTION_PREFIX, &self.0].concat()
    }
}

/// A node's certificate, its private key, and the CAs that it trusts.
pub struct NodeTlsIdentity {
    cluster_identity: ClusterIdentity,
    node: NodeId,
    process: ProcessId,
    announces_process: AtomicBool,
    other_incarnations: OtherIncarnations,
    configs: ArcSwap<TlsConfigs>,
    resolver: Arc<CertResolver>,
    renewals: AtomicU64,
    key: PrivateKeyDer<'static>,
}

/// The server and client configurations for one set of trusted CAs.
struct TlsConfigs {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    roots: Arc<RootCertStore>,
}

impl TlsConfigs {
    fn new(
        roots: RootCertStore,
        resolver: &Arc<CertResolver>,
        process: ProcessId,
    ) -> Result<Self, IdentityError> {
        let roots = Arc::new(roots);
        let verifier = member_verifier(roots.clone())?;
        let mut server = server_config((verifier.clone(), provider()), resolver.clone())?;
        server.alpn_protocols.insert(0, process.question());
        Ok(Self {
            verifier,
            roots: roots.clone(),
            server: Arc::new(server),
            client: Arc::new(client_config((roots, provider()), resolver.clone())?),
        })
    }
}

/// The node's current certificate, which all new connections present.
#[derive(Debug)]
struct CertResolver(ArcSwap<CertifiedKey>);

impl CertResolver {
    fn certified_key(
        certificate: CertificateDer<'static>,
        key: &PrivateKeyDer<'static>,
    ) -> Result<Arc<CertifiedKey>, IdentityError> {
        let certified = CertifiedKey::from_der(vec![certificate], key.clone_key(), &provider());
        Ok(Arc::new(certified?))
    }
}

impl ResolvesServerCert for CertResolver {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }
}

impl ResolvesClientCert for CertResolver {
    fn resolve(
        &self,
        _authorities: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        Some(self.0.load_full())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

impl NodeTlsIdentity {
    /// Reads the CA certificates, the node's certificate and its private key, all PEM.
    pub fn from_pem(
        (cluster_identity, node): (ClusterIdentity, NodeId),
        authorities: &[u8],
        certificate: &[u8],
        key: &[u8],
    ) -> Result<Self, IdentityError> {
        let pem = |what| move |cause| IdentityError::Pem { file_kind: what, cause };
        let trusted = CertificateDer::pem_slice_iter(authorities).collect::<Result<Vec<_>, _>>();
        let trusted = trusted.map_err(pem("cluster authority"))?;
        if trusted.is_empty() {
            return Err(pem("cluster authority")(pem::Error::NoItemsFound));
        }
        let certificate =
            CertificateDer::from_pem_slice(certificate).map_err(pem("certificate"))?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(pem("private key"))?;
        if cluster_identity.node_id_of(&certificate) != Some(node) {
            return Err(IdentityError::WrongNode(node));
        }
        let roots = root_store(trusted)?;
        check_signed_by_ca(&*member_verifier(Arc::new(roots.clone()))?, &certificate)?;
        let resolver =
            Arc::new(CertResolver(ArcSwap::new(CertResolver::certified_key(certificate, &key)?)));
        let process =
            ProcessId(random::bytes().map_err(|_| rustls::Error::FailedToGetRandomBytes)?);
        let configs = ArcSwap::from_pointee(TlsConfigs::new(roots, &resolver, process)?);
        let announces_process = AtomicBool::new(false);
        Ok(Self {
            cluster_identity,
            node,
            process,
            announces_process,
            other_incarnations: OtherIncarnations::default(),
            configs,
            resolver,
            renewals: AtomicU64::new(0),
            key,
        })
    }

    /// Returns the client configuration for members of another cluster, whose CA certificate is
    /// `authority` (DER). It requires the hybrid post-quantum key exchange.
    pub fn cross_region_client_config(
        &self,
        authority: &[u8],
    ) -> Result<Arc<ClientConfig>, IdentityError> {
        let roots = root_store([CertificateDer::from(authority)])?;
        let trusted = (Arc::new(roots), hybrid_only_provider());
        Ok(Arc::new(client_config(trusted, self.resolver.clone())?))
    }

    /// Returns the server configuration for clients from other clusters, which `verifier` checks.
    /// It requires the hybrid post-quantum key exchange.
    pub fn cross_region_server_config(
        &self,
        verifier: Arc<dyn ClientCertVerifier>,
    ) -> Result<Arc<ServerConfig>, IdentityError> {
        let trusted = (verifier, hybrid_only_provider());
        Ok(Arc::new(server_config(trusted, self.resolver.clone())?))
    }

    /// Presents a new certificate (DER) for the same key on all new connections.
    ///
    /// # Errors
    /// See [`IdentityError`]. The previous certificate stays in use.
    pub fn set_certificate(&self, certificate: &[u8]) -> Result<(), IdentityError> {
        let certificate = CertificateDer::from(certificate.to_vec());
        if self.cluster_identity.node_id_of(&certificate) != Some(self.node) {
            return Err(IdentityError::WrongNode(self.node));
        }
        self.resolver.0.store(CertResolver::certified_key(certificate, &self.key)?);
        self.renewals.fetch_add(1, Ordering::Release);
        Ok(())
    }

    /// Takes over the certificate and the CAs of an identity that was read from renewed files.
    pub fn adopt(&self, renewed: &Self) -> Result<(), IdentityError> {
        let trusted = RootCertStore::clone(&renewed.configs.load().roots);
        if trusted.roots != self.configs.load().roots.roots {
            self.configs.store(Arc::new(TlsConfigs::new(trusted, &self.resolver, self.process)?));
        }
        let certified = renewed.resolver.0.load_full();
        if certified.cert != self.resolver.0.load().cert {
            self.resolver.0.store(certified);
            self.renewals.fetch_add(1, Ordering::Release);
        }
        Ok(())
    }

    /// Returns how often the certificate was replaced. Connections from before the last time present one
    /// that expires sooner.
    pub fn renewals(&self) -> u64 {
        self.renewals.load(Ordering::Acquire)
    }

    /// Returns the verifier for the CAs that are trusted now.
    pub(super) fn verifier(&self) -> Arc<dyn ClientCertVerifier> {
        Arc::clone(&self.configs.load().verifier)
    }

    /// Trusts these CA certificates (DER) and no others, on open connections too.
    ///
    /// # Errors
    /// See [`IdentityError`]. The previous CAs stay trusted.
    pub fn set_trusted_cas(&self, authorities: &[&[u8]]) -> Result<(), IdentityError> {
        let roots = root_store(authorities.iter().map(|one| CertificateDer::from(*one)))?;
        self.configs.store(Arc::new(TlsConfigs::new(roots, &self.resolver, self.process)?));
        Ok(())
    }

    /// Returns the node's private key, as PKCS#8.
    pub fn private_key(&self) -> &[u8] {
        self.key.secret_der()
    }

    pub fn node_id(&self) -> NodeId {
        self.node
    }

    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.configs.load().server)
    }

    /// Names this process on all new connections, so that members can refuse a copy. They check the
    /// name at this node's recorded address, which delays a process that does not answer there yet.
    pub fn announce_process(&self) {
        self.announces_process.store(true, Ordering::Relaxed);
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        if self.announces_process.load(Ordering::Relaxed) {
            return self.client_config_offering([ANNOUNCEMENT_PREFIX, &self.process.0].concat());
        }
        Arc::clone(&self.configs.load().client)
    }

    /// Returns the configuration of a handshake that asks a member whether it is `process`.
    pub(super) fn asking_config(&self, process: ProcessId) -> Arc<ClientConfig> {
        self.client_config_offering(process.question())
    }

    fn client_config_offering(&self, protocol: Vec<u8>) -> Arc<ClientConfig> {
        let mut config = ClientConfig::clone(&self.configs.load().client);
        config.alpn_protocols.push(protocol);
        Arc::new(config)
    }

    /// Returns the name that the members of all incarnations have. `member_of` tells them apart.
    pub(super) fn server_name(&self) -> Option<ServerName<'static>> {
        ServerName::try_from(member_dns_name(self.cluster_identity.cluster)).ok()
    }

    /// Returns the node at the other end of a connection whose handshake is complete.
    ///
    /// # Errors
    /// It is no node of this incarnation.
    pub(super) fn member_of(&self, session: &CommonState) -> io::Result<NodeId> {
        let own = self.cluster_identity;
        let certificate = session.peer_certificates().and_then(<[_]>::first);
        if let Some(node) = certificate.and_then(|found| own.node_id_of(found)) {
            return Ok(node);
        }
        let incarnation = certificate.and_then(|found| own.incarnation_of(found));
        let Some(other) = incarnation.filter(|found| *found != own.incarnation) else {
            return Err(io::Error::other("the certificate names no node"));
        };
        self.other_incarnations.note(other);
        Err(io::Error::other(format!("the node belongs to timeline {other} of this cluster")))
    }

    pub(super) fn other_incarnations(&self) -> Vec<Incarnation> {
        self.other_incarnations.list()
    }
}

impl std::fmt::Debug for NodeTlsIdentity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PeerIdentity({})", self.cluster_identity.node_dns_name(self.node))
    }
}

/// Whether `chain` is signed by the CA `authority` (DER) and names a node of `cluster`.
pub fn is_member_certificate(
    cluster: ClusterId,
    authority: &[u8],
    chain: &[CertificateDer<'_>],
) -> bool {
    let verified = || {
        let (certificate, more) = chain.split_first()?;
        let roots = root_store([CertificateDer::from(authority)]).ok()?;
        let verifier = member_verifier(Arc::new(roots)).ok()?;
        verifier.verify_client_cert(certificate, more, UnixTime::now()).ok()?;
        // The name may include an incarnation, which other clusters ignore.
        let labels = node_dns_labels(certificate, &cluster_dns_suffix(cluster))?;
        let [label] = labels.as_slice() else { return None };
        parse_node_id(label.split_once('.').map_or(label, |(id, _)| id))
    };
    verified().is_some()
}

fn member_verifier(
    roots: Arc<RootCertStore>,
) -> Result<Arc<dyn ClientCertVerifier>, IdentityError> {
    Ok(WebPkiClientVerifier::builder_with_provider(roots, provider()).build()?)
}

/// Checks that a trusted CA signed the certificate. Ignores the validity period, because a node
/// that was down for a day must start with its expired certificate in order to renew it.
fn check_signed_by_ca(
    verifier: &dyn ClientCertVerifier,
    certificate: &CertificateDer<'_>,
) -> Result<(), IdentityError> {
    let verify = |at| verifier.verify_client_cert(certificate, &[], at).map(drop);
    let found = match verify(UnixTime::now()) {
        Err(rustls::Error::InvalidCertificate(
            CertificateError::ExpiredContext { not_after: valid, .. }
            | CertificateError::NotValidYetContext { not_before: valid, .. },
        )) => verify(valid),
        found => found,
    };
    found.map_err(IdentityError::NotSignedByCa)
}

fn root_store<'a>(
    authorities: impl IntoIterator<Item = CertificateDer<'a>>,
) -> Result<RootCertStore, IdentityError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority)?;
    }
    Ok(roots)
}

/// Returns the aws-lc-rs provider, preferring the hybrid post-quantum key exchange.
pub(super) fn provider() -> Arc<CryptoProvider> {
    let mut kx_groups = vec![kx_group::X25519MLKEM768, kx_group::X25519, kx_group::SECP256R1];
    kx_groups.retain(|group| !fips::IS_BUILD || group.fips());
    Arc::new(CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() })
}

/// Takes what a configuration's `fips` returns. No input can make this panic.
pub(super) fn assert_approved(is_approved: bool) {
    assert!(!fips::IS_BUILD || is_approved, "invariant: the FIPS build has only approved TLS");
}

/// Returns the aws-lc-rs provider with only the hybrid post-quantum key exchange.
fn hybrid_only_provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![kx_group::X25519MLKEM768];
    Arc::new(CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() })
}

fn server_config(
    (verifier, provider): (Arc<dyn ClientCertVerifier>, Arc<CryptoProvider>),
    resolver: Arc<CertResolver>,
) -> Result<ServerConfig, IdentityError> {
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(resolver);
    // No session tickets: a resumed session would keep an outdated certificate.
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![b"h2".to_vec()];
    assert_approved(config.fips());
    config.key_log = key_log();
    Ok(config)
}

/// Lets a test read the traffic between the nodes of a development build.
#[expect(clippy::disallowed_types, reason = "a release build never takes the first branch")]
pub(super) fn key_log() -> Arc<dyn rustls::KeyLog> {
    if keystead_test_hooks::logs_tls_keys() {
        Arc::new(rustls::KeyLogFile::new())
    } else {
        Arc::new(rustls::NoKeyLog)
    }
}

fn client_config(
    (roots, provider): (Arc<RootCertStore>, Arc<CryptoProvider>),
    resolver: Arc<CertResolver>,
) -> Result<ClientConfig, IdentityError> {
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&version::TLS13])?
        .with_root_certificates(roots)
        .with_client_cert_resolver(resolver);
    config.alpn_protocols = vec![b"h2".to_vec()];
    assert_approved(config.fips());
    config.key_log = key_log();
    Ok(config)
}
