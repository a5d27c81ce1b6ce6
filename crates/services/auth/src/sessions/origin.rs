//! The certificate and the sessions from which a session stems, and the revocations that end it.

use std::sync::Arc;

use keystead_state_machine::View;
use keystead_types::{AccessKeyId, AccountId, ClientCertificate, UnixMillis, UserId};

use super::{CERTIFICATE_SESSION_ID, Session};

/// A longer chain keeps the first half and the last half of this many.
const MAX_PARENTS: usize = 16;

/// It is empty before cluster version 13, because earlier releases would reject the token.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SessionOrigin {
    /// The certificate that began the chain of sessions, if any.
    pub certificate: Option<SourceCertificate>,
    /// The sessions that led to this one, oldest first.
    pub parents: Vec<(AccountId, AccessKeyId)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceCertificate {
    pub account: AccountId,
    /// The user whom it named at that time, if any.
    pub user: Option<UserId>,
    pub certificate: Arc<ClientCertificate>,
}

impl SessionOrigin {
    pub(crate) fn add_parent(&mut self, account: AccountId, id: AccessKeyId) {
        self.parents.push((account, id));
        if self.parents.len() > MAX_PARENTS {
            self.parents.remove(MAX_PARENTS / 2);
        }
    }
}

impl Session {
    /// Whether the session, or what it stems from, was revoked. Deleting the user of its
    /// certificate has the same effect.
    pub(super) fn is_revoked(&self, view: &View) -> bool {
        let has_ended = |SourceCertificate { account, user, certificate }: &SourceCertificate| {
            user.is_some_and(|id| view.user(&id).is_none())
                || view.is_certificate_revoked(Some(*account), user.as_ref(), certificate)
        };
        if self.origin.certificate.as_ref().is_some_and(has_ended) {
            return true;
        }
        if !view.has_revocations() || self.id == CERTIFICATE_SESSION_ID {
            return false;
        }
        let mut parents = self.origin.parents.iter();
        view.is_credential_revoked(Some(self.account), &self.access_key_id().into())
            || parents.any(|(account, id)| view.are_descendants_revoked(*account, id.as_str()))
            || self
                .person_valid_after(view, self.account)
                .is_none_or(|time| self.replicated_issue_time < time)
    }

    /// Returns the time from which the sessions of this session's person are valid in an account, or
    /// `None` while the person is revoked there, or in an account through which the session has come.
    pub fn person_valid_after(&self, view: &View, account: AccountId) -> Option<UnixMillis> {
        let Some(provider) = &self.oidc_provider else { return Some(UnixMillis(0)) };
        let valid_after =
            |account| view.person_valid_after(account, &provider.arn.issuer, &self.subject);
        let of_parents = self.origin.parents.iter().map(|(parent, _)| *parent);
        let accounts = of_parents.chain([self.account, account]);
        let mut latest = valid_after(provider.arn.account)?;
        for other in accounts.filter(|other| *other != provider.arn.account) {
            latest = latest.max(valid_after(other)?);
        }
        Some(latest)
    }
}
