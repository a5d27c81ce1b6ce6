//! Tests the admin API through its socket.

mod member_state;
mod socket;
