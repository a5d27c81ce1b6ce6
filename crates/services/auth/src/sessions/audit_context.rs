//! Describes a session in the audit trail: the `sessionContext` of its records.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_audit::AsText;
use keystead_audit::identity::{
    SessionAttributes, SessionContext, SessionIssuer, WebIdFederationData,
};
use keystead_types::{OidcProviderArn, Principal};

use super::Session;

pub(super) fn audit_context(principal: &Principal, session: &Session) -> SessionContext {
    let issuer = || {
        if let Principal::Federated { account, user, id, .. } = principal {
            return Some(SessionIssuer {
                r#type: "IAMUser",
                principal_id: id.to_string(),
                arn: principal.author_arn(),
                account_id: AsText(*account),
                user_name: user.rsplit('/').next().unwrap_or_default().to_owned(),
            });
        }
        Some(SessionIssuer {
            r#type: "Role",
            principal_id: principal.role_id()?.to_owned(),
            arn: principal.role_arn()?,
            account_id: AsText(principal.account()),
            user_name: principal.role_name()?.to_owned(),
        })
    };
    let federation = |provider: &OidcProviderArn| WebIdFederationData {
        federated_provider: AsText(provider.clone()),
        attributes: BTreeMap::from([(format!("{}:sub", provider.issuer), session.subject.clone())]),
    };
    let creation_date = AsText(session.issued_at);
    SessionContext {
        session_issuer: issuer(),
        web_id_federation_data: session.direct_oidc_provider().map(federation),
        attributes: SessionAttributes { creation_date, mfa_authenticated: "false" },
        source_identity: Some(session.source_identity.clone()).filter(|name| !name.is_empty()),
        person: session.person().map(Arc::new),
    }
}
