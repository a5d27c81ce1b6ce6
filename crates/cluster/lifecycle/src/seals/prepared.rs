//! Holds changes to the root key or its seals in memory until an operator confirms them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::WrappedRootKey;
use keystead_crypto::seal::shares::Share;
use keystead_region::change_record::ChangeRecord;
use keystead_state_machine::View;
use keystead_types::NodeId;
use parking_lot::{Mutex, MutexGuard};
use zeroize::Zeroizing;

use super::SealChangeError;
use super::handover::{Handover, LIFETIME};

#[derive(Default)]
pub struct PreparedChanges {
    /// The root key that this node has prepared for a rotation.
    pub(super) next_root_key: Mutex<Option<Arc<NextRootKey>>>,
    /// The root key, wrapped by a new seal whose shares the operator has not confirmed yet.
    pub(super) unconfirmed_seal: Mutex<Option<(WrappedRootKey, Preconditions)>>,
    /// The shares of the latest change that has named its holders.
    handover: Mutex<Option<Handover>>,
    /// The seal files that were added on this node. The configuration may not name them yet.
    added_files: Mutex<Vec<PathBuf>>,
}

/// What the second call of a change must know of the first.
#[derive(Clone)]
pub(super) struct Preconditions {
    /// Dual control may have been turned on in between, so an approval must be that of the first call.
    first_call: Option<Arc<ChangeRecord>>,
    begun: Instant,
    /// The seal whose shares must have reached these holders.
    handed_over: Option<(String, Vec<String>)>,
}

impl PreparedChanges {
    pub fn note_added_file(&self, path: PathBuf) {
        self.added_files.lock().push(path);
    }

    pub fn added_files(&self) -> Vec<PathBuf> {
        self.added_files.lock().clone()
    }

    pub fn awaited_holders(&self) -> Vec<String> {
        self.handover().iter().flat_map(Handover::awaited_holders).collect()
    }

    /// Returns the share, and a sentence on where it comes from.
    pub fn share_of(&self, holder: &str) -> Result<(Zeroizing<String>, String), SealChangeError> {
        let handover = self.handover();
        let handover = handover.as_ref().ok_or(SealChangeError::NoShareWaits)?;
        Ok((handover.share_of(holder)?, handover.description.clone()))
    }

    pub fn confirm_share(&self, holder: &str, received: &Share) -> Result<(), SealChangeError> {
        self.handover().as_mut().ok_or(SealChangeError::NoShareWaits)?.confirm(holder, received)
    }

    /// Keeps the shares for their holders. Without holders, returns the shares for the caller.
    pub(super) fn begin(
        &self,
        shares: Vec<Share>,
        holders: &[String],
    ) -> Result<(Preconditions, Vec<Share>), SealChangeError> {
        let first_call = ChangeRecord::current();
        let mut preconditions =
            Preconditions { first_call, begun: Instant::now(), handed_over: None };
        if holders.is_empty() {
            return Ok((preconditions, shares));
        }
        let (requester, mut handover) = (preconditions.requester(), self.handover());
        // The holders would take the shares of the second operator for those that they expect.
        if let Some(other) = handover.as_ref().filter(|other| other.requester != requester)
            && !other.awaited_holders().is_empty()
            && !preconditions.is_approved()
        {
            return Err(SealChangeError::OtherHandover(other.requester.clone()));
        }
        let new = handover.insert(Handover::new(requester, holders, shares)?);
        preconditions.handed_over = Some((new.seal_id.clone(), holders.to_vec()));
        Ok((preconditions, Vec::new()))
    }

    /// Checks that the current call may finish a change, and gives it the approval of the first call.
    pub(super) fn finish(&self, of: &Preconditions, view: &View) -> Result<(), SealChangeError> {
        if !of.is_approved() && of.handed_over.is_none() {
            return Ok(());
        }
        let current = ChangeRecord::current().filter(|call| call.caller() == of.requester());
        let current = current.filter(|_| of.begun.elapsed() < LIFETIME);
        let current = current.ok_or(SealChangeError::PreparedSealNotFound)?;
        if let Some((seal_id, holders)) = &of.handed_over {
            if let Some(holder) = holders.iter().find(|name| view.operators().is_excluded(name)) {
                return Err(SealChangeError::HolderExcluded(holder.clone()));
            }
            let handover = self.handover();
            let own = handover.as_ref().filter(|handover| handover.seal_id == *seal_id);
            let awaited = own.ok_or(SealChangeError::PreparedSealNotFound)?.awaited_holders();
            if !awaited.is_empty() {
                return Err(SealChangeError::HoldersAwaited(awaited));
            }
        }
        of.first_call.iter().for_each(|first| current.take_approval_from(first));
        Ok(())
    }

    fn handover(&self) -> MutexGuard<'_, Option<Handover>> {
        let mut handover = self.handover.lock();
        handover.take_if(|handover| handover.begun.elapsed() >= LIFETIME);
        handover
    }
}

impl Preconditions {
    fn is_approved(&self) -> bool {
        self.first_call.as_ref().is_some_and(|call| call.is_approved())
    }

    fn requester(&self) -> String {
        self.first_call.as_ref().map(|call| call.caller()).unwrap_or_default()
    }
}

/// A root key that is not in use yet.
pub struct NextRootKey {
    pub id: String,
    pub wrapped_root_keys: Vec<WrappedRootKey>,
    pub root_key: Arc<RootKey>,
    /// The ids of the seals that existed when the key was prepared. The rotation replaces them.
    pub replaced_seal_ids: Vec<String>,
    /// The ids and names of the members when the key was prepared. Any of them may already have the
    /// key, so the rotation is refused if the members have changed.
    pub recipients: BTreeMap<NodeId, String>,
    pub(super) preconditions: Preconditions,
}
