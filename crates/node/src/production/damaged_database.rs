//! A member whose database is damaged sets it aside, once its cluster has confirmed that this is safe.
//! The next start then finds an empty data directory, and joins as any new node does.

use std::io;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use keystead_config::Config;
use keystead_lifecycle::boot::DATABASE_DIR;
use keystead_lifecycle::cluster::{FormerIds, IdEnd, read_member_claim};
use keystead_lifecycle::recovery::{damaged_data, inspect, set_damaged_data_aside};
use keystead_raft::peer::join::JoinSecret;
use keystead_raft::peer::{ClaimAnswer, ClaimantId, ask_for_confirmation, resolve_addresses};
use keystead_raft::{Confirmed, NodeMetadataError, NotConfirmed, OpenError};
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
        let mut seeds = all_seeds(config);
        seeds.retain(|seed| Some(seed) != cluster.advertise.as_ref());
        let has_others = config.member_addr.is_some() && !seeds.is_empty();
        if !(cluster.heals && has_others && is_damage(error.downcast_ref::<RegionError>()?)) {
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
            let why = match self.confirm(claimant, &mut former_ids).await {
                Ok(confirmation) => return confirmation,
                Err(obstacle) => format!("{obstacle:#}"),
            };
            if readiness.healing_obstacle().as_ref() != Some(&why) {
                tracing::warn!(%why, "this node keeps its damaged database, and waits");
                readiness.set_healing_obstacle(why);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn confirm(
        &self,
        claimant: ClaimantId,
        former_ids: &mut FormerIds,
    ) -> Result<(NodeId, Confirmed)> {
        let Config { name, data_dir, .. } = self.config;
        let mut earlier = damaged_data(data_dir)?;
        // A power cut may have left a directory without a database.
        earlier.retain(|folder| folder.join(DATABASE_DIR).exists());
        ensure!(
            earlier.len() < MAX_SET_ASIDE,
            "{} already has {MAX_SET_ASIDE} damaged databases, so its disk may be failing",
            data_dir.display()
        );
        let claim = read_member_claim(name, data_dir).context("read this node's certificate")?;
        ensure!(former_ids.end_of(claim.node) != Some(IdEnd::Clone), NotConfirmed::Clone);
        let mut refusals = Vec::new();
        for seed in resolve_addresses(&self.seeds).await {
            match ask_for_confirmation(&seed, &self.secret, &claim, claimant).await {
                Ok(ClaimAnswer::Confirmed(confirmed)) => return Ok((claim.node, confirmed)),
                Ok(ClaimAnswer::Clone) => return Err(note_clone(former_ids, claim.node)),
                Err(error) => refusals.push(format!("{seed}: {error}")),
            }
        }
        bail!("no member has confirmed it ({})", refusals.join("; "))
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
