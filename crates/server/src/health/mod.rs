//! Finds the health conditions of this node and of its cluster.

mod facts;
mod probes;
