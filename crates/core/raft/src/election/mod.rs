//! Keeps a working leader in office, and replaces one that cannot serve.

pub(crate) mod election_grace;
pub(crate) mod leader_contact;
pub(crate) mod leadership_transfer;
pub(crate) mod new_leader;
pub(crate) mod quorum_loss;
pub(crate) mod unreachable_leader;
