//! Proves before a read that this node has every acknowledged change.

pub(crate) mod barrier;
pub(crate) mod leadership;
pub(crate) mod read_holds;
pub(crate) mod round_pacing;
pub(crate) mod rounds;
pub(crate) mod sole_member;
