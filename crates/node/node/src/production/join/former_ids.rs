//! Before a data directory without a database gets a new id, this notes the ids that it has had.

use anyhow::{Context, Result, bail};
use futures::future::join_all;
use keystead_config::Config;
use keystead_lifecycle::cluster::{FormerIds, IdEnd, read_member_claim};
use keystead_lifecycle::recovery::leftover_data;
use keystead_raft::MemberClaim;
use keystead_raft::peer::join::JoinSecret;
use keystead_raft::peer::{
    ClaimAnswer, ClaimantId, HealingObstacle, ask_for_confirmation, resolve_addresses,
};

use crate::production::damaged_database::note_clone;

/// Takes the ids from the certificates in the directory, and in the data that was set aside.
///
/// # Errors
/// The directory is a copy of a member that runs. As a new node of the same name, it would take that
/// member's place at its next restart.
pub(super) async fn note_former_ids(config: &Config, secret: &JoinSecret) -> Result<()> {
    let data_dir = &config.data_dir;
    let mut former_ids = FormerIds::read(data_dir);
    let own = read_member_claim(&config.name, data_dir).ok();
    if let Some(claim) = own.as_ref().filter(|_| config.cluster.heals && !secret.is_token()) {
        let is_clone = former_ids.end_of(claim.node) == Some(IdEnd::Clone)
            || is_refused_as_clone(&config.cluster.seeds, secret, claim).await?;
        if is_clone {
            let refusal = note_clone(&mut former_ids, claim.node);
            bail!(
                "{refusal:#}. To let it replace the original, stop that, and move this data directory aside"
            );
        }
    }
    let folders = leftover_data(data_dir).unwrap_or_default();
    let earlier = folders.iter().filter_map(|folder| read_member_claim(&config.name, folder).ok());
    let replaced = earlier.map(|claim| (claim.node, IdEnd::Replaced));
    // The original may be down just now, so the lack of a refusal proves nothing.
    let unconfirmed = own.map(|claim| (claim.node, IdEnd::Moved));
    for (id, end) in replaced.chain(unconfirmed) {
        former_ids.note(id, end).context("note this node's former id")?;
    }
    Ok(())
}

async fn is_refused_as_clone(
    seeds: &[String],
    secret: &JoinSecret,
    claim: &MemberClaim,
) -> Result<bool> {
    // No member confirms a claim without a watermark, so this question leaves no audit record.
    let claim = MemberClaim { watermark: Vec::new(), ..claim.clone() };
    let claimant = ClaimantId::generate()?;
    let seeds = resolve_addresses(seeds).await;
    let asked = seeds.iter().map(|seed| ask_for_confirmation(seed, secret, &claim, claimant));
    Ok(join_all(asked).await.iter().any(|answer| {
        matches!(answer, Ok(ClaimAnswer::Refused { obstacle: HealingObstacle::Clone, .. }))
    }))
}
