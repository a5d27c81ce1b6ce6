//! The last uses of credentials. The cluster learns of a certificate or a person with the report of a use.

use std::sync::Arc;

use keystead_state_machine::proto::{CertificateRecord, PersonRecord};
use keystead_state_machine::{CREDENTIALS_VERSION, Credential, IdentityUse, PEOPLE_VERSION, View};
use keystead_types::{ClientCertificate, UnixMillis};

use crate::region::RegionServer;
use crate::use_source::{UseGap, UseGaps, UsesOf};

/// Whom a certificate has authenticated, as in a [`CertificateRecord`].
pub struct CertificateOwner<'a> {
    pub account: Option<u64>,
    pub id: &'a str,
    pub user_name: &'a str,
}

impl RegionServer {
    /// Notes a request with the certificate of a user, a role or an operator.
    pub fn record_certificate_use(
        &self,
        view: &View,
        (certificate, owner): (&ClientCertificate, CertificateOwner<'_>),
        used_at: UnixMillis,
        service: Arc<str>,
    ) {
        if view.cluster_version() < CREDENTIALS_VERSION {
            return;
        }
        let known = view.certificate(certificate.id.as_str());
        let record = known.is_none_or(|known| known.owner != owner.id).then(|| {
            Arc::new(CertificateRecord {
                user_name: owner.user_name.to_ascii_lowercase(),
                ..CertificateRecord::new(certificate, owner.account, owner.id)
            })
        });
        let id = certificate.id.clone().into();
        let noted = IdentityUse { certificate: record, ..IdentityUse::new(id, used_at, service) };
        self.identity_uses.record(noted);
    }

    pub fn record_sign_in(&self, view: &View, sign_in: PersonRecord, time: UnixMillis) {
        if view.cluster_version() >= PEOPLE_VERSION {
            self.identity_uses.record(IdentityUse::of_sign_in(sign_in, time));
        }
    }

    /// Gathers the uses of all members, and stores the certificates and the sign-ins that the state does
    /// not have yet. Returns what may still be missing.
    pub async fn learn_identities(&self) -> UseGaps {
        let mut gaps = self.gather_uses(UsesOf::AllIdentities).await;
        let mut uses = self.identity_uses.unreported(&self.view());
        uses.retain(|noted| noted.certificate.is_some() || noted.sign_in.is_some());
        if let Err(error) = self.report_uses(&[], &uses).await {
            let description = format!("new certificates and sign-ins could not be stored: {error}");
            gaps.0.push(UseGap { until: UnixMillis(u64::MAX), description });
        }
        gaps
    }

    /// Returns the last use that this node knows.
    pub fn last_credential_use(&self, credential: &Credential) -> Option<UnixMillis> {
        self.last_identity_use(&credential.use_id()).map(|known| known.used_at)
    }
}
