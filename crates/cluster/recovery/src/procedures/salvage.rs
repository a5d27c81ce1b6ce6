//! Finds the keys that other histories have, and adds them to a cluster that serves.

use anyhow::{Context, Result, bail};
use keystead_state_machine::salvage::Loss;
use keystead_state_machine::{StoredKeys, View};
use keystead_types::KeyId;

use super::environment::{Operator, ServingCluster};
use crate::history::History;
use crate::survey::Survey;

/// The keys that the operator wants.
#[derive(Debug, Clone, Copy)]
pub struct Selection<'a> {
    /// `--all`
    pub takes_all: bool,
    /// `--key`
    pub keys: &'a [KeyId],
}

impl Selection<'_> {
    pub fn includes(self, loss: &Loss) -> bool {
        let is_named = self.keys.contains(&loss.key.id) && loss.obstacle.is_none();
        is_named || (self.takes_all && loss.is_added_by_default())
    }

    /// Returns the losses of each history. Its stored keys may conflict with those that an earlier one adds.
    pub fn find_losses(self, ours: &View, others: &[&History]) -> Vec<Vec<Loss>> {
        let mut expected = ours.stored_keys().clone();
        let mut losses_by_history = Vec::new();
        for other in others {
            let losses = ours.losses_after(&expected, other.view());
            for loss in losses.iter().filter(|loss| self.includes(loss)) {
                ours.expect_salvage(&mut expected, other.view(), loss);
            }
            losses_by_history.push(losses);
        }
        losses_by_history
    }

    /// Returns the selected losses. Fails if a named key cannot be added.
    pub fn choose(self, losses: &[Loss]) -> Result<Vec<&Loss>> {
        for id in self.keys {
            match losses.iter().find(|loss| loss.key.id == *id).map(|loss| loss.obstacle) {
                None => {
                    bail!("the source has nothing of key {id} that is missing; nothing was changed")
                }
                Some(Some(why)) => bail!("key {id} cannot be added: {why}; nothing was changed"),
                Some(None) => {}
            }
        }
        Ok(losses.iter().filter(|loss| self.includes(loss)).collect())
    }
}

/// Returns the histories of this cluster that the operator's source has. An archive may have several.
pub fn named_histories<'s>(survey: &'s Survey, own: &History) -> Result<Vec<&'s History>> {
    let cluster = own.view().cluster_id().context("this node has no state")?;
    let named = survey.histories.iter().filter(|history| history.is_named());
    let found =
        Vec::from_iter(named.filter(|history| history.view().cluster_id() == Some(cluster)));
    if !found.is_empty() {
        return Ok(found);
    }
    if let Some(other) = survey.clusters_in_question().into_iter().find(|other| *other != cluster) {
        bail!("the source is of cluster {other}, and this is cluster {cluster}");
    }
    match survey.unread.iter().find(|unread| unread.is_named) {
        Some(unread) => bail!("{unread}"),
        None => bail!("the source has no state that can be read"),
    }
}

/// Warns of the stored keys of `other` that clients do not get from `ours`, even after a salvage.
pub fn warn_of_stored_keys(ours: &View, other: &View, operator: &impl Operator) {
    for conflict in ours.stored_key_conflicts(other) {
        operator.notify(&format!("warning: {conflict}."));
    }
}

/// Adds keys of another history to the cluster that serves. `expected` begins as its stored keys.
pub async fn add_keys(
    cluster: &mut impl ServingCluster,
    own: &History,
    expected: &mut StoredKeys,
    other: &History,
    losses: &[&Loss],
) -> Result<()> {
    let commands =
        losses.iter().map(|loss| own.state.salvage_commands(expected, &other.state, &loss.key));
    let commands: Vec<_> = commands.collect::<Result<_, _>>()?;
    let source = &other.sources[0].location;
    for (added, (loss, commands_of_key)) in losses.iter().zip(commands).enumerate() {
        for command in commands_of_key {
            cluster.salvage_key(own, command, source).await.with_context(|| {
                format!(
                    "add key {}, after {added} others; repeat the command to go on",
                    loss.key.id
                )
            })?;
        }
    }
    Ok(())
}
