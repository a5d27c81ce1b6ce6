//! Restores the store as it is at some moment, and compares that with what clients were told.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_backups::archive::{ArchiveFolder, ArchiveId, ArchiveReader, ReadOptions};
use keystead_state_machine::View;
use keystead_types::{Incarnation, KeyId, MaterialId};
use tokio::time::Instant;

use super::store::Store;
use crate::sim::world::World;

const PROMISED_DELAY: Duration = Duration::from_secs(2);

pub(super) struct Judge {
    world: Arc<World>,
    store: Store,
    pub is_strict: bool,
    /// Since when the store has been up, and a majority has been running.
    pub calm_since: Cell<Option<Instant>>,
    acknowledged: RefCell<Vec<(Instant, u64)>>,
    used: RefCell<BTreeSet<(KeyId, MaterialId)>>,
}

impl Judge {
    pub(super) fn new(world: Arc<World>, store: Store, is_strict: bool) -> Self {
        let (calm_since, acknowledged, used) = Default::default();
        Self { world, store, is_strict, calm_since, acknowledged, used }
    }

    pub(super) fn note_acknowledged(&self, index: u64) {
        self.acknowledged.borrow_mut().push((Instant::now(), index));
    }

    pub(super) fn has_served(&self, key: KeyId) -> bool {
        self.used.borrow().iter().any(|(used, _)| *used == key)
    }

    /// The worst moment to lose the site is that of the first use.
    pub(super) async fn note_use(&self, key: KeyId, material: MaterialId) -> Result<()> {
        let is_first = self.used.borrow_mut().insert((key, material));
        if is_first && self.is_strict {
            self.world.increment_counter("first uses of material");
            self.lose_site().await?;
        }
        Ok(())
    }

    /// Returns the state that a restore gives now.
    pub(super) async fn lose_site(&self) -> Result<View> {
        self.world.increment_counter("restores");
        let (cluster, store) = (&self.world.cluster, self.store.frozen());
        ensure!(store.lock().overwritten.is_none(), "an object was overwritten");
        let id = ArchiveId {
            region: cluster.region.clone(),
            cluster: cluster.cluster_id,
            incarnation: Incarnation::FIRST,
        };
        let reader =
            ArchiveReader::open(ArchiveFolder::new(store.storage(), format!("{id}/"), id)).await?;
        let replayed = reader.restore(&cluster.keyring, ReadOptions::default()).await?.replayed;
        ensure!(replayed.findings.is_empty(), "the archive is damaged: {:?}", replayed.findings);
        if !replayed.gaps.is_empty() {
            self.world.increment_counter("restores over a gap");
        }
        let view = replayed.end.context("the archive has no base")?;
        for (key, material) in self.used.borrow().iter().filter(|_| self.is_strict) {
            let has_it =
                view.key(key).is_some_and(|key| key.materials.iter().any(|it| it.id == *material));
            ensure!(has_it, "material served before the archive had it: key {key}");
        }
        for (at, index) in
            self.acknowledged.borrow().iter().filter(|(_, it)| *it > view.applied_index())
        {
            let waited =
                self.calm_since.get().map(|since| since.max(*at).elapsed()).unwrap_or_default();
            ensure!(waited <= PROMISED_DELAY, "the archive lacks entry {index} after {waited:?}");
        }
        Ok(view)
    }
}
