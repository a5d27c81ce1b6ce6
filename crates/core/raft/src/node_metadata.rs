//! The unencrypted metadata of a data directory, which is needed before anything is decrypted.

use std::io;

use keystead_crypto::seal::WrappedRootKey;
use keystead_types::{ClusterId, Incarnation, NodeId, Region};
use prost::Message;

use crate::advice::RECOVERY_ADVICE;
use crate::peer::ClusterIdentity;
use crate::traits::{Batch, Column, Store};

/// The newest data directory layout that this version can read, and the one that it writes.
pub const FORMAT_VERSION: u32 = 1;

/// The key of the node's identity in the column `raft_meta`.
const IDENTITY_ROW_KEY: [u8; 1] = [0x01];

/// The key of the row in `raft_meta` that has the root key, wrapped by each seal. The row is apart
/// from the write-once identity, so that it can be rewritten when a seal is removed.
const WRAPPED_ROOTS_ROW_KEY: [u8; 1] = [0x06];

/// The first bytes of the identity row. They tell another program's database from a newer format.
const MAGIC: [u8; 4] = *b"KSTD";

/// The identity of a node and how its root key is sealed. The identity is written once: a node that
/// lost its disk comes back under a new id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeMetadata {
    pub cluster_id: ClusterId,
    /// Chosen at random.
    pub node_id: NodeId,
    pub region: Region,
    /// The root key, wrapped by each seal.
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    pub incarnation: Incarnation,
}

#[derive(Debug, thiserror::Error)]
pub enum NodeMetadataError {
    #[error(
        "the data directory has format {found}, but this version supports formats up to \
        {FORMAT_VERSION}: use the keystead version that wrote it, or a newer one"
    )]
    TooNew { found: u32 },
    #[error(
        "the data directory has no valid format file ({0}): it is damaged or does not belong to \
        keystead. {RECOVERY_ADVICE}"
    )]
    Damaged(String),
    #[error("the data directory already belongs to node {node_id} of cluster {cluster_id}")]
    AlreadyInitialised { node_id: NodeId, cluster_id: ClusterId },
    #[error("cannot read or write the data directory")]
    Io(#[from] io::Error),
}

impl NodeMetadata {
    pub fn cluster_identity(&self) -> ClusterIdentity {
        ClusterIdentity { cluster: self.cluster_id, incarnation: self.incarnation }
    }

    /// Reads the metadata. Returns `None` if the store has none yet.
    pub fn read(store: &dyn Store) -> Result<Option<Self>, NodeMetadataError> {
        let Some(bytes) = store.get(Column::RaftMeta, &IDENTITY_ROW_KEY)? else { return Ok(None) };
        let damaged = |why: &str| NodeMetadataError::Damaged(why.to_owned());
        let rest = bytes.strip_prefix(&MAGIC).ok_or_else(|| damaged("its mark is missing"))?;
        let (version, message) =
            rest.split_first_chunk::<4>().ok_or_else(|| damaged("it is cut short"))?;
        let found = u32::from_be_bytes(*version);
        if found > FORMAT_VERSION {
            return Err(NodeMetadataError::TooNew { found });
        }
        let form =
            NodeMetadataProto::decode(message).map_err(|error| damaged(&error.to_string()))?;
        let roots = store.get(Column::RaftMeta, &WRAPPED_ROOTS_ROW_KEY)?.unwrap_or_default();
        let roots =
            WrappedRootsProto::decode(&roots[..]).map_err(|error| damaged(&error.to_string()))?;
        form.into_metadata(roots).map(Some).ok_or_else(|| damaged("a field is out of range"))
    }

    /// Writes the metadata of a new data directory, and syncs it to disk.
    ///
    /// # Errors
    /// See [`NodeMetadataError`]. Existing metadata is never overwritten.
    pub fn write(&self, store: &dyn Store) -> Result<(), NodeMetadataError> {
        if let Some(existing) = Self::read(store)? {
            let Self { node_id, cluster_id, .. } = existing;
            return Err(NodeMetadataError::AlreadyInitialised { node_id, cluster_id });
        }
        Ok(self.overwrite(store)?)
    }

    fn overwrite(&self, store: &dyn Store) -> io::Result<()> {
        let message = NodeMetadataProto::from_metadata(self).encode_to_vec();
        let value = [&MAGIC[..], &FORMAT_VERSION.to_be_bytes(), &message].concat();
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, IDENTITY_ROW_KEY, value);
        put_wrapped_roots(&mut batch, &self.wrapped_root_keys);
        store.write(batch)?;
        store.sync()
    }
}

/// Stores the wrapped root keys with which the node can be unsealed from now on.
pub(crate) fn put_wrapped_roots(batch: &mut Batch, roots: &[WrappedRootKey]) {
    let roots = roots.iter().map(Into::into).collect();
    batch.put(
        Column::RaftMeta,
        WRAPPED_ROOTS_ROW_KEY,
        WrappedRootsProto { wrapped_root_keys: roots }.encode_to_vec(),
    );
}

#[derive(Clone, PartialEq, Eq, Message)]
struct WrappedRootsProto {
    #[prost(message, repeated, tag = "1")]
    wrapped_root_keys: Vec<WrappedRootProto>,
}

#[derive(Clone, PartialEq, Eq, Message)]
struct NodeMetadataProto {
    #[prost(bytes = "vec", tag = "1")]
    cluster_id: Vec<u8>,
    #[prost(fixed64, tag = "2")]
    node_id: u64,
    #[prost(string, tag = "3")]
    region: String,
    // Tag 4 is reserved: it held the seals.
    #[prost(fixed64, tag = "5")]
    incarnation: u64,
}

/// The stored form of the root key, wrapped by one seal.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct WrappedRootProto {
    #[prost(string, tag = "1")]
    seal_id: String,
    #[prost(bytes = "vec", tag = "2")]
    check_value: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    blob: Vec<u8>,
    #[prost(bytes = "vec", tag = "4")]
    parameters: Vec<u8>,
}

impl From<&WrappedRootKey> for WrappedRootProto {
    fn from(root: &WrappedRootKey) -> Self {
        let WrappedRootKey { seal_id, parameters, check_value, ciphertext: blob } = root.clone();
        Self { seal_id, check_value, blob, parameters }
    }
}

impl From<WrappedRootProto> for WrappedRootKey {
    fn from(form: WrappedRootProto) -> Self {
        let WrappedRootProto { seal_id, check_value, blob, parameters } = form;
        Self { seal_id, parameters, check_value, ciphertext: blob }
    }
}

impl NodeMetadataProto {
    fn from_metadata(format: &NodeMetadata) -> Self {
        Self {
            cluster_id: format.cluster_id.bytes().to_vec(),
            node_id: format.node_id.0,
            region: format.region.as_str().to_owned(),
            incarnation: format.incarnation.0,
        }
    }

    fn into_metadata(self, roots: WrappedRootsProto) -> Option<NodeMetadata> {
        Some(NodeMetadata {
            cluster_id: ClusterId::new(self.cluster_id.try_into().ok()?),
            node_id: NodeId(self.node_id),
            region: self.region.parse().ok()?,
            wrapped_root_keys: roots.wrapped_root_keys.into_iter().map(Into::into).collect(),
            incarnation: Incarnation(self.incarnation),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::MemStore;

    fn sample_metadata() -> NodeMetadata {
        NodeMetadata {
            cluster_id: ClusterId::new([1; 16]),
            node_id: NodeId(u64::MAX - 1),
            region: "eu-central-1".parse().unwrap(),
            wrapped_root_keys: vec![WrappedRootKey {
                seal_id: "file".into(),
                check_value: vec![7; 16],
                ciphertext: vec![1, 2, 3],
                parameters: vec![4],
            }],
            incarnation: Incarnation(6),
        }
    }

    fn put_raw_metadata(store: &MemStore, value: Vec<u8>) {
        let mut batch = Batch::default();
        batch.put(Column::RaftMeta, IDENTITY_ROW_KEY, value);
        store.write(batch).unwrap();
    }

    #[test]
    fn metadata_cannot_be_overwritten() {
        let store = MemStore::new();
        assert_eq!(NodeMetadata::read(&store).unwrap(), None);
        sample_metadata().write(&store).unwrap();
        assert_eq!(NodeMetadata::read(&store).unwrap(), Some(sample_metadata()));
        let again = NodeMetadata { node_id: NodeId(5), ..sample_metadata() }.write(&store);
        assert!(matches!(again, Err(NodeMetadataError::AlreadyInitialised { .. })));
        assert_eq!(NodeMetadata::read(&store).unwrap(), Some(sample_metadata()));
    }

    #[test]
    fn read_returns_the_updated_sealed_roots() {
        let store = MemStore::new();
        sample_metadata().write(&store).unwrap();
        let later = WrappedRootKey {
            seal_id: "shares-1".into(),
            ..sample_metadata().wrapped_root_keys[0].clone()
        };
        let mut batch = Batch::default();
        put_wrapped_roots(&mut batch, std::slice::from_ref(&later));
        store.write(batch).unwrap();
        let found = NodeMetadata::read(&store).unwrap().unwrap();
        assert_eq!(found, NodeMetadata { wrapped_root_keys: vec![later], ..sample_metadata() });
    }

    #[test]
    fn newer_and_foreign_formats_are_rejected() {
        let store = MemStore::new();
        put_raw_metadata(&store, [&MAGIC[..], &2u32.to_be_bytes(), b"whatever comes"].concat());
        assert!(matches!(NodeMetadata::read(&store), Err(NodeMetadataError::TooNew { found: 2 })));
        for bytes in [&b""[..], b"KST", b"KSTD", b"KSTD\0\0\0\x01\xff", b"OTHER\0\0\0\x01"] {
            put_raw_metadata(&store, bytes.to_vec());
            assert!(
                matches!(NodeMetadata::read(&store), Err(NodeMetadataError::Damaged(_))),
                "{bytes:?}"
            );
        }
    }
}
