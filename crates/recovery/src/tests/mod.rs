//! Surveys that the simulation of disasters cannot produce.

mod cluster;
mod decisions;
mod unread;
mod without_lineage;
