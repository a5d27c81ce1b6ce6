//! When the certificates of a node's configuration expire, so that operators are warned in time.

use std::path::{Path, PathBuf};

use keystead_types::UnixMillis;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_parser::time::ASN1Time;

use crate::certificate_facts::KIT_OPERATOR_CA;
use crate::tls_files::read_pem;

const MIN_NOTICE_MS: u64 = 7 * UnixMillis::DAY_MS;
const MAX_NOTICE_MS: u64 = 30 * UnixMillis::DAY_MS;

/// The period in which one certificate of a file is valid.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Validity {
    pub expires: UnixMillis,
    pub begins: UnixMillis,
    pub file: PathBuf,
    pub subject: String,
    /// False for the certificate of the node itself.
    pub is_ca: bool,
}

impl Validity {
    fn parse(file: &Path, certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
        let millis =
            |time: ASN1Time| UnixMillis(u64::try_from(time.timestamp()).unwrap_or(0) * 1000);
        Some(Self {
            expires: millis(parsed.validity().not_after),
            begins: millis(parsed.validity().not_before),
            file: file.to_owned(),
            subject: parsed.subject().to_string(),
            is_ca: false,
        })
    }

    /// Whether a warning is due, also after the expiry. The notice is a quarter of the lifetime,
    /// within limits, because automatic renewals usually happen when a third is left.
    pub fn expires_soon(&self, now: UnixMillis) -> bool {
        let lifetime = self.expires.0.saturating_sub(self.begins.0);
        self.expires <= now.plus((lifetime / 4).clamp(MIN_NOTICE_MS, MAX_NOTICE_MS))
    }
}

/// Describes a chain that begins with the node's certificate.
pub(crate) fn of_chain(file: &Path, chain: &[CertificateDer<'_>]) -> Vec<Validity> {
    let Some((leaf, issuers)) = chain.split_first() else { return Vec::new() };
    Validity::parse(file, leaf).into_iter().chain(of_cas(file, issuers)).collect()
}

/// Describes the CAs in a file. The code that loads them reports a file that cannot be read.
pub fn of_ca_file(file: &Path) -> Vec<Validity> {
    let text = read_pem(file).unwrap_or_default();
    let cas: Vec<_> = CertificateDer::pem_slice_iter(&text).map_while(Result::ok).collect();
    of_cas(file, &cas)
}

/// Leaves out a certificate if the file also has its renewal: a later one with the same subject.
/// A later CA for operators from a recovery kit counts too, because it is the successor.
fn of_cas(file: &Path, cas: &[CertificateDer<'_>]) -> Vec<Validity> {
    let all: Vec<_> = cas.iter().filter_map(|ca| Validity::parse(file, ca)).collect();
    let is_from_kit = |ca: &Validity| ca.subject.contains(KIT_OPERATOR_CA);
    let is_renewed = |ca: &Validity| {
        let mut later = all.iter().filter(|other| other.expires > ca.expires);
        later.any(|other| other.subject == ca.subject || (is_from_kit(other) && is_from_kit(ca)))
    };
    let current = all.iter().filter(|ca| !is_renewed(ca));
    current.map(|ca| Validity { is_ca: true, ..ca.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(name: &str, last_year: i32) -> CertificateDer<'static> {
        let mut parameters = rcgen::CertificateParams::default();
        parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
        parameters.not_after = rcgen::date_time_ymd(last_year, 1, 1);
        parameters.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn a_chain_has_its_issuers_but_not_those_that_were_renewed() {
        let chain = [certificate("node", 2031), certificate("ca", 2030), certificate("ca", 2040)];
        let found = of_chain(Path::new("tls.crt"), &chain);
        let found: Vec<_> = found
            .iter()
            .map(|one| (&*one.subject, one.is_ca, one.expires.to_utc().year()))
            .collect();
        assert_eq!(found, [("CN=node", false, 2031), ("CN=ca", true, 2040)]);
    }

    #[test]
    fn the_notice_depends_on_the_lifetime() {
        let day = |number: u64| UnixMillis(number * UnixMillis::DAY_MS);
        let any = Validity::parse(Path::new("tls.crt"), &certificate("node", 2031)).unwrap();
        for (lifetime, first_warning) in [(10, 3), (80, 60), (365, 335)] {
            let validity = Validity { begins: day(0), expires: day(lifetime), ..any.clone() };
            assert!(!validity.expires_soon(day(first_warning - 1)), "{lifetime}");
            assert!(validity.expires_soon(day(first_warning)), "{lifetime}");
            assert!(validity.expires_soon(day(lifetime + 1)), "{lifetime}");
        }
    }
}
