//! Checks the certificate of another member for as long as its connection is open. TLS checks it only
//! in the handshake, but it may expire later, and its CA may be replaced.

use std::sync::Arc;
use std::time::Duration;

use rustls::CommonState;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;

use super::NodeTlsIdentity;

/// A chain is verified for a time so far ahead, and then needs no verification until that time.
const LOOK_AHEAD_SECONDS: u64 = 600;

/// The chain that another member has shown in a handshake.
pub(super) struct MemberCertificate {
    chain: Vec<CertificateDer<'static>>,
    own_identity: Arc<NodeTlsIdentity>,
    verified: Option<Verified>,
}

/// The last successful verification.
struct Verified {
    by: Arc<dyn ClientCertVerifier>,
    until: UnixTime,
}

impl MemberCertificate {
    pub(super) fn of(session: &CommonState, own_identity: Arc<NodeTlsIdentity>) -> Self {
        let chain = session.peer_certificates().unwrap_or_default().to_vec();
        Self { chain, own_identity, verified: None }
    }

    /// Fails if a certificate of the chain has expired, or if its CA is no longer trusted.
    pub(super) fn check(&mut self) -> Result<(), rustls::Error> {
        let now = UnixTime::now();
        let verifier = self.own_identity.verifier();
        if let Some(verified) = &self.verified
            && Arc::ptr_eq(&verified.by, &verifier)
            && now <= verified.until
        {
            return Ok(());
        }
        let (leaf, issuers) =
            self.chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let mut until =
            UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs() + LOOK_AHEAD_SECONDS));
        if verifier.verify_client_cert(leaf, issuers, until).is_err() {
            verifier.verify_client_cert(leaf, issuers, now)?;
            until = now;
        }
        self.verified = Some(Verified { by: verifier, until });
        Ok(())
    }
}
