//! The server: listeners, the request pipeline, the operations.
//!
//! A [`Front`] accepts requests in all protocols and passes each to the pipeline of one
//! [`RegionServer`]. Only [`build_info`] is process-wide: Regions use no global state.
#![forbid(unsafe_code)]

pub mod admin;
pub mod background_tasks;
pub mod build_info;
mod explain;
mod front;
mod gauges;
mod operations_port;
mod readiness;

/// Process hardening, random numbers and seals, for programs that hold secrets.
pub mod process {
    pub use keystead_crypto::memory::harden_process;
    pub use keystead_crypto::random;
    pub use keystead_crypto::seal::{self, Seal};
}

pub use explain::{CorrectedStatement, corrected_statements};
pub use front::{Front, FrontOptions, is_from_page, serve_sealed_until};
pub use keystead_access::{authenticate, request, token_proof};
pub use keystead_iam::declared;
pub use keystead_lifecycle::rehearsal::rehearse;
pub use keystead_lifecycle::scheduler::report_last_uses;
pub use keystead_lifecycle::seals::{
    AutomaticSeals, KmsKey, OpenedSeal, Pkcs11Key, Progress, SecretError, Secrets, UnsealError,
    UnsealGate, run_seals,
};
pub use keystead_lifecycle::{backup, boot, cluster, recovery};
pub use keystead_net::client_certificate::ClientAuthority;
pub use keystead_net::listener::{Listener, ListenerError};
pub use keystead_net::proxies::ProxyOptions;
pub use keystead_net::tls;
pub use keystead_net::workloads::{InvalidSpiffeId, SpiffeId, Workload};
pub use keystead_oidc::{IssuerConfig, IssuerConfigError, Issuers, KeySource, secure_url};
pub use keystead_peers as regions;
pub use keystead_policy::MAX_KEY_POLICY_BYTES;
pub use keystead_raft::peer;
pub use keystead_raft::{Member, MinFree, Reads, Status};
pub use keystead_region::accounts;
pub use keystead_region::audit::{AuditTrail, RecentRecords};
pub use keystead_region::error::RegionError;
pub use keystead_region::quotas::Quotas;
pub use keystead_region::region::RegionServer;
pub use keystead_region::security::Security;
pub use keystead_region::throttle::{Class, Rates, RequestQuotas};
pub use keystead_region::{clock, faults, key_stores, metrics, sigv4};
pub use keystead_state::{Difference, Quotas as ResourceQuotas};
pub use operations_port::OperationsPort;
pub use readiness::Readiness;
