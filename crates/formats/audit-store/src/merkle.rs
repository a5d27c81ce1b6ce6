//! The Merkle tree of RFC 6962, which C2SP's transparency logs use. Each record is a leaf.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::digest::sha256;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

/// RFC 6962 puts this byte before a leaf, so that no leaf has the hash of an inner node.
pub(crate) const LEAF_MARK: u8 = 0;
/// Nearly all records are shorter, so hashing them allocates nothing.
const USUAL_RECORD_BYTES: usize = 2048;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Hash(pub [u8; 32]);

impl From<Hash> for String {
    fn from(hash: Hash) -> Self {
        STANDARD.encode(hash.0)
    }
}

impl TryFrom<String> for Hash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = STANDARD.decode(text).ok().and_then(|bytes| bytes.try_into().ok());
        bytes.map(Self).ok_or("a hash is not 32 bytes in base64")
    }
}

/// The first bytes of a leaf's hash. They locate a difference; the tree proves that there is none.
pub(crate) type Fingerprint = [u8; 4];

impl Hash {
    /// Hashes a record, without its line feed.
    pub fn of_leaf(record: &[u8]) -> Self {
        let mut input = SmallVec::<u8, USUAL_RECORD_BYTES>::with_capacity(1 + record.len());
        input.push(LEAF_MARK);
        input.extend_from_slice_copy(record);
        Self(sha256(&input))
    }

    fn of_children(left: Self, right: Self) -> Self {
        let mut input = [1; 65];
        input[1..33].copy_from_slice(&left.0);
        input[33..].copy_from_slice(&right.0);
        Self(sha256(&input))
    }

    pub fn fingerprint(self) -> Fingerprint {
        std::array::from_fn(|at| self.0[at])
    }
}

/// A tree without its leaves. This is enough to append leaves, and to prove those.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Tree {
    pub size: u64,
    /// The roots of the largest complete subtrees, from left to right: one for each bit of `size`.
    peaks: Vec<Hash>,
}

impl Tree {
    pub fn is_well_formed(&self) -> bool {
        self.size < 1 << 62 && self.peaks.len() == self.size.count_ones() as usize
    }

    pub fn push(&mut self, leaf: Hash) {
        let mut peak = leaf;
        for _ in 0..self.size.trailing_ones() {
            let Some(left) = self.peaks.pop() else { break };
            peak = Hash::of_children(left, peak);
        }
        self.peaks.push(peak);
        self.size += 1;
    }

    pub fn root(&self) -> Hash {
        let peaks = self.peaks.iter().rev().copied();
        peaks.reduce(|right, left| Hash::of_children(left, right)).unwrap_or(Hash(sha256(b"")))
    }

    /// Returns the audit path of leaf `index` in the tree that consists of this one and `leaves`.
    /// The leaf must be one of `leaves`.
    pub fn audit_path(&self, leaves: &[Hash], index: u64) -> Option<Vec<Hash>> {
        let (mut start, mut end) = (0, self.size + leaves.len() as u64);
        let mut path = Vec::new();
        while end - start > 1 {
            let middle = split(start, end);
            if index < middle {
                path.push(self.subtree(leaves, middle, end)?);
                end = middle;
            } else {
                path.push(self.subtree(leaves, start, middle)?);
                start = middle;
            }
        }
        path.reverse();
        Some(path)
    }

    fn subtree(&self, leaves: &[Hash], start: u64, end: u64) -> Option<Hash> {
        if end <= self.size {
            // Each bit of `start` stands for one earlier peak.
            return self.peaks.get(start.count_ones() as usize).copied();
        }
        if end - start == 1 {
            return leaves.get(usize::try_from(start - self.size).ok()?).copied();
        }
        let middle = split(start, end);
        let (left, right) =
            (self.subtree(leaves, start, middle)?, self.subtree(leaves, middle, end)?);
        Some(Hash::of_children(left, right))
    }
}

/// Returns where the left subtree ends: it has the largest power of two of leaves that is not all.
fn split(start: u64, end: u64) -> u64 {
    start + (1 << (end - start - 1).ilog2())
}

/// Returns the root to which an audit path leads, or `None` if the path has the wrong length.
pub(crate) fn root_of_path(leaf: Hash, index: u64, size: u64, path: &[Hash]) -> Option<Hash> {
    let Some((sibling, rest)) = path.split_last() else {
        return (index == 0 && size == 1).then_some(leaf);
    };
    if size < 2 {
        return None;
    }
    let middle = split(0, size);
    Some(if index < middle {
        Hash::of_children(root_of_path(leaf, index, middle, rest)?, *sibling)
    } else {
        Hash::of_children(*sibling, root_of_path(leaf, index - middle, size - middle, rest)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_leaf_after_any_prefix_has_a_path_to_the_root() {
        let leaves: Vec<_> = (0..20_u8).map(|number| Hash::of_leaf(&[number])).collect();
        let tree_of = |size: usize| {
            let mut tree = Tree::default();
            leaves[..size].iter().for_each(|leaf| tree.push(*leaf));
            tree
        };
        for size in 1..=leaves.len() {
            let root = Some(tree_of(size).root());
            for (start, index) in (0..size).flat_map(|at| (at..size).map(move |index| (at, index)))
            {
                let (leaf, index, size64) = (leaves[index], index as u64, size as u64);
                let path = tree_of(start).audit_path(&leaves[start..size], index).unwrap();
                assert_eq!(root_of_path(leaf, index, size64, &path), root);
                assert_ne!(root_of_path(leaf, index + 1, size64, &path), root);
            }
        }
    }
}
