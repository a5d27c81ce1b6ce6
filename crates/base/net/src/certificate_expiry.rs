//! The time at which the certificate of an open connection expires. TLS checks it only in the handshake.
//!
//! Like TLS, this module uses the machine's clock, and not the replicated one.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use http::{HeaderMap, Response, StatusCode, header};
use keystead_types::UnixMillis;
use rustls::pki_types::CertificateDer;
use tonic::Status;
use tonic::body::Body;

/// How long before the expiry a client is asked to reconnect, with its renewed certificate.
const NOTICE: Duration = Duration::from_secs(60);
/// Timers do not follow a jump of the clock, so a wait reads the clock this often.
const CLOCK_CHECK_INTERVAL: Duration = Duration::from_secs(5);

const EXPIRED_MESSAGE: &str = "The client certificate has expired. Connect again with a new one.";

#[derive(Debug, Clone, Copy)]
pub struct CertificateExpiry {
    /// The first moment at which the chain is invalid.
    at: SystemTime,
    /// At most half of the time that was left at the handshake. Otherwise a client without a new
    /// certificate would have to reconnect for each request.
    notice: Duration,
}

impl CertificateExpiry {
    /// Returns the earliest expiry in a chain that a handshake has verified.
    ///
    /// Issuers that had expired when the handshake began do not count. It cannot have relied on them,
    /// and bundles often keep them.
    pub fn of_chain(chain: &[CertificateDer<'_>], handshake_began: SystemTime) -> Self {
        let mut expiries = chain.iter().map(expiry_of);
        let of_leaf = expiries.next().flatten().unwrap_or(UNIX_EPOCH);
        let of_issuers = expiries.flatten().filter(|expiry| *expiry > handshake_began);
        let at = of_issuers.fold(of_leaf, SystemTime::min);
        let left = at.duration_since(handshake_began).unwrap_or_default();
        Self { at, notice: NOTICE.min(left / 2) }
    }

    pub fn unix_millis(self) -> UnixMillis {
        UnixMillis(self.at.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() * 1000)
    }

    pub fn has_passed(self) -> bool {
        SystemTime::now() >= self.at
    }

    /// Whether it is time for the client to reconnect.
    pub(crate) fn is_near(self) -> bool {
        SystemTime::now() + self.notice >= self.at
    }

    /// Calls `drain` when half of the notice is left, and resolves at the expiry.
    pub(crate) async fn wait(self, drain: impl FnOnce()) {
        sleep_until(self.at - self.notice / 2).await;
        drain();
        sleep_until(self.at).await;
    }
}

/// A certificate is still valid during the second that `notAfter` names (RFC 5280, section 4.1.2.5).
fn expiry_of(certificate: &CertificateDer<'_>) -> Option<SystemTime> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let last_second = u64::try_from(parsed.validity().not_after.timestamp()).ok()?;
    Some(UNIX_EPOCH + Duration::from_secs(last_second + 1))
}

async fn sleep_until(time: SystemTime) {
    while let Ok(left) = time.duration_since(SystemTime::now()) {
        tokio::time::sleep(left.min(CLOCK_CHECK_INTERVAL)).await;
    }
}

/// Returns the response to a request that arrives after the expiry, before its connection is closed.
pub(crate) fn refusal(request_headers: &HeaderMap) -> Response<Body> {
    let content_type = request_headers.get(header::CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        return Status::unauthenticated(EXPIRED_MESSAGE).into_http();
    }
    let mut response = Response::new(Body::new(format!("{EXPIRED_MESSAGE}\n")));
    *response.status_mut() = StatusCode::FORBIDDEN;
    response
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    fn valid_until(year: i32) -> CertificateDer<'static> {
        let mut parameters = CertificateParams::default();
        parameters.not_after = date_time_ymd(year, 1, 1);
        parameters.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    fn start_of(year: i32) -> SystemTime {
        date_time_ymd(year, 1, 1).into()
    }

    #[test]
    fn a_chain_ends_with_the_first_certificate_on_which_it_may_rely() {
        for (years, expected) in [
            ([2031, 2032, 2033], 2031),
            ([2033, 2032, 2031], 2031),
            ([2033, 2020, 2032], 2032),
            ([2020, 2032, 2033], 2020),
        ] {
            let expiry = CertificateExpiry::of_chain(&years.map(valid_until), start_of(2030));
            assert_eq!(expiry.at, start_of(expected) + Duration::from_secs(1), "{years:?}");
        }
    }

    #[test]
    fn a_late_connection_gets_a_shorter_notice() {
        let began = start_of(2030) - Duration::from_secs(9);
        let expiry = CertificateExpiry::of_chain(&[valid_until(2030)], began);
        assert_eq!(expiry.notice, Duration::from_secs(5));
    }
}
