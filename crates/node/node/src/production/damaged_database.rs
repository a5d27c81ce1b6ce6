//! A member whose database is damaged sets it aside, once its cluster has confirmed that this is safe.
//! The next start then finds an empty data directory, and joins as any new node does.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_background::spawn_blocking;
use keystead_config::Config;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::cluster::{FormerIds, IdEnd, read_member_claim};
use keystead_lifecycle::recovery::{damaged_data, inspect, set_damaged_data_aside};
use keystead_raft::peer::join::{JoinRequestError, JoinSecret};
use keystead_raft::peer::{
    ClaimAnswer, ClaimantId, HealingObstacle, ask_for_confirmation, resolve_addresses,
};
use keystead_raft::{Confirmed, NodeMetadataError, NotConfirmed, OpenError, RocksStore};
use keystead_region::error::RegionError;
use keystead_server::Readiness;
use keystead_types::NodeId;

use crate::remembered_seeds::all_seeds;
use crate::setup::read_join_credential;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// A disk that keeps damaging data needs a person, and must not fill up with copies.
const MAX_SET_ASIDE: usize = 3;

pub(super) struct DamagedDatabase<'a> {
    config: &'a Config,
    seeds: Vec<String>,
    secret: JoinSecret,
    damage: String,
}

impl<'a> DamagedDatabase<'a> {
    /// Returns `None` unless damage has ended the start of a node that may heal, and could join again.
    pub(super) fn behind(error: &anyhow::Error, config: &'a Config) -> Option<Self> {
        let cluster = &config.cluster;
        let seeds = seeds_for_healing(config);
        if seeds.is_empty() || !is_damage(error.downcast_ref::<RegionError>()?) {
            return None;
        }
        // A database that is damaged in part may still say that it has forked or was rolled back.
        if let Ok(Some((_, doubts))) = inspect(&config.data_dir)
            && (doubts.verdict.is_some() || doubts.diverged_at.is_some())
        {
            return None;
        }
        let secret = read_join_credential(cluster.join_secret_file.as_deref()?).ok()?.secret;
        (!secret.is_token()).then(|| Self { config, seeds, secret, damage: format!("{error:#}") })
    }

    /// Returns when the data is aside. The caller must have opened the admin socket, whose lock keeps
    /// `keystead recover` out of the data directory.
    pub(super) async fn set_aside_when_confirmed(&self, readiness: &Readiness) -> Result<()> {
        tracing::error!(error = %self.damage, "the database is damaged; asking the cluster whether this node may join again");
        let claimant = ClaimantId::generate()?;
        let address = self.config.member_addr.context("listen.peers is missing")?;
        let (id, confirmed) = tokio::select! {
            confirmation = self.wait_for_confirmation(claimant, readiness) => confirmation,
            never = claimant.show_at(address) => match never {},
        };
        let end = match confirmed {
            Confirmed::AtRecordedAddress => IdEnd::Replaced,
            Confirmed::Elsewhere => IdEnd::Moved,
        };
        FormerIds::read(&self.config.data_dir).note(id, end).context("note this node's id")?;
        let aside = set_damaged_data_aside(&self.config.data_dir);
        let aside = aside.context("set the damaged database aside")?;
        tracing::warn!(path = %aside.display(), "set the damaged database aside; this node joins under a new id");
        Ok(())
    }

    async fn wait_for_confirmation(
        &self,
        claimant: ClaimantId,
        readiness: &Readiness,
    ) -> (NodeId, Confirmed) {
        let mut former_ids = FormerIds::read(&self.config.data_dir);
        loop {
            let waiting = match self.confirm(claimant, &mut former_ids).await {
                Ok(confirmation) => return confirmation,
                Err(waiting) => waiting,
            };
            if readiness.healing_obstacle().as_ref() != Some(&waiting) {
                tracing::warn!(why = %waiting.1, "this node keeps its damaged database, and waits");
                readiness.set_healing_obstacle(waiting);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// An error has the kind of the obstacle, and a text for the operator.
    async fn confirm(
        &self,
        claimant: ClaimantId,
        former_ids: &mut FormerIds,
    ) -> Result<(NodeId, Confirmed), (HealingObstacle, String)> {
        let Config { name, data_dir, .. } = self.config;
        let claim = read_member_claim(name, data_dir).map_err(|error| {
            (HealingObstacle::Other, format!("read this node's certificate: {error}"))
        })?;
        if former_ids.end_of(claim.node) == Some(IdEnd::Clone) {
            return Err((HealingObstacle::Clone, NotConfirmed::Clone.to_string()));
        }
        ensure_disk_is_sound(data_dir)
            .map_err(|error| (HealingObstacle::FailingDisk, format!("{error:#}")))?;
        let mut refusals = Vec::new();
        let mut gravest = HealingObstacle::NoAnswer;
        for seed in resolve_addresses(&self.seeds).await {
            let answer = ask_for_confirmation(&seed, &self.secret, &claim, claimant).await;
            let (obstacle, why) = match answer {
                Ok(ClaimAnswer::Confirmed(confirmed)) => return Ok((claim.node, confirmed)),
                Ok(ClaimAnswer::Refused { obstacle, why }) => (obstacle, why),
                Err(error) => (obstacle_behind(&error), error.to_string()),
            };
            if obstacle == HealingObstacle::Clone {
                return Err((obstacle, format!("{:#}", note_clone(former_ids, claim.node))));
            }
            gravest = gravest.max(obstacle);
            refusals.push(format!("{seed}: {why}"));
        }
        Err((gravest, format!("no member has confirmed it ({})", refusals.join("; "))))
    }
}

/// Returns the addresses of the other members, or none if this node does not heal.
fn seeds_for_healing(config: &Config) -> Vec<String> {
    if !config.cluster.heals || config.member_addr.is_none() {
        return Vec::new();
    }
    let mut seeds = all_seeds(config);
    seeds.retain(|seed| Some(seed) != config.cluster.advertise.as_ref());
    seeds
}

/// Lets a node that heals find the damage that only a compaction would meet, and that would then stop
/// it after each start. Any other node is of more use while it runs.
pub(super) async fn verify_tables_if_healing(config: &Config) -> Result<()> {
    let database = config.data_dir.join(DATABASE_DIR);
    if seeds_for_healing(config).is_empty() {
        return Ok(());
    }
    match spawn_blocking(move || RocksStore::verify_tables(&database)).await? {
        Err(damage @ OpenError::Damaged { .. }) => Err(RegionError::from(damage).into()),
        // Opening the database reports all other faults.
        _ => Ok(()),
    }
}

fn ensure_disk_is_sound(data_dir: &Path) -> Result<()> {
    let mut earlier = damaged_data(data_dir)?;
    // A power cut may have left a directory without a database.
    earlier.retain(|folder| folder.join(DATABASE_DIR).exists());
    ensure!(
        earlier.len() < MAX_SET_ASIDE,
        "{} already has {MAX_SET_ASIDE} damaged databases, so its disk may be failing",
        data_dir.display()
    );
    Ok(())
}

fn obstacle_behind(error: &JoinRequestError) -> HealingObstacle {
    match error {
        JoinRequestError::NoAnswer(_) => HealingObstacle::NoAnswer,
        JoinRequestError::SecretMismatch => HealingObstacle::WrongJoinSecret,
        JoinRequestError::Refused(_) => HealingObstacle::Unnamed,
    }
}

/// Stores that the members have refused this directory as a copy, and returns that as an error.
pub(super) fn note_clone(former_ids: &mut FormerIds, id: NodeId) -> anyhow::Error {
    match former_ids.note(id, IdEnd::Clone) {
        Ok(()) => NotConfirmed::Clone.into(),
        Err(error) => anyhow::Error::from(error).context(NotConfirmed::Clone),
    }
}

fn is_damage(error: &RegionError) -> bool {
    match error {
        RegionError::Open(OpenError::Damaged { .. })
        | RegionError::Metadata(NodeMetadataError::Damaged(_)) => true,
        RegionError::Metadata(NodeMetadataError::Io(error)) => {
            error.kind() == io::ErrorKind::InvalidData
        }
        RegionError::Start(error) => error.is_damage(),
        _ => false,
    }
}
