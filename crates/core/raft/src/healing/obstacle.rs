//! The kinds of reasons why a node with a damaged database waits. Each has its own next step.

use super::NotConfirmed;

/// If the members give different reasons, the last of these variants counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HealingObstacle {
    NoAnswer,
    /// A member of 0.6.0, or a node that is no member, has refused.
    Unnamed,
    NoQuorum,
    WrongJoinSecret,
    /// Healing cannot help.
    Other,
    HealingOff,
    NotRecorded,
    Elsewhere,
    OtherHistory,
    FailingDisk,
    Clone,
}

impl NotConfirmed {
    pub(crate) fn obstacle(&self) -> HealingObstacle {
        match self {
            Self::Clone => HealingObstacle::Clone,
            Self::Unavailable(_) => HealingObstacle::NoQuorum,
            Self::HealingOff => HealingObstacle::HealingOff,
            Self::Elsewhere => HealingObstacle::Elsewhere,
            Self::OtherHistory => HealingObstacle::OtherHistory,
            Self::NotRecorded(_) => HealingObstacle::NotRecorded,
            Self::OtherTimeline
            | Self::ExternalCa
            | Self::NotAMember
            | Self::StillRunning
            | Self::NoLastEntry => HealingObstacle::Other,
        }
    }
}
