//! Logs why the XKS proxy does not accept a client as AWS KMS.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use keystead_sigv4::Rejection;
use parking_lot::Mutex;

/// Anyone can send requests, so each reason is logged at most once in this interval.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Why authentication failed. It holds nothing of the request, which may contain a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Refusal {
    NoSignature,
    MalformedSignature,
    UnknownAccessKey,
    WrongSignature,
    WrongTime,
    NoCertificate,
    UntrustedCertificate,
    WrongCertificateName,
}

impl Refusal {
    fn reason(self) -> &'static str {
        match self {
            Self::NoSignature => "the request is not signed",
            Self::MalformedSignature => "the signature is malformed, or is not for kms-xks-proxy",
            Self::UnknownAccessKey => "the access key id is not in the file of --credentials",
            Self::WrongSignature => {
                "the secret is wrong, or a load balancer has changed the host or the path"
            }
            Self::WrongTime => "the request's time is more than 5 minutes from this clock",
            Self::NoCertificate => "the client shows no certificate",
            Self::UntrustedCertificate => {
                "the certificate is not from --client-ca, has expired, or is not for clients"
            }
            Self::WrongCertificateName => "the certificate's common name is no --client-name",
        }
    }
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::MissingAuthentication => Self::NoSignature,
            Rejection::SignatureMismatch | Rejection::ContentHashMismatch => Self::WrongSignature,
            Rejection::Expired { .. } | Rejection::NotYetCurrent { .. } => Self::WrongTime,
            _ => Self::MalformedSignature,
        }
    }
}

/// The time at which each reason was last logged.
#[derive(Debug, Default)]
pub struct RefusalLog(Mutex<HashMap<Refusal, Instant>>);

impl RefusalLog {
    pub(super) fn log(&self, refusal: Refusal, peer: Option<IpAddr>) {
        let mut logged = self.0.lock();
        if logged.get(&refusal).is_none_or(|at| at.elapsed() >= LOG_INTERVAL) {
            logged.insert(refusal, Instant::now());
            let (peer, reason) = (peer.map(tracing::field::display), refusal.reason());
            tracing::warn!(peer, reason, "the XKS proxy cannot authenticate a client");
        }
    }
}
