//! Uploads the objects of one planned delivery. A resumed plan goes on from what the bucket has,
//! because some buckets refuse overwrites. It also works with credentials that allow no reads.

use std::collections::BTreeMap;
use std::io::Read;

use flate2::read::GzDecoder;
use keystead_crypto::digest::sha256;
use keystead_object_store::{ErrorKind, Storage, StorageError};

use crate::delivered::MAX_OBJECT_BYTES;

pub(crate) struct Object {
    /// Without the prefix.
    pub name: String,
    pub gzipped: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Stored,
    /// The bucket has other contents under the object's name.
    NameTaken,
}

/// What this process knows about the objects of the present plan.
#[derive(Default)]
pub(crate) struct Uploads {
    /// By the name and the hash of the object.
    finished: BTreeMap<(String, Vec<u8>), Outcome>,
    next: NextObject,
}

/// Objects are uploaded in order, so this is about the first one that is not finished.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum NextObject {
    #[default]
    MayExist,
    IsNew,
    /// It was missing, and the store has since rejected each write in this way.
    WasRejected(ErrorKind),
}

impl Uploads {
    pub fn of_new_plan() -> Self {
        Self { finished: BTreeMap::new(), next: NextObject::IsNew }
    }

    pub async fn upload(
        &mut self,
        storage: &Storage,
        object: &Object,
        metadata: &[(&str, &str)],
    ) -> Result<Outcome, StorageError> {
        let key = (object.name.clone(), sha256(&object.gzipped).to_vec());
        if let Some(outcome) = self.finished.get(&key) {
            return Ok(*outcome);
        }
        let outcome = self.find_or_write(storage, object, metadata).await?;
        self.finished.insert(key, outcome);
        Ok(outcome)
    }

    async fn find_or_write(
        &mut self,
        storage: &Storage,
        object: &Object,
        metadata: &[(&str, &str)],
    ) -> Result<Outcome, StorageError> {
        // If this call is cancelled, the object may exist.
        let known = std::mem::take(&mut self.next);
        let mut is_missing = false;
        let mut is_unreadable = false;
        if known == NextObject::MayExist {
            match storage.read(&object.name, Some(MAX_OBJECT_BYTES)).await {
                Ok(found) if unzip(&found) == unzip(&object.gzipped) => return Ok(Outcome::Stored),
                Ok(_) => return Ok(Outcome::NameTaken),
                Err(error) => match error.kind() {
                    ErrorKind::Missing => is_missing = true,
                    ErrorKind::Refused | ErrorKind::Unreadable => is_unreadable = true,
                    _ => return Err(error),
                },
            }
        }
        let writing = storage.write_with_metadata(&object.name, object.gzipped.clone(), metadata);
        let Err(error) = writing.await else {
            self.next = NextObject::IsNew;
            return Ok(Outcome::Stored);
        };
        match error.kind() {
            ErrorKind::Exists if is_unreadable => {
                // The same plan gives the same objects. If not, validation of the chain shows it.
                tracing::warn!(
                    object = object.name,
                    "an audit file is in the bucket already, and cannot be compared"
                );
                return Ok(Outcome::Stored);
            }
            kind @ (ErrorKind::Refused | ErrorKind::Throttled)
                if is_missing || known == NextObject::WasRejected(kind) =>
            {
                self.next = NextObject::WasRejected(kind);
            }
            _ => {}
        }
        Err(error)
    }
}

/// Another release may have compressed the same text differently.
fn unzip(gzipped: &[u8]) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    GzDecoder::new(gzipped).take(MAX_OBJECT_BYTES).read_to_end(&mut text).ok()?;
    Some(text)
}
