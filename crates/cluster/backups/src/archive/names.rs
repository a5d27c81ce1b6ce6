//! The names of an archive's folder and files. Each has exactly one spelling.

use std::fmt;

use keystead_state_machine::View;
use keystead_types::{ClusterId, Incarnation, Region, UnixMillis};

pub const BASES: &str = "bases/";
pub const SEGMENTS: &str = "segments/";
const INDEXES_PER_GROUP: u64 = 10_000;
const CLUSTER_ID_CHARS: usize = 36;
/// No log gets this long, and sums of smaller indexes cannot overflow.
const MAX_INDEX: u64 = 1 << 62;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchiveId {
    pub region: Region,
    pub cluster: ClusterId,
    pub incarnation: Incarnation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentName {
    pub last: u64,
    pub count: u64,
    pub id: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct BaseName {
    pub index: u64,
    pub time: UnixMillis,
    pub id: u64,
}

impl ArchiveId {
    pub fn of(view: &View) -> Option<Self> {
        let (region, cluster) = (view.region()?.clone(), view.cluster_id()?);
        Some(Self { region, cluster, incarnation: view.incarnation() })
    }

    pub fn parse(name: &str) -> Option<Self> {
        let (rest, incarnation) = name.strip_prefix("archive-")?.rsplit_once('-')?;
        let (region, cluster) = rest.split_at_checked(rest.len().checked_sub(CLUSTER_ID_CHARS)?)?;
        let id = Self {
            region: region.strip_suffix('-')?.parse().ok()?,
            cluster: cluster.parse().ok()?,
            incarnation: Incarnation(u64::from_str_radix(incarnation, 16).ok()?),
        };
        (id.to_string() == name).then_some(id)
    }
}

impl SegmentName {
    pub fn parse(path: &str) -> Option<Self> {
        let (last, count, id) = parse_numbers(path)?;
        Some(Self { last, count, id }).filter(|name| count <= last && name.to_string() == path)
    }

    /// Returns a text that sorts directly before the paths of the segments that end at `last`.
    pub fn prefix(last: u64) -> String {
        format!("{SEGMENTS}{:016}/{last:020}", last / INDEXES_PER_GROUP)
    }

    /// Returns the log index after which the entries begin.
    pub fn after(self) -> u64 {
        self.last - self.count
    }

    /// Whether a restore from a base at this index has no use for the segment.
    pub fn is_before_base(self, index: u64) -> bool {
        self.last <= index && self.after() < index
    }
}

impl BaseName {
    pub fn parse(path: &str) -> Option<Self> {
        let (index, time, id) = parse_numbers(path)?;
        Some(Self { index, time: UnixMillis(time), id }).filter(|name| name.to_string() == path)
    }
}

fn parse_numbers(path: &str) -> Option<(u64, u64, u64)> {
    let mut parts = path.rsplit('/').next()?.split(['-', '.']);
    let mut number = |radix| u64::from_str_radix(parts.next()?, radix).ok();
    Some((number(10).filter(|index| *index < MAX_INDEX)?, number(10)?, number(16)?))
}

impl fmt::Display for ArchiveId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "archive-{}-{}-{}", self.region, self.cluster, self.incarnation)
    }
}

impl fmt::Display for SegmentName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{:016x}.segment", Self::prefix(self.last), self.count, self.id)
    }
}

impl fmt::Display for BaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{BASES}{:020}-{}-{:016x}.backup", self.index, self.time.0, self.id)
    }
}
