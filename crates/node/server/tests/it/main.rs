//! Tests the server through its public interface.

mod credentials;
mod direct_invoke;
mod fixture;
mod malformed_policies;
mod transit_refusals;
