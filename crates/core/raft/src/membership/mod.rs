//! Who the members are, and how nodes join and leave.

pub(crate) mod changes;
pub(crate) mod cluster_identity;
pub(crate) mod copies;
pub(crate) mod enrol;
mod former_members;
pub(crate) mod member;
pub(crate) mod member_claim;
pub(crate) mod member_info;
pub(crate) mod member_service;
pub(crate) mod quorum_check;
pub(crate) mod removed_members;
