//! Tests the server through its public interface.

mod admin;
mod typed_entry;
