//! What the commands that read an archive share: finding it, its seal, and the report of its faults.

use std::path::Path;

use anyhow::{Context, Result, anyhow};
use keystead_backups::archive::{ArchiveReader, ReadOptions, Restored};
use keystead_backups::backup_search::find_archive;
use keystead_backups::destination::CopyDestination;
use keystead_config::Config;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal};
use keystead_state::View;

use crate::output::escape_controls;
use crate::secret::{SecretArguments, eprint_line};

pub struct OpenedArchive {
    /// The state at the end of the archive.
    pub end: View,
    pub restored: Restored,
    pub keyring: Keyring,
    pub seal: Seal,
}

pub fn parse_place(config: &Config, path: &Path) -> Result<CopyDestination> {
    let (text, (region, endpoint)) = (path.display().to_string(), config.backup_store.clone());
    CopyDestination::parse(text.clone(), region, endpoint)
        .with_context(|| format!("{text} names no bucket"))
}

/// Whether a path names a directory or a bucket, and so no backup file.
pub fn is_place(path: &Path) -> bool {
    path.is_dir() || path.to_string_lossy().starts_with("s3://")
}

pub async fn find(config: &Config, path: &Path) -> Result<ArchiveReader> {
    let found = find_archive(&parse_place(config, path)?, &config.region).await;
    let found = found.with_context(|| format!("read {}", path.display()))?;
    found.with_context(|| format!("{} has no archive of {}", path.display(), config.region))
}

/// Reads an archive, and tells the operator what it covers and what is wrong with it.
pub async fn read(
    archive: &ArchiveReader,
    (config, secrets): (&Config, &SecretArguments),
    options: ReadOptions<'_>,
) -> Result<OpenedArchive> {
    let location = escape_controls(&archive.folder.location);
    eprint_line(&format!("Reading the archive {location}."));
    let (seal, keyring) = open_root_key(archive, config, secrets).await?;
    let restored = archive.restore(&keyring, options).await;
    let mut restored = restored.with_context(|| format!("read {location}"))?;
    let replayed = &mut restored.replayed;
    for finding in &replayed.findings {
        eprint_line(&format!("damage: {}", escape_controls(&finding.to_string())));
    }
    let end = replayed.end.take().context(
        "the archive has no base that can be read; `backup restore --base` takes a backup as one",
    )?;
    let unused = archive.segments_without_base();
    if unused > 0 {
        eprint_line(&format!(
            "Segments from before the oldest base, which are not read: {unused}."
        ));
    }
    for (from, to) in &replayed.gaps {
        eprint_line(&format!(
            "From {from} to {to} it has only the result of the changes, and may lack their audit records."
        ));
    }
    eprint_line(&format!(
        "It reaches from {} to {}. If the cluster ran for more than two minutes after that, the end \
         is missing.",
        replayed.begins_at,
        end.clock()
    ));
    Ok(OpenedArchive { end, restored, keyring, seal })
}

/// Tries the newest seals first. An earlier one opens the archive up to the next `root rotate`.
async fn open_root_key(
    archive: &ArchiveReader,
    config: &Config,
    secrets: &SecretArguments,
) -> Result<(Seal, Keyring)> {
    let (cluster, mut first_error) = (archive.folder.id.cluster, None);
    for roots in archive.wrapped_root_keys().await? {
        match secrets.open_seal(&config.seals, &roots, cluster) {
            Ok(seal) => {
                let root = seal::unseal(std::slice::from_ref(&seal), &roots, cluster)?;
                return Ok((seal, Keyring::new(&root)?));
            }
            Err(error) => _ = first_error.get_or_insert(error),
        }
    }
    Err(first_error
        .unwrap_or_else(|| anyhow!("no file of the archive can be read; name a backup file")))
}
