#![allow(clippy::unwrap_used)]

mod alterations;
mod fixture;
mod floor;
mod restarts;
mod searches;
mod tallies;
mod tampering;
