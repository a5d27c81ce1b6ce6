//! Describes the certificate of a connection, once for all its requests.

use std::sync::Arc;

use keystead_crypto::digest::sha256;
use keystead_net::certificate_facts::CertificateFacts;
use keystead_types::{ClientCertificate, CredentialId, lower_hex};

pub fn describe(der: &[u8]) -> Option<Arc<ClientCertificate>> {
    let CertificateFacts { public_key, begins, expires, .. } = CertificateFacts::parse(der)?;
    let id = CredentialId::of_certificate(&sha256(der));
    let public_key = lower_hex(&sha256(&public_key));
    Some(Arc::new(ClientCertificate { id, public_key, begins, expires }))
}
