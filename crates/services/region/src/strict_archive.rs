//! The strict archive, as requests meet it: new key material serves none until a place has it.
//!
//! A request may hold a key that is newer than its View, so these checks use the node's latest View.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use keystead_api::{Error, ErrorCode, messages};
use keystead_crypto::material::KeyMaterial;
use keystead_state_machine::proto::SetStrictArchive;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{Key, Material, STRICT_ARCHIVE_VERSION, View};
use keystead_types::ChangeOutcome;
use tokio::time::timeout;

use crate::clock;
use crate::region::RegionServer;

/// How long a call waits for a place to take its key material.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(5);

impl RegionServer {
    /// Returns key material in clear, for a caller's request.
    pub fn material_for_use(
        &self,
        view: &View,
        key: &Key,
        material: &Material,
    ) -> Result<Arc<KeyMaterial>, Error> {
        if self.view().strict_archive().withholds(key, material) {
            return Err(self.unarchived_error(key));
        }
        self.unwrapped_material(view, key, material)
    }

    /// Like [`Self::material_for_use`], for a symmetric ciphertext. A related key in another Region may
    /// already encrypt with material that waits here, and a key that serves must keep up with it.
    pub fn material_for_decryption(
        &self,
        view: &View,
        key: &Key,
        material: &Material,
    ) -> Result<Arc<KeyMaterial>, Error> {
        if key.multi_region.is_some()
            && view.strict_archive().material_for_encryption(key).is_some()
        {
            return self.unwrapped_material(view, key, material);
        }
        self.material_for_use(view, key, material)
    }

    /// Chooses the material of a new symmetric ciphertext.
    pub fn material_for_encryption<'k>(
        &self,
        view: &View,
        key: &'k Key,
    ) -> Result<(&'k Material, Arc<KeyMaterial>), Error> {
        key.current_material().ok_or_else(messages::internal)?;
        let chosen = self.view().strict_archive().material_for_encryption(key);
        // Earlier key material stands in only if it may still be used.
        let chosen = chosen.filter(|chosen| !key.is_too_old_to_encrypt(chosen));
        let chosen = chosen.ok_or_else(|| self.unarchived_error(key))?;
        Ok((chosen, self.unwrapped_material(view, key, chosen)?))
    }

    fn unarchived_error(&self, key: &Key) -> Error {
        retryable(format!("The key material of {} is not in the archive yet.", self.key_arn(key)))
    }

    /// Refuses new key material that would only wait. So an outage of the archive leaves no unusable
    /// keys behind, and uses up no rotations.
    pub fn admit_new_material(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            // Whatever becomes of the announcement, the caller's change is not proposed yet.
            let announced = self.announce_strict_setting().await;
            announced.map_err(|error| error.with_outcome(ChangeOutcome::NotDone))?;
            let view = self.view();
            if !view.strict_archive().is_on() {
                return Ok(());
            }
            let is_available = match &self.archive {
                Some(archive) => (archive.probe)().await,
                None => view.strict_archive().waiting().all(|(_, since)| {
                    Duration::from_millis(clock::now().0.saturating_sub(since.0)) < ARCHIVE_TIMEOUT
                }),
            };
            let text = "No storage location of the archive takes new key material. This attempt changed \
                        nothing. An operator finds the cause with `keystead backup status`, and in \
                        the logs of the nodes.";
            is_available.then_some(()).ok_or_else(|| retryable(text.to_owned()))
        })
    }

    /// Puts this node's setting into the state, unless it is there.
    pub async fn announce_strict_setting(&self) -> Result<(), Error> {
        let (view, node) = (self.view(), self.node().id());
        let strict = self.archive.as_ref().is_some_and(|archive| archive.is_strict);
        if view.strict_archive().members().any(|member| member == node) == strict {
            return Ok(());
        }
        if view.cluster_version() < STRICT_ARCHIVE_VERSION {
            return Err(retryable(format!(
                "backup.archive_before_use needs cluster version {STRICT_ARCHIVE_VERSION}: this node takes \
                 no new key material until all members are upgraded."
            )));
        }
        let set = Operation::SetStrictArchive(SetStrictArchive { node_id: node.0, strict });
        self.propose_system(set).await.map(drop)
    }

    /// Waits until all key material from the log up to `index` serves.
    pub fn wait_for_archive(&self, index: u64) -> BoxFuture<'_, Result<(), Error>> {
        let waiting = async move {
            let mut view = self.view();
            while view.strict_archive().waits_for(index) {
                view = self.node().view_after(view.applied_index()).await;
            }
        };
        Box::pin(async move {
            timeout(ARCHIVE_TIMEOUT, waiting).await.map_err(|_| self.still_waiting_error(index))
        })
    }

    /// The error names the key, because the caller of CreateKey has no other way to learn its id.
    fn still_waiting_error(&self, index: u64) -> Error {
        let view = self.view();
        let waiting = view.strict_archive().unarchived().find(|one| one.index == index);
        let key = waiting.map(|one| format!(" The key is {}.", one.key)).unwrap_or_default();
        let text = format!(
            "The change was made, but no storage location of the archive has taken its key material yet. That \
             material serves no request until one has.{key} An operator finds the cause with \
             `keystead backup status`."
        );
        retryable(text).with_outcome(ChangeOutcome::Done)
    }
}

fn retryable(text: String) -> Error {
    Error::new(ErrorCode::DependencyTimeoutException, text).with_outcome(ChangeOutcome::NotDone)
}
