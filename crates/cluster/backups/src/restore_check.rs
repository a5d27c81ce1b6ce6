//! Finds a broken backup before an operator needs it: restores the backup into a scratch directory,
//! starts a node on that directory, and uses one key of each key spec.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;

use futures::future::BoxFuture;
use keystead_api::Error;
use keystead_crypto::OperationError;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal, SealError};
use keystead_lifecycle::backup::proto::{Sample, Samples};
use keystead_lifecycle::backup::{Backup, BackupError};
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_lifecycle::recovery::{Beginning, RecoveryError, RecoverySource};
use keystead_lifecycle::seals::AutomaticSeals;
use keystead_raft::Member;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::{Key, Material, View};
use keystead_types::{KeyId, KeySpec, MaterialId};
use prost::Message;

use crate::archive::{ArchiveReader, ArchiveTestError, SegmentName};
pub use crate::test_outcome::TestOutcome;

#[derive(Debug, thiserror::Error)]
pub enum TestRestoreError {
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error("no seal of this node opens the backup: {0}")]
    Seal(#[from] SealError),
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The restored node does not start.
    #[error(transparent)]
    Boot(#[from] RegionError),
    /// A file cannot be read, or the disk is full.
    #[error("the test restore failed: {0}")]
    Io(#[from] io::Error),
    #[error("the restored key {0} differs from the original")]
    KeyMismatch(KeyId),
    #[error("the test restore failed: {0}")]
    Archive(#[from] ArchiveTestError),
}

impl TestRestoreError {
    pub fn outcome(&self) -> TestOutcome {
        match self {
            Self::Backup(error) | Self::Recovery(RecoveryError::Backup(error)) => match error {
                BackupError::NotABackup | BackupError::Damaged(_) => TestOutcome::Damaged,
                _ => TestOutcome::Failed,
            },
            Self::KeyMismatch(_) | Self::Archive(ArchiveTestError::Damaged(_)) => {
                TestOutcome::Damaged
            }
            _ => TestOutcome::Failed,
        }
    }
}

/// Encodes a sample of one key of each key spec, from the key's newest material. A sample is a
/// ciphertext, a MAC or a public key, against which the restored key is checked later.
pub(super) fn encode_samples(region: &RegionServer, view: &View) -> Result<Vec<u8>, Error> {
    Ok(Samples { samples: take_samples(region, view)? }.encode_to_vec())
}

fn take_samples(region: &RegionServer, view: &View) -> Result<Vec<Sample>, Error> {
    let mut chosen = BTreeMap::<KeySpec, (&Key, &Material)>::new();
    for key in view.all_keys(None) {
        if let Some(material) = key.own_materials().rfind(|one| one.is_present()) {
            chosen.entry(key.spec).or_insert((key, material));
        }
    }
    let samples = chosen.into_values().map(|(key, stored)| {
        let material = region.unwrapped_material(view, key, stored)?;
        let sample =
            material.sample(&key.id, &stored.id).map_err(|error| unusable_key_error(&error))?;
        Ok(Sample {
            key_id: key.id.bytes().to_vec(),
            multi_region: key.id.is_multi_region(),
            material_id: stored.id.bytes().to_vec(),
            sample,
        })
    });
    samples.collect()
}

/// Restores a backup file into an empty scratch directory and checks each sampled key. Returns the
/// number of keys checked, which is 0 if the samples file does not exist.
pub fn restore_and_verify<'a>(
    backup: &'a Path,
    samples: &'a Path,
    scratch: &'a Path,
    seals: &'a AutomaticSeals,
) -> BoxFuture<'a, Result<usize, TestRestoreError>> {
    Box::pin(async move {
        let stored = match fs::read(samples) {
            // Only the node that wrote the backup has samples. It deletes them after a passed test.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let Samples { samples } = Samples::decode(&stored[..]).map_err(io::Error::other)?;
        let backup = Backup::open(File::open(backup)?)?;
        let seals = seals.open_available(&backup.info().wrapped_root_keys)?;
        let source = RecoverySource::from_backup(backup, &seals)?;
        start_and_verify(source, Some(samples), scratch, &seals).await
    })
}

/// Like [`restore_and_verify`], for an archive from its last base but one. The digests in its segments
/// show that the keys are the original ones. [`ArchiveReader::restore_recent`] explains `own_end`.
pub fn restore_archive_and_verify<'a>(
    archive: ArchiveReader,
    own_end: Option<SegmentName>,
    scratch: &'a Path,
    seals: &'a AutomaticSeals,
) -> BoxFuture<'a, Result<usize, TestRestoreError>> {
    Box::pin(async move {
        let mut roots = archive.wrapped_root_keys_at(own_end).await?;
        if roots.is_empty() {
            roots = archive.wrapped_root_keys().await?.concat();
        }
        if roots.is_empty() {
            return Err(ArchiveTestError::Damaged("none of its files can be read".into()).into());
        }
        let seals = seals.open_available(&roots)?;
        let root = seal::unseal(&seals, &roots, archive.folder.id.cluster)?;
        let keyring = Keyring::new(&root).map_err(RecoveryError::from)?;
        let (view, term) = archive.restore_recent(&keyring, own_end).await?;
        let source = RecoverySource::from_archive(view, term, &keyring)?;
        start_and_verify(source, None, scratch, &seals).await
    })
}

/// Without `samples`, the restored node takes its own, which shows that it can use its keys.
async fn start_and_verify(
    source: RecoverySource,
    samples: Option<Vec<Sample>>,
    scratch: &Path,
    seals: &[Seal],
) -> Result<usize, TestRestoreError> {
    let region = source.view().region().ok_or(RecoveryError::NoState)?.clone();
    source.recover_into(scratch, Member::default(), seals, Beginning::default())?;
    let place = DataLocation::Folder(scratch.to_owned());
    let server = NodeSetup::single_node(&region, &place, seals).open().await?;
    let verify = || {
        let samples = samples.map_or_else(|| take_samples(&server, &server.view()), Ok);
        let samples = samples.map_err(io::Error::other)?;
        samples.iter().try_for_each(|sample| verify_sample(&server, sample)).map(|()| samples.len())
    };
    let verified = verify();
    let stopped = server.node().shutdown().await;
    let count = verified?;
    stopped?;
    Ok(count)
}

fn verify_sample(server: &RegionServer, sample: &Sample) -> Result<(), TestRestoreError> {
    let malformed = || io::Error::from(io::ErrorKind::InvalidData);
    let id = sample.key_id[..].try_into().map_err(|_| malformed())?;
    let id = KeyId::new(id, sample.multi_region);
    let material = sample.material_id[..].try_into().map_err(|_| malformed())?;
    let view = server.view();
    let used = || {
        let key = view.key(&id)?;
        let stored = key.materials.iter().find(|one| one.id == MaterialId::new(material))?;
        let material = server.unwrapped_material(&view, key, stored).ok()?;
        material.matches_sample(&sample.sample).ok()
    };
    if used() == Some(true) { Ok(()) } else { Err(TestRestoreError::KeyMismatch(id)) }
}

fn unusable_key_error(error: &OperationError) -> Error {
    tracing::error!(%error, "a key cannot be used");
    keystead_api::messages::internal()
}
