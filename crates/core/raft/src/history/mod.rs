//! Detects a rollback, a fork or a diverged state, and repairs what can be repaired.

pub(crate) mod committed_log;
pub(crate) mod disk_verdict;
pub(crate) mod divergence;
pub(crate) mod evidence;
pub(crate) mod fork;
pub(crate) mod fork_claims;
pub(crate) mod history_comparison;
pub(crate) mod landmark;
pub(crate) mod landmarks;
pub(crate) mod repair;
pub(crate) mod rollback_detection;
pub(crate) mod rollback_state;
pub(crate) mod service_record;
pub(crate) mod serving;
pub(crate) mod state_comparison;
pub(crate) mod witness;
