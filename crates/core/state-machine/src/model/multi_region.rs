//! Methods of [`Key`] for multi-Region keys.

use keystead_types::{KeyState, MaterialId, UnixMillis};

use crate::model::{Key, MaterialState, MultiRegion};

impl Key {
    /// Returns the multi-Region configuration, if this key is a primary.
    pub fn as_primary(&self) -> Option<&MultiRegion> {
        self.multi_region.as_deref().filter(|related| related.offer_revision.is_none())
    }

    /// Returns the multi-Region configuration, if this key is a replica.
    pub fn as_replica(&self) -> Option<&MultiRegion> {
        self.multi_region.as_deref().filter(|related| related.offer_revision.is_some())
    }

    /// Moves from `Updating` to `Enabled`, or to `PendingImport` if imported material has expired.
    pub(crate) fn leave_updating_state(&mut self) {
        if self.state == KeyState::Updating {
            self.state =
                if self.has_all_material() { KeyState::Enabled } else { KeyState::PendingImport };
        }
    }

    /// Starts or suspends the waiting period before deletion. A primary's waiting period runs only
    /// while the primary has no replicas. For any other key, it starts at once.
    pub(crate) fn update_deletion_state(&mut self, clock: UnixMillis) {
        let waits = self.as_primary().is_some_and(|primary| !primary.replicas.is_empty());
        match (self.state, self.deletion_at) {
            (KeyState::PendingReplicaDeletion, _) if !waits => {
                let window = u64::from(self.pending_window_days) * UnixMillis::DAY_MS;
                self.state = KeyState::PendingDeletion;
                (self.deletion_at, self.pending_window_days) = (Some(clock.plus(window)), 0);
            }
            (KeyState::PendingDeletion, Some(deletion_at)) if waits => {
                let days =
                    deletion_at.0.saturating_sub(clock.0).div_ceil(UnixMillis::DAY_MS).max(1);
                self.state = KeyState::PendingReplicaDeletion;
                self.pending_window_days = u32::try_from(days).unwrap_or(u32::MAX);
                self.deletion_at = None;
            }
            _ => {}
        }
    }

    /// Returns whether this key is a primary that has asked a replica to become the primary.
    pub(crate) fn awaits_successor(&self) -> bool {
        self.as_primary().is_some_and(|primary| primary.successor.is_some())
    }

    /// Returns the id of the key material that is pending rotation, if this Region has imported it.
    pub(crate) fn imported_pending_material_id(&self) -> Option<MaterialId> {
        self.pending_material().filter(|pending| pending.is_present()).map(|pending| pending.id)
    }

    /// Returns whether some replica still lacks the newest key material.
    pub fn has_propagating_material(&self) -> bool {
        self.materials.iter().any(|material| material.state == MaterialState::Propagating)
    }

    /// Ends the state `Updating` of a new primary, once the old primary has become a replica.
    pub(crate) fn finish_promotion(&mut self) {
        let Some(related) = self.as_primary().filter(|primary| primary.successor.is_none()) else {
            return;
        };
        let epoch = related.revision.epoch;
        let waits = related.replicas.iter().any(|replica| {
            let is_predecessor =
                (replica.offer_revision.epoch, replica.offer_revision.number) == (epoch, 1);
            is_predecessor && replica.known_revision.is_none_or(|holds| holds.epoch < epoch)
        });
        if !waits {
            self.leave_updating_state();
        }
    }
}
