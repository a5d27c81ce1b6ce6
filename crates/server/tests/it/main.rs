//! Tests the server through its public interface.

mod admin;
mod direct_invoke;
mod member_state;
