//! How a request learns of uses that are not in the replicated state yet. The audit trail of the
//! cluster, which is a layer above this crate, implements [`UseSource`].

use std::sync::Arc;

use futures::future::BoxFuture;
use keystead_types::UnixMillis;
use serde::{Deserialize, Serialize};

pub trait UseSource: Send + Sync {
    /// Copies the unreported uses of all members into the trackers of this node.
    fn gather(self: Arc<Self>, wanted: UsesOf) -> BoxFuture<'static, UseGaps>;
}

/// Whose uses are wanted. Members send this to each other.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum UsesOf {
    /// The KMS keys with these ids.
    Keys(Vec<String>),
    /// The access key with this id, or the role with this unique id.
    Identity(String),
    AllIdentities,
}

/// A period in which uses may have happened that no reachable member knows.
#[derive(Debug, Clone)]
pub struct UseGap {
    /// The greatest time stands for an open end.
    pub until: UnixMillis,
    pub description: String,
}

#[derive(Debug, Clone, Default)]
pub struct UseGaps(pub Vec<UseGap>);

impl UseGaps {
    /// Returns the gaps that may hide a use after `time`: the last known use, or else the creation.
    pub fn after(&self, time: UnixMillis) -> Self {
        Self(self.0.iter().filter(|gap| gap.until > time).cloned().collect())
    }

    /// Returns the time from which no use is missing, if there are gaps.
    pub fn end(&self) -> Option<UnixMillis> {
        self.0.iter().map(|gap| gap.until).max()
    }

    pub fn descriptions(&self) -> Vec<String> {
        self.0.iter().map(|gap| gap.description.clone()).collect()
    }

    /// Returns a warning for an audit record, which names the latest gap.
    pub fn audit_warning(&self) -> Option<String> {
        let latest = self.0.iter().max_by_key(|gap| gap.until)?;
        Some(format!("Uses may be missing: {}.", latest.description))
    }
}
