//! Serialises a value as its `Display` string.

use std::fmt;

use serde::{Serialize, Serializer};

#[derive(Debug, Clone)]
pub struct AsText<T>(pub T);

impl<T: fmt::Display> Serialize for AsText<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}
