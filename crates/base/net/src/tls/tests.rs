use super::*;
use std::io;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, NamedGroup, ProtocolVersion, RootCertStore};
use tokio_rustls::{TlsAcceptor, TlsConnector};

struct CertAndKey {
    cert_pem: String,
    key_pem: String,
    cert: CertificateDer<'static>,
}

fn new_cert_and_key() -> CertAndKey {
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    CertAndKey {
        cert_pem: made.cert.pem(),
        key_pem: made.signing_key.serialize_pem(),
        cert: made.cert.der().clone(),
    }
}

struct CertDir(tempfile::TempDir);

impl CertDir {
    fn new(pair: &CertAndKey) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        fs::write(folder.cert_path(), &pair.cert_pem).unwrap();
        fs::write(folder.key_path(), &pair.key_pem).unwrap();
        folder
    }
    fn cert_path(&self) -> PathBuf {
        self.0.path().join("tls.crt")
    }
    fn key_path(&self) -> PathBuf {
        self.0.path().join("tls.key")
    }
    fn load(&self) -> Result<TlsIdentity, TlsError> {
        TlsIdentity::load(&self.cert_path(), &self.key_path(), &[])
    }
}

/// Performs an in-memory TLS handshake, as a client that trusts only `trusted`.
async fn connect(
    identity: &TlsIdentity,
    trusted: &CertAndKey,
    versions: &[&'static SupportedProtocolVersion],
) -> io::Result<Negotiated> {
    connect_with(aws_lc_rs::default_provider(), identity, trusted, versions).await
}

/// The version, the key exchange and the protocol.
type Negotiated = (Option<ProtocolVersion>, Option<NamedGroup>, Option<Vec<u8>>);

async fn connect_with(
    client: CryptoProvider,
    identity: &TlsIdentity,
    trusted: &CertAndKey,
    versions: &[&'static SupportedProtocolVersion],
) -> io::Result<Negotiated> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.cert.clone()).unwrap();
    let mut config = ClientConfig::builder_with_provider(Arc::new(client))
        .with_protocol_versions(versions)
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    let (client_end, server_end) = tokio::io::duplex(64 * 1024);
    let acceptor = TlsAcceptor::from(identity.server_config());
    let name = ServerName::try_from("localhost").unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    let (client, _server) =
        tokio::join!(connector.connect(name, client_end), acceptor.accept(server_end));
    let client = client?;
    let session = client.get_ref().1;
    Ok((
        session.protocol_version(),
        session.negotiated_key_exchange_group().map(|group| group.name()),
        session.alpn_protocol().map(<[u8]>::to_vec),
    ))
}

#[tokio::test]
async fn serves_tls12_and_tls13_and_prefers_the_hybrid_key_exchange() {
    let pair = new_cert_and_key();
    let identity = CertDir::new(&pair).load().unwrap();
    let (version, group, alpn) = connect(&identity, &pair, &[&version::TLS13]).await.unwrap();
    assert_eq!(version, Some(ProtocolVersion::TLSv1_3));
    assert_eq!(group, Some(NamedGroup::X25519MLKEM768));
    assert_eq!(alpn.as_deref(), Some(&b"h2"[..]));
    let (version, _, _) = connect(&identity, &pair, &[&version::TLS12]).await.unwrap();
    assert_eq!(version, Some(ProtocolVersion::TLSv1_2));
}

#[tokio::test]
async fn client_without_the_hybrid_gets_p384_or_else_its_own_curve() {
    use aws_lc_rs::kx_group::{SECP256R1, SECP384R1, X25519};

    let pair = new_cert_and_key();
    let identity = CertDir::new(&pair).load().unwrap();
    for (kx_groups, expected) in [
        (vec![X25519, SECP256R1, SECP384R1], NamedGroup::secp384r1),
        (vec![X25519], NamedGroup::X25519),
        (vec![SECP256R1], NamedGroup::secp256r1),
    ] {
        let client = CryptoProvider { kx_groups, ..aws_lc_rs::default_provider() };
        let connected = connect_with(client, &identity, &pair, &[&version::TLS13]).await;
        assert_eq!(connected.unwrap().1, Some(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn new_certificate_is_served_only_once_its_key_matches() {
    let (old, new) = (new_cert_and_key(), new_cert_and_key());
    let folder = CertDir::new(&old);
    let identity = folder.load().unwrap();
    let _watching = identity.watch();
    let tls13: &[_] = &[&version::TLS13];

    fs::write(folder.cert_path(), &new.cert_pem).unwrap();
    tokio::time::sleep(WATCH_INTERVAL * 3).await;
    connect(&identity, &old, tls13).await.expect("a lone certificate changes nothing");

    // Replace the key as orchestrators do: rename the new file over the old one.
    let next = folder.key_path().with_extension("next");
    fs::write(&next, &new.key_pem).unwrap();
    fs::rename(&next, folder.key_path()).unwrap();
    tokio::time::sleep(WATCH_INTERVAL * 3).await;
    connect(&identity, &new, tls13).await.expect("the new pair is in use");
    connect(&identity, &old, tls13).await.expect_err("the old certificate is gone");

    fs::remove_file(folder.cert_path()).unwrap();
    tokio::time::sleep(WATCH_INTERVAL * 3).await;
    connect(&identity, &new, tls13).await.expect("a missing file changes nothing");
}

#[tokio::test(start_paused = true)]
async fn failed_reload_is_retried_even_if_file_metadata_is_unchanged() {
    let (old, new) = (new_cert_and_key(), new_cert_and_key());
    let folder = CertDir::new(&old);
    let identity = folder.load().unwrap();
    let _watching = identity.watch();
    fs::write(folder.cert_path(), &new.cert_pem).unwrap();
    tokio::time::sleep(WATCH_INTERVAL * 3).await;

    let before = CertAndKeyMetadata::read(&folder.cert_path(), &folder.key_path());
    let modified = fs::metadata(folder.key_path()).unwrap().modified().unwrap();
    fs::write(folder.key_path(), &new.key_pem).unwrap();
    fs::File::options()
        .append(true)
        .open(folder.key_path())
        .unwrap()
        .set_modified(modified)
        .unwrap();
    assert_eq!(CertAndKeyMetadata::read(&folder.cert_path(), &folder.key_path()), before);
    tokio::time::sleep(WATCH_INTERVAL * 3).await;
    connect(&identity, &new, &[&version::TLS13]).await.expect("the new pair is in use");
}

#[test]
fn invalid_certificate_or_key_files_are_rejected() {
    let (one, two) = (new_cert_and_key(), new_cert_and_key());
    let folder = CertDir::new(&one);
    let failure = || folder.load().map(drop).unwrap_err();

    fs::write(folder.key_path(), &two.key_pem).unwrap();
    assert!(matches!(failure(), TlsError::KeyMismatch { .. }));
    fs::write(folder.key_path(), "").unwrap();
    assert!(matches!(failure(), TlsError::InvalidKey { .. }));
    fs::remove_file(folder.key_path()).unwrap();
    assert!(matches!(failure(), TlsError::Read { .. }));
    fs::write(folder.cert_path(), "not PEM").unwrap();
    assert!(matches!(failure(), TlsError::NoCertificate { .. }));
    fs::write(folder.cert_path(), "-----BEGIN CERTIFICATE-----\n*\n-----END CERTIFICATE-----\n")
        .unwrap();
    assert!(matches!(failure(), TlsError::InvalidCertificate { .. }));
}
