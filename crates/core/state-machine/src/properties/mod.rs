//! What `apply` and the services must know about a command, apart from what it does.
//!
//! `table.rs` declares the properties of every command. `versions.rs` has the fields that need a
//! later cluster version than their command.

mod table;
mod versions;

pub use versions::required_version;

use crate::proto::Command;
use crate::proto::command::Operation;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Properties {
    /// The cluster version from which the command exists.
    first_version: u32,
    significance: Significance,
    pub(crate) approval: Approval,
    flags: &'static [Flag],
}

/// What it would cost to lose a command, for example in a rollback.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Significance {
    /// Users rely on the effect of the command, so a comparison of histories counts it.
    Change,
    /// Any history would make up for its loss. A cluster that was rolled back commits such commands
    /// before it finds out, so they must not look like a history of its own.
    Upkeep,
    /// Upkeep that a cluster also commits while it only uses its keys. An archive need not get it
    /// at once.
    Bookkeeping,
}

/// When a command needs the approval of the holders of shares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Approval {
    Never,
    /// Also while dual control is off.
    Always,
    UnderDualControl,
    /// Under dual control, if the command is a step of `keystead access apply`.
    IfByOperator,
    /// Under dual control, unless a principal of an account is the author. `break-glass` and the
    /// keys of services make these changes as the system.
    UnlessByAccount,
    /// Under dual control, unless the creation of the command's join token was approved.
    UnlessTokenIsApproved,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flag {
    /// The command changes accounts or their IAM entities. A development node repeats it in all
    /// its Regions.
    ChangesIam,
    /// [`key_events`](crate::key_events()) may find something that the command did to keys.
    CausesKeyEvents,
    /// `apply` enforces a quota, which the command must carry.
    HasQuota,
    /// The command stores new key material, which a strict archive must be able to take.
    AddsMaterial,
    /// People make this change to stop the use of something, so it does not wait behind other
    /// changes of its account.
    Urgent,
    /// If a node proposes the command on its own, the audit trail gets an event of this name.
    NodeEvent(&'static str),
}

impl Operation {
    pub fn has(&self, flag: Flag) -> bool {
        self.properties().flags.contains(&flag)
    }

    /// Returns the name in [`Flag::NodeEvent`].
    pub fn node_event(&self) -> Option<&'static str> {
        self.properties().flags.iter().find_map(|flag| match flag {
            Flag::NodeEvent(name) => Some(*name),
            _ => None,
        })
    }
}

pub(crate) fn significance(command: &Command, operation: &Operation) -> Significance {
    match operation {
        // Such a tick exists only to replicate its audit record.
        Operation::Tick(_) if command.audit.is_some() => Significance::Upkeep,
        _ => operation.properties().significance,
    }
}
