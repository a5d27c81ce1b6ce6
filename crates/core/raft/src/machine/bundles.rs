//! Stores the audit records of consecutive changes together in one row: a bundle.
//!
//! Each change adds such a record to the state, and it is removed seconds later. Encrypting a row costs
//! mostly the derivation of its key, so a bundle costs little more than one of its records.
//!
//! The rows whose keys differ only in the last four bits form a group. A group becomes a bundle if all
//! its rows are written at once, which happens only under load. If some of them are deleted, the others
//! become single rows again. Only a node's database has bundles; snapshots and backups do not.

use std::io;

use keystead_state_machine::{RowChange, is_change_record};
use prost::Message;

use crate::codec::Codec;
use crate::traits::{Column, Row, Store};

const ROWS_PER_GROUP: u8 = 16;
/// The key of a bundle is that of its first row, followed by this byte.
const BUNDLE_MARK: u8 = 0xFF;

#[derive(Message)]
struct Bundle {
    /// The values of all rows of the group, in the order of their keys.
    #[prost(bytes = "vec", repeated, tag = "1")]
    values: Vec<Vec<u8>>,
}

/// Turns changes of the state's rows into changes of the stored rows. `changes` must be in the order
/// of their keys, with each key once.
pub(super) fn to_stored_changes(
    changes: impl Iterator<Item = RowChange>,
    store: &dyn Store,
    codec: &Codec,
) -> io::Result<Vec<RowChange>> {
    let (mut stored, mut changes) = (Vec::new(), changes.peekable());
    while let Some(first) = changes.next() {
        let Some(key) = bundle_key(&first.key) else {
            stored.push(first);
            continue;
        };
        let mut group = vec![first];
        while let Some(next) = changes.next_if(|next| bundle_key(&next.key).as_ref() == Some(&key))
        {
            group.push(next);
        }
        let is_whole = group.len() == usize::from(ROWS_PER_GROUP);
        if is_whole && group.iter().all(|change| change.value.is_some()) {
            let values = group.into_iter().filter_map(|change| change.value).collect();
            stored.push(RowChange { key, value: Some(Bundle { values }.encode_to_vec()) });
            continue;
        }
        if is_whole {
            // If the group has a bundle, nothing of that remains, so it need not be read.
            stored.push(RowChange { key, value: None });
        } else if let Some(sealed) = store.get(Column::State, &key)? {
            let mut rest = unpack(&key, &codec.decrypt_row(&key, &sealed)?)?;
            rest.retain(|(key, _)| group.iter().all(|change| change.key != *key));
            stored
                .extend(rest.into_iter().map(|(key, value)| RowChange { key, value: Some(value) }));
            stored.push(RowChange { key, value: None });
        }
        stored.append(&mut group);
    }
    Ok(stored)
}

/// Returns the key of the bundle that may have this row.
fn bundle_key(row: &[u8]) -> Option<Vec<u8>> {
    let (last, start) = row.split_last().filter(|_| is_change_record(row))?;
    Some([start, &[last - last % ROWS_PER_GROUP, BUNDLE_MARK]].concat())
}

pub(super) fn is_bundle(key: &[u8]) -> bool {
    key.strip_suffix(&[BUNDLE_MARK]).is_some_and(is_change_record)
}

/// Returns the rows of a decrypted bundle.
pub(super) fn unpack(key: &[u8], bundle: &[u8]) -> io::Result<Vec<Row>> {
    let malformed = || io::Error::new(io::ErrorKind::InvalidData, "a bundle of rows is malformed");
    let Bundle { values } = Bundle::decode(bundle).map_err(|_| malformed())?;
    let [start @ .., first, BUNDLE_MARK] = key else { return Err(malformed()) };
    if values.len() != usize::from(ROWS_PER_GROUP) {
        return Err(malformed());
    }
    let keys = (*first..=u8::MAX).map(|last| [start, &[last]].concat());
    Ok(keys.zip(values).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that was stopped under load has such rows, so their format is permanent.
    #[test]
    fn a_stored_bundle_opens() {
        let key = b"\x31\0\0\0\0\0\0\x01\xF0\xFF";
        let bundle = Vec::from_iter((0..16).flat_map(|number| [0x0A, 2, b'v', number]));
        let rows = (0..16)
            .map(|number| (vec![0x31, 0, 0, 0, 0, 0, 0, 0x01, 0xF0 + number], vec![b'v', number]));
        assert!(is_bundle(key));
        assert_eq!(unpack(key, &bundle).unwrap(), Vec::from_iter(rows));
        assert!(unpack(key, &bundle[4..]).is_err());
    }
}
