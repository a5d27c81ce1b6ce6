//! Tests with two Regions in one process and a faulty or hostile transport between them.

mod disasters;
mod faults;
mod fixture;
mod forgeries;
mod secrecy;
mod start;
