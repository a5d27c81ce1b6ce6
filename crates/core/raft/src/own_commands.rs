//! Keeps the commands that a leader has proposed, so that it need not decrypt and decode them again.

use std::collections::BTreeMap;

use keystead_state_machine::Command;
use parking_lot::{Mutex, MutexGuard};

use crate::types::Proposal;

type Commands = BTreeMap<u128, (Proposal, Box<Command>)>;

#[derive(Default)]
pub(crate) struct OwnCommands(Mutex<Commands>);

/// Forgets the commands of a batch when their proposers stop waiting.
pub(crate) struct KeptCommands<'a>(&'a OwnCommands, Vec<u128>);

impl OwnCommands {
    pub(crate) fn keep(&self, batch: Vec<(Proposal, Box<Command>)>) -> KeptCommands<'_> {
        let ids =
            Vec::from_iter(batch.iter().map(|(proposal, _)| u128::from_ne_bytes(proposal.id)));
        self.lock().extend(ids.iter().copied().zip(batch));
        KeptCommands(self, ids)
    }

    /// Returns the command if the log has exactly the ciphertext that was made of it.
    pub(crate) fn take(&self, logged: &Proposal) -> Option<Box<Command>> {
        let (proposal, command) = self.lock().remove(&u128::from_ne_bytes(logged.id))?;
        (proposal == *logged).then_some(command)
    }

    fn lock(&self) -> MutexGuard<'_, Commands> {
        self.0.lock()
    }
}

impl Drop for KeptCommands<'_> {
    fn drop(&mut self) {
        let mut commands = self.0.lock();
        for id in &self.1 {
            commands.remove(id);
        }
    }
}
