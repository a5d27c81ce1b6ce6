//! Hashes new records for the Merkle tree.
//!
//! The head of a record names the caller, the time in seconds, the operation and the client. A busy
//! caller repeats all of these, so each thread remembers the state of SHA-256 after the latest heads.

use std::cell::RefCell;
use std::sync::LazyLock;

use foldhash::HashMap;
use keystead_crypto::digest::Sha256Prefix;
use memchr::memmem::Finder;

use crate::merkle::{Hash, LEAF_MARK};
use crate::record::split_lines;

/// A thread forgets all heads when it has so many. Each is of use for only a second anyway.
const MAX_HEADS: usize = 256;
/// A longer head is not remembered.
const MAX_HEAD_BYTES: usize = 2048;

thread_local! {
    static HEADS: RefCell<HashMap<Box<[u8]>, Sha256Prefix>> = RefCell::default();
}

/// The hash of a record, made before the record is appended.
#[derive(Clone, Copy)]
pub struct Leaf(pub(crate) Hash);

impl Leaf {
    /// Returns `None` if the line has no line feed.
    pub fn of_line(line: &[u8]) -> Option<Self> {
        line.strip_suffix(b"\n").map(Self::of_record)
    }

    pub fn of_lines(lines: &[u8]) -> impl Iterator<Item = Self> {
        split_lines(lines).map(Self::of_record)
    }

    fn of_record(record: &[u8]) -> Self {
        static END_OF_HEAD: LazyLock<Finder<'_>> =
            LazyLock::new(|| Finder::new(r#""requestParameters":"#));
        let Some(length) = END_OF_HEAD.find(record).filter(|at| *at <= MAX_HEAD_BYTES) else {
            return Self(Hash::of_leaf(record));
        };
        let (head, rest) = record.split_at(length);
        let hash = HEADS.with_borrow_mut(|heads| {
            if let Some(known) = heads.get(head) {
                return known.finish_with(rest);
            }
            if heads.len() >= MAX_HEADS {
                heads.clear();
            }
            let hashed = Sha256Prefix::new(&[&[LEAF_MARK], head]);
            heads.entry(head.into()).or_insert(hashed).finish_with(rest)
        });
        Self(Hash(hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_has_the_same_hash_whatever_came_before_it() {
        let mut random = fastrand::Rng::with_seed(103);
        for _ in 0..5000 {
            // The heads recur, differ in one letter, and end at any place of a block.
            let head = "a".repeat(7 * random.usize(..320)) + ["b", "c"][random.usize(..2)];
            let field = ["requestParameters", "other"][random.usize(..9) / 8];
            let record = format!(r#"{head}"{field}":{}"#, "z".repeat(random.usize(..200)));
            let record = record.as_bytes();
            assert_eq!(Leaf::of_record(record).0, Hash::of_leaf(record));
            assert!(HEADS.with_borrow(HashMap::len) <= MAX_HEADS);
        }
    }
}
