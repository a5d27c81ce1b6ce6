//! What the commands that read an archive share: finding it, its seal, and the report of its faults.

use std::path::Path;

use anyhow::{Context, Result, anyhow, ensure};
use keystead_backups::archive::{
    ArchiveFolder, ArchiveId, ArchiveReader, ReadOptions, Restored, drop_superseded, find_archive,
};
use keystead_backups::destination::CopyDestination;
use keystead_config::Config;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{self, Seal};
use keystead_install::SecretArguments;
use keystead_state_machine::View;
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt::eprint_line;

pub struct OpenedArchive {
    /// The state at the end of the archive.
    pub end: View,
    pub restored: Restored,
    /// Where each history ends that has changes which this one lacks.
    pub other_histories: Vec<String>,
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
    let found = find_archive(parse_place(config, path)?.storage(), &config.region).await;
    let found = found.with_context(|| format!("read {}", path.display()))?;
    found.with_context(|| format!("{} has no archive of {}", path.display(), config.region))
}

/// Like [`find`], but without hidden files. If `path` names the archive, no versions are listed.
pub async fn find_visible(config: &Config, path: &Path) -> Result<ArchiveReader> {
    let storage = parse_place(config, path)?.storage().clone();
    let context = || format!("read {}", path.display());
    let folder = match ArchiveId::parse(&storage.last_name().await.with_context(context)?) {
        Some(id) => ArchiveFolder::new(storage, String::new(), id),
        None => find(config, path).await?.folder,
    };
    ArchiveReader::open_visible(folder).await.with_context(context)
}

/// Reads an archive, and tells the operator what it covers and what is wrong with it.
pub async fn read(
    archive: &ArchiveReader,
    config: &Config,
    secrets: &SecretArguments,
) -> Result<OpenedArchive> {
    let location = escape_controls(&archive.folder.location);
    eprint_line(&format!("Reading the archive {location}."));
    let (seal, keyring) = open_root_key(archive, config, secrets).await?;
    let histories = archive.read_histories(&keyring, ReadOptions::default()).await;
    let mut histories = histories.with_context(|| format!("read {location}"))?;
    print_notes(archive);
    drop_superseded(&mut histories);
    // A history with a state goes before a longer one whose bases are gone.
    histories.sort_by_key(|history| history.replayed.end.is_none());
    let mut restored = histories.remove(0);
    let other_histories = Vec::from_iter(histories.iter().map(describe_history));
    for other in &other_histories {
        eprint_line(&format!("It also has another history of this cluster, which {other}."));
    }
    let replayed = &mut restored.replayed;
    for finding in &replayed.findings {
        eprint_line(&format!("damage: {}", escape_controls(&finding.to_string())));
    }
    if replayed.end.is_none() {
        ensure_no_seal_needed(&replayed.needed_seals)?;
    }
    let end = replayed.end.take().context(
        "the archive has no base backup that can be read; `backup restore --base` takes another backup instead",
    )?;
    let unused = archive.segments_without_base();
    if unused > 0 {
        eprint_line(&format!(
            "Segments from before the oldest base backup, which are not read: {unused}."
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
    Ok(OpenedArchive { end, restored, other_histories, seal })
}

pub fn ensure_no_seal_needed(needed_seals: &[String]) -> Result<()> {
    ensure!(
        needed_seals.is_empty(),
        "the end of the archive needs a seal from after `root-key rotate`. Give one of these: {}",
        escape_controls(&needed_seals.join(", "))
    );
    Ok(())
}

fn describe_history(history: &Restored) -> String {
    let Some(end) = &history.replayed.end else {
        return "has no base backup that can be read".into();
    };
    let state = if history.replayed.is_complete { "complete" } else { "incomplete" };
    format!("reaches to {} (log index {}) and is {state}", end.clock(), end.applied_index())
}

fn print_notes(archive: &ArchiveReader) {
    for note in archive.notes() {
        eprint_line(&escape_controls(&note));
    }
}

/// Tries the newest seals first. An earlier one opens the archive up to the next `root-key rotate`.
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
    print_notes(archive);
    Err(first_error
        .unwrap_or_else(|| anyhow!("no file of the archive can be read; name a backup file")))
}
