//! Raft's timings, and the configuration of openraft that follows from them.

use std::time::Duration;

use keystead_types::ClusterId;
use openraft::{Config, ConfigError, SnapshotPolicy};

/// Raft's timings and sizes.
///
/// Each heartbeat gives the leader a lease of `election_timeout_max`. When that has ended, a follower
/// waits for a random time between the two election timeouts, and then stands for election.
/// `crate::election::election_grace` gives that election more time if it needs it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Timings {
    pub heartbeat_interval: Duration,
    pub election_timeout_min: Duration,
    pub election_timeout_max: Duration,
    /// The minimum number of entries between two snapshots.
    pub snapshot_threshold: u64,
    /// The next snapshot also waits until the log has grown by one entry for this many rows of
    /// state. A larger state therefore gets fewer snapshots, and a longer log.
    pub snapshot_rows_per_entry: u64,
    /// How many log entries to keep even though a snapshot covers them. A briefly disconnected
    /// peer can then catch up without a snapshot.
    pub trailing_entries: u64,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(100),
            election_timeout_min: Duration::from_millis(200),
            election_timeout_max: Duration::from_millis(400),
            snapshot_threshold: 50_000,
            snapshot_rows_per_entry: 2,
            trailing_entries: 20_000,
        }
    }
}

/// How long sending and installing one snapshot may take.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);
const MIN_CALL_TIMEOUT: Duration = Duration::from_millis(500);

impl Timings {
    /// Returns the timings for the two settings that operators have.
    pub fn new(heartbeat_interval: Duration, election_timeout: Duration) -> Self {
        Self {
            heartbeat_interval,
            election_timeout_min: election_timeout / 2,
            election_timeout_max: election_timeout,
            ..Self::default()
        }
    }

    /// Returns how long a member may take to accept a connection, or to answer a call that needs no disk.
    pub(crate) fn call_timeout(&self) -> Duration {
        self.election_timeout_max.max(MIN_CALL_TIMEOUT)
    }

    /// A leader that has lost its majority sends nothing for this long, so that the nodes it still
    /// reaches can elect another leader. They need the lease plus one election timeout.
    pub(crate) fn quorum_loss_pause(&self) -> Duration {
        2 * self.election_timeout_max
    }

    pub(crate) fn to_raft_config(&self, cluster_id: ClusterId) -> Result<Config, ConfigError> {
        Config {
            cluster_name: cluster_id.to_string(),
            heartbeat_interval: millis(self.heartbeat_interval),
            election_timeout_min: millis(self.election_timeout_min),
            election_timeout_max: millis(self.election_timeout_max),
            install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
            max_payload_entries: 1024,
            max_append_entries: Some(4096),
            // A peer that lags by this many entries or more receives a snapshot instead.
            replication_lag_threshold: self.snapshot_threshold.saturating_mul(2),
            // `crate::snapshot_schedule` triggers the snapshots instead of Openraft.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: self.trailing_entries,
            enable_pre_vote: Some(true),
            // `crate::election::quorum_loss` takes the place of this.
            quorum_loss_probe_interval: None,
            // A restarted leader must be elected again before it leads.
            enable_leader_restore: Some(false),
            allow_log_reversion: None,
            ..Config::default()
        }
        .validate()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
