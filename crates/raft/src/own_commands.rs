//! Keeps the commands that a leader has proposed, so that it need not decrypt and decode them again.

use std::collections::BTreeMap;

use keystead_state::Command;
use parking_lot::{Mutex, MutexGuard};

use crate::types::Proposal;

type Commands = BTreeMap<u128, Box<(Proposal, Command)>>;

#[derive(Default)]
pub(crate) struct OwnCommands(Mutex<Commands>);

/// Forgets a command when its proposer stops waiting.
pub(crate) struct KeptCommand<'a>(&'a OwnCommands, u128);

impl OwnCommands {
    pub(crate) fn keep(&self, proposal: Proposal, command: Command) -> KeptCommand<'_> {
        let id = u128::from_ne_bytes(proposal.id);
        self.lock().insert(id, Box::new((proposal, command)));
        KeptCommand(self, id)
    }

    /// Returns the command if the log has exactly the ciphertext that was made of it.
    pub(crate) fn take(&self, logged: &Proposal) -> Option<Command> {
        let (proposal, command) = *self.lock().remove(&u128::from_ne_bytes(logged.id))?;
        (proposal == *logged).then_some(command)
    }

    fn lock(&self) -> MutexGuard<'_, Commands> {
        self.0.lock()
    }
}

impl Drop for KeptCommand<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}
