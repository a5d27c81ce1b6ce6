//! Reads and writes the files that people handle, and keeps their secrets out of messages.
#![forbid(unsafe_code)]

pub mod atomic;
pub mod redact;
pub mod text;
