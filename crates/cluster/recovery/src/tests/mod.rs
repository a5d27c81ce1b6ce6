//! Surveys that the simulation of disasters cannot produce.

mod cluster;
mod decisions;
mod side_by_side;
mod unread;
mod without_lineage;
