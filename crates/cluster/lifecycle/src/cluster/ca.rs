//! The cluster's certificate authority (CA), which signs only the certificates of members.
//!
//! Its private key is stored encrypted in the replicated state, so that every member can sign.

use keystead_crypto::CryptoError;
use keystead_crypto::keyring::Purpose;
use keystead_raft::peer::ClusterIdentity;
use keystead_region::region::{RegionServer, decryption_error};
use keystead_types::{ClusterId, NodeId};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm,
};
use rustls_pki_types::PrivatePkcs8KeyDer;
use time::{Duration, OffsetDateTime};
use zeroize::Zeroizing;

/// The associated data (AAD) of the CA's encrypted private key. Secret access keys are encrypted
/// under the same key with their id as AAD, so this value must not be a valid access key id.
const CA_KEY_AAD: &[u8] = b"cluster authority";
const CA_VALIDITY: Duration = Duration::days(20 * 365);
/// How long a node's certificate is valid. Members renew theirs after half of this time.
const NODE_CERT_VALIDITY: Duration = Duration::hours(24);
/// The clock difference between nodes that a new certificate tolerates.
const CLOCK_SKEW: Duration = Duration::hours(24);
/// The length of an uncompressed point on P-256.
const POINT_BYTES: usize = 65;
const UNCOMPRESSED_TAG: u8 = 4;

#[derive(Debug, thiserror::Error)]
pub enum CaError {
    #[error("the certificate could not be made: {0}")]
    Certificate(#[from] rcgen::Error),
    #[error("the public key is no uncompressed point on P-256")]
    InvalidPublicKey,
    #[error("the cluster has no certificate authority yet")]
    Missing,
    #[error("the key of the cluster's authority cannot be opened")]
    UndecryptableKey,
    /// The cryptographic library or the random generator failed.
    #[error(transparent)]
    Crypto(#[from] CryptoError),
}

pub struct ClusterCa {
    cluster_identity: ClusterIdentity,
    key: KeyPair,
    certificate: Vec<u8>,
}

impl ClusterCa {
    pub fn generate(cluster_identity: ClusterIdentity) -> Result<Self, CaError> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = ca_parameters(cluster_identity.cluster).self_signed(&key)?.der().to_vec();
        Ok(Self { cluster_identity, key, certificate })
    }

    /// Loads a CA from its certificate (DER) and its private key (PKCS#8).
    pub fn load(
        cluster_identity: ClusterIdentity,
        certificate: &[u8],
        key: &[u8],
    ) -> Result<Self, CaError> {
        Ok(Self {
            cluster_identity,
            key: parse_private_key(key)?,
            certificate: certificate.to_vec(),
        })
    }

    /// Returns the CA's certificate as DER.
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    pub fn private_key_pkcs8(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(self.key.serialize_der())
    }

    /// Issues a node's certificate (DER) for a public key, an uncompressed point on P-256.
    pub fn issue_certificate(&self, node: NodeId, public_key: &[u8]) -> Result<Vec<u8>, CaError> {
        let is_point =
            public_key.len() == POINT_BYTES && public_key.first() == Some(&UNCOMPRESSED_TAG);
        if !is_point {
            return Err(CaError::InvalidPublicKey);
        }
        let mut node_parameters = CertificateParams::new(self.cluster_identity.dns_names(node))?;
        node_parameters.distinguished_name.push(DnType::CommonName, format!("node {node}"));
        node_parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        node_parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        node_parameters.use_authority_key_identifier_extension = true;
        set_validity(&mut node_parameters, NODE_CERT_VALIDITY);
        let issuer_parameters = ca_parameters(self.cluster_identity.cluster);
        let issuer = Issuer::from_params(&issuer_parameters, &self.key);
        let signed = node_parameters.signed_by(&P256PublicKey(public_key), &issuer)?;
        Ok(signed.der().to_vec())
    }
}

/// Parses a P-256 private key from PKCS#8.
pub(super) fn parse_private_key(key: &[u8]) -> Result<KeyPair, CaError> {
    let key = PrivatePkcs8KeyDer::from(key);
    Ok(KeyPair::from_pkcs8_der_and_sign_algo(&key, &PKCS_ECDSA_P256_SHA256)?)
}

/// Returns the CA certificate's parameters. They also describe the issuer of a node's certificate.
/// Only the name and the key matter there, so the validity may differ from the stored one.
fn ca_parameters(cluster: ClusterId) -> CertificateParams {
    let mut parameters = CertificateParams::default();
    let name = format!("Keystead cluster {cluster}");
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    set_validity(&mut parameters, CA_VALIDITY);
    parameters
}

fn set_validity(parameters: &mut CertificateParams, valid: Duration) {
    let now = OffsetDateTime::now_utc();
    parameters.not_before = now - CLOCK_SKEW;
    parameters.not_after = now + valid;
}

struct P256PublicKey<'a>(&'a [u8]);

impl PublicKeyData for P256PublicKey<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &PKCS_ECDSA_P256_SHA256
    }
}

/// Loads the cluster's CA from the state.
pub fn load_ca(server: &RegionServer) -> Result<ClusterCa, CaError> {
    let view = server.view();
    let stored = view.ca().ok_or(CaError::Missing)?;
    let key =
        server.keyring().decrypt_value(Purpose::Credential, CA_KEY_AAD, &stored.encrypted_key);
    let key = key.map_err(|_| decryption_error("the key of the cluster's authority"));
    let key = key.map_err(|_| CaError::UndecryptableKey)?;
    ClusterCa::load(server.node().status().cluster_identity, &stored.certificate, &key)
}

/// Encrypts the private key of a CA for the replicated state.
pub(super) fn encrypt_ca_key(
    server: &RegionServer,
    authority: &ClusterCa,
) -> Result<Vec<u8>, CryptoError> {
    server.keyring().encrypt_value(Purpose::Credential, CA_KEY_AAD, &authority.private_key_pkcs8())
}
