//! Lists the archives and the scheduled backups in storage locations. This needs no seal.

use std::io;
use std::time::SystemTime;

use futures::future::{BoxFuture, join_all};
use keystead_backups::archive::{
    ArchiveFolder, ArchiveId, ArchiveReader, find_archives, stray_links,
};
use keystead_backups::backup_name::{parse_creation_time, parse_name};
use keystead_object_store::{ErrorKind, Storage};
use keystead_types::{Region, UnixMillis};

use crate::source::{Claim, Problem, SourceKind, Unread};

/// A storage location to search.
#[derive(Debug, Clone)]
pub struct Place {
    pub storage: Storage,
    /// Whether the operator has named it. The search then also goes one level down, where each node may
    /// have a directory of its own.
    pub is_named: bool,
}

#[derive(Default)]
pub struct Inventory {
    pub archives: Vec<ListedArchive>,
    pub backups: Vec<ListedBackup>,
    pub unread: Vec<Unread>,
    /// Sentences for the notes of the survey.
    pub(crate) notes: Vec<String>,
}

pub struct ListedArchive {
    pub folder: ArchiveFolder,
    pub is_named: bool,
    /// The files of the archive, once [`Inventory::open_archives`] has listed them.
    pub reader: Option<ArchiveReader>,
}

pub struct ListedBackup {
    pub storage: Storage,
    pub path: String,
    pub is_named: bool,
    /// What its name says.
    pub claim: Option<Claim>,
}

impl Inventory {
    pub fn list<'a>(places: &'a [Place], region: &'a Region) -> BoxFuture<'a, Self> {
        Box::pin(async move {
            let mut all = Self::default();
            for found in join_all(places.iter().map(|place| Self::of_place(place, region))).await {
                all.extend(found);
            }
            all
        })
    }

    /// Adds what this inventory does not have yet. Places may overlap.
    pub fn extend(&mut self, more: Self) {
        for archive in more.archives {
            if self.archives.iter().all(|one| one.folder.location != archive.folder.location) {
                self.archives.push(archive);
            }
        }
        for backup in more.backups {
            if self.backups.iter().all(|one| one.location() != backup.location()) {
                self.backups.push(backup);
            }
        }
        self.unread.extend(more.unread);
        self.notes.extend(more.notes);
    }

    /// Lists the files of each archive. A survey does so before it asks the members: otherwise the archive
    /// of a busy cluster would seem to be ahead of it.
    pub fn open_archives(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let opening = self.archives.iter().map(|one| ArchiveReader::open(one.folder.clone()));
            let opened = join_all(opening).await;
            for (archive, reader) in self.archives.iter_mut().zip(opened) {
                match reader {
                    Ok(reader) => archive.reader = Some(reader),
                    Err(error) => self.unread.push(archive.unread(problem_of(&error))),
                }
            }
        })
    }

    async fn of_place(place: &Place, region: &Region) -> Self {
        let mut found = Self::default();
        let (archives, backups) = futures::join!(
            find_archives(&place.storage, region, place.is_named),
            found.list_backups(place, region)
        );
        let is_named = place.is_named;
        let archives = archives.map(|folders| {
            let listed = |folder| ListedArchive { folder, is_named, reader: None };
            found.archives.extend(folders.into_iter().map(listed));
        });
        if let Err(error) = archives.and(backups) {
            let unread = Unread::new(SourceKind::Place, place.storage.name(), problem_of(&error));
            found.unread.push(Unread { is_named, ..unread });
        }
        found
    }

    async fn list_backups(&mut self, place: &Place, region: &Region) -> io::Result<()> {
        let mut folders = vec![String::new()];
        if place.is_named {
            let stray = stray_links(&place.storage, region).await?;
            for name in place.storage.folders("").await? {
                if stray.contains(&name) {
                    let place = place.storage.name();
                    self.notes
                        .push(format!("Skipping the broken symbolic link {name} in {place}."));
                } else if name != "lost+found" && ArchiveId::parse(&name).is_none() {
                    folders.push(format!("{name}/"));
                }
            }
        }
        for folder in folders {
            for name in place.storage.files(&folder).await? {
                if parse_name(region, &name).is_some() {
                    self.backups.push(ListedBackup {
                        storage: place.storage.clone(),
                        path: format!("{folder}{name}"),
                        is_named: place.is_named,
                        claim: claim_of_name(region, &name),
                    });
                }
            }
        }
        Ok(())
    }
}

impl ListedArchive {
    pub fn claim(&self) -> Claim {
        let end = self.reader.as_ref().and_then(ArchiveReader::claimed_end);
        Claim {
            cluster: self.folder.id.cluster,
            incarnation: self.folder.id.incarnation,
            index: end.map(|(index, _)| index),
            time: end.map(|(_, time)| time).unwrap_or_default(),
        }
    }

    pub(crate) fn unread(&self, problem: Problem) -> Unread {
        let unread = Unread::new(SourceKind::Archive, &self.folder.location, problem);
        Unread { is_named: self.is_named, claim: Some(self.claim()), ..unread }
    }
}

impl ListedBackup {
    pub fn location(&self) -> String {
        format!("{}/{}", self.storage.name().trim_end_matches('/'), self.path)
    }
}

fn claim_of_name(region: &Region, name: &str) -> Option<Claim> {
    let writer = parse_name(region, name)?.writer?;
    let age = parse_creation_time(name)?.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    let time = UnixMillis(age.as_millis().try_into().ok()?);
    Some(Claim { cluster: writer.cluster, incarnation: writer.incarnation, index: None, time })
}

pub(crate) fn problem_of(error: &io::Error) -> Problem {
    match ErrorKind::of(error) {
        None | Some(ErrorKind::Unreadable | ErrorKind::Refused | ErrorKind::Throttled) => {
            Problem::Unusable(error.to_string())
        }
        Some(ErrorKind::Missing) => Problem::Missing(error.to_string()),
        Some(_) => Problem::NoAnswer(error.to_string()),
    }
}
