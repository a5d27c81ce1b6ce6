//! What exactly a gap lacks. The period of a gap is only an estimate, and the name of a member is used
//! again by its replacement. So neither can tell whether a gap is the one that an operator acknowledged.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::blocks::Span;

/// The numbers are stored in the replicated state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ExtentKind {
    /// Records that are lost.
    Records = 1,
    /// Whatever the tree got during the period, after its last anchor.
    Unanchored = 2,
    /// Those of the records that the delivery to S3 skipped during the period.
    Undelivered = 3,
    /// Records that are not in the counts of key usage. S3 may have them.
    Uncounted = 4,
    /// The records that counting skipped during the period.
    SkippedByCounting = 5,
}

impl ExtentKind {
    pub fn from_number(number: u32) -> Option<Self> {
        let all = [
            Self::Records,
            Self::Unanchored,
            Self::Undelivered,
            Self::Uncounted,
            Self::SkippedByCounting,
        ];
        all.into_iter().find(|kind| *kind as u32 == number)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Extent {
    pub kind: ExtentKind,
    /// The tree. It is empty for replicated changes, which the cluster numbers.
    pub origin: String,
    /// The numbers of the records, without `end`.
    pub first: u64,
    pub end: u64,
    /// The period in seconds. It is all time if the numbers alone say what is missing.
    pub since: u64,
    pub until: u64,
}

impl Extent {
    pub fn new(kind: ExtentKind, origin: &str, numbers: Range<u64>, period: Span) -> Self {
        Self {
            kind,
            origin: origin.to_owned(),
            first: numbers.start,
            end: numbers.end,
            since: period.earliest,
            until: period.latest,
        }
    }

    pub fn records(origin: &str, numbers: Range<u64>) -> Self {
        Self::new(ExtentKind::Records, origin, numbers, Span::ALL)
    }

    /// Returns whether `other` lacks nothing beyond this extent.
    pub fn covers(&self, other: &Self) -> bool {
        // Lost records can be neither delivered nor counted.
        let is_consequence = self.kind == ExtentKind::Records
            && matches!(other.kind, ExtentKind::Undelivered | ExtentKind::Uncounted);
        let has_numbers = self.first <= other.first && other.end <= self.end;
        let has_period = self.since <= other.since && other.until <= self.until;
        self.origin == other.origin
            && (self.kind == other.kind || is_consequence)
            && has_numbers
            && has_period
    }
}
