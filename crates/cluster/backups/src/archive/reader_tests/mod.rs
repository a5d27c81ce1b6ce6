//! Reads made-up archives whose true histories the tests know.

mod branches;
mod cluster;
mod stores;
