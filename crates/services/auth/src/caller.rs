//! An authenticated caller.

use std::sync::Arc;

use keystead_audit::identity::SessionContext;
use keystead_state_machine::{CREDENTIALS_VERSION, View};
use keystead_types::{AccessKeyId, ClientCertificate, CredentialId, Principal};

use crate::sessions::{Session, SessionOrigin, SourceCertificate, ViaService};

#[derive(Debug, Clone)]
pub struct Caller {
    pub principal: Principal,
    /// The access key that identified the caller, if any.
    pub access_key_id: Option<AccessKeyId>,
    /// The session, if the caller used temporary credentials.
    pub session: Option<Arc<Session>>,
    /// How audit records describe that session.
    pub(crate) session_context: Option<Arc<SessionContext>>,
    /// The certificate that identified the caller, if any.
    pub certificate: Option<Arc<ClientCertificate>>,
}

impl Caller {
    pub(crate) fn without_session(
        principal: Principal,
        access_key_id: Option<AccessKeyId>,
    ) -> Self {
        Self { principal, access_key_id, session: None, session_context: None, certificate: None }
    }

    /// Returns the credential that made the request. The token of an OIDC provider has no id.
    pub fn credential_id(&self) -> Option<CredentialId> {
        let certificate = self.certificate.as_ref().map(|certificate| certificate.id.clone());
        self.access_key_id.clone().map(CredentialId::from).or(certificate)
    }

    /// Returns the origin of a session that this caller asks for.
    pub fn new_session_origin(&self, view: &View) -> SessionOrigin {
        let (mut origin, account) = (SessionOrigin::default(), self.principal.account());
        if view.cluster_version() < CREDENTIALS_VERSION {
            return origin;
        }
        if let Some(certificate) = self.certificate.clone() {
            let user = self.principal.user_id().and_then(|id| id.parse().ok());
            origin.certificate = Some(SourceCertificate { account, user, certificate });
        } else if let (Some(session), Some(id)) = (&self.session, &self.access_key_id) {
            origin = session.origin.clone();
            origin.add_parent(account, id.clone());
        }
        origin
    }

    /// Returns the service that acts on behalf of the principal, if any.
    pub fn via_service(&self) -> Option<&ViaService> {
        self.session.as_ref()?.via_service.as_ref()
    }

    /// Returns the caller's long-term access key or, for a session, the key that started it.
    pub fn long_term_access_key(&self) -> Option<&AccessKeyId> {
        match &self.session {
            Some(session) => session.source_access_key.as_ref().map(|issuer| &issuer.id),
            None => self.access_key_id.as_ref(),
        }
    }
}
