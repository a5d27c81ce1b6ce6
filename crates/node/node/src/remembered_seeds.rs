//! The addresses of the other members, in a file beside the database. Healing, `keystead recover`
//! and unsealing with a token need them once all machines in `cluster.seeds` have been replaced.
//!
//! They are only hints: the node that answers must prove the join secret or the token.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use keystead_background::{Job, Next, Periodic, TaskHandle, repeat, spawn_blocking};
use keystead_config::Config;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::cluster::has_identity;
use keystead_lifecycle::recovery::{damaged_data, inspect, leftover_data};
use keystead_region::region::RegionServer;

const FILE_NAME: &str = "remembered-seeds";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The file counts only with the addresses that were configured when it was written. So a copy of
/// the data directory that was given other addresses does not call the original cluster.
fn first_line(config: &Config) -> String {
    let own = config.cluster.advertise.as_deref().unwrap_or_default();
    format!("# advertise={own} seeds={}\n", config.cluster.seeds.join(","))
}

/// Returns the remembered addresses, and then the other seeds of the configuration.
pub fn all_seeds(config: &Config) -> Vec<String> {
    let text = std::fs::read_to_string(config.data_dir.join(FILE_NAME)).unwrap_or_default();
    let lines = text.strip_prefix(first_line(config).as_str()).unwrap_or_default().lines();
    let mut seeds = Vec::from_iter(lines.map(str::to_owned));
    for seed in &config.cluster.seeds {
        if !seeds.contains(seed) {
            seeds.push(seed.clone());
        }
    }
    seeds
}

/// Returns the seeds of the configuration in their order, and then the other remembered addresses.
pub(crate) fn configured_first(config: &Config) -> Vec<String> {
    let mut seeds = config.cluster.seeds.clone();
    seeds.extend(all_seeds(config).into_iter().filter(|seed| !config.cluster.seeds.contains(seed)));
    seeds
}

/// Adds the remembered addresses to the seeds of a node that has lost its database or set it aside,
/// or that `keystead recover` has prepared to join.
pub(crate) fn add_after_damage(config: &Config) -> Config {
    let mut extended = config.clone();
    let dir = &config.data_dir;
    let has_healed = damaged_data(dir).is_ok_and(|all| !all.is_empty());
    let has_old_data = leftover_data(dir).is_ok_and(|all| !all.is_empty());
    let has_lost_database = config.cluster.heals
        && !config.cluster.seeds.is_empty()
        && has_identity(dir)
        && !dir.join(DATABASE_DIR).exists();
    if has_healed || has_lost_database || (has_old_data && matches!(inspect(dir), Ok(None))) {
        extended.cluster.seeds = all_seeds(config);
    }
    extended
}

/// Starts the job that keeps the file current. `config` must have only the configured seeds.
pub(crate) fn keep_current(config: &Config, region: Arc<RegionServer>) -> TaskHandle {
    let path = config.data_dir.join(FILE_NAME);
    let saver = SeedSaver { region, path, heading: first_line(config), written: None };
    Job::RememberedSeeds.spawn(saver, repeat)
}

#[derive(Clone)]
struct SeedSaver {
    region: Arc<RegionServer>,
    path: PathBuf,
    heading: String,
    written: Option<String>,
}

impl Periodic for SeedSaver {
    async fn run_once(&mut self) -> Next {
        if let Some(addresses) = other_addresses(&self.region)
            && self.written.as_ref() != Some(&addresses)
        {
            let path = self.path.clone();
            let text = format!("{}{addresses}", self.heading);
            let write = move || keystead_files::atomic::replace(&path, text.as_bytes());
            match spawn_blocking(write).await {
                Ok(Ok(())) => self.written = Some(addresses),
                failure => tracing::debug!(?failure, "the seeds were not saved"),
            }
        }
        Next::After(POLL_INTERVAL)
    }
}

/// Returns one address in each line, or `None` while a new node knows only former members.
fn other_addresses(region: &RegionServer) -> Option<String> {
    let (own, members) = (region.node().id(), region.node().members());
    let others = members.iter().filter(|one| one.id != own);
    let lines = others.flat_map(|one| [one.member.address.as_str(), "\n"]);
    members.iter().any(|one| one.id == own).then(|| lines.collect())
}
