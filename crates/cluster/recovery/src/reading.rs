//! Decrypts the backups and replays the archives of an inventory, into a survey.

use std::io::{self, BufReader, Read};
use std::path::Path;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use keystead_backups::archive::{ArchiveReader, ReadOptions, Replayed, Restored};
use keystead_crypto::digest::sha256;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::WrappedRootKey;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::recovery::RecoverySource;
use keystead_state_machine::View;
use keystead_types::{ClusterId, UnixMillis};

use crate::history::History;
use crate::inventory::{Inventory, ListedArchive, ListedBackup, problem_of};
use crate::source::{Claim, EarlierState, Problem, Source, SourceKind, Unread};
use crate::survey::Survey;

/// A report names so many of an archive's findings.
const MAX_FINDINGS_SHOWN: usize = 20;

/// Opens the root keys of sources, which may be from before and after a rotation.
pub trait RootKeys {
    /// Returns a keyring with this root key or a later one, or else the reason for the operator.
    /// `is_named` says that the command cannot do without this source.
    fn open(
        &mut self,
        roots: &[WrappedRootKey],
        cluster: ClusterId,
        is_named: bool,
    ) -> Result<Arc<Keyring>, String>;
}

#[derive(Default, Clone, Copy)]
pub struct ReadSettings<'a> {
    /// Named archives also give their state at this time.
    pub until: Option<UnixMillis>,
    /// The directory for temporary files of audit records. Without it, they are dropped.
    pub records_in: Option<&'a Path>,
    pub progress: Option<Progress<'a>>,
}

/// Takes what is being read, how many of its files are done, and how many it has.
type Progress<'a> = &'a (dyn Fn(&str, usize, usize) + Sync);

impl Survey {
    /// Reads all sources of an inventory whose archives are open.
    pub fn read<'a>(
        &'a mut self,
        inventory: Inventory,
        root_keys: &'a mut dyn RootKeys,
        settings: ReadSettings<'a>,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let Inventory { mut archives, backups, unread, notes } = inventory;
            self.notes.extend(notes);
            self.unread.extend(unread);
            archives.retain(|archive| archive.claim().index.is_some());
            archives.sort_by_key(|one| std::cmp::Reverse((one.is_named, one.claim().time)));
            // The latest root key opens the earlier sources, too, so the operator is asked for it first.
            let mut opened = Vec::new();
            for archive in archives {
                self.archive_ends.push(archive.claim());
                match open_root_key(&archive, root_keys).await {
                    Ok(keyring) => opened.push((archive, keyring)),
                    Err(problem) => self.unread.push(archive.unread(problem)),
                }
            }
            // A backup may have to serve as the base of a damaged archive.
            self.read_backups(backups, root_keys, settings).await;
            for (mut archive, keyring) in opened {
                if let Err(error) = self.read_archive(&mut archive, &keyring, settings).await {
                    self.unread.push(archive.unread(problem_of(&error)));
                }
            }
        })
    }

    /// Adds a backup, as a history or as an unread source. Returns whether it could be read.
    pub fn add_backup(
        &mut self,
        backup: Backup<BufReader<impl Read>>,
        location: String,
        is_named: bool,
        root_keys: &mut dyn RootKeys,
    ) -> bool {
        let info = backup.info().clone();
        let keyring = root_keys.open(&info.wrapped_root_keys, info.cluster, is_named);
        let state = keyring.map_err(Problem::Locked).and_then(|keyring| {
            RecoverySource::from_backup_with(backup, &keyring)
                .map_err(|error| Problem::Damaged(error.to_string()))
        });
        match state {
            Ok(state) => {
                let source = Source::new(SourceKind::Backup, location, state.view());
                self.add(History::new(state, Source { is_named, ..source }));
                true
            }
            Err(problem) => {
                let claim = Some(Claim {
                    cluster: info.cluster,
                    incarnation: info.incarnation,
                    index: Some(info.index),
                    time: info.clock,
                });
                let kind = SourceKind::Backup;
                self.unread.push(Unread { kind, location, is_named, claim, problem });
                false
            }
        }
    }

    async fn read_backups(
        &mut self,
        mut backups: Vec<ListedBackup>,
        root_keys: &mut dyn RootKeys,
        settings: ReadSettings<'_>,
    ) {
        // The names begin with the time.
        let file_name = |backup: &ListedBackup| backup.path.rsplit('/').next().map(str::to_owned);
        backups.sort_by_key(|backup| std::cmp::Reverse((backup.is_named, file_name(backup))));
        let mut digests = Vec::new();
        for (done, backup) in backups.iter().enumerate() {
            if let Some(progress) = settings.progress {
                progress("the backups", done, backups.len());
            }
            let unread = |problem| Unread {
                // A name of 0.2.0 has no ids, and one such file must not stop a restore of the place.
                is_named: backup.is_named && backup.claim.is_some(),
                claim: backup.claim,
                ..Unread::new(SourceKind::Backup, backup.location(), problem)
            };
            let bytes = match backup.storage.read(&backup.path, None).await {
                Ok(bytes) => bytes,
                Err(error) => {
                    self.unread.push(unread(problem_of(&error.into())));
                    continue;
                }
            };
            // Each place has a copy of the same backups.
            let digest = sha256(&bytes);
            if digests.contains(&digest) {
                continue;
            }
            match Backup::open(&bytes[..]) {
                Ok(opened) => {
                    if self.add_backup(opened, backup.location(), backup.is_named, root_keys) {
                        digests.push(digest);
                    }
                }
                Err(error) => self.unread.push(unread(Problem::Damaged(error.to_string()))),
            }
        }
    }

    async fn read_archive(
        &mut self,
        archive: &mut ListedArchive,
        keyring: &Keyring,
        settings: ReadSettings<'_>,
    ) -> io::Result<()> {
        let Some(reader) = &mut archive.reader else { return Ok(()) };
        let location = &archive.folder.location;
        let progress = |done, total| {
            if let Some(progress) = settings.progress {
                progress(location, done, total);
            }
        };
        let until = settings.until.filter(|_| archive.is_named);
        let options =
            ReadOptions { until, records_in: settings.records_in, progress: Some(&progress) };
        let mut histories = reader.read_histories(keyring, options).await?;
        let is_damaged = histories.iter().any(|one| !one.replayed.is_complete);
        if is_damaged && self.offer_bases(reader)? {
            histories.clear();
            histories = reader.read_histories(keyring, options).await?;
        }
        self.notes.extend(reader.notes().iter().map(|note| format!("{location}: {note}")));
        let shares_folder = histories.len() > 1;
        for Restored { replayed, records } in histories {
            self.note_faults(archive, &replayed);
            let Some(end) = replayed.end else { continue };
            let to_state = |view: View| {
                RecoverySource::from_archive(view, replayed.term, keyring).map_err(io::Error::other)
            };
            let state = to_state(end)?;
            let earlier_state = match replayed.stop {
                Some(stop) => Some(EarlierState {
                    state: to_state(stop.view)?,
                    is_complete: stop.is_complete,
                }),
                None if until.is_some_and(|until| state.view().clock() <= until) => {
                    Some(EarlierState { state: state.clone(), is_complete: replayed.is_complete })
                }
                None => None,
            };
            let source = Source {
                is_named: archive.is_named,
                earlier_state,
                records,
                ..Source::new(SourceKind::Archive, location, state.view())
            };
            let is_exact = replayed.is_complete;
            self.add(History { is_exact, shares_folder, ..History::new(state, source) });
        }
        Ok(())
    }

    /// Gives the reader the states of its incarnation that other sources have. The segments after one of
    /// them need no earlier file. Returns whether there was any.
    fn offer_bases(&self, reader: &mut ArchiveReader) -> io::Result<bool> {
        let id = reader.folder.id.clone();
        let mut has_offered = false;
        for history in self.histories.iter().filter(|history| history.is_exact) {
            let view = history.view();
            if view.cluster_id() == Some(id.cluster) && view.incarnation() == id.incarnation {
                reader.add_base(history.state.to_backup()?)?;
                has_offered = true;
            }
        }
        Ok(has_offered)
    }

    fn note_faults(&mut self, archive: &ListedArchive, replayed: &Replayed) {
        let location = &archive.folder.location;
        for (from, to) in &replayed.gaps {
            self.notes.push(format!(
                "From {from} to {to}, {location} has only the result of the changes, and may lack \
                 their audit records."
            ));
        }
        if !replayed.needed_seals.is_empty() {
            self.unread.push(archive.unread(Problem::Locked(format!(
                "its end needs a seal from after `root-key rotate`: {}",
                replayed.needed_seals.join(" or ")
            ))));
        }
        let mut findings = Vec::from_iter(replayed.findings.iter().map(ToString::to_string));
        if findings.len() > MAX_FINDINGS_SHOWN {
            let more = findings.split_off(MAX_FINDINGS_SHOWN).len();
            findings.push(format!("{more} more, which `keystead backup verify` lists"));
        }
        if replayed.end.is_none() && replayed.needed_seals.is_empty() {
            findings.push(
                "no base backup can be read; `backup restore --base` takes another backup instead"
                    .into(),
            );
        }
        if findings.is_empty() {
            return;
        }
        let findings = findings.join("; ");
        if replayed.is_complete {
            self.notes.push(format!("{location} has damage that costs no change: {findings}."));
        } else {
            self.unread.push(archive.unread(Problem::Damaged(findings)));
        }
    }
}

/// Tries the newest seals first. An earlier one opens the archive up to the next `root-key rotate`.
async fn open_root_key(
    archive: &ListedArchive,
    root_keys: &mut dyn RootKeys,
) -> Result<Arc<Keyring>, Problem> {
    let mut first_problem = None;
    if let Some(reader) = &archive.reader {
        for roots in reader.wrapped_root_keys().await.map_err(|error| problem_of(&error))? {
            match root_keys.open(&roots, archive.folder.id.cluster, archive.is_named) {
                Ok(keyring) => return Ok(keyring),
                Err(reason) => _ = first_problem.get_or_insert(Problem::Locked(reason)),
            }
        }
    }
    Err(first_problem.unwrap_or_else(|| Problem::Damaged("none of its files can be read".into())))
}
