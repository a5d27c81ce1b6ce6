//! What limits operators: exclusions, and dual control with the requests that wait for shares.

use std::sync::{Arc, LazyLock};

use keystead_crypto::seal::shares::ShareScheme;
use keystead_crypto::seal::{SealKind, WrappedRootKey};
use keystead_types::UnixMillis;

use crate::proto::{
    ApprovalRequest, ExcludedOperator, OperatorExpiry, OperatorsRecord, RenewalRecord,
};

#[derive(Debug, Clone, Default)]
pub struct Operators {
    pub(crate) record: Arc<OperatorsRecord>,
}

/// The shares of one seal that have approved a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApprovingShares {
    pub seal: String,
    pub numbers: Vec<u32>,
    pub needed: usize,
}

impl Operators {
    pub fn excluded(&self) -> &[ExcludedOperator] {
        &self.record.excluded
    }

    /// DNS ignores the case of names, so an exclusion does too.
    pub fn is_excluded(&self, name: &str) -> bool {
        self.excluded().iter().any(|one| one.name.eq_ignore_ascii_case(name))
    }

    /// Returns what the cluster needs to renew the certificates of operators and nodes.
    pub fn renewal(&self) -> &RenewalRecord {
        static NONE: LazyLock<RenewalRecord> = LazyLock::new(RenewalRecord::default);
        self.record.renewal.as_ref().unwrap_or(LazyLock::force(&NONE))
    }

    pub fn dual_control_since(&self) -> Option<UnixMillis> {
        self.record.dual_control_since_ms.map(UnixMillis)
    }

    pub fn has_dual_control(&self) -> bool {
        self.dual_control_since().is_some()
    }

    /// Returns the requests that have not expired by `now`, oldest first.
    pub fn requests(&self, now: UnixMillis) -> impl Iterator<Item = &ApprovalRequest> {
        self.record.requests.iter().filter(move |request| request.expires_ms > now.0)
    }

    /// Whether dual control lets the join token with this id work.
    pub fn allows_token(&self, id: &[u8]) -> bool {
        !self.has_dual_control() || self.record.approved_tokens.iter().any(|token| token.id == id)
    }
}

impl RenewalRecord {
    /// Whether this operator is known to have a certificate that lasts at least as long.
    pub fn knows_expiry(&self, new: &OperatorExpiry) -> bool {
        self.expiries.iter().any(|old| old.name == new.name && old.expires_ms >= new.expires_ms)
    }
}

impl ApprovalRequest {
    /// Returns the shares of the seal that lacks the fewest. Only seals among `roots` count, so an
    /// approval ends with its seal.
    pub fn approving_shares(&self, roots: &[WrappedRootKey]) -> Option<ApprovingShares> {
        let counting = roots.iter().filter(|root| self.seals.contains(&root.seal_id));
        let of_each_seal = counting.filter_map(|root| {
            let approvals = self.approvals.iter().filter(|one| one.seal == root.seal_id);
            Some(ApprovingShares {
                seal: root.seal_id.clone(),
                numbers: approvals.map(|one| one.share).collect(),
                needed: ShareScheme::parse(root).ok()?.threshold.into(),
            })
        });
        of_each_seal.min_by_key(ApprovingShares::missing)
    }
}

impl ApprovingShares {
    pub fn missing(&self) -> usize {
        self.needed.saturating_sub(self.numbers.len())
    }
}

pub fn is_in_shares(root: &WrappedRootKey) -> bool {
    SealKind::from_seal_id(&root.seal_id) == Some(SealKind::Shares)
}
