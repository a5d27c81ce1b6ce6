//! Tests the admin API through its socket.
#![allow(clippy::disallowed_methods, reason = "tests need no supervisor")]

mod member_state;
mod refusals;
mod socket;
