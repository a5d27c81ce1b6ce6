//! Tests the server through its public interface.

mod credentials;
mod declared_state;
mod direct_invoke;
mod endpoint;
mod fixture;
mod iam_and_sts;
mod json_services;
mod key_reviews;
mod kmip;
mod malformed_policies;
mod transit_refusals;
mod transit_routes;
