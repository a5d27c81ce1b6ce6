//! Changes which key material waits for the archive.

use std::sync::Arc;

use prost::Message;

use super::Transition;
use crate::model::{Key, Material};
use crate::proto::StrictArchiveRecord;
use crate::rows;
use crate::strict_archive::UnarchivedMaterial;

impl Transition<'_> {
    pub(crate) fn put_strict_archive(&mut self, record: StrictArchiveRecord) {
        let old = self.view.strict_archive.record.take().map(|old| old.encode_to_vec());
        if record.members.is_empty() {
            return self.delete_row(rows::strict_archive(), old);
        }
        self.put_row(rows::strict_archive(), old, record.encode_to_vec());
        self.view.strict_archive.record = Some(Arc::new(record));
    }

    /// Every change of a key passes here, so no command can add material that does not wait.
    /// Imported material waits again when a rotation makes it a permanent part of its key.
    pub(super) fn withhold_new_material(&mut self, old: Option<&Key>, new: &Key) {
        if !self.view.strict_archive.is_on() {
            return;
        }
        let old = old.map_or(&[][..], |key| &key.materials);
        let is_known = |place: usize, one: &Material| {
            // Most key material keeps its place, so a key with many versions needs no search.
            old.get(place).into_iter().chain(old).any(|known| {
                known.id == one.id
                    && known.is_present()
                    && (known.is_permanent() || !one.is_permanent())
            })
        };
        let (index, since) = (self.index(), self.view.clock);
        let placed = new.materials.iter().enumerate();
        for (_, one) in placed.filter(|(place, one)| one.is_present() && !is_known(*place, one)) {
            self.put_unarchived(UnarchivedMaterial { key: new.id, material: one.id, index, since });
        }
    }

    pub(crate) fn put_unarchived(&mut self, one: UnarchivedMaterial) {
        let old = self.view.strict_archive.unarchived.get(&(one.key, one.material));
        let old = old.map(|old| old.to_record().encode_to_vec());
        let row = rows::unarchived_material(&one.key, &one.material);
        self.put_row(row, old, one.to_record().encode_to_vec());
        self.view.strict_archive.unarchived.insert_mut((one.key, one.material), one);
    }

    pub(crate) fn release_material_through(&mut self, index: u64) {
        self.release_stored_keys_through(index);
        let before = self.view.strict_archive.clone();
        for one in before.unarchived().filter(|one| one.index <= index) {
            let row = rows::unarchived_material(&one.key, &one.material);
            self.delete_row(row, Some(one.to_record().encode_to_vec()));
            self.view.strict_archive.unarchived.remove_mut(&(one.key, one.material));
        }
    }
}
