//! The admin calls that renew an operator's certificate, and that turn this renewal on or off.

use std::sync::Arc;

use keystead_admin_api::proto;
use keystead_lifecycle::renewal::{OperatorTrust, RenewalError, is_copy, operation, to_pem};
use keystead_net::certificate_facts::{CertificateFacts, OPERATOR_ISSUER, machine_time};
use keystead_state_machine::RENEWAL_VERSION;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::{OperatorExpiry, OperatorRenewal};
use tonic::{Request, Response, Status};

use crate::approval::Guard;
use crate::errors::{change_failed, failed_precondition};
use crate::guarded::Guarded;
use crate::service::AdminService;

/// The certificate with which a remote operator has connected. Nothing else is ever renewed.
pub(crate) struct PresentedCertificate {
    pub(crate) certificate: CertificateFacts,
    pub(crate) holder: OperatorExpiry,
    pub(crate) trust: Arc<OperatorTrust>,
}

impl PresentedCertificate {
    /// The handshake cannot wait for the record of a renewal, so each call checks it.
    pub(crate) fn is_unknown_renewal(&self) -> bool {
        self.certificate.issuer.starts_with(OPERATOR_ISSUER)
            && !self.trust.admits(&self.certificate, machine_time())
    }
}

impl AdminService {
    pub(crate) async fn renew_certificate(
        &self,
        request: Request<proto::RenewCertificateRequest>,
    ) -> Result<Response<proto::RenewCertificateResponse>, Status> {
        const NAME: &str = "RenewOperatorCertificate";
        let presented = request.extensions().get::<Arc<PresentedCertificate>>().cloned();
        let presented = presented
            .ok_or_else(|| failed_precondition("this connection has no certificate to renew"))?;
        let PresentedCertificate { certificate, holder, trust } = &*presented;
        let (served, now) = (self.served_region("")?, machine_time());
        let region = &served.server;
        // Commands ask automatically, so a refusal that reveals and changes nothing is not recorded.
        trust.check_renewal(&region.view(), certificate, now).map_err(failed_precondition)?;
        if served.enrolment.was_removed() || region.node().leader().is_none() {
            return Err(Status::unavailable("a renewal needs a member that has a majority"));
        }
        OperatorTrust::ensure_issuer(region).await.map_err(failed_precondition)?;
        // This is the one change that a reader may make, so the call is opened without the role.
        let operator = self.call(&request, "").operator()?;
        let call = self.call_of(&operator, NAME, "").with_flag("reader", holder.is_reader);
        call.change(async {
            let new = trust.renew(region, holder, certificate, now).await;
            let certificate = to_pem(&[new.map_err(failed_precondition)?]);
            Ok(proto::RenewCertificateResponse { certificate })
        })
        .await
    }

    pub(crate) async fn set_operator_renewal(
        &self,
        request: Request<proto::SetOperatorRenewalRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::SetOperatorRenewalResponse>, Status> {
        let proto::SetOperatorRenewalRequest { ref region, on } = *request.get_ref();
        let event = if on { "EnableOperatorRenewal" } else { "DisableOperatorRenewal" };
        let call = self.call(&request, region).named(event);
        call.change(async {
            let (region, view) = self.region_after_barrier(region).await?;
            let wanted = if on { OperatorRenewal::On } else { OperatorRenewal::Off };
            if view.operators().renewal().operator_renewal() == wanted {
                return Ok(proto::SetOperatorRenewalResponse {});
            }
            if view.cluster_version() < RENEWAL_VERSION {
                return Err(failed_precondition(format!(
                    "renewal needs cluster version {RENEWAL_VERSION}: upgrade all members first"
                )));
            }
            if on && is_copy(&view) {
                return Err(failed_precondition(RenewalError::Copy));
            }
            if on {
                guard.require(Guarded::OperatorRenewal).await?;
            }
            let change = operation(Change::SetOperatorRenewal(on));
            region.propose_system_checked(change).await.map_err(change_failed)?;
            Ok(proto::SetOperatorRenewalResponse {})
        })
        .await
    }
}
