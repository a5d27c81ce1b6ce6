//! A period for which an answer may lack records.

use std::fmt;

use keystead_types::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::blocks::Span;
use crate::extent::Extent;
use crate::log::LogName;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Gap {
    /// The member that wrote the records, if it is one member.
    pub member: String,
    pub log: LogName,
    pub cause: String,
    /// Only a gap with an extent can be acknowledged. Answers leave the extent out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extent: Option<Extent>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledgement: Option<Acknowledgement>,
    /// The times between which they lie, in seconds. 0 and the greatest number are open ends.
    pub since: u64,
    pub until: u64,
    /// Whether the records are beyond what the cluster keeps. Otherwise they are lost.
    #[serde(default)]
    pub is_expired: bool,
}

/// Who has accepted a loss, when and why.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Acknowledgement {
    /// In RFC 3339.
    pub time: String,
    pub operator: String,
    pub reason: String,
}

impl fmt::Display for Acknowledgement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "acknowledged by {} at {}: {}", self.operator, self.time, self.reason)
    }
}

impl Gap {
    pub fn lost(log: LogName, span: Span, cause: impl Into<String>) -> Self {
        let (since, until) = (span.earliest, span.latest);
        Self {
            member: String::new(),
            log,
            cause: cause.into(),
            extent: None,
            acknowledgement: None,
            since,
            until,
            is_expired: false,
        }
    }

    pub fn expired(log: LogName, until: u64, cause: &str) -> Self {
        Self { is_expired: true, ..Self::lost(log, Span { earliest: 0, latest: until }, cause) }
    }

    #[must_use]
    pub fn of_member(self, member: &str) -> Self {
        Self { member: member.to_owned(), ..self }
    }

    #[must_use]
    pub fn with_extent(self, extent: Extent) -> Self {
        Self { extent: Some(extent), ..self }
    }

    pub fn span(&self) -> Span {
        Span { earliest: self.since, latest: self.until }
    }

    /// Returns both times as text. An open end has none.
    pub fn times(&self) -> [Option<String>; 2] {
        let text = |seconds: u64| {
            seconds
                .checked_mul(1000)
                .filter(|time| *time > 0)
                .map(|time| UnixMillis(time).to_string())
        };
        [self.since, self.until].map(text)
    }

    /// Like [`merge`](Self::merge), but also joins gaps with different extents, which it removes.
    pub fn merge_for_answer(gaps: &mut Vec<Self>) {
        gaps.iter_mut().for_each(|gap| gap.extent = None);
        Self::merge(gaps);
    }

    /// Joins the gaps that overlap and say the same.
    pub fn merge(gaps: &mut Vec<Self>) {
        gaps.sort();
        gaps.dedup_by(|next, first| {
            let is_alike = (&next.member, next.log, &next.cause)
                == (&first.member, first.log, &first.cause)
                && next.extent == first.extent
                && next.acknowledgement == first.acknowledgement;
            let joins = is_alike && next.since <= first.until;
            if joins {
                first.until = first.until.max(next.until);
                first.is_expired &= next.is_expired;
            }
            joins
        });
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.member {
            "" => f.write_str("the trail")?,
            member => write!(f, "member {member}")?,
        }
        write!(f, " lacks records of its log `{}`", self.log.as_str())?;
        match self.times() {
            [Some(since), Some(until)] => write!(f, " from {since} to {until}")?,
            [Some(since), None] => write!(f, " since {since}")?,
            [None, Some(until)] => write!(f, " until {until}")?,
            [None, None] => {}
        }
        write!(f, ": {}", self.cause)?;
        match &self.acknowledgement {
            Some(acknowledgement) => write!(f, " ({acknowledgement})"),
            None => Ok(()),
        }
    }
}
