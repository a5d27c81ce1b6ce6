//! The step that removes the certificate of a KMIP client. IAM has no request for it.

use keystead_api::query::{Fault, FaultCode};
use keystead_audit::Parameters;
use keystead_auth::author::StateChange;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{Reason, RemoveKmipClient};
use keystead_types::{AccountId, lower_hex};

use crate::iam::OperatorRequest;

pub(super) struct RemoveKmipCertificate {
    pub(super) fingerprint: Vec<u8>,
}

impl OperatorRequest for RemoveKmipCertificate {
    fn operation_name(&self) -> &'static str {
        "RemoveKmipCertificate"
    }

    fn command(
        &self,
        _: &RegionServer,
        _: &View,
        account: AccountId,
    ) -> Result<StateChange, Fault> {
        Ok(RemoveKmipClient { account: account.number(), fingerprint: self.fingerprint.clone() }
            .into())
    }

    fn rejection_error(&self, reason: Reason) -> Fault {
        Fault::new(FaultCode::NoSuchEntity, reason.to_string())
    }

    fn audit_parameters(&self) -> Parameters {
        Parameters::new().text_if_any("fingerprint", &lower_hex(&self.fingerprint))
    }
}
