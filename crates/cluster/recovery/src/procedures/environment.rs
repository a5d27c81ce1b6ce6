//! What the procedures need from outside: files, sockets and an operator.
#![expect(async_fn_in_trait, reason = "a procedure stays on one thread")]

use std::path::{Path, PathBuf};

use anyhow::Result;
use keystead_audit::ArchivedRecords;
use keystead_lifecycle::recovery::{Beginning, RecoverySource};
use keystead_state_machine::View;
use keystead_state_machine::proto::{ChooseHistory, SalvageKey};
use keystead_types::UnixMillis;

use crate::history::History;
use crate::inventory::Inventory;
use crate::survey::Survey;

/// Where a survey finds states. [`take_survey`](super::take_survey) decides the order of these calls.
pub trait Sources {
    /// Lists the storage locations that the operator has named, and those of the configuration.
    async fn list_places(&mut self) -> Result<Inventory>;

    /// Names the storage locations in which this machine's node would archive.
    fn archive_places(&self) -> Vec<String>;

    /// Adds this node, and the files and directories that the operator has named.
    async fn add_local(&mut self, survey: &mut Survey, inventory: &mut Inventory) -> Result<()>;

    /// Adds the states of the members that run and have not answered yet.
    async fn ask_members(&mut self, survey: &mut Survey);

    /// Calls [`Survey::read`] with the root keys that the operator can open.
    async fn read(&mut self, survey: &mut Survey, inventory: Inventory) -> Result<()>;

    /// Adds what earlier recoveries have left in the data directory.
    fn add_old_data(&mut self, survey: &mut Survey);

    /// Lists the members that have not given their state among the survey's unread sources.
    fn note_unheard_members(&mut self, survey: &mut Survey);
}

/// The machine on which a command runs.
pub trait Machine {
    fn now(&self) -> UnixMillis;

    fn data_dir(&self) -> &Path;

    /// Returns the directory of the node's audit trail, if that exists.
    fn audit_dir(&self) -> Option<PathBuf>;

    /// Returns the addresses at which members of this cluster run, but have not given their state.
    async fn unheard_live_members(&self, state: &RecoverySource) -> Vec<String>;

    /// Refuses or warns if the seals of this machine do not suit the state.
    fn check_seals(&mut self, view: &View) -> Result<()>;

    /// Moves the data of the stopped node away, and returns where it is now.
    fn set_data_aside(&mut self) -> Result<PathBuf>;

    /// Makes the stopped node the only member of a new incarnation.
    async fn begin(&mut self, new: NewIncarnation) -> Result<()>;

    /// Connects to the node, which must serve.
    async fn connect(&self) -> Result<impl ServingCluster>;
}

/// All that goes into the data directory of a new incarnation.
pub struct NewIncarnation {
    pub state: RecoverySource,
    /// It has no audit event yet.
    pub beginning: Beginning,
    /// The archives' audit records, as [`Survey::take_records`] returns them.
    pub records: Vec<(ArchivedRecords, u64)>,
}

/// The changes that a procedure makes in a cluster that serves. `own` is that cluster's history.
pub trait ServingCluster {
    /// Lets health advise repeating the revocations of credentials that only `other` has.
    async fn advise_revocations(&mut self, own: &History, other: &History) -> Result<()>;

    /// `source` names the key's origin for the audit trail.
    async fn salvage_key(&mut self, own: &History, key: SalvageKey, source: &str) -> Result<()>;

    async fn choose_history(&mut self, own: &History, choice: ChooseHistory) -> Result<()>;
}

/// The person who runs a command. A line may have users' text, so an implementation escapes it.
pub trait Operator {
    /// Prints a line of the command's result.
    fn print(&self, line: &str) -> Result<()>;

    /// Prints a line that is no part of the result.
    fn notify(&self, line: &str);

    /// Fails unless the operator agrees.
    fn confirm(&self, question: &str) -> Result<()>;

    fn print_all(&self, lines: &[String]) -> Result<()> {
        lines.iter().try_for_each(|line| self.print(line))
    }

    fn notify_all(&self, lines: &[String]) {
        lines.iter().for_each(|line| self.notify(line));
    }
}
