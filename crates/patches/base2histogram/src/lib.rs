//! Gives openraft version 0.1 of this library in the place of 0.2.
//!
//! For its first histogram, 0.2.4 computes the tables of all 16 precisions: 26 MB that stay resident, and a
//! third of the time that a node needs to start. 0.1 computes the one that is used. The histograms hold
//! statistics that Keystead does not read. Remove this crate when `LogScale::get` computes one table.

pub use earlier::{AsciiChart, Histogram, PercentileStats};
