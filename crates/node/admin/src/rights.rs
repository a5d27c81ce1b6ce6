//! Decides which remote operator may make which call of the admin API.
//!
//! The listener asks here before it routes a call, so an unknown call is closed to readers.

use std::time::{Duration, Instant};

use keystead_audit::Operator;
use keystead_region::clock;
use keystead_region::credential_uses::CertificateOwner;
use tonic::Status;

use crate::access::Access::Change;
use crate::access::{Declaration, Role, only_reads};
use crate::calls::CALLS;
use crate::renewal::PresentedCertificate;
use crate::service::AdminService;

const PACKAGE_PREFIX: &str = "/keystead.admin.v1.";
/// How long a call waits to learn of the latest exclusions.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the declaration of the call with this path.
fn classify(path: &str) -> Declaration {
    let call = path.strip_prefix(PACKAGE_PREFIX).and_then(|call| call.split_once('/'));
    let known = CALLS.iter().find(|(service, known)| call == Some((service, known.method)));
    known.map_or(Declaration::UNKNOWN, |(_, declaration)| *declaration)
}

impl AdminService {
    /// Lets a remote call pass, or records and returns its refusal.
    pub(crate) async fn admit(
        &self,
        operator: &Operator,
        role: Role,
        certificate: Option<&PresentedCertificate>,
        path: &str,
    ) -> Result<(), Status> {
        let Declaration { method, access } = classify(path);
        let refusal = match self.check_not_excluded(operator).await {
            Err(refusal) => refusal,
            Ok(()) if certificate.is_some_and(PresentedCertificate::is_unknown_renewal) => {
                Status::permission_denied(
                    "this node has no record of the certificate's renewal. If the node is behind, \
                     ask another member, or run the command on its machine",
                )
            }
            Ok(()) if role == Role::Reader && access == Change => only_reads(),
            // Its state lacks later exclusions, but it can still sign tokens and certificates.
            Ok(()) if access == Change && self.was_removed() => Status::failed_precondition(
                "this node was removed from its cluster, so it takes this call only on its socket",
            ),
            Ok(()) => {
                self.record_use(operator);
                return Ok(());
            }
        };
        Err(self.call_of(operator, method, "").refuse(refusal).await)
    }

    fn was_removed(&self) -> bool {
        self.readiness.regions().unwrap_or_default().iter().any(|one| one.enrolment.was_removed())
    }

    /// Without a quorum, operators are needed most. A node then goes by the exclusions that it knows.
    async fn check_not_excluded(&self, operator: &Operator) -> Result<(), Status> {
        let Operator::Remote { name, certificate, .. } = operator else { return Ok(()) };
        let certificate = certificate
            .as_deref()
            .ok_or_else(|| Status::permission_denied("the certificate cannot be read"))?;
        let (mut is_excluded, mut is_revoked) = (false, false);
        for served in self.readiness.regions().unwrap_or_default() {
            if served.server.node().leader().is_some() {
                let _ = served.server.barrier(Instant::now() + BARRIER_TIMEOUT).await;
            }
            let view = served.server.view();
            is_excluded |= view.operators().is_excluded(name);
            is_revoked |= view.is_certificate_revoked(None, None, certificate);
        }
        if let (None, Some(gate)) = (self.readiness.regions(), self.unseal_gate()) {
            let unreadable = |error: std::io::Error| {
                Status::internal(format!("the list of excluded operators cannot be read: {error}"))
            };
            is_excluded = gate.is_operator_excluded(name).map_err(unreadable)?;
            is_revoked = gate.is_certificate_revoked(certificate).map_err(unreadable)?;
        }
        if is_excluded {
            return Err(Status::permission_denied(format!("operator {name} is excluded")));
        }
        if is_revoked {
            let text = format!("this certificate of operator {name} is revoked");
            return Err(Status::permission_denied(text));
        }
        Ok(())
    }

    fn record_use(&self, operator: &Operator) {
        let Operator::Remote { name, certificate: Some(certificate), .. } = operator else {
            return;
        };
        let name = name.to_ascii_lowercase();
        for served in self.readiness.regions().unwrap_or_default() {
            let used =
                (&**certificate, CertificateOwner { account: None, id: &name, user_name: "" });
            let region = &served.server;
            region.record_certificate_use(&region.view(), used, clock::now(), "admin".into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns each call that the protos of the admin API declare, as `Service/Method`.
    fn declared_calls() -> Vec<String> {
        let (mut calls, mut service) = (Vec::new(), String::new());
        for file in std::fs::read_dir("../../../proto/keystead/admin/v1").unwrap() {
            for line in std::fs::read_to_string(file.unwrap().path()).unwrap().lines() {
                match line.trim().split([' ', '(']).collect::<Vec<_>>()[..] {
                    ["service", name, ..] => name.clone_into(&mut service),
                    ["rpc", method, ..] => calls.push(format!("{service}/{method}")),
                    _ => {}
                }
            }
        }
        calls
    }

    #[test]
    fn every_call_of_the_admin_api_is_classified_once() {
        let mut classified = CALLS
            .iter()
            .map(|(service, call)| format!("{service}/{}", call.method))
            .collect::<Vec<_>>();
        let mut declared = declared_calls();
        classified.sort_unstable();
        declared.sort_unstable();
        assert_eq!(classified, declared);
    }

    #[test]
    fn an_unknown_call_counts_as_a_change() {
        assert_eq!(classify("/keystead.admin.v1.Admin/Status").method, "Status");
        for path in ["/keystead.admin.v1.Admin/New", "/keystead.admin.v1.Admin/Status/", "/Status"]
        {
            assert_eq!(classify(path), Declaration { method: "Unknown", access: Change });
        }
    }
}
