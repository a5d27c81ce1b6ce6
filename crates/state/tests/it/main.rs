//! Tests of the state through its public API. They share one binary, which is linked only once.
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod audit;
mod aws_policies;
mod ca_rotation;
mod clock_leaps;
mod common;
mod erasures;
mod iam_limits;
mod iam_model;
mod iam_rights;
mod imports;
mod key_stores;
mod key_usage;
mod large_map;
mod large_state;
mod malformed;
mod managed_keys;
mod model;
mod oidc_providers;
mod permissions;
mod quotas;
mod region_versions;
mod regions;
mod regions_random;
mod replicas;
mod retries;
mod rights;
mod roles;
mod rotation;
mod salvage;
mod services;
mod strict_archive;
mod usage_counts;
mod vault_versions;
mod versions;
