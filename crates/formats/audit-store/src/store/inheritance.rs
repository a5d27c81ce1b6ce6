//! The trails of former members. Each is a whole audit directory below `inherited`, with its own
//! signatures. A copy is a draft until all of its files have arrived.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use keystead_crypto::digest::sha256;
use keystead_types::lower_hex;
use serde::{Deserialize, Serialize};

use super::{Incident, Store};
use crate::drop_note::NOTE_FILE;
use crate::evidence::{self, EVIDENCE_DIR};
use crate::files::{self, invalid, names_in, unless_missing};
use crate::log::{Log, LogName};
use crate::record::last_segment;

const INHERITED_DIR: &str = "inherited";
const DRAFTS_DIR: &str = "inherited.drafts";
const DRAFT_LIFETIME: Duration = Duration::from_secs(24 * 3600);
const MAX_NESTING: usize = 4;
const CHUNK_BYTES: u64 = 4 << 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailFile {
    /// The inherited trail that has the file, or nothing for the store's own.
    trail: String,
    /// From the directory of that trail.
    path: PathBuf,
    pub bytes: u64,
}

impl TrailFile {
    /// Only this file changes and keeps its length.
    pub fn is_note(&self) -> bool {
        self.path == Path::new(NOTE_FILE)
    }
}

impl Store {
    /// Loads the trails that have appeared, and returns their names. Forgets those that are gone.
    pub(super) fn find_inherited(&self) -> io::Result<Vec<String>> {
        let dir = self.dir.join(INHERITED_DIR);
        let mut names = trails_in(&dir, MAX_NESTING)?;
        self.inherited.lock().retain(|name, _| names.contains(name));
        names.retain(|name| !self.inherited.lock().contains_key(name));
        // A trail that cannot be read stays a gap. It must not stop the node or its retention.
        names.retain(|name| {
            let loaded = Self::load(&dir.join(name), self.retention);
            loaded.map(|store| self.inherited.lock().insert(name.clone(), Arc::new(store))).is_ok()
        });
        Ok(names)
    }

    /// Lists what another member must copy to inherit this store. Open segments are left out.
    pub fn files_to_hand_over(&self) -> io::Result<Vec<TrailFile>> {
        let (_alone, inherited, mut all) = (self.maintenance.lock(), self.inherited(), Vec::new());
        for (trail, store) in
            inherited.iter().map(|(name, store)| (&**name, &**store)).chain([("", self)])
        {
            let segments = store.logs.iter().flat_map(Log::segments);
            let finished = segments.filter(|segment| segment.contents().is_finished);
            let mut paths = Vec::from_iter(finished.flat_map(|segment| segment.files.all()));
            paths.extend(
                evidence::names(&store.dir)?
                    .iter()
                    .map(|name| store.dir.join(EVIDENCE_DIR).join(name)),
            );
            paths.push(store.dir.join(NOTE_FILE));
            for path in paths {
                let Some(file) = unless_missing(path.metadata())?.filter(fs::Metadata::is_file)
                else {
                    continue;
                };
                let path = path.strip_prefix(&store.dir).map_err(io::Error::other)?.to_owned();
                all.push(TrailFile { trail: trail.to_owned(), path, bytes: file.len() });
            }
        }
        Ok(all)
    }

    /// Returns the next part of a listed file, or `None` if that was packed or dropped meanwhile.
    pub fn read_part(&self, file: &TrailFile, offset: u64) -> io::Result<Option<Vec<u8>>> {
        let dir = self.inherited().get(&file.trail).map_or(&self.dir, |store| &store.dir).clone();
        let opened = unless_missing(File::open(below(&dir, &file.path)?))?;
        let Some(mut opened) =
            opened.filter(|one| one.metadata().is_ok_and(|one| one.len() == file.bytes))
        else {
            return Ok(None);
        };
        let mut part = Vec::new();
        opened.seek(SeekFrom::Start(offset))?;
        opened.take(CHUNK_BYTES).read_to_end(&mut part).map(|_| Some(part))
    }

    /// Returns how many bytes the store can inherit without dropping records or filling its disk.
    pub fn room(&self) -> u64 {
        let disk = rustix::fs::statvfs(&self.dir).ok().filter(|disk| disk.f_blocks > 0);
        let free = disk.map_or(u64::MAX, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        self.retention.max_bytes.saturating_sub(self.bytes_on_disk()).min(free) / 10 * 9
    }

    /// `source` names the member whose store is copied.
    pub fn has_draft(&self, source: &str) -> bool {
        self.draft_dir(source).is_ok_and(|dir| dir.is_dir())
    }

    pub fn draft_has(&self, source: &str, file: &TrailFile) -> bool {
        self.draft_path(source, file)
            .and_then(fs::metadata)
            .is_ok_and(|one| one.len() == file.bytes)
    }

    pub fn add_to_draft(&self, source: &str, file: &TrailFile, contents: &[u8]) -> io::Result<()> {
        let path = self.draft_path(source, file)?;
        path.parent().map_or(Ok(()), files::create_dir)?;
        keystead_files::atomic::replace(&path, contents)
    }

    /// Turns the listed files of a draft into inherited trails. These replace those of an earlier
    /// handover by the same member.
    pub fn inherit(&self, source: &str, listed: &[TrailFile]) -> io::Result<()> {
        let (_alone, draft) = (self.maintenance.lock(), self.draft_dir(source)?);
        let wanted: BTreeSet<_> =
            listed.iter().map(|file| self.draft_path(source, file)).collect::<io::Result<_>>()?;
        let inherited = self.dir.join(INHERITED_DIR);
        files::create_dir(&inherited)?;
        for name in names_in(&draft)? {
            let (from, to) = (draft.join(&name), inherited.join(&name));
            for dir in LogName::ALL.map(|log| from.join(log.as_str())) {
                files::create_dir(&dir)?;
                let paths = names_in(&dir)?.into_iter().map(|name| dir.join(name));
                paths.filter(|path| !wanted.contains(path)).try_for_each(fs::remove_file)?;
            }
            File::open(&from)?.sync_all()?;
            self.inherited.lock().remove(&name);
            unless_missing(fs::remove_dir_all(&to))?;
            fs::rename(from, &to)?;
            to.ancestors().take(2).try_for_each(keystead_files::atomic::sync_folder_of)?;
        }
        self.find_inherited()?.into_iter().for_each(|name| self.report(Incident::Inherited(name)));
        self.remove_draft(source)
    }

    pub fn remove_draft(&self, source: &str) -> io::Result<()> {
        unless_missing(fs::remove_dir_all(self.draft_dir(source)?)).map(drop)
    }

    pub(super) fn remove_old_drafts(&self) -> io::Result<()> {
        for source in names_in(&self.dir.join(DRAFTS_DIR))? {
            let dir = self.draft_dir(&source)?.metadata()?;
            if dir.is_dir() && dir.modified()?.elapsed().is_ok_and(|age| age > DRAFT_LIFETIME) {
                self.remove_draft(&source)?;
            }
        }
        Ok(())
    }

    fn draft_dir(&self, source: &str) -> io::Result<PathBuf> {
        below(&self.dir.join(DRAFTS_DIR), Path::new(source))
    }

    /// A trail that the member had inherited gets a suffix, so that it replaces no other.
    fn draft_path(&self, source: &str, file: &TrailFile) -> io::Result<PathBuf> {
        let name = match &*file.trail {
            "" => source.to_owned(),
            trail => {
                let first_name = last_segment(trail).split('@').next().unwrap_or_default();
                format!(
                    "{first_name}@{}",
                    lower_hex(&sha256(format!("{trail}/{source}").as_bytes())[..8])
                )
            }
        };
        below(&self.draft_dir(source)?, &Path::new(&name).join(&file.path))
    }
}

/// A directory that an operator has brought may have inherited trails itself.
fn trails_in(dir: &Path, nesting: usize) -> io::Result<Vec<String>> {
    let mut trails = Vec::new();
    for name in names_in(dir)?.into_iter().filter(|_| nesting > 0) {
        let trail = dir.join(&name);
        if LogName::ALL.iter().any(|log| trail.join(log.as_str()).is_dir()) {
            let nested = trails_in(&trail.join(INHERITED_DIR), nesting - 1).unwrap_or_default();
            trails.extend(nested.iter().map(|inner| format!("{name}/{INHERITED_DIR}/{inner}")));
            trails.push(name);
        }
    }
    Ok(trails)
}

/// Joins a path that another member has sent.
fn below(dir: &Path, path: &Path) -> io::Result<PathBuf> {
    let is_below = path.components().all(|part| matches!(part, Component::Normal(_)));
    if is_below { Ok(dir.join(path)) } else { Err(invalid("the path leaves the audit directory")) }
}
