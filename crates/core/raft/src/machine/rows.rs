//! Reads and writes the column `state`. It holds the View's rows, which are encrypted, and the
//! applied position: the last applied log id and the membership.

use std::collections::BTreeMap;
use std::io;

use keystead_state_machine::{ROW_BUNDLES_VERSION, RowChange, View};

use super::{AppliedPosition, bundles};
use crate::codec::Codec;
use crate::proto_codec::ProtoCodec;
use crate::traits::{Batch, Column, Store};
use crate::types::{LogId, StoredMembership};

const LAST_APPLIED_ROW_KEY: [u8; 1] = [0x01];

const MEMBERSHIP_ROW_KEY: [u8; 1] = [0x02];

/// How many bytes of rows are written at a time.
const BATCH_BYTES: usize = 4 << 20;

/// Changed rows in plaintext. Only the last change of each row is kept.
#[derive(Default)]
pub(super) struct PendingRowChanges {
    rows: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    bytes: usize,
}

impl PendingRowChanges {
    pub(super) fn extend(&mut self, changes: impl IntoIterator<Item = RowChange>) {
        for change in changes {
            let value_bytes = |value: &Option<Vec<u8>>| value.as_ref().map_or(0, Vec::len);
            self.bytes += change.key.len() + value_bytes(&change.value);
            let key_bytes = change.key.len();
            if let Some(overtaken) = self.rows.insert(change.key, change.value) {
                self.bytes -= key_bytes + value_bytes(&overtaken);
            }
        }
    }

    pub(super) fn size_in_bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the changes to a batch for `store`. `cluster_version` is that of the state after them.
    pub(super) fn write_to(
        self,
        batch: &mut Batch,
        store: &dyn Store,
        codec: &Codec,
        cluster_version: u32,
    ) -> io::Result<()> {
        let changes = self.rows.into_iter().map(|(key, value)| RowChange { key, value });
        let changes = if cluster_version >= ROW_BUNDLES_VERSION {
            bundles::to_stored_changes(changes, store, codec)?
        } else {
            changes.collect()
        };
        for RowChange { key, value } in changes {
            match value {
                Some(value) => put_row(batch, codec, key, &value)?,
                None => batch.delete(Column::State, key),
            }
        }
        Ok(())
    }
}

pub(super) fn put_row(
    batch: &mut Batch,
    codec: &Codec,
    key: Vec<u8>,
    value: &[u8],
) -> io::Result<()> {
    let sealed = codec.encrypt_row(&key, value)?;
    batch.put(Column::State, key, sealed);
    Ok(())
}

/// Writes all rows of a View, in batches of about `BATCH_BYTES`.
pub(super) fn put_all(store: &dyn Store, codec: &Codec, view: &View) -> io::Result<()> {
    let mut batch = Batch::default();
    for (key, value) in view.rows() {
        put_row(&mut batch, codec, key, &value)?;
        if batch.size_in_bytes() >= BATCH_BYTES {
            store.write(std::mem::take(&mut batch))?;
        }
    }
    store.write(batch)
}

pub(super) fn write_position(batch: &mut Batch, position: &AppliedPosition) {
    match &position.last_log_id {
        Some(log_id) => batch.put(Column::State, LAST_APPLIED_ROW_KEY, log_id.encode()),
        None => batch.delete(Column::State, LAST_APPLIED_ROW_KEY),
    }
    batch.put(Column::State, MEMBERSHIP_ROW_KEY, position.membership.encode());
}

/// Removes all rows, including the last applied log id and the membership.
pub(super) fn wipe(batch: &mut Batch) {
    batch.delete_range(Column::State, [0x00], [0xff]);
}

pub(super) fn read_position(store: &dyn Store) -> io::Result<AppliedPosition> {
    let membership = store
        .get(Column::State, &MEMBERSHIP_ROW_KEY)?
        .map(|bytes| StoredMembership::decode(bytes, "membership"))
        .transpose()?
        .unwrap_or_default();
    Ok(AppliedPosition { last_log_id: last_applied(store)?, membership })
}

/// The last entry that the stored state includes.
pub(super) fn last_applied(store: &dyn Store) -> io::Result<Option<LogId>> {
    let found = store.get(Column::State, &LAST_APPLIED_ROW_KEY)?;
    found.map(|bytes| LogId::decode(bytes, "last applied log id")).transpose()
}

#[cfg(test)]
mod tests {
    use keystead_crypto::keyring::{Keyring, RootKey};
    use keystead_types::ClusterId;

    use super::*;
    use crate::store::MemStore;

    fn codec() -> Codec {
        let keyring = Keyring::new(&RootKey::generate().unwrap()).unwrap();
        Codec::new(keyring.into(), ClusterId::new([7; 16]))
    }

    #[test]
    fn only_the_last_change_of_a_row_is_written() {
        let (codec, mut changes) = (codec(), PendingRowChanges::default());
        let change = |key: u8, value: Option<usize>| RowChange {
            key: vec![key],
            value: value.map(|length| vec![key; length]),
        };
        for length in 0..100 {
            changes.extend(vec![change(1, Some(length)), change(2, Some(length))]);
        }
        changes.extend(vec![change(2, None), change(3, None), change(3, Some(10))]);
        assert_eq!(changes.size_in_bytes(), (1 + 99) + 1 + (1 + 10));

        let (store, mut batch) = (MemStore::new(), Batch::default());
        changes.write_to(&mut batch, &store, &codec, ROW_BUNDLES_VERSION).unwrap();
        assert_eq!(batch.operations().len(), 3);
        store.write(batch).unwrap();
        let lengths: Vec<_> = [1, 2, 3]
            .map(|key| store.get(Column::State, &[key]).unwrap())
            .into_iter()
            .map(|sealed| sealed.map(|sealed| sealed.len()))
            .collect();
        assert_eq!(lengths[0].unwrap() - lengths[2].unwrap(), 99 - 10);
        assert_eq!(lengths[1], None);
    }
}
