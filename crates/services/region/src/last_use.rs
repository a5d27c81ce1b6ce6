//! The one source for "when was this key, access key or role last used?".
//!
//! A use is first in the tracker and the audit trail of one node. That node reports it to the
//! replicated state, at the latest before it reports the count of the use. For a complete answer,
//! call [`RegionServer::gather_uses`] first, and then read the last use.

use std::sync::Weak;
use std::time::Duration;

use keystead_api::Error;
use keystead_state_machine::limits::{KEY_USES_PER_COMMAND, MAX_KEY_USE_SKEW_MS};
use keystead_state_machine::proto::{self, command};
use keystead_state_machine::{IdentityUse, Key, KeyUse, UsageCounts, View};
use keystead_types::{CryptographicOperation, RequestId, UnixMillis};

use crate::region::RegionServer;
use crate::use_source::{UseGaps, UsesOf};

/// Leaves room for other commands between the parts of a large report.
const PART_INTERVAL: Duration = Duration::from_millis(10);

/// The last use of a key. If only the counts know it, it has whole seconds and no ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastKeyUse {
    pub at: UnixMillis,
    /// `None` if the counts had no room for the name.
    pub operation: Option<CryptographicOperation>,
    pub request_id: Option<RequestId>,
    pub event_id: Option<RequestId>,
}

impl From<KeyUse> for LastKeyUse {
    fn from(known: KeyUse) -> Self {
        Self {
            at: known.at,
            operation: Some(known.operation),
            request_id: Some(known.request_id),
            event_id: Some(known.event_id),
        }
    }
}

impl RegionServer {
    /// Fetches the uses that members have not reported yet. Returns what may still be missing.
    pub async fn gather_uses(&self, wanted: UsesOf) -> UseGaps {
        match self.use_source.get().and_then(Weak::upgrade) {
            Some(source) => source.gather(wanted).await,
            None => UseGaps::default(),
        }
    }

    /// Returns the last use of a key that this node knows.
    pub fn last_use(&self, key: &Key) -> Option<LastKeyUse> {
        // A report moves a use from the tracker to the state, so they are read in this order.
        let noted = self.key_uses.latest_use(&key.id);
        let view = self.view();
        let reported = view.last_use(&key.id).copied();
        let exact = reported.into_iter().chain(noted).max_by_key(|known| known.at);
        let after = exact.map_or(UnixMillis(0), |known| known.at);
        counted_use(&view, key, after).or(exact.map(LastKeyUse::from))
    }

    /// Returns the last use that this node knows of the access key or role with this id.
    pub fn last_identity_use(&self, id: &str) -> Option<IdentityUse> {
        let noted = self.identity_uses.latest_use(&id.into());
        let reported = self.view().last_identity_use(id).cloned();
        reported.into_iter().chain(noted).max_by_key(|known| known.used_at)
    }

    /// Writes uses to the replicated state, in as many commands as they need.
    pub async fn report_uses(
        &self,
        mut keys: &[KeyUse],
        mut identities: &[IdentityUse],
    ) -> Result<(), Error> {
        while !keys.is_empty() || !identities.is_empty() {
            let key_part = take_part(&mut keys);
            let identity_part = take_part(&mut identities);
            let report = proto::RecordKeyUses {
                uses: key_part.iter().map(KeyUse::to_record).collect(),
                identities: identity_part.iter().map(IdentityUse::to_record).collect(),
                ahead_ms: MAX_KEY_USE_SKEW_MS,
            };
            // A report within an operator's call must not carry the record of that call.
            let command = self.system_command(command::Operation::RecordKeyUses(report))?;
            self.propose_recorded(command, None).await?;
            self.key_uses.remove_reported(key_part);
            self.identity_uses.remove_reported(identity_part);
            if !keys.is_empty() || !identities.is_empty() {
                tokio::time::sleep(PART_INTERVAL).await;
            }
        }
        Ok(())
    }
}

fn take_part<'a, U>(uses: &mut &'a [U]) -> &'a [U] {
    let (part, rest) = uses.split_at(uses.len().min(KEY_USES_PER_COMMAND));
    *uses = rest;
    part
}

/// Returns the last successful call in the counts, if it is later than `after`. A node of release
/// 0.4.0 reports counts before last uses, and loses the last uses when it is killed.
fn counted_use(view: &View, key: &Key, after: UnixMillis) -> Option<LastKeyUse> {
    let counts = view.audit().usage();
    let name = format!("{}/{}", key.account, key.id);
    let first_period = after.seconds() / UsageCounts::PERIOD_SECONDS;
    let periods = counts.periods().filter(|period| *period >= first_period);
    let rows = periods.flat_map(|period| counts.of_key(&name, period));
    let uses = rows.filter_map(|row| {
        let caller = row.caller.filter(|caller| caller.error.is_empty())?;
        Some(LastKeyUse {
            at: UnixMillis(row.days.last()?.last.saturating_mul(1000)),
            operation: caller.operation.parse().ok(),
            request_id: None,
            event_id: None,
        })
    });
    // A reset of the clock leaves the counts of the wrong time.
    let latest = view.clock().plus(MAX_KEY_USE_SKEW_MS);
    uses.filter(|counted| counted.at > after && counted.at <= latest)
        .max_by_key(|counted| counted.at)
}
