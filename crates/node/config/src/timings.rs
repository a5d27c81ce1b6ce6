//! The settings for Raft's heartbeats and elections.

use std::time::Duration;

use anyhow::{Result, ensure};
use keystead_raft::Timings;

use crate::read::SettingsReader;
use crate::settings;

const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(10);
/// A leader takes a member for dead after three seconds without an answer.
const MAX_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
const MAX_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// With fewer, one late heartbeat would end the leader's lease.
const MIN_HEARTBEATS_PER_TIMEOUT: u32 = 4;

pub(crate) fn read_timings(read: &SettingsReader) -> Result<Timings> {
    let heartbeat = read.duration(settings::CLUSTER_HEARTBEAT_INTERVAL)?;
    let election = read.duration(settings::CLUSTER_ELECTION_TIMEOUT)?;
    ensure!(
        (MIN_HEARTBEAT_INTERVAL..=MAX_HEARTBEAT_INTERVAL).contains(&heartbeat),
        "cluster.heartbeat_interval must be between {MIN_HEARTBEAT_INTERVAL:?} and \
         {MAX_HEARTBEAT_INTERVAL:?}"
    );
    ensure!(
        election <= MAX_ELECTION_TIMEOUT,
        "cluster.election_timeout must be at most {MAX_ELECTION_TIMEOUT:?}"
    );
    ensure!(
        election >= MIN_HEARTBEATS_PER_TIMEOUT * heartbeat,
        "cluster.election_timeout ({}ms) must be at least {MIN_HEARTBEATS_PER_TIMEOUT} times \
         cluster.heartbeat_interval ({}ms)",
        election.as_millis(),
        heartbeat.as_millis()
    );
    Ok(Timings::new(heartbeat, election))
}
