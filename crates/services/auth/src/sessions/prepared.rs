//! Keeps what is the same for every call with one session token.

use std::sync::{Arc, OnceLock};

use keystead_audit::identity::SessionContext;
use keystead_sigv4::Rejection;
use keystead_state_machine::View;
use keystead_types::{AccessKeyId, Principal, UnixMillis};

use super::Session;
use super::audit_context::audit_context;

/// A decoded session with its names. Whether the session is valid is never kept.
pub(crate) struct PreparedSession {
    pub(crate) session: Arc<Session>,
    /// Only the names of a role's session are kept, because a user can be renamed.
    role_names: OnceLock<SessionNames>,
}

#[derive(Clone)]
pub(crate) struct SessionNames {
    pub(crate) principal: Principal,
    pub(crate) access_key_id: AccessKeyId,
    pub(crate) audit_context: Arc<SessionContext>,
}

impl PreparedSession {
    pub(crate) fn new(session: impl Into<Arc<Session>>) -> Self {
        Self { session: session.into(), role_names: OnceLock::new() }
    }

    /// Returns the names of the session, if it is valid in `view`.
    pub(crate) fn names_if_valid(
        &self,
        view: &View,
        now: UnixMillis,
    ) -> Result<SessionNames, Rejection> {
        let session = &*self.session;
        session.check(view, now)?;
        if let Some(known) = self.role_names.get() {
            return Ok(known.clone());
        }
        let principal = session.holder_in(view).ok_or(Rejection::InvalidToken)?;
        let audit_context = Arc::new(audit_context(&principal, session));
        let names =
            SessionNames { principal, access_key_id: session.access_key_id(), audit_context };
        if session.is_role_session() {
            self.role_names.get_or_init(|| names.clone());
        }
        Ok(names)
    }
}
