//! Tells whether a token that still has its record has stopped working. Only lists use this: a request
//! is judged by the session in its token.

use keystead_types::{AccountId, UnixMillis};

use crate::proto::{CredentialLink, LinkKind, TokenRecord};
use crate::view::View;

impl View {
    /// Returns what the topmost token above this one stems from.
    pub(super) fn token_ancestors(&self, token: &TokenRecord) -> &[CredentialLink] {
        let top = self.tokens.with_ancestors(token).last().unwrap_or(token);
        self.registry.ancestors(&CredentialLink::credential(Some(top.account), &*top.accessor))
    }

    pub(super) fn has_token_lost_its_source(&self, token: &TokenRecord) -> bool {
        let top = self.tokens.with_ancestors(token).last().unwrap_or(token);
        let created = UnixMillis(top.created_ms);
        let ancestors = self.token_ancestors(top);
        let issuer = CredentialLink::credential(Some(top.account), &*top.issuer);
        let first = ancestors.first().unwrap_or(&issuer);
        let has_lost_access_key = first.is_access_key()
            && self.access_key_by_text(&first.name).is_none_or(|key| {
                let version = top.access_key_version;
                !key.active
                    || (version != 0 && version != key.version)
                    || self.was_suspended_since(key.account.number(), created)
            });
        let has_lost_policy = top.policy_ids.iter().any(|text| {
            text.parse().is_ok_and(|policy_id| self.managed_policy(&policy_id).is_none())
        });
        let provider_id = top.login.as_ref().and_then(|login| login.provider_id.parse().ok());
        has_lost_access_key
            || has_lost_policy
            || provider_id.is_some_and(|id| self.oidc_provider(&id).is_none())
            || ancestors.iter().any(|link| self.is_holder_gone(link, created))
            || (!top.holder.is_empty() && self.principal_arn(&top.holder).is_none())
            || self.was_suspended_since(top.account, created)
    }

    fn was_suspended_since(&self, account: u64, time: UnixMillis) -> bool {
        let account = AccountId::from_number(account).and_then(|id| self.account(id));
        account.is_none_or(|account| account.suspended || account.suspension_cutoff > time.plus(1))
    }

    /// Whether the user or the identity provider that a link had at this time was deleted.
    fn is_holder_gone(&self, link: &CredentialLink, time: UnixMillis) -> bool {
        if link.kind() == LinkKind::User {
            return self.principal_arn(&link.name).is_none();
        }
        let Some((issuer, _)) = link.issuer_and_subject() else { return false };
        let provider = || {
            let account = AccountId::from_number(link.account?)?;
            self.oidc_provider_by_issuer(account, &issuer.parse().ok()?)
        };
        provider().is_none_or(|provider| provider.created > time)
    }
}
