//! Tests with two Regions in one process and a faulty or hostile transport between them.

mod after_restart;
mod endpoints;
mod faults;
mod fixture;
mod forgeries;
mod random_failovers;
mod secrecy;
